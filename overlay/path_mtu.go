package overlay

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/loops"
)

// The MTU of an interface says nothing about the path behind it: a VPN or a switch may silently drop large packets.
// Connections then open, and hang on the first large packet. So each host sends the others full-size probes that must
// not be fragmented. If only small ones arrive, it searches for the largest size that does (RFC 8899).

const (
	// pathTime is the interval between measurements. They are more frequent at first and after a change, because a VPN
	// may need a while to find its own MTU. The kernel forgets a path MTU after 10 minutes, unless it is refreshed in
	// the last 5.
	pathTime = 4 * time.Minute
	// pathLosses is how many probes of a size must be lost while small ones arrive.
	pathLosses = 3
	// answerTime is the wait for the first reply, and lateTime the further wait after the small probe was answered.
	answerTime, lateTime = time.Second, 200 * time.Millisecond
	// minPathMTU is a size in bytes that every host accepts (RFC 791, 3.1). The loss of a larger probe counts only if
	// a probe of this size arrives.
	minPathMTU = 576
	// maxMeasured is how many paths are measured at once.
	maxMeasured = 8
	// maxAnswers is how many probes of one host are answered between two heartbeats.
	maxAnswers = 256
)

// The first bytes of a probe and of the answer. Earlier releases ignore both.
const (
	probeVersion  = 2
	answerVersion = 3
)

// path is the path of tunnel packets to another host. Sizes are those of IP packets, in bytes.
type path struct {
	datapath.TunnelPath
	name  string    // the other host's name
	vnis  []uint32  // of all networks that both hosts have
	want  int       // the MTU of the local link
	last  int       // the result of the last measurement; want before the first
	size  int       // the larger one of the last two measurements
	since time.Time // when size changed
	next  time.Time // when it is measured again
	pause time.Duration

	answers chan int // the sizes of probes that arrived
	asked   int      // the other host's probes since the last heartbeat
}

// narrow reports whether the path carries less than its first link.
func (p path) narrow() bool { return p.size < p.want }

// probe returns a probe of that size, or the answer to it.
func probe(version byte, host string, size int) []byte {
	b := append([]byte{version, byte(len(host))}, host...)
	return binary.BigEndian.AppendUint16(b, uint16(size))
}

// handleProbe handles a probe or a reply. For a probe, it returns the reply and the path to send it on; otherwise nil.
func (x *tunnels) handleProbe(link string, payload []byte) (to datapath.TunnelPath, answer []byte) {
	if len(payload) < 2 || len(payload) < 4+int(payload[1]) {
		return to, nil
	}
	end := 2 + int(payload[1])
	id, size := string(payload[2:end]), int(binary.BigEndian.Uint16(payload[end:]))
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.from(link, id)
	switch {
	case t == nil:
	case payload[0] == answerVersion:
		select {
		case t.path.answers <- size:
		default: // more replies than probes
		}
	case payload[0] == probeVersion && t.path.asked < maxAnswers:
		t.path.asked++
		return t.path.TunnelPath, probe(answerVersion, x.self, size)
	}
	return to, nil
}

// due returns the paths to measure now, among those whose hosts have acknowledged a heartbeat. want returns the MTU of
// the local link.
func (x *tunnels) due(want func(encryption record.Encryption) int, now time.Time) map[tunnelKey]path {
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
		if list[w] = p; len(list) == maxMeasured {
			break
		}
	}
	return list
}

// measured records a measurement; size is 0 if it was inconclusive. It returns the path MTU if that is below the local
// link's, else 0, and whether the path has just become narrow. A single measurement lowers nothing: a host that
// starts, is busy or changes its interface loses packets for a moment.
func (x *tunnels) measured(w tunnelKey, p path, size int, now time.Time) (carries int, news bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.hosts[w]
	if t == nil || t.path.TunnelPath != p.TunnelPath {
		return 0, false // gone or moved
	}
	before := t.path.narrow()
	if p.want != t.path.want || size == 0 && now.Sub(t.path.since) < fitTime {
		// The earlier result was for another interface, or is unconfirmed.
		t.path.want, t.path.last, t.path.size = p.want, p.want, p.want
	}
	t.path.pause = min(2*max(t.path.pause, x.every), pathTime)
	if size > 0 {
		if most := max(size, t.path.last); most != t.path.size {
			t.path.size, t.path.since = most, now
		}
		if size != t.path.last {
			t.path.last, t.path.pause = size, x.every
		}
	}
	t.path.next = now.Add(t.path.pause)
	if !t.path.narrow() {
		return 0, false
	}
	return t.path.size, !before
}

