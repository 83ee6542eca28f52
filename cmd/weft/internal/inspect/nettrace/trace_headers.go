package nettrace

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"
)

// has reports whether a packet with these headers belongs to the probe. An outside receiver may reply to an address
// of this host, because the probe was masqueraded.
func (b Probe) has(network, transport []byte) bool {
	from, to := b.addresses(network)
	if !from.IsValid() || !b.hasPorts(network, transport) {
		return false
	}
	if b.isReply(network, transport) {
		return to == b.From || from == b.To && b.Outside
	}
	return from == b.From && (to == b.To || b.Translated || b.Behind.IsValid() && to == b.Behind.Addr())
}

// addresses returns the source and destination in an IP header, or zero addresses if it is too short.
func (b Probe) addresses(network []byte) (from, to netip.Addr) {
	at, size := 12, 4
	if b.To.Is6() {
		at, size = 8, 16
	}
	if len(network) < at+2*size {
		return from, to
	}
	from, _ = netip.AddrFromSlice(network[at : at+size])
	to, _ = netip.AddrFromSlice(network[at+size : at+2*size])
	return from, to
}

// isTranslatedReply reports whether a traced packet returns from a published port to the sender. After NAT, its source
// is whichever address of the host the sender has contacted.
func (b Probe) isTranslatedReply(network []byte) bool {
	from, to := b.addresses(network)
	return b.Behind.IsValid() && to == b.From && from != b.From
}

// hasPorts reports whether a packet has the probe's ports, or its ping identifier. The check is needed because another
// program may trace other packets.
func (b Probe) hasPorts(network, transport []byte) bool {
	from, to := binary.BigEndian.Uint16(transport), binary.BigEndian.Uint16(transport[2:])
	switch {
	case b.Any && b.At == 0:
		return true
	case b.Any:
		at := to
		if b.isReply(network, transport) {
			at = from
		}
		return at == b.At || b.Behind.IsValid() && at == b.Behind.Port()
	case b.Proto == "icmp":
		return binary.BigEndian.Uint16(transport[4:]) == b.Port
	}
	return from == b.Port && (to == b.At || b.Translated) || to == b.Port && (from == b.At || b.Translated)
}

// isReply reports whether a packet with these headers is a reply to the probe.
func (b Probe) isReply(network, transport []byte) bool {
	source := func(a netip.Addr) bool {
		at, end := 12, 16
		if a.Is6() {
			at, end = 8, 24
		}
		return len(network) >= end && string(network[at:end]) == string(a.AsSlice())
	}
	switch {
	case b.Any:
		return source(b.To) || b.Behind.IsValid() && source(b.Behind.Addr())
	case b.Proto != "icmp":
		return binary.BigEndian.Uint16(transport[2:]) == b.Port
	}
	return transport[0] == echo[b.To.Is6()][1]
}

// refuses reports whether a packet with these headers resets a TCP connection.
func refuses(network, transport []byte) bool {
	const reset = 4
	return protocolOf(network) == unix.IPPROTO_TCP && tcpFlags(transport)&reset != 0
}
