package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/disk"
	"github.com/weftnet/weft/ipam/networks"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// put writes a draft of the pool's terms and adopts its networks: the one with the range fresh as
// drafted, the others in their current state. The same write deletes gateways that no network has
// any more. The caller holds changes.
func (i *IPAM) put(ctx context.Context, p *pool, draft *networks.Terms, fresh netip.Prefix) error {
	var beside, past store.Batch
	var spare []netip.Addr
	if p.Local() {
		p.mu.Lock()
		spare = p.Spare(*draft)
		p.mu.Unlock()
	}
	for _, a := range spare {
		b := i.history.End(p.past(a), i.now())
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
		i.history.Ended(p.past(a))
		if b := p.busy[a]; b == nil || b.queued { // otherwise, it is being freed
			p.unmark(a)
			delete(p.busy, a)
		}
	}
	return nil
}

// again handles a request for a pool that exists. The caller holds changes.
//
// On a swarm's node, the engine repeats the request for a swarm's network after a crash, which ends
// this process too. So the request for exactly the range of a network that is idle since then is
// that network's, and every other one is another network's.
func (i *IPAM) again(ctx context.Context, p *pool, r options.Request) error {
	held := i.holders(p.Prefix)
	used, _ := i.used(p.Prefix)
	count, swarms := len(held), slices.ContainsFunc(held, swarm.IsNetwork)
	p.mu.Lock()
	repeated := p.Global() || swarms && p.Idle(r.Sub)
	if way, ok := p.InTheWay(r.Sub, count); ok && !repeated {
		p.mu.Unlock()
		by, gone := i.by(p)
		if count > 1 { // another may have its addresses from another IPAM: it is unknown which
			by, gone = "", ""
		}
		host, _ := i.host(ctx) // used only for the suggestion
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.Refuse(r.Sub, way, by, gone, host)
	}
	next, joins, err := p.Ask(r.Sub, r.Options, count, repeated)
	same := p.Same(next) && !p.unsure
	p.mu.Unlock()
	if err == nil && !same {
		err = i.put(ctx, p, &next, r.Sub)
	}
	if err != nil {
		return err
	}
	p.mu.Lock()
	if !repeated { // otherwise the answer may get lost, and the next task's request is the same
		p.Use(r.Sub)
	}
	p.Options, p.Added = next.Options, next.Added
	lost := p.Rule(p.Rules())
	defer func() { i.forgetNames(ctx, p, lost) }()
	defer p.mu.Unlock()
	p.adopted = p.adopted || !joins
	if p.Shared() {
		p.repeated = map[netip.Addr]bool{}
	}
	switch {
	case p.Global(): // see epoch.go
	case !joins:
		p.Doubt()
		for _, a := range p.claims.Others() {
			p.Confirm(a)
		}
	case repeated: // its own addresses are in its range, except auxiliary ones
		p.DoubtSome(func(a netip.Addr) bool {
			return !p.IsGateway(a) && (r.Sub.Contains(a) || auxiliary(used, a))
		})
	}
	return nil
}

// auxiliary reports whether a network has set an address aside. used names the uses of its addresses; nil: unknown.
func auxiliary(used func(netip.Addr) string, a netip.Addr) bool {
	return used != nil && strings.HasPrefix(used(a), "auxiliary ")
}

// join restores a network's part of a pool after the record was lost. The caller holds changes.
func (i *IPAM) join(ctx context.Context, p *pool, id space.ID) error {
	if !p.lacks(id) {
		return nil
	}
	p.mu.Lock()
	next := p.Draft()
	p.mu.Unlock()
	next.Add(id.Sub)
	if err := i.put(ctx, p, &next, id.Sub); err != nil {
		return err
	}
	i.log.WithField("pool", id.String()).Warn("restored an unknown range of a pool without its containers' addresses; `weft network restore` brings them back")
	return nil
}

// releasePool implements ReleasePool. It succeeds for unknown pools, and for an ID whose range no
// network has: the pool belongs to other networks.
func (i *IPAM) releasePool(ctx context.Context, id space.ID) error {
	ctx, cancel := within(ctx, id.Pool)
	defer cancel()
	if err := i.reachOrOwe(ctx, id.Pool, netip.Addr{}); err != nil {
		return err
	}
	p := i.pool(id.Pool)
	if p == nil {
		return nil
	}
	p.mu.Lock()
	mine := !p.closed && p.Release(id.Sub)
	p.mu.Unlock()
	if !mine {
		return nil
	}
	return i.settleOne(ctx, cleanup{pool: p}) // the engine ignores the error and never asks again
}

// leave removes the released parts of a pool, and drops the pool with the last part. The options go
// with the last network that gave them. Bindings in a released range end, because another network
// could otherwise use them. Addresses that a network leaves behind in a shared pool are stranded:
// it is unknown whose they were. The caller holds changes. It may be repeated.
func (i *IPAM) leave(ctx context.Context, p *pool) error {
	p.mu.Lock()
	next, went, last := p.Leave()
	all := p.releasing || p.closed || last
	p.mu.Unlock()
	if all {
		return i.drop(ctx, p)
	}
	if len(went) == 0 {
		return nil
	}
	if err := i.put(ctx, p, &next, netip.Prefix{}); err != nil {
		return err
	}
	p.mu.Lock()
	p.Options = next.Options
	lost := p.Rule(p.Rules())
	for _, b := range p.Bindings() {
		a := b.Address
		if slices.ContainsFunc(went, func(sub netip.Prefix) bool { return sub.Contains(a) }) && !p.Taken(a) && !book.IsNumber(b.Name) {
			lost = append(lost, p.GiveUp(a)...)
		}
	}
	p.mu.Unlock()
	i.forgetNames(ctx, p, lost)
	return nil
}

// inUse returns an error that names the pool that conflicts with a requested one.
func (i *IPAM) inUse(want netip.Prefix, p *pool) error {
	by, gone := i.by(p)
	if want == p.Prefix {
		return fmt.Errorf("subnet %s is in use%s; choose another subnet, or remove the network that has it%s", want, by, gone)
	}
	return fmt.Errorf("subnet %s overlaps %s, which is in use%s; choose another subnet%s", want, p.Prefix, by, gone)
}

// by names the network of a pool, if known, and says what to do if that network is gone.
func (i *IPAM) by(p *pool) (by, gone string) {
	if id, ok := i.holder(p.Prefix); ok && p.Local() {
		by = " by network " + short(id)
		gone = fmt.Sprintf(" (if `docker network ls` does not show it: `weft network forget %s`)", short(id))
	}
	return by, gone
}
