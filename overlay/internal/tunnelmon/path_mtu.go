package tunnelmon

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

const (
	// measureInterval is the interval between measurements. They are more frequent at first and after a change, because
	// a VPN may need a while to find its own MTU. The kernel forgets a path MTU after 10 minutes, unless it is
	// refreshed in the last 5.
	// Upstream: Linux 6.1.195: net/ipv4/route.c, __ip_rt_update_pmtu.
	measureInterval = 4 * time.Minute
	// pathLosses is how many probes of one size must be lost, while small probes arrive, for that size to count as too
	// large.
	pathLosses = 3
	// replyTimeout is the wait for the first reply to a probe. lateReplyTimeout is the further wait for the large
	// probe's reply once the small probe's reply has arrived.
	replyTimeout, lateReplyTimeout = time.Second, 200 * time.Millisecond
	// minPathMTU is a size in bytes that every host accepts (RFC 791, 3.1). The loss of a larger probe counts only if
	// a probe of this size arrives.
	minPathMTU = 576
	// maxMeasured is how many paths are measured at once.
	maxMeasured = 8
	// maxReplies is how many probes of one host are answered between two heartbeats.
	maxReplies = 256
)

// These are the first bytes of an MTU probe and of its reply.
const (
	typeProbe      = 2
	typeProbeReply = 3
)

// path is the path of tunnel packets to another host. Sizes are those of IP packets, in bytes.
type path struct {
	datapath.TunnelPath
	name  string    // the other host's name
	vnis  []uint32  // the VNIs of all networks that both hosts have
	want  int       // the MTU of the local link
	last  int       // the result of the last measurement; initially equal to want
	size  int       // the path MTU: the larger result of the last two measurements
	since time.Time // when the path MTU last changed
	next  time.Time // when the next measurement is due
	pause time.Duration

	replies chan int // a channel that receives the sizes of acknowledged probes
	probes  int      // the number of probes from the other host since the last heartbeat
}

// belowLinkMTU reports whether the path MTU is below the MTU of the local link.
func (p path) belowLinkMTU() bool { return p.size < p.want }

// probe encodes an MTU probe or its reply, depending on kind.
func probe(kind byte, host string, size int) []byte {
	b := append([]byte{kind, byte(len(host))}, host...)
	return binary.BigEndian.AppendUint16(b, uint16(size))
}

// handleProbe handles a probe or a reply. For a probe, it returns the reply and the path to send it on; otherwise nil.
func (x *Monitor) handleProbe(link string, payload []byte) (to datapath.TunnelPath, reply []byte) {
	if len(payload) < 2 || len(payload) < 4+int(payload[1]) {
		return to, nil
	}
	end := 2 + int(payload[1])
	id, size := string(payload[2:end]), int(binary.BigEndian.Uint16(payload[end:]))
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.tunnelOf(link, id)
	switch {
	case t == nil:
	case payload[0] == typeProbeReply && size == echoSize:
		close(t.echoed)
		t.echoed = make(chan struct{})
	case payload[0] == typeProbeReply:
		select {
		case t.path.replies <- size:
		default: // drop replies that exceed the buffer
		}
	case payload[0] == typeProbe && t.path.probes < maxReplies:
		t.path.probes++
		return t.path.TunnelPath, probe(typeProbeReply, x.c.Self, size)
	}
	return to, nil
}

// due returns the paths to measure now, among those whose hosts have acknowledged a heartbeat. want returns the MTU of
// the local link.
func (x *Monitor) due(want func(encryption record.Encryption) int, now time.Time) map[tunnelKey]path {
	x.mu.Lock()
	defer x.mu.Unlock()
	list := map[tunnelKey]path{}
	for w, t := range x.hosts {
		most := want(w.encryption)
		if t.answered.IsZero() || t.path.want == most && now.Before(t.path.next) {
			continue
		}
		p := t.path
		p.want = most
		list[w] = p
		if len(list) == maxMeasured {
			break
		}
	}
	return list
}

// recordMeasurement records a measurement; size is 0 if it was inconclusive. It returns the path MTU if that is below
// the local link's MTU, else 0, and whether the path MTU has just dropped below the link's. A single measurement lowers
// nothing, because a host that starts, is busy or changes its interface loses packets for a moment.
func (x *Monitor) recordMeasurement(w tunnelKey, p path, size int, now time.Time) (carries int, dropped bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.hosts[w]
	if t == nil || t.path.TunnelPath != p.TunnelPath {
		return 0, false // the tunnel was removed or has new endpoints
	}
	before := t.path.belowLinkMTU()
	if p.want != t.path.want || size == 0 && now.Sub(t.path.since) < StableTime {
		// Discard the earlier path MTU: it was measured on another interface, or is unconfirmed.
		t.path.want, t.path.last, t.path.size = p.want, p.want, p.want
	}
	t.path.pause = min(2*max(t.path.pause, x.c.Interval), measureInterval)
	if size > 0 {
		if most := max(size, t.path.last); most != t.path.size {
			t.path.size, t.path.since = most, now
		}
		if size != t.path.last {
			t.path.last, t.path.pause = size, x.c.Interval
		}
	}
	t.path.next = now.Add(t.path.pause)
	if !t.path.belowLinkMTU() {
		return 0, false
	}
	return t.path.size, !before
}

