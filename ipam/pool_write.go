package ipam

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/disk"
	"github.com/weftnet/weft/ipam/networks"
)

// writePool writes a draft of the pool's terms and then applies it. The network with the range fresh takes the draft's
// state; the other networks keep their current state. The same write deletes gateways that no network uses any more.
// The caller holds the changes lock.
func (i *IPAM) writePool(ctx context.Context, p *pool, draft *networks.Terms, fresh netip.Prefix) error {
	var beside, past store.Batch
	var spare []netip.Addr
	if p.Local() {
		p.mu.Lock()
		spare = p.Spare(*draft)
		p.mu.Unlock()
	}
	for _, a := range spare {
		b := i.history.End(p.historyKey(a), i.now())
		past.Delete, past.Set = append(past.Delete, b.Delete...), append(past.Set, b.Set...)
		beside.Delete = append(beside.Delete, disk.AddressKey(p.Pool, a))
	}
	beside.Delete, beside.Set = append(beside.Delete, past.Delete...), past.Set
	err := i.authority(p.Pool).keep(ctx, draft, beside)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.unsure = err != nil; p.unsure {
		return err
	}
	p.Adopt(*draft, fresh)
	for _, a := range spare {
		i.history.Ended(p.historyKey(a))
		if b := p.busy[a]; b == nil || b.queued { // otherwise, it is being freed
			p.unmark(a)
			delete(p.busy, a)
		}
	}
	return nil
}
