package ruleset

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// egressAllow returns the rules for bridges whose containers reach only what egress_allow names.
//
// The first packet of a connection decides. Allowed subnets and the containers' own are reached directly. DNS queries
// and all other TCP connections are redirected to this host, which decides by name. Everything else is dropped. If
// nothing listens here, the connection is refused: no path opens while the plugin is stopped.
//
// These rules precede any other translation, so ports that this host or the engine publishes are destinations like any
// other. Packets without a connection are not translated; of these, only neighbor discovery passes. A connection that
// is older than the rules, such as one made while another program had removed them, must have an allowed destination
// too.
//
// A routing rule makes all other destinations unreachable, and holds without a firewall. Replies to clients need a mark
// to pass it.
func egressAllow() []Rule {
	icmp, icmp6 := isByte(l4proto, unix.IPPROTO_ICMP), isByte(l4proto, unix.IPPROTO_ICMPV6)
	rs := []Rule{
		in("confined_nat", isNotIn("confined", iif), verdict(expr.VerdictAccept)),
		// Packets without a conntrack entry have their own chain.
		in("confined_sent", noDirection, goTo("stateless")),
	}
	for _, v6 := range families {
		at := func(port uint16) []expr.Any { return atPort(dnat(string(datapath.SetConfinedAt), v6, iif), v6, port) }
		host, direct := isIn(suffix("reach_host", v6), iif, daddr(v6)), isIn(suffix("reach", v6), daddr(v6), iif)
		rs = append(rs,
			// Do not redirect connections to allowed addresses and subnets. An allowed subnet does not include the
			// host's own addresses.
			in("confined_nat", family(v6), host, verdict(expr.VerdictAccept)),
			in("confined_nat", family(v6), notToHost(), direct, verdict(expr.VerdictAccept)),
			// DNS goes to weft's resolver, and other TCP to its forwarder.
			in("confined_nat", family(v6), isByte(l4proto, unix.IPPROTO_UDP), isPort(53), at(datapath.NamesPort)),
			in("confined_nat", family(v6), isByte(l4proto, unix.IPPROTO_TCP), isPort(53), at(datapath.NamesPort)),
			in("confined_nat", family(v6), isByte(l4proto, unix.IPPROTO_TCP), at(datapath.ForwarderPort)),
			// Accept packets to allowed subnets.
			in("confined_sent", family(v6), direct, verdict(expr.VerdictAccept)),
			// Accept packets to allowed addresses of the host.
			in("confined_input", family(v6), host, verdict(expr.VerdictAccept)),
		)
	}
	rs = append(rs,
		// A container may ping its gateway, and nothing else.
		in("confined_nat", icmp, toLink(), verdict(expr.VerdictAccept)),
		in("confined_nat", icmp6, toLink(), verdict(expr.VerdictAccept)),
		in("confined_nat", counter(), drop()),
		// Mark packets to containers under egress_allow, because reverse path filtering looks up the route of a reply.
		in("translated", family(false), isIn("confined_net4", daddr(false)), setAcceptMark()),
		// Check all packets of containers under egress_allow.
		in("translated", isIn("confined", iif), goTo("confined_sent")),
		in("confined_sent", toHost(), verdict(expr.VerdictAccept)), // the chain confined_input decides
		// Accept replies to clients, and exempt them from the routing rule.
		in("confined_sent", isReply(), setAcceptMark(), verdict(expr.VerdictAccept)),
		in("confined_sent", counter(), drop()),
		in("stateless", icmp6, toHost(), verdict(expr.VerdictAccept)),
		in("stateless", family(true), icmp6, isIn("reach6", daddr(true), iif), verdict(expr.VerdictAccept)),
		in("stateless", counter(), drop()),
		// Check packets to this host, which include broadcasts and multicasts.
		in("input", isIn("confined", iif), goTo("confined_input")),
		// Accept replies, connections that confined_nat redirected, and ICMP.
		in("confined_input", isReply(), verdict(expr.VerdictAccept)),
		in("confined_input", ctBits(expr.CtKeySTATUS, ctStatusDNAT), verdict(expr.VerdictAccept)),
		in("confined_input", icmp, verdict(expr.VerdictAccept)),
		in("confined_input", icmp6, verdict(expr.VerdictAccept)),
		in("confined_input", counter(), drop()),
	)
	return rs
}

// atPort adds a fixed port to a translation whose map has only an address.
func atPort(dnat []expr.Any, v6 bool, port uint16) []expr.Any {
	set := &expr.Immediate{Register: firstRegister + daddr(v6).regs, Data: binary.BigEndian.AppendUint16(nil, port)}
	return slices.Insert(dnat, len(dnat)-1, expr.Any(set))
}

// notToHost matches if the destination is not an address of the host.
func notToHost() []expr.Any {
	es := toHost()
	es[len(es)-1].(*expr.Cmp).Op = expr.CmpOpNeq
	return es
}
