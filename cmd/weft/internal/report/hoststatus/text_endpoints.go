package hoststatus

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/terminal"
)

func (d Host) endpoints(wide bool) [][]string {
	names, networks := d.Holders(), d.networkTitles()
	plain := !slices.ContainsFunc(d.Endpoints, func(e status.Endpoint) bool { return len(e.Options()) > 0 })
	table := rows(d.Endpoints, wide, slices.DeleteFunc([]column[status.Endpoint]{
		{"ENDPOINT", false, func(e status.Endpoint) []string { return []string{terminal.Short(e.ID)} }},
		{"CONTAINER", false, func(e status.Endpoint) []string { return []string{container(e, names)} }},
		{"NETWORK", false, func(e status.Endpoint) []string {
			return []string{cmp.Or(networks[e.Network], terminal.Short(e.Network))}
		}},
		{"ADDRESSES", false, func(e status.Endpoint) []string {
			return each(e.Addrs, func(a netip.Prefix) string { return a.Addr().String() })
		}},
		{"MAC", true, func(e status.Endpoint) []string { return []string{e.MAC.String()} }},
		{"LINK", true, func(e status.Endpoint) []string { return []string{e.Link} }},
		{"STATE", false, func(e status.Endpoint) []string { return []string{e.State} }},
		{"PORTS", false, func(e status.Endpoint) []string { return each(e.Ports, Port) }},
		{"OPTIONS", false, status.Endpoint.Options},
	}, func(c column[status.Endpoint]) bool { return c.head == "OPTIONS" && plain }))
	for _, e := range d.Endpoints {
		if len(e.LeftOut) > 0 {
			line := fmt.Sprintf("! endpoint %s: ignored settings from the DHCP or address server: %s", terminal.Short(e.ID), strings.Join(e.LeftOut, "; "))
			table = append(table, []string{line})
		}
		if len(e.Refused) > 0 {
			f := d.forgedSource("endpoint "+terminal.Short(e.ID), e, names)
			table = append(table, []string{warning(f.Subject, f.Title+": "+f.Detail, f.Remedy())})
		}
	}
	for _, f := range slices.Concat(d.waitingPorts(), d.closedPorts(), d.blockedPorts(), d.missingGroups(), d.outdatedRoutes(), d.reachedFlowLimits()) {
		table = append(table, []string{warning(f.Subject, f.Title+": "+f.Detail, f.Remedy())})
	}
	return table
}

// container returns the name of an endpoint's container, or "". It prefers the name from the engine, and otherwise
// looks up the endpoint's addresses in holders.
func container(e status.Endpoint, holders *Holders) string {
	if e.Container != "" {
		return e.Container
	}
	var names []string
	for _, a := range e.Addrs {
		if n := holders.Name(e, a.Addr()); n != "" && !slices.Contains(names, n) {
			names = append(names, n)
		}
	}
	return strings.Join(names, ",")
}

// Port formats a published port as `docker ps` does.
func Port(p status.Port) string {
	var ends [2]string
	if host, err := netip.ParseAddrPort(p.Host); err == nil && p.More > 0 {
		ends[0] = fmt.Sprintf("-%d", host.Port()+p.More)
	}
	if p.More > 0 {
		ends[1] = fmt.Sprintf("-%d", p.Container.Port()+p.More)
	}
	if p.Host == "" {
		return fmt.Sprintf("%s%s/%s", p.Container, ends[1], p.Proto)
	}
	return fmt.Sprintf("%s%s->%d%s/%s", p.Host, ends[0], p.Container.Port(), ends[1], p.Proto)
}
