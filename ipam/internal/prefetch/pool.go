package prefetch

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/ipam/internal/allocator"
)

// AddressPool assigns the addresses of a Pool. Its lock guards what Contents returns.
type AddressPool interface {
	sync.Locker
	Contents() (al *allocator.Allocator, spare int)
	// Forget deletes the records of names whose addresses were released at the server.
	Forget(ctx context.Context, lost []allocator.Binding)
}

// Pool is a prefetch pool: the addresses that a server has granted to this host in one network.
type Pool struct {
	*server
	stateOwner
	client   *Client
	loaded   time.Time
	fromDisk bool // the network existed when the plugin started
	// callLock is held from the choice of a call to the server until its outcome is recorded, so that the server and the
	// record see changes in the same order.
	callLock token
}

// Settings returns the network's gateway, MTU and routes.
func (p *Pool) Settings() ipamapi.Answer {
	r := p.snapshot()
	return ipamapi.Answer{Gateway: r.Gateway, MTU: r.MTU, Routes: r.Routes}
}

// MAC returns the MAC address that came with an address, or "".
func (p *Pool) MAC(a netip.Addr) string { return p.snapshot().Grants[a].MAC }

// Owns reports whether this host may give an address to a container.
func (p *Pool) Owns(a netip.Addr) bool { return p.snapshot().assignable(a) }

// Assigns reports whether this host may assign an address: one that it owns, or the gateway, which all hosts have.
func (p *Pool) Assigns(a netip.Addr, kind allocator.Kind) bool {
	return kind == allocator.Gateway || p.Owns(a)
}

// Granted returns the addresses on record.
func (p *Pool) Granted() []netip.Addr { return slices.Collect(maps.Keys(p.snapshot().Grants)) }

// After returns the lowest granted address above a, or the zero address.
func (p *Pool) After(a netip.Addr) (next netip.Addr) {
	for b := range p.snapshot().Grants {
		if a.Less(b) && (!next.IsValid() || b.Less(next)) {
			next = b
		}
	}
	return next
}

// Get allocates the address want at the server. If want is zero, it makes sure that the Pool has a free address
// besides those to avoid.
func (p *Pool) Get(ctx context.Context, want netip.Addr, avoid ...netip.Addr) error {
	return p.request(ctx, func(ctx context.Context) error {
		for range 3 { // loop, because an earlier allocation may have to be finished first
			free, _, _ := p.unused()
			free = slices.DeleteFunc(free, func(a netip.Addr) bool { return slices.Contains(avoid, a) })
			if p.Owns(want) || !want.IsValid() && len(free) > 0 {
				break
			}
			earlier := p.snapshot().Taking
			if err := p.allocateLocked(ctx, want); err != nil && (earlier == nil || earlier.Address == want || isUnreachable(err)) {
				return err
			}
		}
		return nil
	})
}

// request runs f, which calls the server for a waiting container. It fails at once if a call has timed out recently.
func (p *Pool) request(ctx context.Context, f func(context.Context) error) error {
	defer p.Changed()
	if p.silent(p.client.Now()) {
		return unreachableError{p.errorf("does not answer: the last call timed out"), true}
	}
	ctx, cancel := context.WithTimeout(ctx, p.client.CallTime)
	defer cancel()
	return p.with(ctx, p.callLock, func() error { return f(ctx) })
}

// callServerLocked makes a call to the server about the Pool's network; callLock is held.
func (p *Pool) callServerLocked(ctx context.Context, call string, q ipamapi.Request) (a ipamapi.Answer, err error) {
	if err = p.joinLocked(ctx); err == nil {
		q.Network = p.snapshot().Network
		a, err = p.client.call(ctx, p.server, call, q)
	}
	if isUnreachable(err) {
		p.note(func(st *state) { st.compared = time.Time{} })
	}
	return a, err
}

// allocateLocked finishes the recorded allocation or, if there is none, allocates want at the server; callLock is held.
func (p *Pool) allocateLocked(ctx context.Context, want netip.Addr) error {
	if p.snapshot().Taking == nil {
		if err := p.save(ctx, func(r *state) { r.Taking = &pendingAllocation{rand.Text(), want} }); err != nil {
			return err
		}
	}
	old := p.snapshot()
	a, err := p.callServerLocked(ctx, ipamapi.Take, ipamapi.Request{Key: old.Taking.Key, Address: old.Taking.Address, Options: old.Request.Options})
	if isUnreachable(err) {
		return err
	}
	inUse := p.Taken(a.Address)
	written := p.save(ctx, func(r *state) {
		r.Taking = nil
		if err != nil { // the server has refused the allocation
			return
		}
		if invalid := r.accept(old.Taking.Address, a, inUse); invalid != nil {
			err = p.invalid(invalid)
		}
	})
	return cmp.Or(err, written)
}

// inPool calls f with the pool's lock held.
func (p *Pool) inPool(f func(al *allocator.Allocator, spare int)) {
	addresses := p.snapshot().pool
	addresses.Lock()
	defer addresses.Unlock()
	f(addresses.Contents())
}

// Taken reports whether the pool has assigned an address.
func (p *Pool) Taken(a netip.Addr) (is bool) {
	p.inPool(func(al *allocator.Allocator, _ int) { is = p.snapshot().Subnet.Contains(a) && al.Taken(a) })
	return is
}
