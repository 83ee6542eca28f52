package ruleset

import (
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// hostVPN returns the rules by which replies leave where their requests came in, on a host with another program's policy
// routing.
//
// A routing rule leads marked packets from containers to the main table. A connection gets the mark if that table's route
// to the client uses the link on which the request arrived. Connections that containers open never get it.
func hostVPN() []Rule {
	exempted, udp := ctBits(expr.CtKeyMARK, datapath.AcceptMark), isByte(l4proto, unix.IPPROTO_UDP)
	leave := verdict(expr.VerdictReturn)
	rs := []Rule{
		// Mark the replies of containers before they are routed.
		in("translated", exempted, isReply(), setAcceptMark()),
		// Mark the replies of the proxy, which routes them again.
		in("proxy_replies", family(true), exempted, isReply(), setAcceptMark()),
	}
	for _, v6 := range families {
		// Check every packet of a client, because its connection may be older than the VPN.
		rs = append(rs, in("translated", family(v6), isRequest(), isIn(suffix("exempt", v6), daddr(v6)), jump("reply_route")))
	}
	return append(rs,
		// Check the clients of the proxy too.
		in("translated", family(true), isRequest(), isIn("proxied_any6", l4proto, dport), toHost(), jump("reply_route")),
		in("translated", family(true), isRequest(), isIn("proxied6", daddr(true), l4proto, dport), jump("reply_route")),
		in("translated", family(true), isRequest(), isIn("proxied_range6", daddr(true), l4proto, dport), toHost(), jump("reply_route")),
		// Clients on this host need no mark, and it would lead them past an egress gateway.
		in("reply_route", isLoopback(), leave),
		in("reply_route", isIn("bridges", iif), leave),
		// Another program has marked the connection, and may compare the whole mark, as Mullvad's firewall does.
		in("reply_route", ctBits(expr.CtKeyMARK, ^uint32(datapath.AcceptMark)), leave),
		// The routing rules for the proxy's UDP select a port, and a lookup from here has none. So it uses a mark
		// with a rule of its own, unless that would overwrite another program's.
		in("reply_route", family(true), udp, toHost(), hasForeignMark(), leave),
		in("reply_route", family(true), udp, toHost(), replaceMark(datapath.ProbeMark), passesMarkedReversePath(),
			replaceMark(0), setConnAcceptMark(), leave),
		in("reply_route", family(true), udp, toHost(), replaceMark(0), clearConnAcceptMark(), leave),
		// Look up the route of a marked reply. The request keeps the mark, because rp_filter makes the same lookup.
		in("reply_route", setAcceptMark()),
		in("reply_route", passesMarkedReversePath(), setConnAcceptMark(), leave),
		// The request came another way, such as through the VPN.
		in("reply_route", clearAcceptMark(), clearConnAcceptMark()),
		// From here on, the mark means that weft allows the packet.
		in("routed_by_mark", exempted, clearAcceptMark()),
	)
}

// passesMarkedReversePath matches if the host's route to the source, for a packet with this mark, leads through the link
// on which the packet arrived.
func passesMarkedReversePath() []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: firstRegister, ResultOIF: true, FlagSADDR: true, FlagMARK: true, FlagIIF: true, FlagPRESENT: true},
		&expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: []byte{1, 0, 0, 0}}, // nft cannot read a single byte back
	}
}

// hasForeignMark matches packets whose mark has other bits than weft's.
func hasForeignMark() []expr.Any { return compareMark(^uint32(datapath.AcceptMark), expr.CmpOpNeq, 0) }

// replaceMark sets all bits of the packet's mark.
func replaceMark(mark uint32) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: firstRegister, Data: binaryutil.NativeEndian.PutUint32(mark)},
		&expr.Meta{Key: expr.MetaKeyMARK, Register: firstRegister, SourceRegister: true},
	}
}

// clearConnAcceptMark clears weft's bit in the connection's mark.
func clearConnAcceptMark() []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: expr.CtKeyMARK, Register: firstRegister},
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 4,
			Mask: binaryutil.NativeEndian.PutUint32(^uint32(datapath.AcceptMark)), Xor: make([]byte, 4)},
		&expr.Ct{Key: expr.CtKeyMARK, Register: firstRegister, SourceRegister: true},
	}
}

// isRequest matches packets from the side that opened the connection.
func isRequest() []expr.Any {
	return []expr.Any{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: firstRegister}, &expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: []byte{0}}}
}
