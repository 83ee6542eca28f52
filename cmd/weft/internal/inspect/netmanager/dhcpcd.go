package netmanager

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

const dhcpcdExclusion = "denyinterfaces " + linkPattern + "\n"

// dhcpcdConfig has what dhcpcd.conf says about the choice of interfaces.
type dhcpcdConfig struct {
	allow, deny []string
	blocks      []string // the names of the interface blocks
}

func (h Host) dhcpcd() (Manager, error) {
	m := Manager{
		Name: "dhcpcd", Running: h.dhcpcdManagerRuns(), File: h.path("/etc/dhcpcd.conf"),
		Reload:  []string{"dhcpcd", "--reconfigure"}, // Unlike --rebind, this does not ask for the host's leases again.
		Release: []string{"dhcpcd", "--release"},
		Renew:   []string{"dhcpcd", "--renew"}, // Without a name, it sends a signal, which overtakes the other commands.
	}
	m.ByHand = fmt.Sprintf("write %q at the top of %s and restart dhcpcd", strings.TrimSpace(dhcpcdExclusion), m.File)
	text, err := ReadText(m.File)
	m.Config = parseDhcpcd(text)
	return m, err
}

// dhcpcdManagerRuns reports whether a dhcpcd serves all interfaces. One that ifupdown has started for a single
// interface has another PID file.
func (h Host) dhcpcdManagerRuns() bool {
	for _, file := range []string{"/run/dhcpcd/pid", "/run/dhcpcd.pid"} { // the second before version 9
		pid, _ := ReadText(h.path(file)) // An unreadable file names no process.
		for _, p := range h.processes {
			if p.name == dhcpcdProcess && filepath.Base(p.dir) == strings.TrimSpace(pid) {
				return true
			}
		}
	}
	return false
}

func parseDhcpcd(text string) (c dhcpcdConfig) {
	global := true // dhcpcd ignores both lists after the start of the first block
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		words := splitList(line)
		switch {
		case len(words) < 2:
		case words[0] == "interface":
			global = false
			c.blocks = append(c.blocks, words[1])
		case words[0] == "ssid", words[0] == "profile":
			global = false
		case global && words[0] == "allowinterfaces":
			c.allow = append(c.allow, words[1:]...)
		case global && words[0] == "denyinterfaces":
			c.deny = append(c.deny, words[1:]...)
		}
	}
	return c
}

func (c dhcpcdConfig) Manages(l Link) bool {
	switch {
	case matchesAny(c.deny, l.Name):
		return false
	case len(c.allow) > 0:
		return matchesAny(c.allow, l.Name)
	}
	return l.ethernet() && l.Kind != "bridge" || slices.Contains(c.blocks, l.Name)
}

// Exclude adds a line at the top, where it is outside all blocks. dhcpcd joins it with the user's list.
func (c dhcpcdConfig) Exclude(text string) string {
	return addedComment + dhcpcdExclusion + c.Restore(text)
}

func (dhcpcdConfig) Restore(text string) string {
	if !strings.Contains(text, strings.TrimSpace(addedComment)) {
		return text // The user may have written the same line.
	}
	return withoutLines(text, addedComment, dhcpcdExclusion)
}
