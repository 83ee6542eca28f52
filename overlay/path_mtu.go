package overlay

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// The MTU of an interface says nothing about the path behind it: a VPN or a switch may drop large packets without a
// word. Then connections open, and hang with the first large packet. So each host sends the others probes of the full
// size, which no router may split. If only small ones arrive, it searches for the largest that does (RFC 8899).

const (
	// pathTime is between two measurements. At first, and after a change, they are more frequent: a VPN may need a while to
	// find out what it carries. The kernel forgets a path MTU after 10 minutes, unless it is told again in the last 5.
	pathTime = 4 * time.Minute
	// pathLosses is how many probes of a size must be lost while small ones arrive.
	pathLosses = 3
	// answerTime is the wait for any answer, and lateTime that for another one after the first.
	answerTime, lateTime = time.Second, 200 * time.Millisecond
	// leastPath is a size in bytes that every host accepts (RFC 791, 3.1). Only if that arrives, the loss of a larger packet
	// says something about its size.
	leastPath = 576
	// mostMeasured is how many paths are measured at once.
	mostMeasured = 8
	// mostAnswers is how many probes of one host are answered between two heartbeats.
	mostAnswers = 256
)

// The first bytes of a probe and of the answer. Earlier releases ignore both.
const (
	probeVersion  = 2
	answerVersion = 3
)

// path is the path of tunnel packets to another host. Sizes are those of IP packets, in bytes.
type path struct {
	datapath.TunnelPath
	name  string    // that of the other host
	vnis  []uint32  // of all networks that both hosts have
	want  int       // that of the first link
	last  int       // that of the largest packet that arrived in the last measurement; want before the first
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

// hearProbe takes in a probe or an answer. It returns what to send back, and on which path, or nil.
func (x *tunnels) hearProbe(link string, said []byte) (to datapath.TunnelPath, answer []byte) {
	if len(said) < 2 || len(said) < 4+int(said[1]) {
		return to, nil
	}
	end := 2 + int(said[1])
	id, size := string(said[2:end]), int(binary.BigEndian.Uint16(said[end:]))
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.from(link, id)
	switch {
	case t == nil:
	case said[0] == answerVersion:
		select {
		case t.path.answers <- size:
		default: // nobody asked for so many
		}
	case said[0] == probeVersion && t.path.asked < mostAnswers:
		t.path.asked++
		return t.path.TunnelPath, probe(answerVersion, x.self, size)
	}
	return to, nil
}

// due returns the paths to measure now. The other hosts on them hear this one. want is what the first link carries.
func (x *tunnels) due(want func(sealed record.Encryption) int, now time.Time) map[way]path {
	x.mu.Lock()
	defer x.mu.Unlock()
	list := map[way]path{}
	for w, t := range x.hosts {
		most := want(w.sealed)
		if t.answered.IsZero() || t.path.want == most && now.Before(t.path.next) {
			continue
		}
		p := t.path
		p.want = most
		if list[w] = p; len(list) == mostMeasured {
			break
		}
	}
	return list
}

// measured takes in what a path carries: size, or 0 if that could not be found out. It returns what the path carries if
// that is less than its first link, else 0, and whether that is new. One measurement alone lowers nothing: a host that
// starts, is busy or changes its interface loses packets for a moment.
func (x *tunnels) measured(w way, p path, size int, now time.Time) (carries int, news bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.hosts[w]
	if t == nil || t.path.TunnelPath != p.TunnelPath {
		return 0, false // gone or moved
	}
	before := t.path.narrow()
	if p.want != t.path.want || size == 0 && now.Sub(t.path.since) < fitTime {
		// What was found is about another interface, or nothing confirms it.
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
	l := limit{u.Link, u.MTU, mostMTU(n, u)}
	x.mu.Lock()
	defer x.mu.Unlock()
	for w, t := range x.hosts {
		p := t.path
		if w.sealed != n.Options.Encrypted || !p.narrow() || now.Sub(p.since) < fitTime || n.VNI != 0 && !slices.Contains(p.vnis, n.VNI) {
			continue
		}
		if most := p.size - overhead(p.To); most < l.most {
			l = limit{"the path to host " + p.name, p.size, most}
		}
	}
	return l
}

// largest returns the size of the largest packet that arrives, at most want, or 0 if that cannot be found out. guess is
// the size that was found before. arrives does not know the answer if leastPath does not arrive.
func largest(want, guess int, arrives func(size int) (yes, known bool)) int {
	good, bad := leastPath, want+1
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
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(c.tunnels.every):
		}
	}
}

// measurePaths measures some of the paths that are due, and reports whether there may be more.
func (c *Cluster) measurePaths(ctx context.Context, u datapath.Underlay) (more bool) {
	due := c.tunnels.due(func(sealed record.Encryption) int {
		if sealed != "" {
			return cipherMTU(u.MTU)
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
			if news && c.exceeds(p, carries) && c.chatter.Allows(c.c.Log) {
				c.c.Log.Warnf("host %s: packets of more than %d bytes do not arrive there, although %s allows %d: networks with that host get a lower MTU in a minute", p.name, carries, u.Link, p.want)
			}
			if carries == 0 {
				return
			}
			// For containers that have the higher MTU. Also if the host did not answer now: the kernel would forget it.
			if err := c.c.Network.LearnPath(p.TunnelPath, carries); err != nil {
				c.c.Log.WithError(err).Debug("overlay networks")
			}
		})
	}
	all.Wait()
	return len(due) == mostMeasured
}

// exceeds reports whether a network on a path sends larger packets than it carries. After a restart, most have followed.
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
		for _, s := range []int{size, leastPath} {
			if err := c.c.Network.SendWhole(p.TunnelPath, s, probe(probeVersion, c.c.Host, s)); err != nil {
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
				if got == leastPath && !any {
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
