package suggest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/terminal"
)

// Sources says for each host since when it records.
func (t Traffic) Sources() (lines []string) {
	for _, list := range t.lists {
		lines = append(lines, "host "+terminal.Word(list.Host)+" "+list.Period())
	}
	return lines
}

// Unseen describes the traffic that the hosts do not record.
func (t Traffic) Unseen() (list []string) {
	for _, n := range t.lists {
		for _, text := range n.Unseen {
			text = oneLine(text)
			if text != connections.UnseenElsewhere && !slices.Contains(list, text) { // Gaps names the hosts that are missing.
				list = append(list, text)
			}
		}
	}
	return list
}

// Gaps returns a warning for each reason why the lists may lack connections that the containers need.
func (t Traffic) Gaps() (warnings []string) {
	if hosts := t.hostsWithoutList(); len(hosts) > 0 {
		warnings = append(warnings, fmt.Sprintf("the connections on %s are missing; save the output of `weft connections --json` there, "+
			"and add that file to this command", enumerate(hosts)))
	}
	var servers []string
	for _, list := range t.lists {
		for _, e := range list.LimitedServers {
			e.Host = cmp.Or(e.Host, list.Host)
			servers = append(servers, t.title(e))
		}
	}
	if len(servers) > 0 {
		warnings = append(warnings, "some clients are missing, because there were more than weft records for "+enumerate(servers))
	}
	if slices.ContainsFunc(t.network.Members, func(m matrix.Member) bool { return m.EngineEgress }) {
		warnings = append(warnings, "the outside traffic of containers that started with egress=engine is missing; "+
			"restart those that `weft doctor` names, and record again")
	}
	if silent := t.silentContainers(); len(silent) > 0 {
		warnings = append(warnings, "no connection was seen of "+enumerate(silent))
	}
	return warnings
}

func (t Traffic) hostOf(m matrix.Member) string { return cmp.Or(m.Host, t.lists[0].Host) }

// hasListOf reports whether one of the lists was recorded on the host of a member.
func (t Traffic) hasListOf(m matrix.Member) bool {
	return slices.ContainsFunc(t.lists, func(n connections.Network) bool { return n.Host == t.hostOf(m) && !n.Since.IsZero() })
}

func (t Traffic) hostsWithoutList() (hosts []string) {
	for _, m := range t.network.Members {
		if !m.IsHost && !t.hasListOf(m) {
			hosts = append(hosts, terminal.Word(t.hostOf(m)))
		}
	}
	return hosts
}

// silentContainers returns the containers that are in no connection, although their hosts have recorded.
func (t Traffic) silentContainers() (titles []string) {
	active := map[string]bool{} // by address and by name
	for _, c := range t.seen {
		for _, e := range []connections.End{c.From, c.To} {
			active[e.Address.String()] = true
			active[t.title(e)] = true
		}
	}
	for _, m := range t.network.Members {
		if m.IsHost || len(m.Addrs) == 0 || !t.hasListOf(m) {
			continue
		}
		e := connections.End{Kind: connections.Container, Address: m.Addrs[0], Host: t.hostOf(m)}
		if len(m.Names) > 0 {
			e.Name = m.Names[0]
		}
		isActive := active[t.title(e)]
		for _, a := range m.Addrs {
			isActive = isActive || active[a.String()]
		}
		if !isActive {
			titles = append(titles, t.title(e))
		}
	}
	return titles
}

// enumerate returns the first few of some names, sorted and without repetitions.
func enumerate(names []string) string {
	const most = 8
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}

// oneLine returns an untrusted text as one short, printable line.
func oneLine(text string) string {
	const most = 200
	return strings.Join(strings.Fields(terminal.Printable(text[:min(len(text), most)])), " ")
}
