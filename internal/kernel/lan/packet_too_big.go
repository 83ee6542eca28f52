package lan

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

const (
	ipv4Len, udpLen = 20, 8
	// vxlanFlags marks a valid VNI (RFC 7348, 5).
	vxlanFlags = 0x08
	// anyPort is a placeholder for the source port of a tunnel's packets, which differs by flow.
	anyPort = 49152
)

// SendUnfragmented sends a heartbeat message to one host, in an IP packet that must not be fragmented. It pads the packet
// to size bytes. A packet that exceeds the MTU of the first link is dropped without an error.
func SendUnfragmented(p datapath.TunnelPath, size int, message []byte) error {
	frame := ethernet(nearestBridge, datapath.MAC{2, 0, 0, 0, 0, 1}, heartbeatType, message)
	payload := append(vxlanHeader(p.VNI), frame...)
	if room := size - ipLen(p.To) - udpLen - len(payload); room > 0 {
		payload = append(payload, make([]byte, room)...)
	}
	family, level, discover, whole := unix.AF_INET, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_PROBE
	if p.To.Is6() {
		family, level, discover, whole = unix.AF_INET6, unix.IPPROTO_IPV6, unix.IPV6_MTU_DISCOVER, unix.IPV6_PMTUDISC_PROBE
	}
	fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("open UDP socket: %w", err)
	}
	defer func() { _ = unix.Close(fd) }()
	if err = unix.SetsockoptInt(fd, level, discover, whole); err == nil && p.To.Is6() {
		err = unix.SetsockoptInt(fd, level, unix.IPV6_DONTFRAG, 1)
	}
	if err == nil {
		err = unix.Bind(fd, socketAddress(p.From, 0))
	}
	if err != nil {
		return fmt.Errorf("prepare UDP socket at %s: %w", p.From, err)
	}
	if err = unix.Sendto(fd, payload, 0, socketAddress(p.To, p.Port)); err == unix.EMSGSIZE {
		return nil
	}
	return err
}

// LearnPath sets the path MTU of a tunnel to a host as a router would: it sends this host an ICMP "packet too big"
// message (RFC 1191, 4; RFC 8201, 4). The only alternative is to change routes, which belong to the user. The
// kernel forgets the value after ten minutes. It ignores less than 552 bytes, or 1280 for IPv6.
func LearnPath(p datapath.TunnelPath, mtu int) error {
	// The ICMP message quotes the headers of the packet that was too large.
	udp := binary.BigEndian.AppendUint16(nil, anyPort)
	udp = binary.BigEndian.AppendUint16(udp, p.Port)
	udp = append(binary.BigEndian.AppendUint16(udp, uint16(mtu)), 0, 0)
	packet := append(udp, vxlanHeader(p.VNI)...)
	family, proto, m := unix.AF_INET, unix.IPPROTO_ICMP, make([]byte, 8)
	if p.To.Is4() {
		header := make([]byte, ipv4Len)
		header[0], header[8], header[9] = 4<<4|ipv4Len/4, 64, unix.IPPROTO_UDP
		binary.BigEndian.PutUint16(header[2:], uint16(mtu))
		copy(header[12:], p.From.AsSlice())
		copy(header[16:], p.To.AsSlice())
		const unreachable, tooBig = 3, 4
		m[0], m[1] = unreachable, tooBig
		binary.BigEndian.PutUint16(m[6:], uint16(mtu))
		m = append(append(m, header...), packet...)
		binary.BigEndian.PutUint16(m[2:], datapath.Checksum(m, 0))
	} else {
		family, proto = unix.AF_INET6, unix.IPPROTO_ICMPV6
		header := make([]byte, ipv6Len)
		header[0], header[6], header[7] = 6<<4, unix.IPPROTO_UDP, 64
		binary.BigEndian.PutUint16(header[4:], uint16(mtu-ipv6Len))
		copy(header[8:], p.From.AsSlice())
		copy(header[24:], p.To.AsSlice())
		const tooBig = 2
		m[0] = tooBig
		binary.BigEndian.PutUint32(m[4:], uint32(mtu))
		m = append(append(m, header...), packet...) // the kernel adds the checksum
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, proto)
	if err != nil {
		return fmt.Errorf("open ICMP socket: %w", err)
	}
	defer func() { _ = unix.Close(fd) }()
	if err := unix.Bind(fd, socketAddress(p.From, 0)); err != nil {
		return fmt.Errorf("bind ICMP socket to %s: %w", p.From, err)
	}
	return unix.Sendto(fd, m, 0, socketAddress(p.From, 0))
}

func vxlanHeader(vni uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte{vxlanFlags, 0, 0, 0}, vni<<8)
}

func ipLen(a netip.Addr) int {
	if a.Is4() {
		return ipv4Len
	}
	return ipv6Len
}

func socketAddress(a netip.Addr, port uint16) unix.Sockaddr {
	if a.Is4() {
		return &unix.SockaddrInet4{Port: int(port), Addr: a.As4()}
	}
	return &unix.SockaddrInet6{Port: int(port), Addr: a.As16()}
}
