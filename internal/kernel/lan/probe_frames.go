package lan

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// claim returns the address that a device's frame shows to be taken, or the zero Addr. It ignores weft's own frames,
// which some switches and access points send back.
func (q *prober) claim(b []byte, from datapath.MAC) (a netip.Addr, holder datapath.MAC) {
	if q.addr.Is4() {
		m, ok := parseARP(b)
		byProxy := m.sender == q.leaseholder && from != m.sender
		if ok && m.sender != q.own && !byProxy {
			return m.claimed(), m.sender
		}
	} else if m, ok := parseNeighbor(b); ok && from != q.own {
		return m.claimed(), from
	}
	return netip.Addr{}, datapath.MAC{}
}

// lateClaim is claim for an address that a container has by now. Another device's probe is no conflict then, because the
// container defends the address. Nor is the reply to an ordinary request, which a proxy may send for the container.
func (q *prober) lateClaim(b []byte, from datapath.MAC) (a netip.Addr, holder datapath.MAC) {
	harmless := false
	if m, ok := parseARP(b); ok {
		ordinaryReply := m.op == arpReply && !m.to.IsUnspecified() && m.to != m.from
		harmless = ordinaryReply || m.from.IsUnspecified()
	} else if m, ok := parseNeighbor(b); ok {
		ordinaryReply := m.kind == typeAdvert && b[ipv6Len+4]&flagSolicited != 0
		harmless = ordinaryReply || m.from.IsUnspecified()
	}
	if harmless {
		return netip.Addr{}, datapath.MAC{}
	}
	return q.claim(b, from)
}

// groupOf returns the destination of requests for an address: broadcast, or its solicited-node group.
func groupOf(a netip.Addr) datapath.MAC {
	if a.Is4() {
		return datapath.MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	}
	if a == allRouters {
		return datapath.MAC{0x33, 0x33, 0, 0, 0, 2}
	}
	b := a.As16()
	return datapath.MAC{0x33, 0x33, 0xff, b[13], b[14], b[15]}
}

// Lengths of the frames' fixed parts, without the Ethernet header.
const (
	arpLen      = 28
	ipv6Len     = 40
	neighborLen = ipv6Len + 24 // the length of a neighbor discovery packet with its target address, but no options
)

// ARP operations, ICMPv6 types and the hop limit of neighbor discovery.
const (
	arpRequest, arpReply         = 1, 2
	typeSolicit, typeAdvert      = 135, 136
	neighborHops            byte = 255 // a forwarded packet has a lower hop limit
)

// arp is an ARP packet for IPv4 on Ethernet.
type arp struct {
	op       uint16
	sender   datapath.MAC
	from, to netip.Addr
}

// parseARP parses a packet without its Ethernet header. Padding may follow.
func parseARP(b []byte) (arp, bool) {
	if len(b) < arpLen || binary.BigEndian.Uint16(b) != unix.ARPHRD_ETHER || binary.BigEndian.Uint16(b[2:]) != unix.ETH_P_IP ||
		b[4] != 6 || b[5] != 4 {
		return arp{}, false
	}
	return arp{
		op:     binary.BigEndian.Uint16(b[6:]),
		sender: datapath.MAC(b[8:14]),
		from:   netip.AddrFrom4([4]byte(b[14:18])),
		to:     netip.AddrFrom4([4]byte(b[24:28])),
	}, true
}

// claimed returns the address that the sender has, or is probing for to take it (RFC 5227, 2.1.1).
func (m arp) claimed() netip.Addr {
	switch {
	case m.op == arpRequest && m.from.IsUnspecified():
		return m.to
	case m.op == arpRequest, m.op == arpReply:
		return m.from
	}
	return netip.Addr{}
}

// arpProbe returns a request for an address without a sender address, so that no device learns
// anything from it.
func arpProbe(own datapath.MAC, a netip.Addr) []byte {
	b := make([]byte, arpLen)
	binary.BigEndian.PutUint16(b, unix.ARPHRD_ETHER)
	binary.BigEndian.PutUint16(b[2:], unix.ETH_P_IP)
	b[4], b[5] = 6, 4
	binary.BigEndian.PutUint16(b[6:], arpRequest)
	copy(b[8:], own[:])
	copy(b[24:], a.AsSlice())
	return b
}

// neighbor is a neighbor solicitation or advertisement.
type neighbor struct {
	kind         byte // the ICMPv6 type: typeSolicit or typeAdvert
	from, target netip.Addr
}

// parseNeighbor parses an IPv6 packet. Padding may follow.
//
// It ignores the checksum. A virtual card may leave the checksum to hardware that a frame within
// this machine never passes. Damage that the Ethernet checksum missed would matter only if it
// resulted in exactly this address.
func parseNeighbor(b []byte) (neighbor, bool) {
	if len(b) < neighborLen || b[0]>>4 != 6 || binary.BigEndian.Uint16(b[4:]) < neighborLen-ipv6Len ||
		b[6] != unix.IPPROTO_ICMPV6 || b[7] != neighborHops {
		return neighbor{}, false
	}
	kind, code := b[ipv6Len], b[ipv6Len+1]
	if kind != typeSolicit && kind != typeAdvert || code != 0 {
		return neighbor{}, false
	}
	return neighbor{
		kind:   kind,
		from:   netip.AddrFrom16([16]byte(b[8:24])),
		target: netip.AddrFrom16([16]byte(b[48:64])),
	}, true
}

// claimed returns the address that the sender has, or is probing for to take it (RFC 4862, 5.4.3).
func (m neighbor) claimed() netip.Addr {
	if m.kind == typeAdvert || m.from.IsUnspecified() {
		return m.target
	}
	return m.from
}

// solicitation returns a probe for duplicate address detection, from :: to the solicited-node group
// of an address. It has no nonce (RFC 7527): weft recognizes its own probes by their Ethernet
// source.
func solicitation(a netip.Addr) []byte {
	b := make([]byte, neighborLen)
	b[0] = 6 << 4
	binary.BigEndian.PutUint16(b[4:], neighborLen-ipv6Len)
	b[6], b[7] = unix.IPPROTO_ICMPV6, neighborHops
	target := a.As16()
	group := [16]byte{0: 0xff, 1: 2, 11: 1, 12: 0xff, 13: target[13], 14: target[14], 15: target[15]}
	copy(b[24:], group[:])
	b[ipv6Len] = typeSolicit
	copy(b[48:], target[:])
	binary.BigEndian.PutUint16(b[42:], checksum(b))
	return b
}

// checksum returns the checksum of an ICMPv6 packet whose checksum field is still 0. It covers both
// addresses, length, protocol and everything after the IPv6 header.
func checksum(b []byte) uint16 {
	return datapath.Checksum(b[8:], uint32(binary.BigEndian.Uint16(b[4:]))+uint32(b[6]))
}

// sourceOf returns the MAC address in a packet socket's address.
func sourceOf(sa unix.Sockaddr) (m datapath.MAC) {
	if ll, ok := sa.(*unix.SockaddrLinklayer); ok {
		copy(m[:], ll.Addr[:])
	}
	return m
}

// networkOrder returns a protocol number in the byte order of packet socket addresses.
func networkOrder(proto int) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, uint16(proto)))
}
