// Package netmanager knows the network managers that configure every new interface unless they are told otherwise:
// dhcpcd, ConnMan and systemd-networkd. It reads their configuration, and derives the text that excludes weft's links.
// It changes nothing.
//
// Entry points: [ReadHost], [Host.Managers].
package netmanager

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// Manager is a network manager, which need not be installed.
type Manager struct {
	Name    string
	Running bool   // whether it runs in this network namespace, and looks for new links
	File    string // the file for the exclusion
	// Stale is set if File has the exclusion, but the running program has not read that version of it.
	Stale bool
	// Reload is the command that makes it read File and leaves all links up. It is nil if there is none.
	Reload []string
	// Restart is what the user types if there is no Reload.
	Restart string
	// Release, followed by the name of a link, makes it give up that link. It is nil if Reload or Restart does that.
	Release []string
	// Renew, followed by the name of a card, renews its lease. That moves the host's name in the router back to it.
	Renew []string
	// ByHand says how to exclude weft's links without weft install.
	ByHand string
	Config

	prefixes []string // the names that the exclusion covers, if it cannot use linkPattern
}

// Config is the configuration of a manager. An empty text stands for a missing file.
type Config interface {
	// Manages reports whether the manager configures a link.
	Manages(Link) bool
	// Exclude returns the text of the manager's File with the exclusion.
	Exclude(text string) string
	// Restore reverses Exclude, and keeps what the user has changed since.
	Restore(text string) string
}

// Link is an interface. Kind is as in ip link add.
type Link struct{ Name, Kind string }

const (
	// linkPattern matches the names that weft generates. Its length spares a card with a name such as wfd0.
	linkPattern = "wf[bcdnqrsvwx]????????*"
	// addedComment precedes what weft adds to a file. Later releases must still recognize it.
	addedComment = "# Added by weft install; weft uninstall --all removes it.\n"
)

// sampleLinks has one link of each kind that weft names.
var sampleLinks = []Link{
	{"wfb0123456789ab", "bridge"},
	{"wfc0123456789ab", "veth"}, {"wfc0123456789ab", "macvlan"}, {"wfc0123456789ab", "ipvlan"},
	{"wfd0123456789ab", "dummy"},
	{"wfn01234567", "veth"}, {"wfn01234567p", "veth"},
	{"wfq0123456789ab", "veth"}, {"wfr0123456789ab", "veth"},
	{"wfs0123456789ab", "macvlan"}, {"wfs0123456789ab", "ipvlan"},
	{"wfv0123456789ab", "veth"},
	{"wfw01234567", "wireguard"}, {"wfwi01234567", "xfrm"},
	{"wfx0123456789ab", "vxlan"},
}

var generatedName = lazyregexp.New(`^wf([bcdnqrsvwx]|wi)[0-9a-f]{8,}p?$`)

// NamedByWeft reports whether weft has generated the link's name. Exclusions cover all such links.
func (l Link) NamedByWeft() bool { return generatedName().MatchString(l.Name) }

func (l Link) ethernet() bool { return l.Kind != "wireguard" && l.Kind != "xfrm" }

// NeedsExclusion reports whether the manager runs, and its configuration covers some of the links that weft creates.
func (m Manager) NeedsExclusion() bool {
	return m.Running && slices.ContainsFunc(sampleLinks, m.Manages)
}

// ExclusionCovers reports whether the exclusion applies to a link of this name.
func (m Manager) ExclusionCovers(name string) bool {
	if m.prefixes != nil {
		return hasAnyPrefix(m.prefixes, name)
	}
	return matchesAny([]string{linkPattern}, name)
}

// Managers returns all managers whose configuration can be read. The error names the others, if they run.
func (h Host) Managers() (list []Manager, err error) {
	for _, read := range []func() (Manager, error){h.dhcpcd, h.connman, h.networkd} {
		m, readErr := read()
		if readErr == nil {
			list = append(list, m)
		} else if m.Running {
			err = errors.Join(err, readErr)
		}
	}
	return list, err
}

// ReadText returns the text of a file, or "" if it is missing.
func ReadText(file string) (string, error) {
	text, err := input.ReadBytes(file, input.MaxFileSize)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}

// matchesAny reports whether a name matches one of the shell patterns.
func matchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matches, _ := path.Match(strings.ReplaceAll(pattern, "[!", "[^"), name) // A malformed pattern matches nothing.
		return matches
	})
}

func hasAnyPrefix(prefixes []string, name string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// splitList splits a list that commas or white space separate.
func splitList(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

// withoutLines returns the text without some lines, however an editor has indented or ended them.
func withoutLines(text string, unwanted ...string) string {
	var remaining strings.Builder
	for line := range strings.Lines(text) {
		if !slices.Contains(unwanted, strings.TrimSpace(line)+"\n") {
			remaining.WriteString(line)
		}
	}
	return remaining.String()
}
