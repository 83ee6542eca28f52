package cluster

import (
	"net/netip"
	"slices"
	"strings"
)

// mostNames is how many names a host advertises for one endpoint, and mostNameBytes how long they are together.
const (
	mostNames     = 8
	mostNameBytes = 255
)

// NamesOf returns those names that a host may advertise for one endpoint: in lower case, once each, and as many as
// there is room for.
func NamesOf(names []string) (list []string) {
	bytes := 0
	for _, n := range names {
		n = strings.ToLower(n)
		if isName(n) && !slices.Contains(list, n) && len(list) < mostNames && bytes+len(n) <= mostNameBytes {
			list = append(list, n)
			bytes += len(n)
		}
	}
	return list
}

// hasNames reports whether an endpoint has a name. A host of an older release passes none on.
func (p Advertisement) hasNames() bool {
	return slices.ContainsFunc(p.Endpoints, func(e Endpoint) bool { return len(e.Names) > 0 })
}

// isName reports whether DNS can carry a container's name: labels of 1 to 63 letters, digits, hyphens and underscores.
func isName(name string) bool {
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > 63 || strings.Trim(label, "-_0123456789abcdefghijklmnopqrstuvwxyz") != "" {
			return false
		}
	}
	return len(name) < 254
}

// named returns the addresses of each name, and the names of each address, by the endpoint that has the address. A
// name is also there with that of the host, as in web.host2: Docker's DNS answers with the containers of its own host
// if they have the name too.
// Containers on unreachable hosts count only if no other one has the name.
func named(byAddr map[netip.Addr]candidate) (map[string][]netip.Addr, map[netip.Addr][]string) {
	here, lost, names := map[string][]netip.Addr{}, map[string][]netip.Addr{}, map[netip.Addr][]string{}
	for a, c := range byAddr {
		list := here
		if c.unheard || c.unreachable && !c.guessed { // as in serving
			list = lost
		}
		for _, n := range c.endpoint.Names {
			list[n] = append(list[n], a)
			if on := strings.ToLower(n + "." + c.name); isName(on) {
				list[on] = append(list[on], a)
			}
		}
		if len(c.endpoint.Names) > 0 {
			names[a] = c.endpoint.Names
		}
	}
	if len(names) == 0 {
		return nil, nil
	}
	for n, addrs := range lost {
		if here[n] == nil {
			here[n] = addrs
		}
	}
	for _, addrs := range here {
		slices.SortFunc(addrs, netip.Addr.Compare)
	}
	return here, names
}
