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

// wireQuestion is the first byte of a question and of its answer. Each travels on its own stream, and only to hosts
// whose metadata has Answers. The value is far from [wireVersion], which grows.
const wireQuestion = 0x80

// wireTo is the first byte of a question that begins with its receiver's ID. Two sites may use the same private
// subnet, so another host may have the receiver's address. Only hosts whose metadata has Lines understand it.
const wireTo = 0x81

const (
	maxBody = 256 << 10 // bytes of a question or an answer
	// maxAtOnce and maxPerSecond limit the questions of one host that are answered. So no host can keep
	// this one from answering the others.
	maxAtOnce    = 4
	maxPerSecond = 64
	maxHeard     = 256 // questions that wait
)

// askedQuestion is a question of this host.
type askedQuestion struct {
	host   string
	answer chan []byte // capacity 1
}

// heardQuestion is a question of another member.
type heardQuestion struct {
	from   string
	to     memberlist.Node // for the answer
	number uint64
	body   []byte
}

// budget counts the questions of one host.
type budget struct {
	now   int // being answered
	since time.Time
	asked int // since then
}

// take reports whether the host may ask another question.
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

// Hosts returns the names of the members that answer questions, by ID. missing has the names of configured
// peers, and of hosts known before, that are no members now. It returns an error if another host has this
// host's ID.
func (g *Gossip) Hosts() (names map[string]string, missing []string, err error) {
	there := g.memberAddrs()
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, t := range g.duplicates {
		err = fmt.Errorf("host %s at %s has this host's ID; on one of the two, remove the networks with space=, then run weft cluster new-id and restart the plugin", t.name, t.addr)
	}
	names = map[string]string{}
	away := map[string]bool{}
	for id, p := range g.peers {
		switch {
		case len(p.nodes) == 0:
			away[cmp.Or(p.name, id)] = true
		case p.answers:
			names[id] = p.name
		}
	}
	for id, k := range g.former {
		if !there[k.Addr] && !g.isMember(id) {
			away[cmp.Or(k.Name, id)] = true
		}
	}
	for text, s := range g.seeds {
		if !slices.ContainsFunc(s.addrs, func(a netip.AddrPort) bool { return there[a] || g.at(a) != "" }) {
			away[text] = true
		}
	}
	delete(away, g.name) // PEERS may be the same on all hosts, and /etc/hosts has 127.0.1.1 for this one
	for _, p := range g.peers {
		if len(p.nodes) > 0 {
			delete(away, p.name) // it was installed anew, or has another address
		}
	}
	return names, slices.Sorted(maps.Keys(away)), err
}

// Stranger explains why a host that [Gossip.Hosts] lists as missing is not a member, with a remedy, if the reason is a
// different password. Otherwise it returns "".
func (g *Gossip) Stranger(missing string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	about := []string{missing} // a configured peer, see missing
	for id, k := range g.former {
		if cmp.Or(k.Name, id) == missing {
			about = append(about, k.Addr.Addr().String())
		}
	}
	for _, peer := range about {
		if t := g.troubles[peer]; t != nil && t.Reason == otherPassword && time.Since(t.last) < troubleAge {
			return otherPassword + "; " + samePassword
		}
	}
	return ""
}

// Question asks a member, and waits for its answer. It may be lost: ask again.
func (g *Gossip) Question(ctx context.Context, host string, body []byte) ([]byte, error) {
	if len(body) > maxBody {
		return nil, fmt.Errorf("question of %d bytes is too long", len(body))
	}
	q := askedQuestion{host, make(chan []byte, 1)}
	number := rand.Uint64()
	g.mu.Lock()
	p, list := g.peers[host], g.list
	if p == nil || len(p.nodes) == 0 || list == nil || g.ended {
		g.mu.Unlock()
		return nil, errors.New("the host is unreachable")
	}
	to, b := p.nodes[len(p.nodes)-1], encodeQuestion(g.id, number, false, body)
	if p.acceptsConns {
		b = append(appendText([]byte{wireTo}, host), b...)
	}
	g.asked[number] = q
	g.mu.Unlock()
	defer func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.asked, number)
	}()
	sent := make(chan error, 1)
	go func() { sent <- list.SendReliable(&to, b) }() // it ends after streamTime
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

func encodeQuestion(from string, number uint64, answer bool, body []byte) []byte {
	b := appendText([]byte{wireQuestion}, from)
	return append(appendBool(binary.BigEndian.AppendUint64(b, number), answer), body...)
}

// decodeQuestion parses a question or an answer. The body shares its memory with b.
func decodeQuestion(b []byte) (from string, number uint64, answer bool, body []byte, ok bool) {
	if len(b) == 0 || b[0] != wireQuestion {
		return "", 0, false, nil, false
	}
	r := &reader{rest: b[1:]}
	from, number, answer = r.text(), r.uint64(), r.bool()
	return from, number, answer, r.rest, !r.short && cluster.IsID(from) && len(r.rest) <= maxBody
}

// handleQuestion handles a question or an answer. It drops those of non-members, and questions above the rate limit.
func (g *Gossip) handleQuestion(b []byte) {
	if b[0] == wireTo {
		r := &reader{rest: b[1:]}
		if r.text() != g.id {
			return
		}
		b = r.rest
	}
	from, number, answer, body, ok := decodeQuestion(b)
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
			default: // a duplicate answer
			}
		}
		return
	}
	if g.answer == nil || g.ended || !p.asks.take(time.Now()) {
		return
	}
	select {
	case g.heard <- heardQuestion{from, p.nodes[len(p.nodes)-1], number, bytes.Clone(body)}:
	default:
		p.asks.now--
	}
}

// answerAll answers the questions of other members until ctx ends.
func (g *Gossip) answerAll(ctx context.Context, list *memberlist.Memberlist) error {
	var all sync.WaitGroup
	defer all.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case q := <-g.heard:
			all.Go(func() {
				if answer := g.answer(ctx, q.from, q.body); answer != nil && len(answer) <= maxBody {
					_ = list.SendReliable(&q.to, encodeQuestion(g.id, q.number, true, answer)) // the other asks again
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
