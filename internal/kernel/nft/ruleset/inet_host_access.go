package ruleset

import (
	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/internal/datapath"
)

// vpnKinds are the kinds of links on which the clients of a VPN arrive. A tap has the kind tun. PPP and plain IP tunnels
// are missing, because they often lead to an internet provider.
var vpnKinds = []string{"tun", "wireguard", "amneziawg", "ovpn", "ovpn-dco", "xfrm", "vti", "vti6"}

// hostAccess returns the rules for packets that the host forwards to LAN containers through its sub-interface. Those
// that get no mark are left to the host's firewall.
func hostAccess(ipsec bool) []Rule {
	asGuest, accept := setTag(datapath.GuestTag), verdict(expr.VerdictAccept)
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
	// Virtual machines pass unless a rule of the host drops them.
	rs = append(rs, in("to_lan", isBridge(metaIIFKind), isNotIn("uplinks", iif), asGuest, accept))
	for _, kind := range vpnKinds {
		// So do the clients of a VPN.
		rs = append(rs, in("to_lan", isKind(metaIIFKind, kind), asGuest, accept))
	}
	// The plugin lists the guests' links of other kinds.
	rs = append(rs, in("to_lan", isIn("guest_links", iif), asGuest, accept))
	// Devices on the parent's link could send to the containers directly. They use the host if the subnets differ.
	rs = append(rs, in("to_lan", isIn("lan_parents", iif, oif), asGuest, accept))
	if ipsec {
		// IPsec needs no link of its own.
		rs = append(rs, in("to_lan", isByte(meta(metaSecpath, 1), 1), asGuest, accept))
	}
	// The tag has served the host's firewall.
	return append(rs, in("leaving", hasTag(datapath.GuestTag), setTag(0)))
}

// guestsPassGuard returns the rule that lets guests of LAN networks pass the forwarding guard, of any instance. It stands
// in for the policy of FORWARD, which they pass too.
func guestsPassGuard() Rule {
	return in("guard", hasTag(datapath.GuestTag), verdict(expr.VerdictAccept))
}
