package ruleset

import (
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// unrouted returns the rules for links for which the host is no router.
func unrouted() []Rule {
	return []Rule{
		// Internal networks, and bridges that only switch, are not routed.
		in("forward", isIn("internal", iif), isNotIn("pass", iif, oif), drop()),
		in("forward", isIn("internal", oif), isNotIn("pass", iif, oif), drop()),
		in("forward", isIn("switched", iif), isNotIn("pass", iif, oif), drop()),
		in("forward", isIn("switched", oif), isNotIn("pass", iif, oif), drop()),
		// Without host access, the host is no router for LAN containers.
		in("forward", isIn("ports_only", iif), ctBits(expr.CtKeySTATE, expr.CtStateBitNEW), drop()),
	}
}

// establishedFirst returns the rules that accept established connections from and to the instance's bridges, which
// they know by link group, without a lookup. Rules that must see every packet stand above them, or in other base chains.
func establishedFirst(group uint32) []Rule {
	established, accept := ctBits(expr.CtKeySTATE, expr.CtStateBitESTABLISHED), verdict(expr.VerdictAccept)
	return []Rule{
		in("forward", inGroup(expr.MetaKeyOIFGROUP, group), established, isBridge(metaOIFKind), setAcceptMark(), accept),
		// Restore the priority of a container's packets, as from_bridge does.
		in("forward", established, family(false), priorityFrom("priority4", saddr(false))),
		in("forward", established, family(true), priorityFrom("priority6", saddr(true))),
		// Accept packets from containers.
		in("forward", inGroup(expr.MetaKeyIIFGROUP, group), established, isBridge(metaIIFKind), setAcceptMark(), accept),
	}
}

// forward returns the rules for packets that pass through the host. With br_netfilter, frames
// within one bridge pass here too; both links are then the bridge.
func forward() []Rule {
	rs := []Rule{
		// Accept packets between allowed pairs of links, such as from a bridge with ICC back to the same bridge.
		in("forward", isIn("pass", iif, oif), goTo("ok")),
		// Check packets to a container on one of weft's bridges.
		in("forward", isIn("bridges", oif), goTo("to_bridge")),
	}
	for _, v6 := range families {
		att := suffix("attached", v6)
		rs = append(rs,
			// Check packets to a container on an existing bridge, or behind the host sub-interface.
			in("forward", family(v6), isIn(att, oif, daddr(v6)), goTo("to_attached")),
			// Drop routed packets between containers of an existing bridge with ICC off. The bridge's isolated ports
			// keep them apart, but not if one sends to the host's MAC address.
			in("to_attached", isBridge(metaIIFKind), family(v6), isIn(att, iif, saddr(v6)), isIn(att, oif, saddr(v6)), drop()),
			// Accept a packet that enters and leaves through its source's own bridge: it is switched, not routed.
			in("forward", family(v6), isIn(att, oif, saddr(v6)), isIn(att, iif, saddr(v6)), goTo("ok")),
		)
	}
	// Check packets that leave by a host sub-interface.
	rs = append(rs, in("to_attached", isIn("own", oif), goTo("to_lan")))
	// Everyone else may reach containers on an existing bridge.
	rs = append(rs, in("to_attached", goTo("ok")))
	// Check packets from a container.
	rs = append(rs, in("forward", isIn("bridges", iif), goTo("from_bridge")))
	for _, v6 := range families {
		rs = append(rs, in("forward", family(v6), isIn(suffix("attached", v6), iif, saddr(v6)), goTo("from_bridge")))
	}
	rs = append(rs, repliesThroughShim()...)
	// No container sends to the tunnels of other hosts, at any of their addresses: the source address
	// is translated, so the other host would take the packet for one of this host. Containers of one
	// host may use the port among themselves, and so may a member in a virtual machine, whose packets
	// are untracked.
	toTunnels := []Rule{
		in("forward", ctBits(expr.CtKeySTATE, expr.CtStateBitUNTRACKED), verdict(expr.VerdictAccept)),
		in("forward", isBridge(metaOIFKind), isNotIn("uplinks", oif), verdict(expr.VerdictAccept)),
		in("forward", isBridge(metaIIFKind), isNotIn("uplinks", iif), isByte(l4proto, unix.IPPROTO_UDP), isIn("tunnels", dport), drop()),
	}
	return append(rs, onlyWith(featureOverlay, toTunnels)...)
}

// repliesThroughShim returns the rules for hosts with a macvlan of their own on the card. It answers ARP requests for the
// host sub-interface's address too, so a LAN container may send its replies there.
func repliesThroughShim() (rs []Rule) {
	for _, kind := range []string{"macvlan", "macvtap"} {
		// Accept replies from a LAN container's published port that arrive on the host's own macvlan.
		rs = append(rs, in("forward", isKind(metaIIFKind, kind), family(false), isIn("lan_endpoints4", saddr(false)), isReply(),
			ctBits(expr.CtKeySTATUS, ctStatusDNAT), ctBits(expr.CtKeySTATUS, ctStatusSNAT), goTo("ok")))
	}
	return rs
}

// toBridge returns the rules for packets to containers on weft's bridges.
func toBridge(support Support) []Rule {
	rs := []Rule{
		// Accept known connections, and those to published ports.
		in("to_bridge", ctBits(expr.CtKeySTATE, expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED), goTo("ok")),
		in("to_bridge", ctBits(expr.CtKeySTATUS, ctStatusDNAT), goTo("ok")),
		// Drop packets from a network without ICC, to itself and to other networks.
		in("to_bridge", isIn("bridges", iif), isNotIn("pass", iif, iif), drop()),
	}
	rs = append(rs, fromRoutedNets(support)...)
	// The next rules accept packets from everyone, including other networks on this host. For networks of other
	// programs, such as the engine's, their owner decides first (see Hook).
	for _, v6 := range families {
		icmp, echo := byte(unix.IPPROTO_ICMP), byte(8)
		if v6 {
			icmp, echo = unix.IPPROTO_ICMPV6, 128
		}
		rs = append(rs,
			in("to_bridge", family(v6), isIn(suffix("exposed", v6), daddr(v6), l4proto, dport), goTo("ok")),
			in("to_bridge", family(v6), isIn(suffix("trusted", v6), iif, daddr(v6), l4proto, dport), goTo("ok")),
			in("to_bridge", family(v6), isIn(suffix("exposed_range", v6), daddr(v6), l4proto, dport), goTo("ok")),
			in("to_bridge", family(v6), isIn(suffix("trusted_range", v6), daddr(v6), l4proto, dport, iif), goTo("ok")),
			in("to_bridge", family(v6), isByte(l4proto, icmp), isByte(icmpType, echo), isIn(suffix("routed", v6), oif), goTo("ok")),
			in("to_bridge", family(v6), isIn(suffix("open", v6), oif), goTo("ok")),
		)
	}
	return append(rs, in("to_bridge", drop())) // drop all other packets to containers
}

// fromBridge returns the rules for packets from containers.
func fromBridge() []Rule {
	rs := []Rule{
		// Forwarding resets the priority that a container's IPv4 packets got on arrival, and a policy does so for both
		// families. Restore it.
		in("from_bridge", family(false), priorityFrom("priority4", saddr(false))),
		in("from_bridge", family(true), priorityFrom("priority6", saddr(true))),
		// Accept known connections.
		in("from_bridge", ctBits(expr.CtKeySTATE, expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED), goTo("ok")),
	}
	// Packets without a known connection are not translated and would leave with the
	// container's address. Routed networks may have asymmetric paths, where this is normal. So
	// only packets that would be masqueraded are dropped.
	for _, v6 := range families {
		rs = append(rs, in("from_bridge", ctBits(expr.CtKeySTATE, expr.CtStateBitINVALID),
			family(v6), isIn(suffix("masquerade", v6), saddr(v6)), drop()))
	}
	return append(rs,
		// Do not mark packets to another program's network, so that this program's rules decide.
		in("from_bridge", isBridge(metaOIFKind), isNotIn("uplinks", oif), verdict(expr.VerdictReturn)),
		// No container may send to the tunnel port of another host: that host would take the packet for this host's.
		in("from_bridge", isByte(l4proto, unix.IPPROTO_UDP), isIn("tunnels", dport), drop()),
		// Containers may reach everything else.
		in("from_bridge", goTo("ok")),
		in("ok", setAcceptMark(), verdict(expr.VerdictAccept)),
	)
}

// guard returns the rules that drop packets between two links without containers, on a host that
// did not forward before weft turned forwarding on. Its chain comes after the forward chains of all
// instances, and accepts the packets that one of them has marked: the links do not show that a LAN
// container belongs to another instance. The rules use only positive tests of a link's kind: a
// physical link has none, and any comparison with that fails, including "is not"
// (nft_meta_get_eval_kind).
func guard() []Rule {
	return []Rule{
		// An instance of weft has accepted the packet.
		in("guard", allowed(), verdict(expr.VerdictAccept)),
		onLinkDevicesPassGuard(),
		// The host forwards this family for everyone.
		in("guard", isNotIn("guard", nfproto), verdict(expr.VerdictAccept)),
		in("guard", isIn("lifted", nfproto), verdict(expr.VerdictAccept)),
		// From or to a container bridge, whoever owns it.
		in("guard", isBridge(metaIIFKind), isNotIn("uplinks", iif), verdict(expr.VerdictAccept)),
		in("guard", isBridge(metaOIFKind), isNotIn("uplinks", oif), verdict(expr.VerdictAccept)),
		// Accept frames within a bridge of the host's own.
		in("guard", isBridge(metaIIFKind), isBridge(metaOIFKind), verdict(expr.VerdictAccept)),
		// The host did not route other packets before weft turned forwarding on.
		in("guard", drop()),
	}
}
