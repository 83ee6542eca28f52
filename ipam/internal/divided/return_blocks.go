package divided

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/ipam/internal/blocks"
)

const (
	// Above manyBlocks blocks, hosts return unused single addresses. Above maxSingles, they stop transferring single
	// addresses. The remaining blocks are left for hosts that have no addresses yet.
	manyBlocks = blocks.MaxBlocks / 2
	maxSingles = blocks.MaxBlocks * 3 / 4
)

// returnSingles returns this host's unused single addresses that lie inside another host's block.
func (l *Ledger) returnSingles(ctx context.Context) error {
	if err := l.Compare(ctx); err != nil {
		return err
	}
	return l.change(ctx, func(h *ledgerRecord) error {
		used := map[netip.Addr]bool{}
		for _, a := range l.usedLocked(h, false) {
			used[a] = true
		}
		h.Map = h.Map.Return(l.host, func(a netip.Addr) bool { return used[a] })
		return nil
	})
}

// handOver gives all blocks of a network that this host has left to a host that has the network. If there is none, the
// blocks stay on this host, and whichever host requests addresses gets them.
func (l *Ledger) handOver(ctx context.Context) error {
	c, err := l.synchronize(ctx, nil)
	if err != nil {
		return err
	}
	to := ""
	for id, uses := range c.members {
		if uses {
			to = id
		}
	}
	if m := l.state().Map; to == "" && c.unused(m, l.host) { // all hosts have left, so the one with the lowest ID gets all blocks
		for id := range m.Names {
			if id < l.host && (to == "" || id < to) {
				to = id
			}
		}
	}
	if to == "" {
		l.mu.Lock()
		l.news = c.unreachable != "" // retry later, because the unreachable host may need the blocks
		l.mu.Unlock()
		return nil
	}
	hosts, _, err := l.in.Peers.Hosts()
	if err != nil {
		return err
	}
	if err := l.giveAll(ctx, to, hosts[to]); err != nil {
		return err
	}
	_, err = l.askHost(ctx, to, request{Map: new(l.Map())})
	return err
}

// giveAll records that all blocks of a network that this host has left belong to the host with this ID and name.
func (l *Ledger) giveAll(ctx context.Context, to, name string) error {
	return l.change(ctx, func(h *ledgerRecord) (err error) {
		for _, r := range h.Map.Of(l.host) {
			if h.Left && err == nil { // this host may have rejoined the network meanwhile
				h.Map, err = h.Map.Give(l.host, to, name, r)
			}
		}
		return err
	})
}
