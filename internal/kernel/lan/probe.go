package lan

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// A container's start waits for the probe, so the probe is short. Devices reply within about a millisecond; the
// standards wait for seconds only because links may come up slowly. The probe is repeated because a frame may be lost.
const (
	// ProbeInterval is the usual wait for a reply to each probe frame.
	ProbeInterval = 100 * time.Millisecond
	// shortWaitDivisor shortens the interval for a known address.
	shortWaitDivisor = 20
	// splitWaitDivisor shortens it for the first frame of a split probe. A busy device needs more than 5 ms, and while
	// many containers start, the rate limit takes longer anyway.
	splitWaitDivisor = 4
	// lateReplyTime is how long the socket stays open after a probe. A device that saves power on Wi-Fi receives
	// broadcasts only now and then.
	lateReplyTime = 2 * time.Second
	// maxQueuedFrames limits how many frames are read after a wait has ended: any device on the LAN can send more.
	maxQueuedFrames = 1024
)

// Probe reports whether a device on a link uses an address or is probing for it. If the link has just gone down, the
// error is [datapath.ErrNotConnected]. interval is the wait for a reply to each frame of a whole probe.
func (r *RateLimit) Probe(ctx context.Context, index int, p datapath.Probe, interval time.Duration) (holder datapath.MAC, taken bool, err error) {
	q, err := newProber(index, p.Addr)
	if err != nil {
		return datapath.MAC{}, false, err
	}
	frames, wait := probeFrames(p, interval)
	q.ignored = p.Ignore
	q.leaseholder = p.Leaseholder
	q.only, q.twice = p.Only, p.Twice
	claim := q.claim
	if p.OwnersOnly {
		claim = q.lateClaim
	}
	send := func() error {
		holder, taken = q.readQueued(claim) // frames may have filled the socket while the probe waited for its turn
		q.replies = 0
		return q.send()
	}
	for _, kind := range frames {
		err = r.queueFor(p.Addr).sendInTurn(ctx, &queuedFrame{kind: kind, addr: p.Addr, due: p.Due, start: p.Start, wait: wait, send: send})
		if err == nil && !taken {
			holder, taken, err = q.awaitReply(ctx, wait, claim)
		}
		if taken || err != nil {
			break
		}
	}
	if p.LateReply != nil && !taken && err == nil {
		go q.reportLateReplies(p.LateReply)
		return datapath.MAC{}, false, nil
	}
	q.close()
	if errors.Is(err, unix.ENETDOWN) {
		return datapath.MAC{}, false, datapath.ErrNotConnected
	}
	return holder, taken, err
}

// probeFrames returns the frames of a probe, and the wait for a reply to each.
func probeFrames(p datapath.Probe, interval time.Duration) ([]frameKind, time.Duration) {
	switch {
	case p.Known:
		return []frameKind{knownProbe}, interval / shortWaitDivisor
	case p.Part == datapath.FirstFrame:
		return []frameKind{lastProbe}, interval / splitWaitDivisor
	case p.Part == datapath.RemainingFrames:
		return []frameKind{backgroundProbe, backgroundProbe}, interval
	case p.Background:
		return []frameKind{backgroundProbe, backgroundProbe, backgroundProbe}, interval
	}
	return []frameKind{earlyProbe, earlyProbe, lastProbe}, interval
}

