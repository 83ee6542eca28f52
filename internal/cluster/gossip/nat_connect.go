package gossip

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/weftnet/weft/internal/cluster"
)

const (
	// minRedial and maxRedial bound the pause before a NAT connection is dialed again.
	minRedial = 500 * time.Millisecond
	maxRedial = 2 * time.Minute
	// steady is how long a NAT connection must have lasted to reset the backoff.
	steady = 10 * time.Second
	// firewallConns is to how many members a host keeps NAT connections if a firewall blocks streams in both
	// directions between it and some member. These members relay for the two.
	firewallConns = 8
)

// dialState tracks the attempts to open a NAT connection to a member.
type dialState struct {
	wanted bool // packets to it are not answered
	needed bool // it cannot open a stream to this host, whether there is NAT or not
	again  bool // a connection that was needed has ended
	busy   bool
	tries  int
	next   time.Time
}

// connectNAT opens NAT connections to members that may be unable to reach this host: those that do not answer packets,
// those that ask for a connection and, once this host knows that it is behind NAT, the rest. It does not block.
func (g *Gossip) connectNAT(ctx context.Context, list *memberlist.Memberlist, all *sync.WaitGroup) {
	if len(g.ring.GetKeys()) == 0 {
		return // the handshake needs a key
	}
	behind := g.conns.seen().IsValid()
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	conns, shut, limit := 0, g.conns.anyBlocked(), g.directLimit()
	for _, id := range slices.Sorted(maps.Keys(g.peers)) { // two hosts choose the same ones
		p := g.peers[id]
		if len(p.nodes) == 0 || !p.acceptsConns {
			continue
		}
		n := p.nodes[len(p.nodes)-1]
		if l, through := g.conns.to(n.Name); l != nil && through == "" {
			conns++
			continue
		}
		if now.Sub(p.near) > limit {
			p.near = time.Time{} // once a connection exists, nothing else would clear it
		}
		more := shut && conns < firewallConns
		asked := p.dial.needed
		waits := now.Before(p.dial.next) && (!asked || p.dial.tries > 0) // the member's first request skips the backoff
		if p.dial.busy || !p.dial.wanted && !behind && !more || waits {
			continue
		}
		needed := asked || p.dial.again || more
		if !needed && now.Sub(p.near) <= limit {
			continue // the member answered directly not long ago: it was only slow
		}
		p.dial.busy, p.dial.wanted, p.dial.needed, p.dial.again = true, false, false, false
		also := p.addrs(n)[1:]
		all.Go(func() { g.runNATConn(ctx, list, id, n, also, needed, asked) })
	}
}

// runNATConn dials a member once, and returns when the connection ends. asked means that the member requested it.
func (g *Gossip) runNATConn(ctx context.Context, list *memberlist.Memberlist, id string, n memberlist.Node, also []netip.AddrPort, needed, asked bool) {
	was, began := false, time.Now()
	err := g.conns.connect(ctx, n.FullAddress(), also, needed, func() {
		was = true
		g.announceNAT(list)
		// Either host may have declared the other dead, or have restarted.
		_, _ = list.Join([]string{n.Name + "/" + n.Address()})
	})
	direct := errors.Is(err, errNoNAT)
	if reached := direct || was; reached || g.conns.seen().IsValid() { // without any NAT connection, a failure proves nothing
		g.conns.setRelayed(n.Name, !reached)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.peers[id]
	if p == nil {
		return
	}
	p.dial.busy = false
	switch {
	case direct:
		p.dial.tries, p.dial.next = 0, time.Now().Add(maxRedial)
		return
	case was:
		p.dial.wanted, p.dial.again, p.near = true, needed, time.Time{}
		if time.Since(began) > steady {
			p.dial.tries = 0
		}
	case asked:
		g.conns.closed(n.Name)
	}
	p.dial.next = time.Now().Add(min(minRedial<<min(p.dial.tries, 10), maxRedial))
	p.dial.tries++
}

// Reach returns how control messages reach each member, by host ID.
func (g *Gossip) Reach() map[string]cluster.Reach {
	g.mu.Lock()
	defer g.mu.Unlock()
	list, limit := map[string]cluster.Reach{}, g.directLimit()
	for id, p := range g.peers {
		if len(p.nodes) == 0 {
			continue
		}
		r := cluster.Reach{RoundTrip: p.rtt}
		if time.Since(p.direct) > limit {
			r.Indirect = p.direct.UTC()
		}
		switch l, through := g.conns.to(p.nodes[len(p.nodes)-1].Name); {
		case !p.near.IsZero(): // some VPNs translate addresses, but let everything pass
		case l == nil, l.dialed && l.seen == l.here, l.from(p.addrs(p.nodes[len(p.nodes)-1])): // there is only a firewall
		case through != "":
			r.NAT = &cluster.NAT{Here: l.seen, There: p.nat}
		case l.dialed:
			r.NAT = &cluster.NAT{Here: l.seen}
		default:
			r.NAT = &cluster.NAT{There: l.seen}
		}
		list[id] = r
	}
	return list
}

// announceNAT sends this host's translated address to all members, if it has changed.
func (g *Gossip) announceNAT(list *memberlist.Memberlist) {
	seen := g.conns.seen()
	g.mu.Lock()
	same := seen == g.nat
	if seen.IsValid() {
		g.nat = seen
	}
	g.mu.Unlock()
	if seen.IsValid() && !same {
		if g.shouldLog("seen at " + seen.String()) {
			g.log.Infof("this host is behind a router that translates addresses: others see it at %s", seen)
		}
		_ = list.UpdateNode(time.Second) // at the latest, the next full exchange carries it
	}
}
