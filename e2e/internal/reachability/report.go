//go:build e2e

package reachability

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// heading names the group of a mismatch: what is wrong, between which kinds of nodes.
func (m mismatch) heading() string {
	fault := "OTHER SOURCE"
	switch {
	case !m.weft.Open():
		fault = "CLOSED"
	case !m.docker.Open():
		fault = "OPEN"
	case m.weft.Server != m.docker.Server:
		fault = "OTHER SERVER"
	}
	if m.row != "" {
		return fmt.Sprintf("%s: %s, against the row %q", fault, m.class(), m.row)
	}
	return fault + ": " + m.class()
}

// report describes each group of mismatches in three lines.
func report(wrong []mismatch) string {
	groups := map[string][]mismatch{}
	for _, m := range wrong {
		groups[m.heading()] = append(groups[m.heading()], m)
	}
	var lines []string
	for _, heading := range slices.Sorted(maps.Keys(groups)) {
		group := groups[heading]
		var sources, targets, ports, transports []string
		for _, m := range group {
			sources = append(sources, m.From.Name)
			targets = append(targets, m.To.Name+"@"+m.Network.Name)
			ports = append(ports, strconv.Itoa(int(m.Target.Port())))
			transports = append(transports, m.transport())
		}
		lines = append(lines,
			fmt.Sprintf("%s (%d)", heading, len(group)),
			fmt.Sprintf("    from %s to %s port %s by %s", distinct(sources), distinct(targets), distinct(ports), distinct(transports)),
			fmt.Sprintf("    such as %s: Docker: %s; weft: %s", group[0].Path, group[0].docker, group[0].weft))
	}
	return strings.Join(lines, "\n")
}

func distinct(words []string) string {
	slices.Sort(words)
	return strings.Join(slices.Compact(words), ",")
}
