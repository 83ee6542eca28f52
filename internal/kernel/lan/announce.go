package lan

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// Socket sends frames. It receives nothing, and stays open: closing a packet socket waits for an
// RCU grace period.
type Socket struct{ fd int }

// Open opens a Socket in the calling thread's network namespace.
func Open() (*Socket, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open packet socket: %w", err)
	}
	return &Socket{fd}, nil
}

// Close closes the Socket.
func (s *Socket) Close() { _ = unix.Close(s.fd) }

// Announce sends a gratuitous ARP or an unsolicited neighbor advertisement for an address on a link. It does not
// repeat a lost frame. host is a [Signature], or zero.
func (s *Socket) Announce(index int, a netip.Addr, mac, host datapath.MAC) error {
	to := unix.SockaddrLinklayer{Ifindex: index, Halen: 6}
	err := unix.Sendto(s.fd, announcement(a, mac, host), 0, &to)
	if errors.Is(err, unix.ENOBUFS) || errors.Is(err, unix.ENETDOWN) {
		return nil
	}
	return err
}

// announcement returns the whole frame. Its source is the announced MAC address, so that switches learn its port.
// The host's MAC address stands where receivers ignore it: as the target of ARP (RFC 5227, 2.1.1), or as a nonce.
func announcement(a netip.Addr, mac, host datapath.MAC) []byte {
	if a.Is4() {
		b := arpProbe(mac, a)
		copy(b[14:], a.AsSlice()) // set the ARP sender's IP address
		copy(b[18:], host[:])
		return ethernet(datapath.MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, mac, unix.ETH_P_ARP, b)
	}
	var nonce []byte
	if host != (datapath.MAC{}) {
		nonce = append([]byte{optionNonce, 1}, host[:]...)
	}
	b := advertisement(a, netip.IPv6LinkLocalAllNodes(), mac, flagOverride, nonce...)
	return ethernet(datapath.MAC{0x33, 0x33, 0, 0, 0, 1}, mac, unix.ETH_P_IPV6, b)
}

// A signed neighbor advertisement has a nonce (RFC 3971, 5.3.2) after the target's MAC address.
const (
	optionNonce     = 14
	nonceOffset     = neighborLen + 8
	announcementLen = nonceOffset + 8
)

// Flags of a neighbor advertisement.
const flagSolicited, flagOverride = 0x40, 0x20

// advertisement returns a neighbor advertisement which says that the address a is at mac.
func advertisement(a, to netip.Addr, mac datapath.MAC, flags byte, options ...byte) []byte {
	const targetLinkLayer = 2
	b := append(make([]byte, neighborLen+8), options...)
	b[0] = 6 << 4
	binary.BigEndian.PutUint16(b[4:], uint16(len(b)-ipv6Len))
	b[6], b[7] = unix.IPPROTO_ICMPV6, neighborHops
	copy(b[8:], a.AsSlice())
	copy(b[24:], to.AsSlice())
	m := b[ipv6Len:]
	m[0], m[4] = typeAdvert, flags
	copy(m[8:], a.AsSlice())
	m[24], m[25] = targetLinkLayer, 1
	copy(m[26:], mac[:])
	binary.BigEndian.PutUint16(m[2:], checksum(b))
	return b
}

func ethernet(to, from datapath.MAC, proto uint16, payload []byte) []byte {
	b := make([]byte, 0, 14+len(payload))
	b = append(append(b, to[:]...), from[:]...)
	return append(binary.BigEndian.AppendUint16(b, proto), payload...)
}