// prober is one probe, with its own socket.
type prober struct {
	addr        netip.Addr
	own         datapath.MAC // the MAC address of the probing link
	ignored     []datapath.MAC
	leaseholder datapath.MAC
	only        datapath.MAC
	twice       bool
	replies     int // since the last frame
	request     []byte
	to          *unix.SockaddrLinklayer
	file        *os.File // the socket is non-blocking, so waiting occupies no thread
	conn        syscall.RawConn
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
		first, second := uint32(typeSolicit), uint32(typeAdvert)
		if a == allRouters {
			first, second = typeRouterAdvert, typeRouterAdvert
		}
		if err := filterNeighbors(fd, index, dst, first, second); err != nil {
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
	switch {
	case a.Is4():
		q.request = arpProbe(q.own, a)
	case a == allRouters:
		q.request = routerSolicitation()
	default:
		q.request = solicitation(a)
	}
	return q, nil
}

// filterNeighbors limits the socket to two types of neighbor discovery, and joins the multicast groups to which replies
// and the probes of other devices are sent.
func filterNeighbors(fd, index int, solicited datapath.MAC, firstType, secondType uint32) error {
	filter := []unix.SockFilter{
		{Code: loadByte, K: 6}, // load the IPv6 next header field
		{Code: jumpEqual, K: unix.IPPROTO_ICMPV6, Jf: 4},
		{Code: loadByte, K: 40}, // load the ICMPv6 type
		{Code: jumpEqual, K: firstType, Jt: 1},
		{Code: jumpEqual, K: secondType, Jf: 1},
		{Code: keepBytes, K: neighborLen},
		{Code: keepBytes, K: 0},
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

// awaitReply waits for a frame which shows that the address is taken.
func (q *prober) awaitReply(ctx context.Context, wait time.Duration, claim claimParser) (holder datapath.MAC, taken bool, err error) {
	// The deadline counts from now, so that the probe gets its full time on a busy host too.
	if err := q.file.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return datapath.MAC{}, false, fmt.Errorf("set deadline: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = q.file.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	holder, err = q.listen(claim)
	switch {
	case err == nil:
		return holder, true, nil
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return datapath.MAC{}, false, fmt.Errorf("receive: %w", err)
	case ctx.Err() != nil:
		return datapath.MAC{}, false, ctx.Err()
	}
	holder, taken = q.readQueued(claim)
	return holder, taken, nil
}

// reportLateReplies reports who replies within lateReplyTime, and closes the socket.
func (q *prober) reportLateReplies(report func(from datapath.MAC)) {
	defer q.close()
	err := q.file.SetReadDeadline(time.Now().Add(lateReplyTime))
	for err == nil {
		var from datapath.MAC
		if from, err = q.listen(q.lateClaim); err == nil {
			report(from)
		}
	}
	if from, found := q.readQueued(q.lateClaim); found {
		report(from)
	}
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
	if err != nil && !errors.Is(err, unix.ENOBUFS) {
		return fmt.Errorf("send: %w", err)
	}
	return nil
}

// claimParser returns the address that a frame shows to be taken and the device that has it, or the zero Addr.
type claimParser func(packet []byte, from datapath.MAC) (netip.Addr, datapath.MAC)

// listen reads frames until one shows that the address is taken, or the deadline passes.
func (q *prober) listen(parse claimParser) (holder datapath.MAC, err error) {
	taken := false
	for !taken && err == nil {
		waitErr := q.conn.Read(func(fd uintptr) bool {
			holder, taken, err = q.readFrame(int(fd), parse)
			return !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR)
		})
		if waitErr != nil {
			return datapath.MAC{}, waitErr
		}
	}
	return holder, err
}

// readQueued reads the frames that have arrived already. On a busy host, a wait can end before a reply is read.
func (q *prober) readQueued(parse claimParser) (holder datapath.MAC, taken bool) {
	for range maxQueuedFrames {
		err := q.control(func(fd int) (err error) {
			holder, taken, err = q.readFrame(fd, parse)
			return err
		})
		if taken || err != nil {
			break
		}
	}
	return holder, taken
}

// readFrame reads one frame without waiting, and reports whether it shows that the address is taken.
func (q *prober) readFrame(fd int, parse claimParser) (holder datapath.MAC, taken bool, err error) {
	var b [neighborLen]byte
	n, name, err := unix.Recvfrom(fd, b[:], 0)
	if err != nil {
		return datapath.MAC{}, false, err
	}
	// Skip frames for other hosts, and those of a VLAN that is not this link's.
	if ll, ok := name.(*unix.SockaddrLinklayer); !ok || ll.Pkttype > unix.PACKET_MULTICAST {
		return datapath.MAC{}, false, nil
	}
	a, holder := parse(b[:n], sourceOf(name))
	if a != q.addr || slices.Contains(q.ignored, holder) || q.only != (datapath.MAC{}) && holder != q.only {
		return datapath.MAC{}, false, nil
	}
	q.replies++
	if q.twice && q.replies == 1 {
		return datapath.MAC{}, false, nil
	}
	return holder, true, nil
}
