package netmanager

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const (
	blacklistKey = "NetworkInterfaceBlacklist"
	// connmanPrefixes begin the names of weft's links that ConnMan takes for cards. Its list has no patterns.
	connmanPrefixes = "wfc,wfd,wfn,wfq,wfr,wfs,wfv"
	// connmanDefaults is the built-in list, which the key replaces.
	connmanDefaults = "vmnet,vboxnet,virbr,ifb,ve-,vb-,ham"

	generalHeader = "[General]\n"
	newBlacklist  = blacklistKey + " = " + connmanPrefixes + "," + connmanDefaults + "\n"
	// extendedComment precedes a list of the user's that weft has extended.
	extendedComment = "# weft install has added the names with wf; weft uninstall --all removes them.\n"
)

// connmanConfig has what main.conf and the command line say about the choice of interfaces.
type connmanConfig struct {
	blacklist          []string // prefixes
	devices, noDevices []string // patterns
}

// connman returns the state of ConnMan. ConnMan reads its file only at its start, and then takes down all links that
// it manages. That may end the administrator's session, so weft leaves the restart to them.
func (h Host) connman() (Manager, error) {
	p, running := h.process(connmanProcess)
	m := Manager{Name: "ConnMan", Running: running, Restart: "systemctl restart connman", prefixes: splitList(connmanPrefixes)}
	m.File = h.path(cmp.Or(p.option("-c", "--config"), "/etc/connman/main.conf"))
	m.ByHand = fmt.Sprintf("add %s to %s in %s and restart ConnMan", connmanPrefixes, blacklistKey, m.File)
	text, err := ReadText(m.File)
	config := parseConnman(text)
	config.devices = splitList(p.option("-i", "--device"))
	config.noDevices = splitList(p.option("-I", "--nodevice"))
	m.Config = config
	m.Stale = running && strings.Contains(text, connmanPrefixes) && p.olderThan(m.File)
	return m, err
}

func parseConnman(text string) connmanConfig {
	lines := slices.Collect(strings.Lines(text))
	list := connmanDefaults
	if _, key := findBlacklist(lines); key >= 0 {
		_, list, _ = strings.Cut(lines[key], "=")
	}
	return connmanConfig{blacklist: splitList(list)}
}

// findBlacklist returns the indexes of the header [General] and of the blacklist that counts, or -1 for each.
func findBlacklist(lines []string) (header, key int) {
	header, key = -1, -1
	inGeneral := false
	for i, line := range lines {
		name, _, assigns := strings.Cut(line, "=")
		name = strings.TrimSpace(name)
		switch {
		case strings.HasPrefix(name, "["):
			inGeneral = name+"\n" == generalHeader
			if inGeneral && strings.HasSuffix(line, "\n") {
				header = i
			}
		case inGeneral && assigns && name == blacklistKey:
			key = i
		}
	}
	return header, key
}

func (c connmanConfig) Manages(l Link) bool {
	switch {
	case !l.ethernet(), l.Kind == "bridge", l.Kind == "vxlan":
		return false
	case len(c.devices) > 0 && !matchesAny(c.devices, l.Name), matchesAny(c.noDevices, l.Name):
		return false
	}
	return !hasAnyPrefix(c.blacklist, l.Name)
}

// Exclude puts weft's prefixes before the user's. After a trailing comma, they would make an empty entry, which excludes
// every card.
func (c connmanConfig) Exclude(text string) string {
	text = c.Restore(text)
	lines := slices.Collect(strings.Lines(text))
	header, key := findBlacklist(lines)
	switch {
	case key >= 0:
		_, list, _ := strings.Cut(lines[key], "=")
		list = strings.TrimLeft(list, " \t")
		lines[key] = extendedComment + strings.TrimSuffix(lines[key], list) + connmanPrefixes + "," + list
	case header >= 0:
		lines[header] += addedComment + newBlacklist
	default:
		return addedComment + generalHeader + newBlacklist + text
	}
	return strings.Join(lines, "")
}

func (connmanConfig) Restore(text string) string {
	if rest, ok := strings.CutPrefix(text, addedComment+generalHeader+newBlacklist); ok && !startsWithKey(rest) {
		return rest
	}
	switch {
	case strings.Contains(text, strings.TrimSpace(extendedComment)):
		text = withoutLines(text, extendedComment)
	case strings.Contains(text, strings.TrimSpace(addedComment)):
		text = withoutLines(text, addedComment, newBlacklist)
	default:
		return text
	}
	lines := slices.Collect(strings.Lines(text))
	if _, key := findBlacklist(lines); key >= 0 {
		lines[key] = strings.Replace(lines[key], connmanPrefixes+",", "", 1)
	}
	return strings.Join(lines, "")
}

// startsWithKey reports whether a text has a key before its first header.
func startsWithKey(text string) bool {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" && line[0] != '#' {
			return line[0] != '[' && strings.Contains(line, "=")
		}
	}
	return false
}
