package nettrace

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// Outcome is the result of a probe.
type Outcome string

// These are the possible outcomes of a probe.
const (
	Answered    Outcome = "answered"
	Refused     Outcome = "refused"     // the destination or a firewall rejected the probe
	Silent      Outcome = "silent"      // no reply came in time
	Unreachable Outcome = "unreachable" // there is no route, or the next hop does not respond
	TooBig      Outcome = "too big"     // the probe exceeds the sender's path MTU
)

// Probe is one flow that starts in a namespace. Port is the source port, or a ping's identifier.
type Probe struct {
	Proto    string // the protocol: tcp, udp or icmp
	From, To netip.Addr
	Port, At uint16 // At is the destination port
	Size     int    // the size of a ping's IP packet in bytes; 0 for a small ping
	Whole    bool   // whether to forbid fragmentation
	// Translated tells a trace that At may be a published port, which NAT changes on the path.
	Translated bool
	// Outside tells a trace that the receiver is not a container of this host.
	Outside bool
	// Any traces existing traffic instead of a probe: all packets between both addresses, or only those for port At
	// if that is set.
	Any bool
	// Behind is the container's address and port if Any is set and At is a published port.
	Behind netip.AddrPort
}

// Port returns a free local port of the namespace for a probe.
func (p *Namespace) Port() (port uint16, err error) {
	err = p.Do(func() error {
		l, err := net.ListenTCP("tcp", nil)
		if err != nil {
			return fmt.Errorf("choose a port: %w", err)
		}
		port = l.Addr().(*net.TCPAddr).AddrPort().Port()
		err = releasePort(l)
		return errors.Join(err, l.Close())
	})
	return port, err
}

// releasePort frees the port that the kernel chose for a listener. Close alone may not: a child process has a copy of
// the socket until it executes its program.
func releasePort(l *net.TCPListener) error {
	raw, err := l.SyscallConn()
	if err != nil {
		return fmt.Errorf("release a port: %w", err)
	}
	var shutdownErr error
	err = raw.Control(func(fd uintptr) { shutdownErr = unix.Shutdown(int(fd), unix.SHUT_RD) })
	if err := errors.Join(err, shutdownErr); err != nil {
		return fmt.Errorf("release a port: %w", err)
	}
	return nil
}

// Send sends a probe from the namespace and waits for the reply, at most until ctx ends. It also returns the elapsed
// time.
func (p *Namespace) Send(ctx context.Context, b Probe) (got Outcome, took time.Duration, err error) {
	err = p.Do(func() error {
		begin := time.Now()
		defer func() { took = time.Since(begin) }()
		switch b.Proto {
		case "tcp":
			got, err = connect(ctx, b)
		case "udp":
			got, err = datagram(ctx, b)
		default:
			got, err = ping(ctx, b)
		}
		return err
	})
	return got, took, err
}

func connect(ctx context.Context, b Probe) (Outcome, error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IP(b.From.AsSlice()), Port: int(b.Port)}}
	conn, err := d.DialContext(ctx, "tcp", netip.AddrPortFrom(b.To, b.At).String())
	if err != nil {
		return outcome(err)
	}
	_ = conn.(*net.TCPConn).SetLinger(0) // close with a reset, so that no TIME_WAIT state remains
	return Answered, conn.Close()
}

// datagram sends an empty UDP datagram, which programs ignore. A timeout proves nothing: usually only a closed port
// causes a reply.
func datagram(ctx context.Context, b Probe) (Outcome, error) {
	at := func(a netip.Addr, port uint16) *net.UDPAddr {
		return net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, port))
	}
	conn, err := net.DialUDP("udp", at(b.From, b.Port), at(b.To, b.At))
	if err != nil {
		return outcome(err)
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	if _, err := conn.Write(nil); err != nil {
		return outcome(err)
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		return outcome(err)
	}
	return Answered, nil
}

// outcome translates a socket error into an Outcome.
func outcome(err error) (Outcome, error) {
	var t interface{ Timeout() bool }
	switch {
	case errors.Is(err, unix.ECONNREFUSED), errors.Is(err, unix.ECONNRESET), errors.Is(err, unix.EACCES), errors.Is(err, unix.EPERM):
		return Refused, nil
	case errors.Is(err, unix.EMSGSIZE):
		return TooBig, nil
	case errors.Is(err, unix.EHOSTUNREACH), errors.Is(err, unix.ENETUNREACH), errors.Is(err, unix.EADDRNOTAVAIL), errors.Is(err, unix.ENETDOWN):
		return Unreachable, nil
	case errors.Is(err, unix.EINVAL): // The route is a blackhole.
		return Unreachable, nil
	case errors.As(err, &t) && t.Timeout(), errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), errors.Is(err, unix.ETIMEDOUT):
		return Silent, nil
	}
	return "", fmt.Errorf("send a probe: %w", err)
}

// echo maps "is IPv6" to the ICMP types of an echo request and an echo reply.
var echo = map[bool][2]byte{false: {8, 0}, true: {128, 129}}

func ping(ctx context.Context, b Probe) (Outcome, error) {
	network, header, level, option, do := "ip4:icmp", 20, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_DO
	if b.To.Is6() {
		network, header, level, option, do = "ip6:ipv6-icmp", 40, unix.IPPROTO_IPV6, unix.IPV6_MTU_DISCOVER, unix.IPV6_PMTUDISC_DO
	}
	conn, err := net.DialIP(network, &net.IPAddr{IP: net.IP(b.From.AsSlice())}, &net.IPAddr{IP: net.IP(b.To.AsSlice()), Zone: b.To.Zone()})
	if err != nil {
		return outcome(err)
	}
	defer func() { _ = conn.Close() }()
	if b.Whole {
		raw, err := conn.SyscallConn()
		if err == nil {
			_ = raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), level, option, do) })
		}
		if err != nil {
			return "", fmt.Errorf("set a probe's size: %w", err)
		}
	}
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	msg := make([]byte, max(b.Size-header, 16))
	msg[0] = echo[b.To.Is6()][0]
	binary.BigEndian.PutUint16(msg[4:], b.Port)
	binary.BigEndian.PutUint16(msg[2:], datapath.Checksum(msg, 0)) // for ICMPv6, the kernel overwrites the checksum
	if _, err := conn.Write(msg); err != nil {
		return outcome(err)
	}
	for reply := make([]byte, 1<<16); ; {
		n, _, err := conn.ReadFromIP(reply) // unlike Read, ReadFromIP strips the IPv4 header
		if err != nil {
			return outcome(err)
		}
		if n >= 8 && reply[0] == echo[b.To.Is6()][1] && binary.BigEndian.Uint16(reply[4:]) == b.Port {
			return Answered, nil
		}
	}
}

// DialUDP opens a UDP socket in the namespace. The caller closes it.
func (p *Namespace) DialUDP(to netip.AddrPort) (conn net.Conn, err error) {
	err = p.Do(func() error {
		conn, err = net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to))
		return err
	})
	return conn, err
}
