package ipam

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/divided"
	"github.com/weftnet/weft/ipam/internal/etcdclaims"
)

// assignExplicit assigns the requested address, and reports whether it was assigned before.
func (i *IPAM) assignExplicit(ctx context.Context, p *pool, r addressRequest) (again bool, err error) {
	shared, checkedSwarm := p.Global(), !i.leaderAssigns
	for {
		m, err := p.markExplicit(r, shared, checkedSwarm)
		switch {
		case err != nil:
			return false, err
		case m.assigned:
			return true, nil
		case m.otherWrite != nil:
			if err := p.waitWritten(ctx, r.want, m.otherWrite); err != nil {
				return false, err
			}
			continue
		case m.needsSwarmCheck:
			id, held := i.holder(p.Pool) // this calls the driver, so p.mu must not be held
			shared, checkedSwarm = held && swarm.IsNetwork(id), true
			continue
		}
		err = i.writeAddress(ctx, p, r.want, r, m.write, m.wasQueued)
		if errors.Is(err, store.ErrExists) {
			return false, p.refuseAfterWrite(r, err)
		}
		return false, err
	}
}

// refuseAfterWrite returns the error for an address whose record exists already. The store's answer says who has it,
// because an outdated listing may have removed that claim from the cache meanwhile.
func (p *pool) refuseAfterWrite(r addressRequest, answer error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if held, ok := errors.AsType[*etcdclaims.HeldError](answer); ok {
		return p.takenErrorLocked(r, held.Error())
	}
	return p.refuseLocked(r)
}

// explicitMark is the result of [pool.markExplicit].
type explicitMark struct {
	write     *busy
	wasQueued bool // the address was queued for release

	// If nothing was marked, one of these says why.
	assigned        bool  // the request has the address already
	otherWrite      *busy // a write of the address that has to end first
	needsSwarmCheck bool  // the address is taken, but a swarm's network may request it again
}

// markExplicit marks the requested address as taken and busy. shared means that the pool is a swarm's, whose requests
// the engine repeats, and checkedSwarm that the driver need not be queried about that.
func (p *pool) markExplicit(r addressRequest, shared, checkedSwarm bool) (explicitMark, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.Use(r.id.Sub)
	b := p.busy[r.want]
	switch {
	case p.closed:
		return explicitMark{}, errPoolGone
	case r.blocks != nil && !r.blocks.Assigns(r.want, r.kind):
		return explicitMark{}, &divided.NotOwnedError{Addr: r.want}
	case r.auxiliary[r.want] && p.claims.Mine(r.want) == 0:
		return explicitMark{}, p.refuseLocked(r)
	case b != nil && !b.queued:
		return explicitMark{otherWrite: b}, nil
	case b == nil && p.Taken(r.want) && !p.heldRemotelyLocked(r.want):
		if p.Confirm(r.want) || shared || r.kind == allocator.Gateway && p.Router(r.want) {
			p.Assign(r.want, clock.Now())
			return explicitMark{assigned: true}, nil
		}
		if !checkedSwarm {
			return explicitMark{needsSwarmCheck: true}, nil
		}
		return explicitMark{}, p.refuseLocked(r)
	}
	// At this point, the address is free, or queued for release (the cleanup then skips it), or believed to be held
	// by another host.
	p.Take(r.want)
	return explicitMark{write: p.beginWriteLocked(r.want), wasQueued: b != nil}, nil
}

// refuseLocked returns the error for a requested address that this host knows to be taken; p.mu is held.
func (p *pool) refuseLocked(r addressRequest) error {
	why := errtext.InUse
	if p.IsGateway(r.want) {
		why = errtext.InUse + " by the gateway"
	}
	if h, ok := p.claims.Other(r.want); ok {
		why = (&etcdclaims.HeldError{Held: h}).Error()
	}
	return p.takenErrorLocked(r, why)
}

// takenErrorLocked returns an error that says why an address is taken, and which one is free; p.mu is held.
func (p *pool) takenErrorLocked(r addressRequest, why string) error {
	free := "none is free"
	if n, _ := p.HeldBack(); n > 0 {
		free = fmt.Sprintf("%d are in quarantine or kept for a name", n)
	}
	automatic := addressRequest{id: r.id, blocks: r.blocks, preferred: r.preferred, static: r.static, auxiliary: r.auxiliary, pinned: r.pinned}
	if a, ok := p.Next(automatic.search(), time.Time{}); ok {
		free = "next free is " + a.String()
	}
	if p.DHCP() != "" { // only the server knows which addresses are free
		free = errtext.ChooseAnother
	}
	return takenError{fmt.Errorf("address %s of pool %s %s: %s; %d of %s used", r.want, p.Prefix, why, free, p.Len(), p.Size())}
}

// takenError is the error for a requested address that is already taken.
type takenError struct{ error }

// withHolder adds the endpoint that has the requested address to a takenError.
func (i *IPAM) withHolder(err error, r addressRequest) error {
	if !errors.As(err, new(takenError)) {
		return err
	}
	if len(i.poolsWithSubnet(r.id.Tenant(), r.id.Prefix)) > 1 {
		return err // an endpoint with this address may be in the other pool
	}
	used, known := i.driver.Used(r.id.Tenant(), r.id.Prefix)
	if !known || !strings.HasPrefix(used(r.want), "endpoint ") {
		return err
	}
	return fmt.Errorf("%w; %s has it", err, used(r.want))
}
