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
	// firstCall is between the end of a line and the next call.
	firstCall = 500 * time.Millisecond
	lastCall  = 2 * time.Minute
	// steady is how long a line must have lasted for the pauses to begin anew.
	steady = 10 * time.Second
	// shutLines is to how many members a host has lines because a firewall keeps streams from it. They pass on what another
	// such host has for it.
	shutLines = 8
)

// calls are the attempts to open a line to a member.
type calls struct {
	wanted bool // packets to it are not answered
	needed bool // it cannot open a stream to this host, whether there is NAT or not
	again  bool // a line that was needed has ended
	busy   bool
	tries  int
	next   time.Time
}

// call opens lines to members that may not reach this host: those that do not answer or ask for it and, once it is clear
// that this host is behind a router, others too. It returns at once.
func (g *Gossip) call(ctx context.Context, list *memberlist.Memberlist, all *sync.WaitGroup) {
	if len(g.ring.GetKeys()) == 0 {
		return // see lineSet.greeted
	}
	behind := g.lines.seen().IsValid()
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	lines, shut, limit := 0, g.lines.apart(), g.directLimit()
	for _, id := range slices.Sorted(maps.Keys(g.peers)) { // two hosts choose the same ones
		p := g.peers[id]
		if len(p.nodes) == 0 || !p.lines {
			continue
		}
		n := p.nodes[len(p.nodes)-1]
		if l, through := g.lines.to(n.Name); l != nil && through == "" {
			lines++
			continue
		}
		if now.Sub(p.near) > limit {
			p.near = time.Time{} // with a line, nobody would notice that it is no longer true
		}
		more := shut && lines < shutLines
		asked := p.calls.needed
		waits := now.Before(p.calls.next) && (!asked || p.calls.tries > 0) // unless no line was needed until now
		if p.calls.busy || !p.calls.wanted && !behind && !more || waits {
			continue
		}
		needed := asked || p.calls.again || more
		if !needed && now.Sub(p.near) <= limit {
			continue // it was only slow, whatever is between the two
		}
		p.calls.busy, p.calls.wanted, p.calls.needed, p.calls.again = true, false, false, false
		also := p.addrs(n)[1:]
		all.Go(func() { g.stayOnLine(ctx, list, id, n, also, needed, asked) })
	}
}

// stayOnLine calls a member once, and returns when the line ends. asked reports that the member wants a line.
func (g *Gossip) stayOnLine(ctx context.Context, list *memberlist.Memberlist, id string, n memberlist.Node, also []netip.AddrPort, needed, asked bool) {
	was, began := false, time.Now()
	err := g.lines.call(ctx, n.FullAddress(), also, needed, func() {
		was = true
		g.tellNAT(list)
		// Each may have taken the other for dead, or have been started anew.
		_, _ = list.Join([]string{n.Name + "/" + n.Address()})
	})
	direct := errors.Is(err, errNoNAT)
	if reached := direct || was; reached || g.lines.seen().IsValid() { // without any line, a failure says nothing
		g.lines.part(n.Name, !reached)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.peers[id]
	if p == nil {
		return
	}
	p.calls.busy = false
	switch {
	case direct:
		p.calls.tries, p.calls.next = 0, time.Now().Add(lastCall)
		return
	case was:
		p.calls.wanted, p.calls.again, p.near = true, needed, time.Time{}
		if time.Since(began) > steady {
			p.calls.tries = 0
		}
	case asked:
		g.lines.closed(n.Name)
	}
	p.calls.next = time.Now().Add(min(firstCall<<min(p.calls.tries, 10), lastCall))
	p.calls.tries++
}

// Reach returns how messages get to the members, by host ID.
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
		switch l, through := g.lines.to(p.nodes[len(p.nodes)-1].Name); {
		case !p.near.IsZero(): // two routers may translate and yet let all pass, as some VPNs do
		case l == nil, l.called && l.seen == l.here, l.from(p.addrs(p.nodes[len(p.nodes)-1])): // there is only a firewall
		case through != "":
			r.NAT = &cluster.NAT{Here: l.seen, There: p.nat}
		case l.called:
			r.NAT = &cluster.NAT{Here: l.seen}
		default:
			r.NAT = &cluster.NAT{There: l.seen}
		}
		list[id] = r
	}
	return list
}

// tellNAT tells all members where this host is seen, if that is new.
func (g *Gossip) tellNAT(list *memberlist.Memberlist) {
	seen := g.lines.seen()
	g.mu.Lock()
	same := seen == g.nat
	if seen.IsValid() {
		g.nat = seen
	}
	g.mu.Unlock()
	if seen.IsValid() && !same {
		if g.once("seen at " + seen.String()) {
			g.log.Infof("this host is behind a router that translates addresses: others see it at %s", seen)
		}
		_ = list.UpdateNode(time.Second) // it is told with the next exchange at the latest
	}
}