// limit is what bounds the MTU of a network.
type limit struct {
	what          string // such as "eth0" or "the path to host b"
	carries, most int    // the largest packet on it, and the MTU that this leaves to the network, in bytes
}

// limit returns the tighter one of an underlay and the paths to other hosts with the network. It leaves out paths whose
// MTU has changed within the last minute, as fitUnderlay does.
func (x *tunnels) limit(n record.Network, u datapath.Underlay, now time.Time) limit {
	l := limit{u.Link, u.MTU, maxMTU(n, u)}
	x.mu.Lock()
	defer x.mu.Unlock()
	for w, t := range x.hosts {
		p := t.path
		if w.encryption != n.Options.Encrypted || !p.narrow() || now.Sub(p.since) < fitTime || n.VNI != 0 && !slices.Contains(p.vnis, n.VNI) {
			continue
		}
		if most := p.size - overhead(p.To); most < l.most {
			l = limit{"the path to host " + p.name, p.size, most}
		}
	}
	return l
}

// largest returns the size of the largest packet that arrives, at most want, or 0 if the search is inconclusive. guess
// is the previous result. arrives returns known=false if not even a packet of minPathMTU arrives.
func largest(want, guess int, arrives func(size int) (yes, known bool)) int {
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

// watchPaths measures the paths to the other hosts until ctx ends.
func (c *Cluster) watchPaths(ctx context.Context) error {
	for {
		c.mu.Lock()
		u := c.carrier
		c.mu.Unlock()
		if u.MTU > 0 && c.measurePaths(ctx, u) && ctx.Err() == nil {
			continue
		}
		if !loops.Sleep(ctx, c.tunnels.every) {
			return nil
		}
	}
}

// measurePaths measures some of the paths that are due, and reports whether there may be more.
func (c *Cluster) measurePaths(ctx context.Context, u datapath.Underlay) (more bool) {
	due := c.tunnels.due(func(encryption record.Encryption) int {
		if encryption != "" {
			return encryptedMTU(u.MTU)
		}
		return min(u.MTU, 1<<16-1)
	}, time.Now())
	var all sync.WaitGroup
	for w, p := range due {
		all.Go(func() {
			size := largest(p.want, p.last, func(size int) (yes, known bool) { return c.arrives(ctx, p, size) })
			if ctx.Err() != nil {
				return
			}
			carries, news := c.tunnels.measured(w, p, size, time.Now())
			if news && c.exceeds(p, carries) && c.logLimit.Allows(c.c.Log) {
				c.c.Log.Warnf("host %s: packets of more than %d bytes do not arrive there, although %s allows %d: networks with that host get a lower MTU in a minute", p.name, carries, u.Link, p.want)
			}
			if carries == 0 {
				return
			}
			// Containers with the higher MTU need this. Refresh it even if the host did not answer: the kernel would
			// forget it.
			if err := c.c.Network.LearnPath(p.TunnelPath, carries); err != nil {
				c.c.Log.WithError(err).Debug("overlay networks")
			}
		})
	}
	all.Wait()
	return len(due) == maxMeasured
}

// exceeds reports whether a network sends larger packets than the path carries. After a restart, most networks already
// have the lower MTU.
func (c *Cluster) exceeds(p path, carries int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(p.vnis, func(vni uint32) bool {
		n := c.networks[vni]
		return n != nil && n.rec.MTU+overhead(p.To) > carries
	})
}

// arrives reports whether a packet of that size arrives, and whether that could be found out.
func (c *Cluster) arrives(ctx context.Context, p path, size int) (yes, known bool) {
	for lost, mute := 0, 0; lost < pathLosses; {
		for len(p.answers) > 0 {
			<-p.answers
		}
		for _, s := range []int{size, minPathMTU} {
			if err := c.c.Network.SendUnfragmented(p.TunnelPath, s, probe(probeVersion, c.c.Host, s)); err != nil {
				return false, false
			}
		}
		any := false
		for wait := time.After(answerTime); wait != nil; {
			select {
			case <-ctx.Done():
				return false, false
			case got := <-p.answers:
				if got == size {
					return true, true
				}
				if got == minPathMTU && !any {
					any, wait = true, time.After(lateTime)
				}
			case <-wait:
				wait = nil
			}
		}
		if any {
			lost++
		} else if mute++; mute == pathLosses {
			return false, false
		}
	}
	return false, true
}
