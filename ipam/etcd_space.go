package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/etcdclaims"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// feed reports what other hosts write to the cluster's store.
type feed interface {
	Follow(ctx context.Context, prefix string, snapshot func([]store.Record), event func(store.Event)) error
}

// sharedTime limits a request to the cluster. The engine waits 10 s for a response, and a failure has to be recorded
// within that time.
const sharedTime = 7 * time.Second

// sharedSpace is the authority for pools that the hosts of a cluster share.
type sharedSpace struct{ *IPAM }

func (c sharedSpace) savePoolLocked(ctx context.Context, t *poolconfig.Config, _ store.Batch) error {
	id := t.IDs()[0]
	want := etcdclaims.PoolConfig{SubPool: id.Sub, Range: id.Range, Options: t.Options.Raw, Reserved: options.Texts(t.Added)}
	return c.shared.Join(ctx, t.Pool, want, func(agreed *etcdclaims.TablePool) error { return t.Set(agreed.Options, agreed.Reserved) })
}

// allocate assigns an address in a shared space. All hosts have the same gateway, whatever their ranges.
func (c sharedSpace) allocate(ctx context.Context, p *pool, r addressRequest) (a netip.Addr, reserved bool, err error) {
	if r.kind == allocator.Gateway {
		r.id = space.ID{Pool: r.id.Pool}
		if a, err = c.agreedGateway(ctx, p, r.want); err != nil || a.IsValid() {
			return a, false, err
		}
	} else if err := c.refreshNameClaim(ctx, p, r); err != nil {
		return a, false, err
	}
	r.relist = c.relist // releases of other hosts may not be known yet
	r.auxiliary = c.driver.Auxiliary(p.Tenant(), p.Prefix)
	if c.mayBeAuxiliary(p, r) {
		return c.claimAuxiliary(ctx, p, r)
	}
	return c.pick(ctx, p, r)
}

func (c sharedSpace) put(ctx context.Context, p *pool, a netip.Addr, r addressRequest, extra store.Batch) (uint64, error) {
	g := etcdclaims.Grant{As: r.kind}
	p.mu.Lock()
	if b := p.At(a); b.Name == r.name && !b.Released.IsZero() {
		g.BindingRevision = b.Rev
	}
	if p.Binds(r.name, a) {
		g.Name = r.name
	}
	p.mu.Unlock()
	rev, err := c.shared.Take(ctx, p.Pool, a, g)
	if err == nil {
		c.history.Later(extra)
	} else if !errors.Is(err, store.ErrExists) {
		err = fmt.Errorf("address in pool %s of space %s: %w", p.Prefix, p.SpaceTitle(), err)
	}
	return rev, err
}

func (c sharedSpace) release(ctx context.Context, p *pool, a netip.Addr, extra store.Batch) error {
	if !a.IsValid() {
		return c.shared.Leave(ctx, p.Pool)
	}
	err := c.shared.Release(ctx, p.Pool, a)
	if err == nil {
		c.history.Later(extra)
	}
	return err
}

// shareReservedLocked changes the reservations in a shared space for all hosts. The caller holds the changes lock.
func (i *IPAM) shareReservedLocked(ctx context.Context, p *pool, change func(map[string]options.Reservation) error) error {
	ctx, cancel := i.withClusterTimeout(ctx, p.Pool)
	defer cancel()
	agreed, err := i.shared.Reserve(ctx, p.Pool, func(was map[string]string) (map[string]string, error) {
		added, err := options.ParseReserved(was, p.Prefix)
		if err != nil {
			return nil, err
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.closed {
			return nil, errPoolGone
		}
		err = change(added)
		return options.Texts(added), err
	})
	if err != nil {
		return err
	}
	p.mu.Lock()
	err = p.Set(agreed.Options, agreed.Reserved)
	lost := p.Rule(p.Rules())
	p.mu.Unlock()
	i.forgetNames(ctx, p, lost)
	return err
}
