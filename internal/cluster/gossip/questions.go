package gossip

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/weftnet/weft/internal/cluster"
)

// wireRequest is the first byte of a request and of its response. Each travels on its own stream, and only to hosts
// whose metadata has Answers, except for departures. The value is far from [wireVersion], which grows.
const wireRequest = 0x80

// wireTo is the first byte of a request that begins with its receiver's ID. Two sites may use the same private subnet,
// so another host may have the receiver's address.
const wireTo = 0x81

const (
	maxBody = 256 << 10 // the maximum size of a request or response body, in bytes
	// maxAtOnce and maxPerSecond limit the requests that are served for one host, so that no host can starve the
	// others.
	maxAtOnce    = 4
	maxPerSecond = 64
	maxHeard     = 256 // length of the queue of incoming requests
)

// pendingRequest is a request of this host that awaits its response.
type pendingRequest struct {
	host   string
	answer chan []byte // the channel for the response, with capacity 1
}

// incomingRequest is a request of another member.
type incomingRequest struct {
	from   string
	to     memberlist.Node // the node to which the response goes
	number uint64
	body   []byte
}

// budget rate-limits the requests of one host.
type budget struct {
	now   int // the number of requests that are being served
	since time.Time
	asked int // the number of requests in the current one-second window
}

// take counts a request, and reports whether it is within the host's limits.
func (b *budget) take(now time.Time) bool {
	if now.Sub(b.since) >= time.Second {
		b.since, b.asked = now, 0
	}
	if b.now >= maxAtOnce || b.asked >= maxPerSecond {
		return false
	}
	b.now++
	b.asked++
	return true
}

// Hosts returns the names of the members that serve requests, by ID. missing has the names of configured peers and of
// previously known hosts that are not members now, or have forgotten this host. It returns an error if another host has
// this host's ID.
func (g *Gossip) Hosts() (names map[string]string, missing []string, err error) {
	there := g.memberAddrs()
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, t := range g.duplicates {
		err = fmt.Errorf("host %s at %s has this host's ID; %s", t.name, t.addr, cluster.DuplicateRemedy)
	}
	names = map[string]string{}
	absent := map[string]bool{}
	for id, p := range g.peers {
		switch {
		case len(p.nodes) == 0 || p.excludesThisHost():
			absent[cmp.Or(p.name, id)] = true
		case p.answers:
			names[id] = p.name
		}
	}
	for id, k := range g.former {
		if !there[k.Addr] && !g.isMember(id) {
			absent[cmp.Or(k.Name, id)] = true
		}
	}
	for text, s := range g.seeds {
		if !s.retired && !slices.ContainsFunc(s.addrs, func(a netip.AddrPort) bool { return there[a] || g.at(a) != "" }) {
			absent[text] = true
		}
	}
	delete(absent, g.name) // this host is not missing: PEERS may name it, and /etc/hosts resolves its name to 127.0.1.1
	for _, p := range g.peers {
		if len(p.nodes) > 0 && !p.excludesThisHost() {
			delete(absent, p.name) // a member has this name, so the host was reinstalled or has another address
		}
	}
	return names, slices.Sorted(maps.Keys(absent)), err
}

// Stranger explains why a host that [Gossip.Hosts] lists as missing does not answer, with a remedy, if it has a
// different password or has forgotten this host. Otherwise it returns "".
func (g *Gossip) Stranger(missing string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.peers {
		if p.name == missing && p.excludesThisHost() {
			return forgotThisHost + "; " + cluster.ForgottenRemedy
		}
	}
	about := []string{missing} // warnings about configured peers are keyed by the peer as configured; see Gossip.missing
	for id, k := range g.former {
		if cmp.Or(k.Name, id) == missing {
			about = append(about, k.Addr.Addr().String())
		}
	}
	if slices.ContainsFunc(about, g.hasOtherPassword) {
		return otherPassword + "; " + samePassword
	}
	return ""
}

// Question sends a request to a member and waits for the response. Either may be lost, so the caller must retry.
func (g *Gossip) Question(ctx context.Context, host string, body []byte) ([]byte, error) {
	if len(body) > maxBody {
		return nil, fmt.Errorf("request of %d bytes is too long", len(body))
	}
	q := pendingRequest{host, make(chan []byte, 1)}
	number := rand.Uint64()
	g.mu.Lock()
	p, list := g.peers[host], g.list
	if p == nil || len(p.nodes) == 0 || list == nil || g.ended {
		g.mu.Unlock()
		return nil, errors.New("the host is unreachable")
	}
	to := p.nodes[len(p.nodes)-1]
	b := append(appendText([]byte{wireTo}, host), encodeRequest(g.id, number, false, body)...)
	g.asked[number] = q
	g.mu.Unlock()
	defer func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.asked, number)
	}()
	sent := make(chan error, 1)
	go func() { sent <- list.SendReliable(&to, b) }() // SendReliable returns within streamTime
	for {
		select {
		case answer := <-q.answer:
			return answer, nil
		case err := <-sent:
			if err != nil {
				return nil, err
			}
			sent = nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func encodeRequest(from string, number uint64, answer bool, body []byte) []byte {
	b := appendText([]byte{wireRequest}, from)
	return append(appendBool(binary.BigEndian.AppendUint64(b, number), answer), body...)
}

// decodeRequest parses a request or a response. The body shares its memory with b.
func decodeRequest(b []byte) (from string, number uint64, answer bool, body []byte, ok bool) {
	if len(b) == 0 || b[0] != wireRequest {
		return "", 0, false, nil, false
	}
	r := &reader{rest: b[1:]}
	from, number, answer = r.text(), r.uint64(), r.bool()
	return from, number, answer, r.rest, !r.short && cluster.IsID(from) && len(r.rest) <= maxBody
}

// handleRequest handles a request or a response. It drops those of non-members, and requests above the rate limit.
func (g *Gossip) handleRequest(b []byte) {
	if b[0] == wireTo {
		r := &reader{rest: b[1:]}
		if r.text() != g.id {
			return
		}
		b = r.rest
	}
	from, number, answer, body, ok := decodeRequest(b)
	if !ok || from == g.id {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.peers[from]
	if p == nil || len(p.nodes) == 0 {
		return
	}
	if answer {
		if q := g.asked[number]; q.host == from {
			select {
			case q.answer <- bytes.Clone(body):
			default: // drop a duplicate response
			}
		}
		return
	}
	if g.answer == nil && !isDeparture(body) || g.ended || !p.asks.take(time.Now()) {
		return
	}
	select {
	case g.heard <- incomingRequest{from, p.nodes[len(p.nodes)-1], number, bytes.Clone(body)}:
	default:
		p.asks.now--
	}
}

// serveRequests serves the requests of other members until ctx ends.
func (g *Gossip) serveRequests(ctx context.Context, list *memberlist.Memberlist) error {
	var all sync.WaitGroup
	defer all.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case q := <-g.heard:
			all.Go(func() {
				if answer := g.respond(ctx, q); answer != nil && len(answer) <= maxBody {
					_ = list.SendReliable(&q.to, encodeRequest(g.id, q.number, true, answer)) // on failure, the requester retries
				}
				g.mu.Lock()
				defer g.mu.Unlock()
				if p := g.peers[q.from]; p != nil {
					p.asks.now = max(0, p.asks.now-1)
				}
			})
		}
	}
}

// respond returns the response to a request, or nil if there is none.
func (g *Gossip) respond(ctx context.Context, q incomingRequest) []byte {
	if isDeparture(q.body) {
		return g.handleDeparture(ctx, q.body)
	}
	return g.answer(ctx, q.from, q.body)
}
