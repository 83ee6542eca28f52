package gossip

import (
	"context"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/supervise"
)

// peer is the state that this host keeps about another host.
type peer struct {
	nodes []memberlist.Node    // the host's live memberlist nodes, the newest last
	came  map[string]time.Time // when each member joined, by name
	name  string
	dirty bool          // true if something changed since the last message to the peer
	next  time.Time     // when to send to the peer again if nothing changes
	rtt   time.Duration // the smoothed round-trip time to the peer, or 0

	// These fields track the query to the peer, which is retransmitted until the peer responds.
	greeted bool              // the peer has responded to a query since it joined
	asked   map[uint32]uint64 // networks for which the peer has responded, with their Own.Since
	query   uint64            // the ID of the outstanding query; 0 for none
	vnis    map[uint32]uint64 // the networks in the outstanding query, with their Own.Since
	ask     delivery
	// deliveries tracks, by VNI, this host's advertisements that the peer needs or has.
	deliveries map[uint32]*delivery

	// These fields hold replies, which are sent only once. A peer that misses a reply retransmits its own message.
	acks   map[uint32]uint64
	answer uint64           // the ID of the peer's query to respond to
	want   []uint32         // the networks in the peer's query
	echo   []cluster.Report // the peer's own advertisements that it has lost

	// useStream and via name additional paths for the next message: a TCP stream, or a relaying host.
	useStream bool
	via       string

	busy bool // true while a stream to the peer is open

	answers bool // true if the peer serves requests
	asks    budget

	departed time.Time // when a member said that the peer is gone for good

	rejoins uint32 // how often the peer has rejoined after it was forgotten
	// excludesSince is when the peer first said that it has forgotten this host, or zero. It admits this host with a
	// count above excludedCount.
	excludesSince time.Time
	excludedCount uint32

	direct time.Time // when the peer last replied to a direct probe
	near   time.Time // when the peer last replied to a probe at its own address, without a NAT connection

	nat  netip.Addr   // the peer's translated address; the zero Addr if it is not behind NAT
	also []netip.Addr // the peer's addresses on further underlays
	dial dialState
	shut bool // no stream to the peer can be opened
}

// addrs returns all addresses at which a member of the host may be reached.
func (p *peer) addrs(n memberlist.Node) []netip.AddrPort {
	list := []netip.AddrPort{addrOf(n)}
	for _, a := range p.also {
		list = append(list, netip.AddrPortFrom(a, n.Port))
	}
	return list
}

// delivery is the retransmission state of a message that is sent until the peer acknowledges it.
type delivery struct {
	done uint64 // the version that the peer has acknowledged
	// The field sent is the advertisement that was last sent. The field has is the last one that the peer acknowledged,
	// and the base of the next delta.
	sent, has cluster.Advertisement
	tries     int
	next      time.Time
}

func (d *delivery) due(now time.Time) bool { return !now.Before(d.next) }

// try counts an attempt and schedules the next. A change waits until the previous one is confirmed, and then only the
// latest version is sent. The backoff grows slowly at first: at 30 % packet loss, one advertisement in 100 takes
// longer than 700 ms.
func (d *delivery) try(now time.Time) {
	d.next = now.Add(min(firstPause<<min(d.tries/2, 10), lastPause))
	d.tries++
}

// wholeAfter is how many attempts send a delta before the full advertisement is sent.
const wholeAfter = 3

// report returns the delta or the full advertisement to send to a peer.
func (d *delivery) report(mine cluster.Own) cluster.Report {
	d.sent = mine.Advertisement
	if d.tries < wholeAfter && d.has.Version == d.done {
		return mine.ReportSince(d.has)
	}
	return cluster.Report{Advertisement: mine.Advertisement}
}

// stuck reports that it is time to try TCP: packets of this size may never arrive, for
// example through a tunnel.
func (d *delivery) stuck() bool { return d.tries%4 == 0 }

