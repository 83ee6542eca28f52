package ruleset

import "github.com/google/nftables/expr"

// portsOnly returns the rules for LAN containers without host access to which the host has a route, for published ports.
// That route would carry the replies to connections that arrive past the host sub-interface.
func portsOnly() (rs []Rule) {
	isNew := ctBits(expr.CtKeySTATE, expr.CtStateBitNEW)
	for _, v6 := range families {
		fromContainer := isIn(suffix("ports_only_endpoints", v6), saddr(v6))
		withoutShimRoute := isNotIn(suffix("shim_routed", v6), saddr(v6))
		parents := suffix("ports_only_parents", v6)
		rs = append(rs,
			// Check connections of LAN containers without host access, unless the administrator routes them through a shim.
			in("input", isNew, family(v6), fromContainer, withoutShimRoute, jump("from_ports_only")),
			// Check their connections through the host too, except frames that a bridge as the parent only switches.
			in("forward", isNew, family(v6), fromContainer, withoutShimRoute, isNotIn(parents, oif, saddr(v6)), jump("from_ports_only")),
			// In mode l2, ipvlan passes packets for the host to the parent.
			in("from_ports_only", family(v6), isIn(parents, iif, saddr(v6)), drop()),
			// In the modes l3 and l3s, ipvlan sends a container's packets as if they were the host's own.
			in("ports_only_output", isNew, family(v6), fromContainer, withoutShimRoute, toHost(), drop()),
		)
	}
	for _, kind := range []string{"macvlan", "macvtap", "ipvlan"} {
		// The host's other sub-interfaces on the card receive a container's frames directly.
		rs = append(rs, in("from_ports_only", isKind(metaIIFKind, kind), drop()))
	}
	return rs
}
