package lan

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// A container's start waits for the probe, so the probe is short. Devices reply within about a millisecond; the
// standards wait for seconds only because links may come up slowly. The probe is repeated because a frame may be lost.
const (
	probeTimes = 3
	// ProbeInterval is the usual wait for a reply to each probe frame.
	ProbeInterval = 100 * time.Millisecond
)

// Probe reports whether a device on a link uses an address or is probing for it. If the link has just gone down, the
// address counts as free. interval is the wait for a reply to each frame.
func Probe(ctx context.Context, index int, a netip.Addr, interval time.Duration) (holder datapath.MAC, taken bool, err error) {
	q, err := newProber(index, a)
	if err != nil {
		return datapath.MAC{}, false, err
	}
	defer q.close()
	holder, taken, err = q.probe(ctx, interval)
	if errors.Is(err, unix.ENETDOWN) {
		return datapath.MAC{}, false, nil
	}
	return holder, taken, err
}

// prober is one probe, with its own socket.
type prober struct {
	addr    netip.Addr
	own     datapath.MAC // the MAC address of the probing link
	request []byte
	to      *unix.SockaddrLinklayer
	file    *os.File // the socket is non-blocking, so waiting occupies no thread
	conn    syscall.RawConn
}

// newProber opens the socket in the calling thread's network namespace.
func newProber(index int, a netip.Addr) (_ *prober, err error) {
	// Without a protocol, the socket receives nothing until it is bound. So it gets no frames
	// from other links, or that the filter rejects. The kernel adds and removes the Ethernet
	// header.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open packet socket: %w", err)
	}
	q := &prober{addr: a, file: os.NewFile(uintptr(fd), "probe")}
	defer func() {
		if err != nil {
			q.close()
		}
	}()
	if q.conn, err = q.file.SyscallConn(); err != nil {
		return nil, fmt.Errorf("open packet socket: %w", err)
	}
	proto, dst := unix.ETH_P_ARP, groupOf(a)
	if a.Is6() {
		proto = unix.ETH_P_IPV6
		if err := filterNeighbors(fd, index, dst); err != nil {
			return nil, err
		}
	}
	q.to = &unix.SockaddrLinklayer{Ifindex: index, Protocol: networkOrder(proto), Halen: uint8(len(dst))}
	if err := unix.Bind(fd, q.to); err != nil {
		return nil, fmt.Errorf("bind packet socket: %w", err)
	}
	copy(q.to.Addr[:], dst[:])
	name, err := unix.Getsockname(fd)
	if err != nil {
		return nil, fmt.Errorf("read hardware address: %w", err)
	}
	q.own = sourceOf(name)
	if a.Is4() {
		q.request = arpProbe(q.own, a)
	} else {
		q.request = solicitation(a)
	}
	return q, nil
}

// filterNeighbors limits the socket to neighbor discovery, and joins the multicast groups to which replies and the
// probes of other devices are sent.
func filterNeighbors(fd, index int, solicited datapath.MAC) error {
	const (
		load  = unix.BPF_LD | unix.BPF_B | unix.BPF_ABS
		equal = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
		ret   = unix.BPF_RET | unix.BPF_K
	)
	filter := []unix.SockFilter{
		{Code: load, K: 6}, // load the IPv6 next header field
		{Code: equal, K: unix.IPPROTO_ICMPV6, Jf: 4},
		{Code: load, K: 40}, // load the ICMPv6 type
		{Code: equal, K: typeSolicit, Jt: 1},
		{Code: equal, K: typeAdvert, Jf: 1},
		{Code: ret, K: neighborLen},
		{Code: ret, K: 0},
	}
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &prog); err != nil {
		return fmt.Errorf("filter packet socket: %w", err)
	}
	allNodes := datapath.MAC{0x33, 0x33, 0, 0, 0, 1} // the multicast MAC address of ff02::1
	for _, group := range []datapath.MAC{allNodes, solicited} {
		m := unix.PacketMreq{Ifindex: int32(index), Type: unix.PACKET_MR_MULTICAST, Alen: uint16(len(group))}
		copy(m.Address[:], group[:])
		if err := unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &m); err != nil {
			return fmt.Errorf("join %s: %w", group, err)
		}
	}
	return nil
}

// probe sends up to probeTimes probes, and stops at the first reply.
func (q *prober) probe(ctx context.Context, interval time.Duration) (datapath.MAC, bool, error) {
	for range probeTimes {
		if holder, taken, err := q.probeOnce(ctx, interval); taken || err != nil {
			return holder, taken, err
		}
	}
	return datapath.MAC{}, false, nil
}

// probeOnce sends one probe, and waits for a reply.
func (q *prober) probeOnce(ctx context.Context, wait time.Duration) (datapath.MAC, bool, error) {
	if err := ctx.Err(); err != nil {
		return datapath.MAC{}, false, err
	}
	if err := q.send(); err != nil {
		return datapath.MAC{}, false, fmt.Errorf("send: %w", err)
	}
	// The deadline counts from now, so that the probe gets its full time on a busy host too.
	if err := q.file.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return datapath.MAC{}, false, fmt.Errorf("set deadline: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = q.file.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	holder, err := q.listen()
	if err == nil {
		return holder, true, nil
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return datapath.MAC{}, false, fmt.Errorf("receive: %w", err)
	}
	return datapath.MAC{}, false, ctx.Err()
}

// close closes the socket, which takes an RCU grace period.
func (q *prober) close() { _ = q.file.Close() }

// control calls f with the socket's descriptor.
func (q *prober) control(f func(fd int) error) (err error) {
	if e := q.conn.Control(func(fd uintptr) { err = f(int(fd)) }); e != nil {
		return e
	}
	return err
}

// send sends one probe. A probe dropped by a full queue, or by the other end of a veth pair, counts as lost.
func (q *prober) send() error {
	err := q.control(func(fd int) error { return unix.Sendto(fd, q.request, 0, q.to) })
	if errors.Is(err, unix.ENOBUFS) {
		return nil
	}
	return err
}

// listen reads frames until one shows that the address is taken, or the deadline passes.
func (q *prober) listen() (datapath.MAC, error) {
	var b [neighborLen]byte
	for {
		var n int
		var name unix.Sockaddr
		var err error
		if e := q.conn.Read(func(fd uintptr) bool {
			n, name, err = unix.Recvfrom(int(fd), b[:], 0)
			return !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR)
		}); e != nil {
			return datapath.MAC{}, e
		}
		if err != nil {
			return datapath.MAC{}, err
		}
		// Skip frames for other hosts, and those of a VLAN that is not this link's.
		ll, ok := name.(*unix.SockaddrLinklayer)
		if !ok || ll.Pkttype > unix.PACKET_MULTICAST {
			continue
		}
		if a, holder := q.claim(b[:n], sourceOf(name)); a == q.addr {
			return holder, nil
		}
	}
}
