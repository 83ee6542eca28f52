package ruleset

import "golang.org/x/sys/unix"

// fromRoutedNets returns the rules for packets to a routed network from its containers on other hosts.
func fromRoutedNets(support Support) (rs []Rule) {
	for _, v6 := range families {
		member := isIn(suffix("routed_nets", v6), saddr(v6), oif)
		rs = append(rs,
			// Packets from a routed network's own addresses reach all ports, but only if they arrive on the link to
			// which the route to their source leads.
			in("to_bridge", family(v6), member, mayBeForged(support, v6, daddr(v6)), drop()),
			in("to_bridge", family(v6), member, goTo("ok")),
		)
	}
	return rs
}

// noRedirects returns the rules that keep the containers of a routed network sending through their gateway.
func noRedirects() (rs []Rule) {
	for _, v6 := range families {
		icmp, redirect := byte(unix.IPPROTO_ICMP), byte(5)
		if v6 {
			icmp, redirect = unix.IPPROTO_ICMPV6, 137
		}
		// After a redirect, a container would look for its peer on the bridge even when that has moved to another host.
		rs = append(rs, in("from_host", family(v6), isByte(l4proto, icmp), isByte(icmpType, redirect), isIn(suffix("routed_nets", v6), daddr(v6), oif), drop()))
	}
	return rs
}
