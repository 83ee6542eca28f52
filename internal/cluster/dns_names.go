package cluster

import (
	"net/netip"
	"slices"
	"strings"
)

// maxNames is how many names a host advertises for one endpoint, and maxNameBytes how long they are together.
const (
	maxNames     = 8
	maxNameBytes = 255
)

// NamesOf returns the names that a host may advertise for one endpoint: valid DNS names in lower case, without
// duplicates, within the limits maxNames and maxNameBytes.
func NamesOf(names []string) (list []string) {
	bytes := 0
	for _, n := range names {
		n = strings.ToLower(n)
		if isName(n) && !slices.Contains(list, n) && len(list) < maxNames && bytes+len(n) <= maxNameBytes {
			list = append(list, n)
			bytes += len(n)
		}
	}
	return list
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

// named builds the forward and reverse DNS tables from the endpoint that holds each address. Each name also appears
// qualified by its host, as in web.host2, because Docker's DNS answers the plain name itself if a local container has
// it. Containers on unreachable hosts count only if no other container has the name.
func named(byAddr map[netip.Addr]candidate) (map[string][]netip.Addr, map[netip.Addr][]string) {
	here, lost, names := map[string][]netip.Addr{}, map[string][]netip.Addr{}, map[netip.Addr][]string{}
	for a, c := range byAddr {
		list := here
		if c.unheard || c.unreachable && !c.guessed { // the function serving selects a service's backends by the same condition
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
