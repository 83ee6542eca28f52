package lan

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

const (
	// maxBatch limits the addresses that one probe adds to a scan, and maxScanned all addresses of a scan.
	maxBatch, maxScanned = 256, 512
	// A scan pauses after each burst of frames. Access points send broadcasts slowly, and have short queues for them.
	scanBurst, scanPause = 8, 8 * time.Millisecond
)

// scan finds out which addresses of one IP family no device on a link uses. It sends ordinary requests from an address
// of the host: a probe would claim the address, and a device that is probing for it would give it up.
//
// The socket collects frames until the scan ends. They are read before each use of a result, so none is overlooked.
type scan struct {
	started        time.Time
	carrierChanges int
	ctx            context.Context // ctx ends with the scan
	cancel         context.CancelFunc

	sending sync.Mutex // sending is held while a batch is sent, and is acquired before mu

	mu      sync.Mutex
	socket  *prober
	targets map[netip.Addr]*target
}

// target is the state of a scanned address.
type target struct {
	sent    int
	due     time.Time // when the wait for replies ends
	claimed bool      // whether a device has used the address or probed for it
}

// newScan opens a scan for the IP family of a, in the calling thread's network namespace. The scan outlives ctx.
func newScan(ctx context.Context, l Link, a netip.Addr, lifetime time.Duration) (*scan, error) {
	q, err := newProber(l.Index, a)
	if err != nil {
		return nil, err
	}
	if a.Is6() { // Other devices send their probes to a different group for each address.
		all := unix.PacketMreq{Ifindex: int32(l.Index), Type: unix.PACKET_MR_ALLMULTI}
		err = q.control(func(fd int) error {
			return unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &all)
		})
	}
	if err != nil {
		q.close()
		return nil, err
	}
	s := &scan{started: time.Now(), carrierChanges: l.CarrierChanges, socket: q, targets: map[netip.Addr]*target{}}
	ctx, s.cancel = context.WithTimeout(context.WithoutCancel(ctx), lifetime)
	s.ctx = ctx
	context.AfterFunc(ctx, q.close)
	return s, nil
}

// has reports whether an address is part of the scan.
func (s *scan) has(a netip.Addr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.targets[a] != nil
}

// add adds addresses up to the limits, and returns those that are new.
func (s *scan) add(list []netip.Addr) (batch []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range list {
		if s.targets[a] == nil && len(batch) < maxBatch && len(s.targets) < maxScanned {
			s.targets[a] = &target{}
			batch = append(batch, a)
		}
	}
	return batch
}

// send sends as many requests for each address of a batch as a probe does.
func (s *scan) send(source netip.Addr, batch []netip.Addr, interval time.Duration) {
	if len(batch) == 0 {
		return
	}
	s.sending.Lock()
	defer s.sending.Unlock()
	var nextRound time.Time
	for range probeTimes {
		supervise.Sleep(s.ctx, time.Until(nextRound))
		nextRound = time.Now().Add(interval)
		for burst := range slices.Chunk(batch, scanBurst) {
			s.sendBurst(source, burst, interval)
			supervise.Sleep(s.ctx, scanPause)
		}
	}
}

// sendBurst sends one request for each address that no device has claimed. As in a full probe, the first request has
// probeTimes intervals for its reply, and the last at least one.
func (s *scan) sendBurst(source netip.Addr, burst []netip.Addr, interval time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.receiveLocked() {
		return
	}
	for _, a := range burst {
		t := s.targets[a]
		if t.claimed || s.request(source, a) != nil { // Either way, the address gets a full probe.
			continue
		}
		wait := probeTimes * interval
		if t.sent > 0 {
			wait = max(time.Until(t.due), interval)
		}
		t.due = time.Now().Add(wait)
		t.sent++
	}
}

// request sends an ARP request or a neighbor solicitation.
func (s *scan) request(source, a netip.Addr) error {
	to := *s.socket.to
	group := groupOf(a)
	copy(to.Addr[:], group[:])
	frame := resolution(s.socket.own, source, a)
	return s.socket.control(func(fd int) error { return unix.Sendto(fd, frame, 0, &to) })
}

// unclaimed reports whether all requests for an address were sent, and no device has claimed it so far. due is when
// the wait for replies ends. s may be nil.
func (s *scan) unclaimed(a netip.Addr) (due time.Time, ok bool) {
	if s == nil {
		return due, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.targets[a]
	if !s.receiveLocked() || t == nil {
		return due, false
	}
	return t.due, t.sent == probeTimes && !t.claimed
}

// receiveLocked reads the waiting frames, and reports whether the scan still counts. It ends a scan that has missed
// frames.
func (s *scan) receiveLocked() bool {
	if err := s.socket.control(s.drain); err != nil {
		s.cancel()
	}
	return s.ctx.Err() == nil
}

// maxDrained limits the frames that are read at once, so that a flood cannot hold up a container's start.
const maxDrained = 4096

var errMissedFrames = errors.New("more frames than the scan can read")

// drain marks the addresses that the waiting frames claim; s.mu is held.
func (s *scan) drain(fd int) error {
	var b [neighborLen]byte
	for range maxDrained {
		n, name, err := unix.Recvfrom(fd, b[:], 0)
		if errors.Is(err, unix.EAGAIN) {
			return checkNoDrops(fd)
		}
		if err != nil {
			return err
		}
		s.noteClaim(b[:n], sourceOf(name))
	}
	return errMissedFrames
}

// noteClaim marks the address that a frame claims; s.mu is held.
func (s *scan) noteClaim(frame []byte, from datapath.MAC) {
	a, _ := s.socket.claim(frame, from)
	if t := s.targets[a]; t != nil {
		t.claimed = true
	}
}

// checkNoDrops returns an error if a packet socket's buffer has overflowed since the last call.
func checkNoDrops(fd int) error {
	stats, err := unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if err == nil && stats.Drops > 0 {
		return errMissedFrames
	}
	return err
}
