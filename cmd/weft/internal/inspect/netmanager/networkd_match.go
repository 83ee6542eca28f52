package netmanager

import (
	"slices"
	"strings"
)

// networkFile has what a .network file says about the choice of interfaces: see systemd.network(5).
type networkFile struct {
	match     map[string]condition // the keys of [Match]
	unmanaged bool
}

// condition has the patterns of a key: those of plain lists, and those of lists that start with "!".
type condition struct{ include, exclude []string }

func (c condition) admits(value string) bool {
	return !matchesAny(c.exclude, value) && (len(c.include) == 0 || matchesAny(c.include, value))
}

// parseNetworkFile parses a file and its drop-ins.
func parseNetworkFile(texts ...string) networkFile {
	f := networkFile{match: map[string]condition{}}
	for _, text := range texts {
		section := ""
		for _, line := range logicalLines(text) {
			key, value, assigns := strings.Cut(line, "=")
			key, value = strings.TrimSpace(key), strings.TrimSpace(value)
			switch {
			case strings.HasPrefix(key, "["):
				section = key
			case assigns && section == "[Match]":
				f.addCondition(key, value)
			case section == "[Link]" && key == "Unmanaged":
				f.unmanaged = slices.Contains([]string{"1", "yes", "y", "true", "t", "on"}, strings.ToLower(value))
			}
		}
	}
	return f
}

// logicalLines drops comments, and joins the lines that a backslash continues.
func logicalLines(text string) (lines []string) {
	pending := ""
	text = strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n").Replace(text)
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") {
			continue
		}
		if start, continues := strings.CutSuffix(line, `\`); continues {
			pending += start + " "
			continue
		}
		lines = append(lines, pending+line)
		pending = ""
	}
	return append(lines, pending)
}

func (f networkFile) addCondition(key, value string) {
	if value == "" {
		delete(f.match, key)
		return
	}
	c := f.match[key]
	value, inverted := strings.CutPrefix(value, "!")
	for word := range strings.FieldsSeq(value) {
		pattern := strings.Trim(word, `"'`)
		if inverted {
			c.exclude = append(c.exclude, pattern)
		} else {
			c.include = append(c.include, pattern)
		}
	}
	f.match[key] = c
}

// matches reports whether the file can apply to a link. That is not certain if it has further conditions, such as on
// the kernel's command line.
func (f networkFile) matches(l Link) (matches, certain bool) {
	matches, certain = len(f.match) > 0, true
	for key, c := range f.match {
		switch key {
		case "Name":
			matches = matches && c.admits(l.Name)
		case "Kind", "Driver":
			matches = matches && c.admits(l.Kind)
		case "Type":
			matches = matches && c.admits(l.networkdType())
		case "MACAddress", "PermanentMACAddress", "Path", "WLANInterfaceType", "SSID", "BSSID": // These select cards.
			matches = matches && len(c.include) == 0
		default:
			certain = false
		}
	}
	return matches, certain
}

// networkdType returns the link's type as networkctl list shows it.
func (l Link) networkdType() string {
	switch l.Kind {
	case "bridge", "vlan", "vxlan", "wireguard":
		return l.Kind
	case "xfrm":
		return "none"
	}
	return "ether"
}
