package gossip

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/supervise"
)

// networkQuery is a pending call of Ask.
type networkQuery struct {
	vni            uint32
	waiting        map[string]bool // IDs of the hosts that have not responded yet
	advertisements map[string]cluster.Advertisement
	done           chan struct{} // closed when no response is outstanding
}

// Ask queries all members for their advertisements of a network, which this host need not have yet. If ctx ends before
// all have responded, it returns the advertisements that arrived, and an error.
func (g *Gossip) Ask(ctx context.Context, vni uint32) ([]cluster.Advertisement, error) {
	q := &networkQuery{vni: vni, waiting: map[string]bool{}, advertisements: map[string]cluster.Advertisement{}, done: make(chan struct{})}
	g.mu.Lock()
	for id, p := range g.peers {
		if len(p.nodes) > 0 {
			q.waiting[id], p.dirty = true, true
		}
	}
	if len(q.waiting) == 0 {
		close(q.done)
	}
	g.queries[q] = true
	g.mu.Unlock()
	supervise.Wake(g.wake)

	var err error
	select {
	case <-q.done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.queries, q)
	delete(q.advertisements, g.id)
	var list []cluster.Advertisement
	for _, id := range slices.Sorted(maps.Keys(q.advertisements)) {
		list = append(list, q.advertisements[id])
	}
	if err != nil {
		err = fmt.Errorf("query VNI %d: %d hosts have not responded: %w", vni, len(q.waiting), err)
	}
	return list, err
}

func (q *networkQuery) take(m message) {
	until := cluster.Latest(clock.Now())
	for _, k := range m.Advertisements {
		p := k.Advertisement
		known, ok := q.advertisements[p.Host]
		usable := p.VNI == q.vni && !p.Gone && k.Base == 0 && p.Check(until) == nil
		// A copy that has passed through an earlier release lacks the newer fields.
		isBetter := p.Version > known.Version || p.Version == known.Version && !known.NamesPolicies
		if usable && isBetter && (ok || len(q.advertisements) < cluster.MostHosts) {
			p.Name = cluster.Sanitize(p.Name)
			q.advertisements[p.Host] = p
		}
	}
	q.leave(m.From)
}

// leave stops waiting for a host's response.
func (q *networkQuery) leave(id string) {
	if q.waiting[id] {
		delete(q.waiting, id)
		if len(q.waiting) == 0 {
			close(q.done)
		}
	}
}
