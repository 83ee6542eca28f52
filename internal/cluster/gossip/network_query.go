package gossip

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/loops"
)

// question is a call of Ask.
type question struct {
	vni            uint32
	waiting        map[string]bool // host IDs
	advertisements map[string]cluster.Advertisement
	done           chan struct{} // closed when no answer is outstanding
}

// Ask returns the advertisements of a network that this host may not have yet. If ctx ends
// before all hosts answered, it returns those that came, and an error.
func (g *Gossip) Ask(ctx context.Context, vni uint32) ([]cluster.Advertisement, error) {
	q := &question{vni: vni, waiting: map[string]bool{}, advertisements: map[string]cluster.Advertisement{}, done: make(chan struct{})}
	g.mu.Lock()
	for id, p := range g.peers {
		if len(p.nodes) > 0 {
			q.waiting[id], p.dirty = true, true
		}
	}
	if len(q.waiting) == 0 {
		close(q.done)
	}
	g.questions[q] = true
	g.mu.Unlock()
	loops.Wake(g.wake)

	var err error
	select {
	case <-q.done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.questions, q)
	delete(q.advertisements, g.id)
	var list []cluster.Advertisement
	for _, id := range slices.Sorted(maps.Keys(q.advertisements)) {
		list = append(list, q.advertisements[id])
	}
	if err != nil {
		err = fmt.Errorf("ask about VNI %d: %d hosts have not answered: %w", vni, len(q.waiting), err)
	}
	return list, err
}

func (q *question) take(m message) {
	until := cluster.Latest(time.Now())
	for _, k := range m.Advertisements {
		p := k.Advertisement
		known, ok := q.advertisements[p.Host]
		if p.VNI == q.vni && !p.Gone && k.Base == 0 && p.Check(until) == nil && p.Version >= known.Version && (ok || len(q.advertisements) < cluster.MostHosts) {
			p.Name = cluster.Sanitize(p.Name)
			q.advertisements[p.Host] = p
		}
	}
	q.leave(m.From)
}

// leave stops waiting for a host's answer.
func (q *question) leave(id string) {
	if q.waiting[id] {
		delete(q.waiting, id)
		if len(q.waiting) == 0 {
			close(q.done)
		}
	}
}
