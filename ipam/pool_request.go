package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

func (i *IPAM) requestPool(ctx context.Context, r options.Request) (space.ID, error) {
	i.confirm(r.Pool)
	ctx, cancel := i.withClusterTimeout(ctx, r.Pool)
	defer cancel()
	if err := i.ensureLoaded(ctx, r.Pool); err != nil {
		return space.ID{}, fmt.Errorf("subnet %s in space %s: %w", r.Prefix, r.SpaceTitle(), err)
	}
	release, err := i.lockChanges(ctx, placeOf(r.Pool))
	if err != nil {
		return space.ID{}, err
	}
	defer release()
	if !r.Prefix.IsValid() {
		var routed bool
		if r.Prefix, routed, err = i.choosePoolLocked(ctx, r); err != nil {
			return space.ID{}, err
		}
		if err := i.addPoolLocked(ctx, r.ID, r.Options); err != nil {
			return r.ID, err
		}
		p := i.pool(r.Pool)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.Automatic, p.routed = true, routed
		return r.ID, nil
	}
	if p := i.pool(r.Pool); p != nil {
		// Finish any release of the pool that has failed or is still in progress.
		if err := i.removeReleasedLocked(ctx, p); err != nil {
			return space.ID{}, err
		}
		if i.pool(r.Pool) == p {
			return r.ID, i.requestExistingPoolLocked(ctx, p, r)
		}
	}
	if err := i.displaceLocked(ctx, r.Pool); err != nil {
		return space.ID{}, err
	}
	return r.ID, i.addPoolLocked(ctx, r.ID, r.Options)
}

// addPoolLocked writes the record of a new pool. The caller holds the changes lock.
func (i *IPAM) addPoolLocked(ctx context.Context, id space.ID, o options.Pool) error {
	p := i.newPool(poolconfig.New(id, o))
	p.grant = poolGrant{} // takeTurn sets it
	err := i.authority(id.Pool).savePoolLocked(ctx, &p.Config, store.Batch{})
	switch {
	case errors.Is(err, store.ErrUncertain):
		// The engine treats the error as a refusal and will not release the pool.
		p.releasing, p.closed = true, true
		i.queueCleanup(cleanup{pool: p})
	case err != nil:
		return err
	}
	i.mu.Lock()
	i.pools[id.Pool] = p
	i.mu.Unlock()
	if err == nil && (id.Shared() || id.Divided()) {
		p.mu.Lock()
		p.Rule(p.Rules()) // the pool's rules now include the reservations of the other hosts
		p.mu.Unlock()
	}
	if err == nil && id.Shared() {
		i.loadClaims(ctx, p)
	}
	if err == nil && id.Divided() { // the pool is in the table, so peers see that this host has it
		p.blocks.First(ctx, id.Sub)
	}
	return err
}

// overlaps returns the other pools of the same space that overlap k.
func (i *IPAM) overlaps(k space.Pool) []*pool {
	return i.poolsWhere(func(o space.Pool) bool {
		return o.Space == k.Space && o.Prefix != k.Prefix && o.Prefix.Overlaps(k.Prefix)
	})
}

// short returns an ID as docker network ls prints it.
func short(id string) string { return id[:min(len(id), 12)] }

// requestExistingPoolLocked handles a request for a pool that exists. The caller holds the changes lock.
//
// On a swarm's node, the engine repeats the request for a swarm's network after a crash, which ends this process too.
// So a request counts as repeated if it names exactly the range of a network that has been idle since the start. Any
// other request comes from another network.
func (i *IPAM) requestExistingPoolLocked(ctx context.Context, p *pool, r options.Request) error {
	held := i.driver.NetworksWith(p.Tenant(), p.Prefix)
	auxiliary := i.driver.Auxiliary(p.Tenant(), p.Prefix)
	count, swarms := len(held), slices.ContainsFunc(held, swarm.IsNetwork)
	d, err := p.draftRequest(r, count, swarms)
	if err != nil {
		return err
	}
	if d.conflicts {
		return i.rangeConflictError(ctx, p, r, d, count)
	}
	if !d.stored {
		if err := i.writePoolLocked(ctx, p, &d.config, r.Sub); err != nil {
			return err
		}
	}
	lost := p.applyRequest(r, d, auxiliary)
	i.forgetNames(ctx, p, lost)
	return nil
}