// exchange sends messages to the peers, and removes hosts that were unreachable for the
// grace time.
func (g *Gossip) exchange(ctx context.Context, list *memberlist.Memberlist) error {
	var streams errgroup.Group
	streams.SetLimit(16)
	defer func() { _ = streams.Wait() }()
	var conns sync.WaitGroup
	defer conns.Wait()
	second := time.NewTicker(time.Second)
	defer second.Stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	joined := time.After(joinTime)
	var last time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-joined:
			g.markNonMembers()
		case <-g.wake:
			timer.Reset(max(0, batchPause-time.Since(last)))
		case <-g.table.Mine():
			g.mu.Lock()
			g.touchAll()
			g.mu.Unlock()
			timer.Reset(max(0, batchPause-time.Since(last)))
		case <-second.C:
			g.clean()
			g.connectNAT(ctx, list, &conns)
		case <-g.unanswered:
			g.connectNAT(ctx, list, &conns)
		case <-timer.C:
			last = time.Now()
			timer.Reset(time.Until(g.send(list, &streams)))
			g.logEvents()
		}
	}
}

// touchAll marks every peer as changed; mu is held.
func (g *Gossip) touchAll() {
	for _, p := range g.peers {
		p.dirty = true
	}
}

// logEvents logs the events that memberlist reported.
func (g *Gossip) logEvents() {
	g.mu.Lock()
	news := g.news
	g.news = nil
	g.mu.Unlock()
	for _, line := range news {
		if g.logAllowed() {
			g.log.Info(line)
		}
	}
}

// markNonMembers marks the Table's hosts as unreachable if they are not members. An earlier transport may have had
// them as members, and stopped before they left.
func (g *Gossip) markNonMembers() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, h := range g.table.Peers() {
		if !g.isMember(h.ID) {
			g.table.Unreachable(h.ID)
		}
	}
}

// clean removes what has expired, once a second.
func (g *Gossip) clean() {
	for _, name := range g.table.Expire() {
		g.log.Infof("host %s was unreachable for the grace time: removed the forwarding entries to its containers", name)
	}
	own := map[uint32]bool{}
	for _, o := range g.table.Owned() {
		own[o.Advertisement.VNI] = true
	}
	g.mu.Lock()
	for id := range g.forgotten {
		g.drop(id) // a process that was killed right after Forget has left its saved advertisements
	}
	for id, p := range g.peers {
		if len(p.nodes) == 0 && !g.table.Knows(id) {
			delete(g.peers, id)
		}
		if len(p.nodes) > 0 && g.conns.shouldNotify(p.nodes[len(p.nodes)-1].Name) {
			p.shut, p.dirty = true, true
			supervise.Wake(g.wake)
		}
		maps.DeleteFunc(p.deliveries, func(vni uint32, _ *delivery) bool { return !own[vni] })
		maps.DeleteFunc(p.asked, func(vni uint32, _ uint64) bool { return !own[vni] })
	}
	duplicates := g.duplicatesLocked()
	g.mu.Unlock()
	for _, t := range duplicates {
		if g.shouldLog("duplicate " + t.Peer) {
			g.log.Errorf("%s: %s", t.Peer, t.Reason)
		}
	}
}

// send sends each peer its messages, and returns when to send again.
func (g *Gossip) send(list *memberlist.Memberlist, streams *errgroup.Group) time.Time {
	now := time.Now()
	next := now.Add(time.Minute)
	g.mu.Lock()
	envelopes := g.toForward
	g.toForward = nil
	own := g.table.Owned()
	for id, p := range g.peers {
		if len(p.nodes) > 0 && (p.dirty || !now.Before(p.next)) {
			useStream, via := p.useStream, p.via
			m, stuck := g.compose(id, p, own, now)
			m.To = id // name the receiver, because a host at this site may have the same address
			m.Call, p.shut = p.shut, false
			if m.Call || m.Query != 0 || m.Answer != 0 || len(m.Acks)+len(m.Advertisements) > 0 {
				m.Loud = stuck
				if stuck {
					p.dial.wanted = true
					supervise.Wake(g.unanswered)
				}
				envelopes = append(envelopes, envelope{id, p.nodes[len(p.nodes)-1], m.encode(), stuck || useStream})
				envelopes = append(envelopes, g.detours(m, id, via, stuck)...)
			}
		}
		if len(p.nodes) > 0 && p.next.Before(next) {
			next = p.next
		}
	}
	g.mu.Unlock()
	for _, l := range envelopes {
		fits := len(l.body) <= packetSpace
		if fits {
			_ = list.SendBestEffort(&l.to, l.body) // a lost message is retransmitted until it is acknowledged
		}
		if (!fits || l.both) && g.acquireStream(l.id) {
			if !streams.TryGo(func() error {
				defer g.release(l.id)
				_ = list.SendReliable(&l.to, l.body) // a lost message is retransmitted until it is acknowledged
				return nil
			}) {
				g.release(l.id)
			}
		}
	}
	return next
}