// Limit describes the link or path that limits the MTU of a network.
type Limit struct {
	Source     string // the name of the link or path, such as "eth0" or "the path to host b"
	PathMTU    int    // the MTU of the link or path, in bytes
	NetworkMTU int    // the highest MTU that the link or path allows the network, in bytes
}

// Limit returns the lowest MTU limit among an underlay and the paths to the network's other hosts. It ignores a path
// MTU that has changed within the last StableTime.
func (x *Monitor) Limit(n record.Network, u datapath.Underlay, now time.Time) Limit {
	l := Limit{u.Link, u.MTU, MaxMTU(n, u)}
	x.mu.Lock()
	defer x.mu.Unlock()
	for w, t := range x.hosts {
		p := t.path
		if w.encryption != n.Options.Encrypted || !p.belowLinkMTU() || now.Sub(p.since) < StableTime || n.VNI != 0 && !slices.Contains(p.vnis, n.VNI) {
			continue
		}
		if most := p.size - Overhead(p.To); most < l.NetworkMTU {
			l = Limit{"the path to host " + p.name, p.size, most}
		}
	}
	return l
}

// searchMTU returns the size of the largest packet that arrives, at most want, or 0 if the search is inconclusive.
// guess is the previous result. arrives returns known=false if not even a packet of minPathMTU arrives.
func searchMTU(want, guess int, arrives func(size int) (yes, known bool)) int {
	good, bad := minPathMTU, want+1
	for first := []int{want, guess, guess + 1}; bad-good > 1; {
		size := (good + bad) / 2
		if len(first) > 0 {
			size, first = first[0], first[1:]
		}
		if size <= good || size >= bad {
			continue
		}
		yes, known := arrives(size)
		switch {
		case !known:
			return 0
		case yes:
			good = size
		default:
			bad = size
		}
	}
	return good
}

// RunPathMTU measures the path MTU to the other hosts until ctx ends. It only returns nil.
func (x *Monitor) RunPathMTU(ctx context.Context) error {
	for {
		u := x.c.Underlay()
		if u.MTU > 0 && x.measurePaths(ctx, u) && ctx.Err() == nil {
			continue
		}
		if !supervise.Sleep(ctx, x.c.Interval) {
			return nil
		}
	}
}

// measurePaths measures some of the paths that are due, and reports whether there may be more.
func (x *Monitor) measurePaths(ctx context.Context, u datapath.Underlay) (more bool) {
	due := x.due(func(encryption record.Encryption) int {
		if encryption != "" {
			return EncryptedMTU(u.MTU)
		}
		return min(u.MTU, 1<<16-1)
	}, time.Now())
	var all sync.WaitGroup
	for w, p := range due {
		all.Go(func() {
			size := searchMTU(p.want, p.last, func(size int) (yes, known bool) { return x.arrives(ctx, p, size) })
			if ctx.Err() != nil {
				return
			}
			carries, dropped := x.recordMeasurement(w, p, size, time.Now())
			if dropped && x.exceeds(p, carries) && x.c.LogLimit.Allows(x.c.Log) {
				x.c.Log.Warnf("host %s: packets of more than %d bytes do not arrive there, although %s allows %d: "+
					"networks with that host get a lower MTU in a minute", p.name, carries, u.Link, p.want)
			}
			if carries == 0 {
				return
			}
			// Containers that still have the higher MTU rely on the kernel's cached path MTU. Refresh the cache even if
			// the host did not reply, or the entry would expire.
			if err := x.c.Network.LearnPath(p.TunnelPath, carries); err != nil {
				x.c.Log.WithError(err).Debug("overlay networks")
			}
		})
	}
	all.Wait()
	return len(due) == maxMeasured
}

// exceeds reports whether a network sends larger packets than the path carries. After a restart, most networks already
// have the lower MTU.
func (x *Monitor) exceeds(p path, carries int) bool {
	nets := x.c.Networks()
	return slices.ContainsFunc(p.vnis, func(vni uint32) bool {
		n, ok := nets[vni]
		return ok && n.MTU+Overhead(p.To) > carries
	})
}

// arrives reports whether a probe of the given size reaches the other host, and whether the result is conclusive.
func (x *Monitor) arrives(ctx context.Context, p path, size int) (yes, known bool) {
	for lost, inconclusive := 0, 0; lost < pathLosses; {
		for len(p.replies) > 0 {
			<-p.replies
		}
		for _, s := range []int{size, minPathMTU} {
			if err := x.c.Network.SendUnfragmented(p.TunnelPath, s, probe(typeProbe, x.c.Self, s)); err != nil {
				return false, false
			}
		}
		smallArrived := false
		for wait := time.After(replyTimeout); wait != nil; {
			select {
			case <-ctx.Done():
				return false, false
			case got := <-p.replies:
				if got == size {
					return true, true
				}
				if got == minPathMTU && !smallArrived {
					smallArrived, wait = true, time.After(lateReplyTimeout)
				}
			case <-wait:
				wait = nil
			}
		}
		if smallArrived {
			lost++
			continue
		}
		inconclusive++
		if inconclusive == pathLosses {
			return false, false
		}
	}
	return false, true
}
