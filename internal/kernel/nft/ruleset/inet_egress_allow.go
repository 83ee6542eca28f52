package ruleset

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// confined returns the rules for bridges whose containers reach only what egress_allow names.
//
// What the first packet of a connection meets decides: subnets that are allowed, and the containers' own, are reached
// directly. DNS questions and all other TCP connections go to this host, which decides by name, whatever their
// destination. All else is dropped. If nobody listens here, that is refused: no way opens while the plugin is stopped.
//
// This comes before any other translation: ports that this host or the engine publishes are destinations like others.
// Packets that belong to no connection are not translated. Only those that find neighbors pass. Those of a connection that is
// older than these rules, such as one made while another program had removed them, must lead to an allowed destination too.
func confined() []Rule {
	icmp, icmp6 := isByte(l4proto, unix.IPPROTO_ICMP), isByte(l4proto, unix.IPPROTO_ICMPV6)
	rs := []Rule{in("confined_nat", isNotIn("confined", iif), verdict(expr.VerdictAccept))}
	for _, v6 := range families {
		at := func(port uint16) []expr.Any { return atPort(dnat(string(datapath.SetConfinedAt), v6, iif), v6, port) }
		host, direct := isIn(suffix("reach_host", v6), iif, daddr(v6)), isIn(suffix("reach", v6), daddr(v6), iif)
		rs = append(rs,
			in("confined_nat", family(v6), host, verdict(expr.VerdictAccept)),
			in("confined_nat", family(v6), elsewhereThanHost(), direct, verdict(expr.VerdictAccept)),
			in("confined_nat", family(v6), isByte(l4proto, unix.IPPROTO_UDP), isPort(53), at(datapath.NamesPort)),
			in("confined_nat", family(v6), isByte(l4proto, unix.IPPROTO_TCP), isPort(53), at(datapath.NamesPort)),
			in("confined_nat", family(v6), isByte(l4proto, unix.IPPROTO_TCP), at(datapath.ForwarderPort)),
			in("confined_sent", family(v6), direct, verdict(expr.VerdictAccept)),
			in("confined_input", family(v6), host, verdict(expr.VerdictAccept)),
		)
	}
	rs = append(rs,
		in("confined_nat", icmp, toLink(), verdict(expr.VerdictAccept)),
		in("confined_nat", icmp6, toLink(), verdict(expr.VerdictAccept)),
		in("confined_nat", counter(), drop()),
		in("translated", isIn("confined", iif), ctBits(expr.CtKeySTATE, expr.CtStateBitINVALID|expr.CtStateBitUNTRACKED), goTo("stateless")),
		in("translated", isIn("confined", iif), goTo("confined_sent")),
		in("confined_sent", isAnswer(), verdict(expr.VerdictAccept)),
		in("confined_sent", toHost(), verdict(expr.VerdictAccept)), // see confined_input
		in("confined_sent", counter(), drop()),
		in("stateless", icmp6, toHost(), verdict(expr.VerdictAccept)),
		in("stateless", family(true), icmp6, isIn("reach6", daddr(true), iif), verdict(expr.VerdictAccept)),
		in("stateless", counter(), drop()),
		// Broadcasts and multicasts get here too.
		in("input", isIn("confined", iif), goTo("confined_input")),
		in("confined_input", isAnswer(), verdict(expr.VerdictAccept)),
		in("confined_input", ctBits(expr.CtKeySTATUS, ctStatusDNAT), verdict(expr.VerdictAccept)),
		in("confined_input", icmp, verdict(expr.VerdictAccept)),
		in("confined_input", icmp6, verdict(expr.VerdictAccept)),
		in("confined_input", counter(), drop()),
	)
	return rs
}

// atPort has a translation lead to a port of the address in the map.
func atPort(dnat []expr.Any, v6 bool, port uint16) []expr.Any {
	set := &expr.Immediate{Register: firstRegister + daddr(v6).regs, Data: binary.BigEndian.AppendUint16(nil, port)}
	return slices.Insert(dnat, len(dnat)-1, expr.Any(set))
}

// elsewhereThanHost matches if the destination is no address of the host.
func elsewhereThanHost() []expr.Any {
	es := toHost()
	es[len(es)-1].(*expr.Cmp).Op = expr.CmpOpNeq
	return es
}
