package ruleset

import (
	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/internal/datapath"
)

// hostAccess returns the rules for packets that the host forwards to LAN containers through its sub-interface. Those
// that get no mark, as from VPN clients and virtual machines, are left to the host's firewall and its policy.
func hostAccess(ipsec bool) []Rule {
	accept := verdict(expr.VerdictAccept)
	rs := []Rule{
		// Accept replies, ICMP errors, and the clients of published ports.
		in("to_lan", isReply(), goTo("ok")),
		in("to_lan", ctBits(expr.CtKeySTATE, expr.CtStateBitRELATED), goTo("ok")),
		in("to_lan", ctBits(expr.CtKeySTATUS, ctStatusDNAT), goTo("ok")),
		// Accept containers on bridges. Docker and other instances accept theirs too, whatever the bridges' names.
		in("to_lan", isIn("bridges", iif), goTo("ok")),
		in("to_lan", isIn("engine_bridges", iif), goTo("ok")),
	}
	for _, v6 := range families {
		// Accept containers on an existing bridge.
		rs = append(rs, in("to_lan", isBridge(metaIIFKind), family(v6), isIn(suffix("attached", v6), iif, saddr(v6)), goTo("ok")))
	}
	if ipsec {
		// The clients of IPsec arrive on the parent too, but are not on its link.
		rs = append(rs, in("to_lan", isByte(meta(metaSecpath, 1), 1), accept))
	}
	// Devices on the parent's link could send to the containers directly. They use the host if the subnets differ.
	rs = append(rs, in("to_lan", isIn("lan_parents", iif, oif), setTag(datapath.OnLinkTag), accept))
	// The tag has served the host's firewall.
	return append(rs, in("leaving", hasTag(datapath.OnLinkTag), setTag(0)))
}

// onLinkDevicesPassGuard returns the rule that lets devices on a parent's link pass the forwarding guard, of any instance. It
// stands in for the policy of FORWARD, which they pass too.
func onLinkDevicesPassGuard() Rule {
	return in("guard", hasTag(datapath.OnLinkTag), verdict(expr.VerdictAccept))
}
