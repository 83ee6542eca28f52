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

// AddressPool assigns the addresses of a Stock. Its lock guards what Contents returns.
type AddressPool interface {
	sync.Locker
	Contents() (b *allocator.Allocator, spare int)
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
func (s *Pool) Settings() ipamapi.Answer {
	r := s.snapshot()
	return ipamapi.Answer{Gateway: r.Gateway, MTU: r.MTU, Routes: r.Routes}
}

// MAC returns the MAC address that came with an address, or "".
func (s *Pool) MAC(a netip.Addr) string { return s.snapshot().Grants[a].MAC }

// Owns reports whether this host may give an address to a container.
func (s *Pool) Owns(a netip.Addr) bool { return s.snapshot().assignable(a) }

// Assigns reports whether this host may assign an address: one that it owns, or the gateway, which all hosts have.
func (s *Pool) Assigns(a netip.Addr, kind allocator.Kind) bool {
	return kind == allocator.Gateway || s.Owns(a)
}

// Granted returns the addresses on record.
func (s *Pool) Granted() []netip.Addr { return slices.Collect(maps.Keys(s.snapshot().Grants)) }

// After returns the lowest granted address above a, or the zero address.
func (s *Pool) After(a netip.Addr) (next netip.Addr) {
	for b := range s.snapshot().Grants {
		if a.Less(b) && (!next.IsValid() || b.Less(next)) {
			next = b
		}
	}
	return next
}

// Get allocates the address want at the server. If want is zero, it makes sure that the Stock has a free address
// besides those to avoid.
func (s *Pool) Get(ctx context.Context, want netip.Addr, avoid ...netip.Addr) error {
	return s.request(ctx, func(ctx context.Context) error {
		for range 3 { // loop, because an earlier allocation may have to be finished first
			free, _, _ := s.unused()
			free = slices.DeleteFunc(free, func(a netip.Addr) bool { return slices.Contains(avoid, a) })
			if s.Owns(want) || !want.IsValid() && len(free) > 0 {
				break
			}
			earlier := s.snapshot().Taking
			if err := s.allocateLocked(ctx, want); err != nil && (earlier == nil || earlier.Address == want || isUnreachable(err)) {
				return err
			}
		}
		return nil
	})
}

// request runs f, which calls the server for a waiting container. It fails at once if a call has timed out recently.
func (s *Pool) request(ctx context.Context, f func(context.Context) error) error {
	defer s.Changed()
	if s.silent(s.client.Now()) {
		return unreachableError{s.errorf("does not answer: the last call timed out"), true}
	}
	ctx, cancel := context.WithTimeout(ctx, s.client.CallTime)
	defer cancel()
	return s.with(ctx, s.callLock, func() error { return f(ctx) })
}

// callServerLocked makes a call to the server about the Stock's network; callLock is held.
func (s *Pool) callServerLocked(ctx context.Context, call string, q ipamapi.Request) (a ipamapi.Answer, err error) {
	if err = s.joinLocked(ctx); err == nil {
		q.Network = s.snapshot().Network
		a, err = s.client.call(ctx, s.server, call, q)
	}
	if isUnreachable(err) {
		s.note(func(st *state) { st.compared = time.Time{} })
	}
	return a, err
}

// allocateLocked finishes the recorded allocation or, if there is none, allocates want at the server; callLock is held.
func (s *Pool) allocateLocked(ctx context.Context, want netip.Addr) error {
	if s.snapshot().Taking == nil {
		if err := s.save(ctx, func(r *state) { r.Taking = &pendingAllocation{rand.Text(), want} }); err != nil {
			return err
		}
	}
	old := s.snapshot()
	a, err := s.callServerLocked(ctx, ipamapi.Take, ipamapi.Request{Key: old.Taking.Key, Address: old.Taking.Address, Options: old.Request.Options})
	if isUnreachable(err) {
		return err
	}
	inUse := s.Taken(a.Address)
	written := s.save(ctx, func(r *state) {
		r.Taking = nil
		if err != nil { // the server has refused the allocation
			return
		}
		if invalid := r.accept(old.Taking.Address, a, inUse); invalid != nil {
			err = s.invalid(invalid)
		}
	})
	return cmp.Or(err, written)
}

// inPool calls f with the pool's lock held.
func (s *Pool) inPool(f func(b *allocator.Allocator, spare int)) {
	p := s.snapshot().pool
	p.Lock()
	defer p.Unlock()
	f(p.Contents())
}

// Taken reports whether the pool has assigned an address.
func (s *Pool) Taken(a netip.Addr) (is bool) {
	s.inPool(func(b *allocator.Allocator, _ int) { is = s.snapshot().Subnet.Contains(a) && b.Taken(a) })
	return is
}
