package ruleset

import (
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/internal/datapath"
)

// hostFirewall returns the rules for networks with host_firewall=true. Packets of clients outside pass weft's checks as
// usual, but get no mark. So weft's rules in FORWARD do not accept them, and the host's own rules decide.
func hostFirewall(support Support) []Rule {
	markAsUsual := verdict(expr.VerdictReturn)
	rs := []Rule{
		// Established connections to these networks get no early accept.
		in("forward", isIn("host_firewall", oif), isNotIn("pass", iif, oif), goTo("to_bridge")),
		// Check whether the packet is for the host's firewall to accept.
		in("ok", isIn("host_firewall", oif), jump("host_decides")),
		// Replies to containers and ICMP errors need no rule of the host's.
		in("host_decides", isReply(), markAsUsual),
		in("host_decides", ctBits(expr.CtKeySTATE, expr.CtStateBitRELATED), markAsUsual),
		// Containers on the bridges of this instance, or of another one, are not outside.
		in("host_decides", isIn("bridges", iif), markAsUsual),
		in("host_decides", is(iif, []byte(datapath.BridgePrefix)), markAsUsual),
	}
	for _, v6 := range families {
		member := isIn(suffix("routed_nets", v6), saddr(v6), oif)
		rs = append(rs,
			// A client may forge the address of a container: to_bridge checks no reverse path for published ports.
			in("host_decides", family(v6), member, mayBeForged(support, v6, daddr(v6)), clearAcceptMark(), verdict(expr.VerdictAccept)),
			// A routed network's containers on other hosts are not outside.
			in("host_decides", family(v6), member, markAsUsual),
		)
	}
	// Packets to a network with an egress gateway were marked for routing.
	return append(rs, in("host_decides", clearAcceptMark(), verdict(expr.VerdictAccept)))
}

// clearAcceptMark clears weft's bit in the packet's mark.
func clearAcceptMark() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: firstRegister},
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 4,
			Mask: binaryutil.NativeEndian.PutUint32(^uint32(datapath.AcceptMark)), Xor: make([]byte, 4)},
		&expr.Meta{Key: expr.MetaKeyMARK, Register: firstRegister, SourceRegister: true},
	}
}
