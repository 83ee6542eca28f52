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
	// firewallConns is the number of members to which a host keeps NAT connections if a firewall blocks streams in both
	// directions between it and some other member. These members relay for the blocked pair.
	firewallConns = 8
)

// dialState tracks the attempts to open a NAT connection to a member.
type dialState struct {
	wanted bool // true if the member does not reply to packets
	needed bool // true if the member cannot open a stream to this host, with or without NAT
	again  bool // true if a needed NAT connection has ended, so that the next one is needed too
	busy   bool
	tries  int
	next   time.Time
}

// connectNAT opens NAT connections to members that may be unable to reach this host: those that do not reply to
// packets, those that request a connection and, once this host knows that it is behind NAT, all others. It does not
// block.
//
// If a member does not answer packets, this host asks it by TCP which address it sees. If that is not the host's
// own, the host is behind NAT. So clusters without NAT have no such connections. A member that answered a moment
// ago is not asked, because some VPNs translate addresses and still reach every host at its own.
func (g *Gossip) connectNAT(ctx context.Context, list *memberlist.Memberlist, all *sync.WaitGroup) {
	if len(g.ring.GetKeys()) == 0 {
		return // the handshake of a NAT connection needs a cluster key
	}
	behind := g.conns.seen().IsValid()
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	conns, shut, limit := 0, g.conns.anyBlocked(), g.directLimit()
	for _, id := range slices.Sorted(maps.Keys(g.peers)) { // sort the peers, so that two hosts choose the same relays
		p := g.peers[id]
		if len(p.nodes) == 0 {
			continue
		}
		n := p.nodes[len(p.nodes)-1]
		if l, through := g.conns.to(n.Name); l != nil && through == "" {
			conns++
			continue
		}
		if now.Sub(p.near) > limit {
			p.near = time.Time{} // clear the expired time of the last direct reply; once a NAT connection exists, no other code does
		}
		more := shut && conns < firewallConns
		asked := p.dial.needed
		waits := now.Before(p.dial.next) && (!asked || p.dial.tries > 0) // a member's first request to connect skips the backoff
		if p.dial.busy || !p.dial.wanted && !behind && !more || waits {
			continue
		}
		needed := asked || p.dial.again || more
		if !needed && now.Sub(p.near) <= limit {
			continue // the member replied directly a short time ago, so it was only slow
		}
		p.dial.busy, p.dial.wanted, p.dial.needed, p.dial.again = true, false, false, false
		also := p.addrs(n)[1:]
		all.Go(func() { g.runNATConn(ctx, list, id, n, also, needed, asked) })
	}
}

// runNATConn dials a member once, and returns when the connection ends. The parameter "asked" means that the member
// requested the connection.
func (g *Gossip) runNATConn(ctx context.Context, list *memberlist.Memberlist, id string, n memberlist.Node, also []netip.AddrPort, needed, asked bool) {
	was, began := false, time.Now()
	err := g.conns.connect(ctx, n.FullAddress(), also, needed, func() {
		was = true
		g.announceNAT(list)
		// Join the member again, because either host may have declared the other dead, or have restarted.
		_, _ = list.Join([]string{n.Name + "/" + n.Address()})
	})
	direct := errors.Is(err, errNoNAT)
	if reached := direct || was; reached || g.conns.seen().IsValid() { // a failed dial proves nothing if there is no NAT connection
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
		case !p.near.IsZero(): // a member that replies directly is not behind NAT, even if a VPN translates addresses
		case l == nil, l.dialed && l.seen == l.here, l.from(p.addrs(p.nodes[len(p.nodes)-1])): // a firewall is in the path, but no NAT
		case through != "":
			r.NAT = &cluster.NAT{Here: l.seen, There: p.nat}
		case l.dialed:
			r.NAT = &cluster.NAT{Here: l.seen}
		default:
			r.NAT = &cluster.NAT{There: l.seen}
		}
		r.NoUDPReply = time.Since(p.near) > limit && r.NAT == nil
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
		_ = list.UpdateNode(time.Second) // on failure, the next full exchange carries the metadata
	}
}
