package ruleset

import (
	"net"
	"slices"

	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/internal/datapath"
)

// privateOnly returns the rules that keep a container from bypassing its egress gateway through a further network. There,
// it may reply to everybody, but connect only to private addresses, and to no DNS server outside that network.
//
// A routing rule makes public addresses unreachable, and holds without a firewall. Replies need a mark to pass it. Those
// to private addresses get none, because it would lead them out of a VPN on the host.
func privateOnly() []Rule {
	leave := verdict(expr.VerdictReturn)
	rs := []Rule{
		// Mark packets from public addresses, because reverse path filtering looks up the route of a reply.
		in("translated", family(false), isIn("private_only_at4", daddr(false)), isPublic(false, saddr(false)), setAcceptMark()),
		// Replies may go anywhere.
		in("private_forward", isReply(), leave),
		in("private_input", isReply(), leave),
	}
	for _, v6 := range families {
		sender := slices.Concat(family(v6), isIn(suffix("private_only", v6), iif, saddr(v6)))
		rs = append(rs,
			// Exempt the replies to public clients from the routing rule.
			in("translated", sender, isReply(), isPublic(v6, daddr(v6)), setAcceptMark()),
			// Check what a container behind an egress gateway sends out of a further network.
			in("forward", sender, isNotIn("pass", iif, oif), jump("private_forward")),
			in("input", sender, jump("private_input")),
			// A routed network's containers on other hosts are not outside.
			in("private_forward", family(v6), isIn(suffix("routed_nets", v6), daddr(v6), iif), leave),
			// The internet is reached through the egress gateway, or not at all.
			in("private_forward", family(v6), isPublic(v6, daddr(v6)), counter(), drop()),
		)
	}
	for _, t := range dnsTransports {
		query := slices.Concat(isByte(l4proto, t.proto), isPort(datapath.DNSPort))
		rs = append(rs,
			// A DNS server on the LAN or on this host would pass the query on.
			in("private_forward", query, counter(), drop()),
			in("private_input", query, counter(), drop()),
		)
	}
	return append(rs,
		// A connection that was redirected to this host, as by egress_allow, was meant for another address.
		in("private_input", ctBits(expr.CtKeySTATUS, ctStatusDNAT), counter(), drop()))
}

// isPublic matches if an address of the packet is in none of datapath.PrivateNets.
func isPublic(v6 bool, addr source) (es []expr.Any) {
	for _, p := range datapath.PrivateNets {
		if p.Addr().Is6() != v6 {
			continue
		}
		mask := net.CIDRMask(p.Bits(), p.Addr().BitLen())
		es = append(es, concat(addr)...)
		es = append(es,
			&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: uint32(len(mask)), Mask: mask, Xor: make([]byte, len(mask))},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: firstRegister, Data: p.Addr().AsSlice()})
	}
	return es
}
