package ruleset

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// emptyPacket is the length of a UDP datagram with a WireGuard packet without content: two headers and a tag.
const emptyPacket = 8 + 16 + 16 // bytes

// relays returns the rules by which this host passes encrypted packets on between two hosts that do not reach each other,
// and those by which it finds out that it reaches a host again that another one relays.
//
// A relay has two UDP ports for each pair, next to each other: one for each of the two. What arrives at one leaves from
// the other, so that each host sees the other one always at the same place. The forward chain looks at the hosts again,
// so that a pair that is no longer relayed loses its connection too. Nothing gets to containers.
//
// Packets to a relay have content, but for those with which WireGuard keeps a connection open. These go directly to the
// other host. If they arrive, it answers there, and the relay is out of use, without a lost packet.
func relays() []Rule {
	rs := []Rule{
		in("relay", isBridge(metaIIFKind), isNotIn("uplinks", iif), drop()),
		in("relay", isBridge(metaOIFKind), isNotIn("uplinks", oif), drop()),
		in("relay", counter(), goTo("ok")),
	}
	udp := isByte(l4proto, unix.IPPROTO_UDP)
	empty := is(payload(expr.PayloadBaseTransportHeader, 4, 2), binary.BigEndian.AppendUint16(nil, emptyPacket))
	for _, v6 := range families {
		relayed := isIn(suffix(string(datapath.SetRelayed), v6), saddr(v6), daddr(v6), dport)
		answer := isIn(suffix(string(datapath.SetRelayed), v6), daddr(v6), saddr(v6), sport)
		rs = append(rs,
			in("prerouting", udp, family(v6), toHost(), dnat(string(datapath.SetRelay), v6, saddr(v6), dport)),
			in("forward", ctBits(expr.CtKeySTATUS, ctStatusDNAT), udp, family(v6), relayed, goTo("relay")),
			in("forward", ctBits(expr.CtKeySTATUS, ctStatusDNAT), udp, family(v6), isAnswer(), answer, goTo("relay")),
			in("postrouting", ctBits(expr.CtKeySTATUS, ctStatusDNAT), udp, family(v6), relayed, goTo("relay_source")),
			in("relay_source", udp, family(v6), leaveByNext(v6)), // nft needs the protocol to load it again
			in("direct", udp, empty, family(v6), redirect(v6)),
		)
	}
	return rs
}

// isAnswer matches packets to the host that began a connection.
func isAnswer() []expr.Any {
	return []expr.Any{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: firstRegister}, &expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: []byte{1}}}
}

// leaveByNext has a chain of its own: programs that read rules with google/nftables fail on it, as weft's tracer would.
// It translates the source to this host and the other port of the pair. The two differ in the last bit.
func leaveByNext(v6 bool) []expr.Any {
	n := nat(string(datapath.SetRelayAs), v6, daddr(v6))
	to, port := n[len(n)-1].(*expr.NAT), firstRegister+daddr(v6).regs
	to.Type, to.RegProtoMin, to.Specified = expr.NATTypeSourceNAT, port, true
	return append(n[:len(n)-1],
		&expr.Ct{Key: expr.CtKeyPROTODST, Register: port}, // at which the packet arrived
		&expr.Bitwise{SourceRegister: port, DestRegister: port, Len: 2, Mask: []byte{0xff, 0xff}, Xor: []byte{0, 1}},
		to,
	)
}

// redirect writes the destination that the maps have for a relay's. Tracking would tie all packets to that port together.
func redirect(v6 bool) []expr.Any {
	find := func(set datapath.Set) []expr.Any {
		return append(concat(daddr(v6), dport), &expr.Lookup{SourceRegister: firstRegister, DestRegister: firstRegister, IsDestRegSet: true, SetName: suffix(string(set), v6)})
	}
	addr := &expr.Payload{
		OperationType: expr.PayloadWrite, Base: expr.PayloadBaseNetworkHeader, Offset: 16, Len: 4, SourceRegister: firstRegister,
		CsumType: expr.CsumTypeInet, CsumOffset: 10, CsumFlags: unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR,
	}
	if v6 {
		// IPv6 has no checksum, but the library sends the flag for that of UDP only with one. It is written where the address
		// is, before the address.
		addr.Offset, addr.Len, addr.CsumOffset = 24, 16, 24
	}
	port := &expr.Payload{
		OperationType: expr.PayloadWrite, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2, SourceRegister: firstRegister,
		CsumType: expr.CsumTypeInet, CsumOffset: 6,
	}
	return append(append(find(datapath.SetDirect), addr), append(find(datapath.SetDirectPort), port)...)
}
