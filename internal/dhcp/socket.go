package dhcp

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// errTimeout is the error of a receive that timed out.
var errTimeout = os.ErrDeadlineExceeded

// maxPacket is the size of the receive buffer. Longer replies are cut off, and are then malformed.
const maxPacket = 4096

// socket is a packet socket for one exchange. It receives only replies with its own transaction ID, so that hundreds of
// open sockets do not each get a copy of every packet.
type socket struct {
	file *os.File // the socket is non-blocking, so that no OS thread waits on it
	conn syscall.RawConn
	to   *unix.SockaddrLinklayer
	from netip.Addr // source of sent messages: 0.0.0.0 or a link-local address
	buf  [maxPacket]byte

	linkMAC [6]byte
	xid     [4]byte // the transaction ID; DHCPv6 uses the last three bytes
}

// dial looks up a link and opens a socket on it. It uses the name each time, because a network card
// may be unplugged and plugged in again.
func dial(link string, s Identity, six bool) (_ *socket, err error) {
	// Without a protocol, the socket receives nothing until it is bound.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open packet socket: %w", err)
	}
	c := &socket{file: os.NewFile(uintptr(fd), "dhcp"), from: netip.IPv4Unspecified()}
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	if c.conn, err = c.file.SyscallConn(); err != nil {
		return nil, fmt.Errorf("open packet socket: %w", err)
	}
	index, err := usable(fd, link)
	if err != nil {
		return nil, err
	}
	_, _ = rand.Read(c.xid[:]) // crypto/rand.Read never fails
	filter := filter4(c.xid)
	c.to = &unix.SockaddrLinklayer{Ifindex: index, Protocol: networkOrder(unix.ETH_P_IP), Halen: 6,
		Addr: [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}}
	if six {
		if c.from, err = linkLocal(index); err != nil {
			return nil, err
		}
		filter = filter6(c.xid)
		c.to.Protocol, c.to.Addr = networkOrder(unix.ETH_P_IPV6), [8]byte{0x33, 0x33, 0, 1, 0, 2} // the multicast MAC address of ff02::1:2
	} else if err := acceptMAC(fd, index, s.MAC); err != nil {
		return nil, err
	}
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &prog); err != nil {
		return nil, fmt.Errorf("filter packet socket: %w", err)
	}
	// Bind to all protocols, not one: frames that a bridge or a macvlan on the link takes are
	// seen only by sockets for all protocols, which come first.
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: index, Protocol: networkOrder(unix.ETH_P_ALL)}); err != nil {
		return nil, fmt.Errorf("bind packet socket: %w", err)
	}
	name, err := unix.Getsockname(fd)
	bound, ok := name.(*unix.SockaddrLinklayer)
	if !ok {
		return nil, fmt.Errorf("read the link's MAC address: %w", err)
	}
	c.linkMAC = [6]byte(bound.Addr[:])
	return c, nil
}

// acceptMAC lets the network card accept frames to the client's own MAC address: servers that ignore the broadcast flag
// send their replies to it.
//
// A bridge is promiscuous meanwhile, which the kernel logs.
func acceptMAC(fd, index int, mac [6]byte) error {
	m := unix.PacketMreq{Ifindex: int32(index), Type: unix.PACKET_MR_UNICAST, Alen: uint16(len(mac))}
	copy(m.Address[:], mac[:])
	if err := unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &m); err != nil {
		return fmt.Errorf("listen for MAC address %x: %w", mac, err)
	}
	return nil
}

// linkLocal returns the source address for DHCPv6 messages (RFC 8415, 13.1).
//
// Replies go to that address too. A host without a DHCPv6 client answers them with "port unreachable", which dnsmasq,
// ISC dhcpd and Kea ignore.
func linkLocal(index int) (netip.Addr, error) {
	list, err := (&net.Interface{Index: index}).Addrs()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("list addresses: %w", err)
	}
	for _, x := range list {
		n, ok := x.(*net.IPNet)
		if !ok {
			continue
		}
		if a, ok := netip.AddrFromSlice(n.IP); ok && a.Is6() && !a.Is4In6() && a.IsLinkLocalUnicast() {
			return a, nil
		}
	}
	return netip.Addr{}, notYet("the link has no IPv6 link-local address, which DHCPv6 needs; check that IPv6 is enabled on it")
}

// until sets the deadline for receives, and returns the context's error if it has ended. It checks the context last,
// because the new deadline may have replaced the one that wake set.
func (c *socket) until(ctx context.Context, t time.Time) error {
	if err := c.file.SetReadDeadline(t); err != nil {
		return err
	}
	return ctx.Err()
}

// wake interrupts a pending receive.
func (c *socket) wake() { _ = c.file.SetReadDeadline(time.Unix(1, 0)) }

// send sends a message to all servers. If a full queue drops it, it is lost as on the wire.
func (c *socket) send(source [6]byte, message []byte) error {
	etherType := binary.NativeEndian.AppendUint16(nil, c.to.Protocol)
	b := slices.Concat(c.to.Addr[:c.to.Halen], source[:], etherType, datagram(c.from, message))
	var err error
	if e := c.conn.Control(func(fd uintptr) { err = unix.Sendto(int(fd), b, 0, c.to) }); e != nil {
		return e
	}
	switch {
	case errors.Is(err, unix.ENOBUFS), errors.Is(err, unix.EAGAIN):
		return nil
	case err != nil:
		return fmt.Errorf("send: %w", err)
	}
	return nil
}

// receive waits for the next reply. The returned bytes are valid until the following call.
func (c *socket) receive() ([]byte, error) {
	for {
		n, err := c.file.Read(c.buf[:])
		if err != nil {
			return nil, fmt.Errorf("receive: %w", err)
		}
		if b, ok := payload(c.buf[min(etherLen, n):n]); ok {
			return b, nil
		}
	}
}

func (c *socket) close() { _ = c.file.Close() }

// networkOrder returns a protocol number as packet socket addresses need it.
func networkOrder(proto int) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, uint16(proto)))
}