// acquireStream allows one stream to each peer at a time, so that a peer that hangs does not block the others.
func (g *Gossip) acquireStream(id string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.peers[id]
	if p == nil || p.busy {
		return false
	}
	p.busy = true
	return true
}

func (g *Gossip) release(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.peers[id]; p != nil {
		p.busy = false
	}
}

// compose returns the next message to a peer. stuck reports that packets do not seem to
// arrive; mu is held.
func (g *Gossip) compose(id string, p *peer, own []cluster.Own, now time.Time) (m message, stuck bool) {
	p.dirty, p.next = false, now.Add(time.Minute)
	m.From, m.At = g.id, g.bind
	try := func(d *delivery) {
		d.try(now)
		stuck = stuck || d.stuck()
	}

	for vni, version := range p.acks {
		m.Acks = append(m.Acks, ack{vni, version})
	}
	m.Answer, m.Advertisements = p.answer, p.echo
	for _, vni := range p.want {
		if mine, ok := g.table.Advertisement(g.id, vni); ok {
			m.Advertisements = append(m.Advertisements, cluster.Report{Advertisement: mine})
			p.delivery(vni).sent = mine
			try(p.delivery(vni))
		}
	}
	// Include the advertisements of unreachable hosts, which cannot respond themselves.
	if len(p.want) > 0 {
		m.Advertisements = append(m.Advertisements, g.table.OfUnreachable(p.want)...)
	}
	p.acks, p.answer, p.want, p.echo, p.useStream, p.via = nil, 0, nil, nil, false, ""

	if vnis := g.unasked(id, p, own); len(vnis) > 0 || !p.greeted {
		if p.query == 0 || !maps.Equal(vnis, p.vnis) {
			p.query, p.vnis, p.ask = rand.Uint64()|1, vnis, delivery{}
		}
		if p.ask.due(now) {
			m.Query, m.Hello, m.VNIs = p.query, !p.greeted, slices.Collect(maps.Keys(vnis))
			try(&p.ask)
		}
		p.next = earlier(p.next, p.ask.next)
	} else {
		p.query = 0
	}

	for _, o := range own {
		vni, d := o.Advertisement.VNI, p.deliveries[o.Advertisement.VNI]
		theirs, ok := g.table.Advertisement(id, vni)
		switch {
		case o.Advertisement.Gone && d == nil, !o.Advertisement.Gone && (!ok || theirs.Gone), d != nil && d.done == o.Advertisement.Version:
			continue
		case d == nil:
			d = &delivery{}
			p.deliveries[vni] = d
		}
		if d.due(now) {
			m.Advertisements = append(m.Advertisements, d.report(o))
			try(d)
		}
		p.next = earlier(p.next, d.next)
	}
	return m, stuck
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// unasked returns the networks for which a peer has yet to respond to a query; mu is held.
func (g *Gossip) unasked(id string, p *peer, own []cluster.Own) map[uint32]uint64 {
	vnis := map[uint32]uint64{}
	for _, o := range own {
		if !o.Advertisement.Gone && p.asked[o.Advertisement.VNI] != o.Since {
			vnis[o.Advertisement.VNI] = o.Since
		}
	}
	for q := range g.queries {
		if q.waiting[id] && vnis[q.vni] == 0 {
			vnis[q.vni] = 0 // version 0, because this host may not have the network
		}
	}
	return vnis
}

func (p *peer) delivery(vni uint32) *delivery {
	if p.deliveries[vni] == nil {
		p.deliveries[vni] = &delivery{}
	}
	return p.deliveries[vni]
}