// poolDraft is what a request would make of an existing pool.
type poolDraft struct {
	config   poolconfig.Config
	repeated bool // the engine has sent the request before
	joins    bool // the network shares the pool with others
	stored   bool // the pool's record needs no change
	// conflicts means that the request is refused, because another network has the range conflict.
	conflicts bool
	conflict  netip.Prefix
}

// draftRequest works out a request on a copy of the pool's configuration. count is the number of networks with the
// subnet, and swarms means that one of them is a swarm's.
func (p *pool) draftRequest(r options.Request, count int, swarms bool) (poolDraft, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	repeated := p.Global() || swarms && p.Idle(r.Sub)
	draft := p.DraftFor(r.ID)
	if conflict, ok := draft.ConflictingRange(r.Sub, count); ok && !repeated {
		return poolDraft{config: *draft, conflicts: true, conflict: conflict}, nil
	}
	next, joins, err := draft.Ask(r.Sub, r.Options, count, repeated)
	return poolDraft{config: next, repeated: repeated, joins: joins, stored: p.Same(next) && !p.unsure}, err
}

// rangeConflictError returns an error that says which of count networks has the requested range, and what to do.
func (i *IPAM) rangeConflictError(ctx context.Context, p *pool, r options.Request, d poolDraft, count int) error {
	by, gone := i.describeHolder(p)
	if count > 1 { // one of the networks may use another IPAM, so the pool's holder is unknown
		by, gone = "", ""
	}
	host, _ := i.host(ctx) // the host's networks are only needed to suggest another range in the error
	p.mu.Lock()
	defer p.mu.Unlock()
	err := d.config.Refuse(r.Sub, d.conflict, by, gone, host)
	if r.Sub.IsValid() && r.Sub != d.conflict { // the user means to share the subnet by ranges
		return err
	}
	return suggestTenant(p.Pool, err)
}

// applyRequest applies a draft that is stored, and returns the bindings that its options end.
func (p *pool) applyRequest(r options.Request, d poolDraft, auxiliary map[netip.Addr]bool) []allocator.Binding {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !d.repeated { // a repeated request leaves the range idle: if the response is lost, the next task sends the request again
		p.Use(r.Sub)
	}
	p.Options, p.Added = d.config.Options, d.config.Added
	lost := p.Rule(p.Rules())
	p.adopted = p.adopted || !d.joins
	if p.Shared() {
		p.repeated = map[netip.Addr]bool{}
	}
	switch {
	case p.Global(): // swarm_leader.go handles the pools of the global space
	case !d.joins:
		p.Doubt()
		for _, a := range p.claims.Others() {
			p.Confirm(a)
		}
	case d.repeated: // the network's own addresses are in its range, except the auxiliary ones
		p.DoubtSome(func(a netip.Addr) bool {
			return !p.IsGateway(a) && (r.Bounds().Contains(a) || auxiliary[a])
		})
	}
	return lost
}

// inUse returns an error that names the pool that conflicts with a requested one.
func (i *IPAM) inUse(want netip.Prefix, p *pool) error {
	by, gone := i.describeHolder(p)
	if want == p.Prefix {
		return fmt.Errorf("subnet %s is in use%s; choose another subnet, or remove the network that has it%s", want, by, gone)
	}
	return fmt.Errorf("subnet %s overlaps %s, which is in use%s; choose another subnet%s", want, p.Prefix, by, gone)
}

// describeHolder names the network of a pool, if known, and says what to do if that network is gone.
func (i *IPAM) describeHolder(p *pool) (by, gone string) {
	if id, ok := i.holder(p.Pool); ok && p.Local() {
		by = " by network " + short(id)
		gone = fmt.Sprintf(" (if `docker network ls` does not show it: `weft network forget %s`)", short(id))
	}
	return by, gone
}
