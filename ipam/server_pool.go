package ipam

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/divided"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/internal/prefetch"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// addressServer is the authority for pools with server=URL. This host prefetches addresses from the server,
// and assigns and records them as in a local pool.
type addressServer struct{ local }

// maxServerAttempts limits how often one request may lose the address that the server granted to a concurrent request.
const maxServerAttempts = 256

func errServerRecordLost(subnet netip.Prefix) error {
	return fmt.Errorf("pool %s: the record of its address server is lost; run `weft network restore`", subnet)
}

func (s addressServer) savePoolLocked(ctx context.Context, t *poolconfig.Config, extra store.Batch) error {
	if t.Options.Server.URL == "" {
		return errServerRecordLost(t.Prefix)
	}
	return s.local.savePoolLocked(ctx, t, extra)
}

func (s addressServer) allocate(ctx context.Context, p *pool, r addressRequest) (a netip.Addr, reserved bool, err error) {
	if p.prefetched == nil {
		return a, false, errServerRecordLost(p.Prefix)
	}
	gateway := p.prefetched.Settings().Gateway
	if r.kind == allocator.Gateway && gateway.IsValid() {
		r.want = cmp.Or(r.want, gateway)
		if r.want != gateway {
			return a, false, fmt.Errorf("gateway %s of pool %s: the address server has %s; set the same --gateway, or none", r.want, p.Prefix, gateway)
		}
	} else if r.want.IsValid() && r.want == gateway {
		return a, false, fmt.Errorf("address %s is the gateway of pool %s; "+errtext.ChooseAnother, gateway, p.Prefix)
	}
	defer p.prefetched.Changed()
	callCtx, cancel := withResponseMargin(ctx) // leave time to record an address that was bound to a name
	defer cancel()
	var refused error
	r.blocks = p.prefetched
	r.static = p.isStaticLocked
	r.relist = func(context.Context, *pool) error {
		refused = p.prefetched.Get(callCtx, netip.Addr{}, r.skippedGrants(p.prefetched)...)
		if refused != nil {
			return nil //nolint:nilerr // only now may the request get an address that is bound to a name
		}
		return divided.ErrNoneLeft // start over, because a concurrent request may get the new address first
	}
	for range maxServerAttempts {
		var other *divided.NotOwnedError
		if a, reserved, err = s.pick(ctx, p, r); errors.As(err, &other) {
			if !reserved && !r.want.IsValid() {
				return a, false, errLostRace // the address was bound to the name until just now
			}
			if r.kind == allocator.Named { // a name's former address is not worth waiting for
				err = p.prefetched.Get(callCtx, other.Addr)
			} else {
				err = p.prefetched.GetStatic(callCtx, other.Addr)
			}
			if err != nil {
				return a, false, fmt.Errorf("address %s of pool %s: %w", other.Addr, p.Prefix, err)
			}
		} else if !errors.Is(err, divided.ErrNoneLeft) {
			return a, reserved, err
		}
		if refused != nil {
			break
		}
	}
	return a, false, fmt.Errorf("no address in pool %s: %w", p.Prefix, cmp.Or(refused, errLostRace))
}

// skippedGrants returns the prefetched addresses that are not to be chosen for the request, even if they are free.
func (r addressRequest) skippedGrants(s *prefetch.Pool) (skipped []netip.Addr) {
	for _, a := range s.Granted() {
		if r.boundToOthers[a] || r.isPinned(a) || s.Owns(a) && r.isRemote(a) {
			skipped = append(skipped, a)
		}
	}
	return skipped
}

// release frees an address or pool locally and notifies the server in the background, because the engine never repeats
// a release.
func (s addressServer) release(ctx context.Context, p *pool, a netip.Addr, extra store.Batch) error {
	if p.prefetched != nil && a.IsValid() {
		p.prefetched.Freeing(a)
		defer p.prefetched.Changed()
	}
	err := s.local.release(ctx, p, a, extra)
	if err == nil && p.prefetched != nil && !a.IsValid() {
		p.prefetched.Leave()
	}
	return err
}

// requestServerPool creates a pool with the subnet and the gateway of an address server.
func (i *IPAM) requestServerPool(ctx context.Context, r options.Request) (id space.ID, router netip.Prefix, err error) {
	o := r.Options.Server
	if r.Global() {
		return id, router, fmt.Errorf("ipam option server=%s: the leader of a swarm cannot ask for other hosts; "+
			"use the plugin with local scope, and create the network with --config-only on each node", o.URL)
	}
	if r.Sub.IsValid() {
		return id, router, fmt.Errorf("ipam option server=%s: the server chooses addresses; leave --ip-range out", o.URL)
	}
	if name, ok := r.Options.Raw["server.network"]; ok && name == "" && !r.Prefix.IsValid() { // Parse cannot check this: it also reads stored options
		return id, router, errors.New("ipam option server.network is empty: write the network's name, or leave it out for a new subnet")
	}
	q := ipamapi.Request{Subnet: r.Prefix, NetworkName: o.Network, IPv6: r.V6 || r.Prefix.Addr().Is6(), Options: o.Options}
	switch {
	case r.Prefix.IsValid():
	case q.IPv6:
		q.PrefixLength = cmp.Or(r.Bits, 64)
	case o.Network == "":
		q.PrefixLength = cmp.Or(r.Bits, o.Prefix, 24)
	default: // a named network gets no default prefix length, so that a misspelled name creates no network
		q.PrefixLength = cmp.Or(r.Bits, o.Prefix)
	}
	s, err := i.prefetch.Join(ctx, o.URL, q)
	if err != nil {
		return id, router, err
	}
	r.Pool = s.Key()
	for _, p := range i.poolsWithSubnet("", r.Prefix) {
		// Pools and server networks map one to one: a second pool would treat the first pool's addresses as orphans.
		if samePool := p.Pool == r.Pool; p.open() && samePool != s.Same(p.prefetched) {
			err = i.inUse(r.Prefix, p)
		}
	}
	if err == nil {
		id, err = i.requestPool(ctx, r)
	}
	if p := i.pool(r.Pool); p == nil || p.prefetched != s {
		s.Abandon(ctx)
	}
	s.Changed()
	return id, r.With(engineGateway(r.Prefix, s.Settings().Gateway)), err
}

// Contents returns the pool's allocator, and how many spare addresses to prefetch: by default 8, but no more than an
// eighth of the subnet, which other hosts need too. p.mu is held.
func (p owner) Contents() (*allocator.Allocator, int) {
	if n := p.Options.Server.Spare; n != nil {
		return p.Allocator, *n
	}
	return p.Allocator, 1 << min(p.Prefix.Addr().BitLen()-p.Prefix.Bits(), 6) / 8
}

// PrefetchPool returns the addresses prefetched from the address server of a subnet, or nil. See [prefetch.Host.Find].
func (i *IPAM) PrefetchPool(subnet netip.Prefix, a netip.Addr) *prefetch.Pool {
	return i.prefetch.Find(subnet, a)
}

// Served reports whether an address server grants the addresses of a subnet.
func (i *IPAM) Served(subnet netip.Prefix) bool { return i.PrefetchPool(subnet, netip.Addr{}) != nil }

// Bind tells the subnet's address server, if there is one, which endpoint uses an address. See [prefetch.Pool.Bind].
func (i *IPAM) Bind(ctx context.Context, q ipamapi.Request, chosenMAC bool) (labels map[string]string, err error) {
	ctx, cancel := withResponseMargin(ctx)
	defer cancel()
	if s := i.PrefetchPool(q.Subnet, q.Address); s != nil {
		use := prefetch.Use{Endpoint: q.Endpoint, Name: q.Name, MAC: q.MAC, Options: q.Options, OVSBridge: q.OVSBridge}
		labels, err = s.Bind(ctx, q.Address, use, chosenMAC)
	}
	return labels, err
}

// ServerGateway returns the gateway that the address server of a subnet names, or the zero Addr.
func (i *IPAM) ServerGateway(subnet netip.Prefix) netip.Addr {
	if s := i.PrefetchPool(subnet, netip.Addr{}); s != nil {
		return s.Settings().Gateway
	}
	return netip.Addr{}
}

// assignable reports whether an address is one of a pool's host addresses.
func assignable(k space.Pool, a netip.Addr) bool {
	first, last := k.Usable()
	return k.Prefix.Contains(a) && !a.Less(first) && !last.Less(a)
}

// engineGateway returns an address server's gateway as the engine gets it, which is in the subnet. The Subnet-Router
// anycast address stands in for a link-local one; the driver gets that from [IPAM.ServerGateway].
func engineGateway(subnet netip.Prefix, gateway netip.Addr) netip.Addr {
	if gateway.IsValid() && !subnet.Contains(gateway) {
		return subnet.Addr()
	}
	return gateway
}

// anycastGateway reports whether a request is for an address server's gateway that the engine knows as the Subnet-Router
// anycast address. No container can get that address, so it needs no record. p may be nil.
func (p *pool) anycastGateway(r addressRequest) bool {
	if r.kind != allocator.Gateway || p == nil || p.prefetched == nil {
		return false
	}
	gateway := p.prefetched.Settings().Gateway
	if !gateway.IsValid() || assignable(p.Pool, gateway) {
		return false
	}
	return !r.want.IsValid() || r.want == gateway || r.want == p.Prefix.Addr()
}

// holdStatic holds the address that a request with --ip has just got from an address server. If that cannot be
// recorded, it releases the address.
func (i *IPAM) holdStatic(ctx context.Context, p *pool, r addressRequest) error {
	if p.prefetched == nil || !i.keepsExplicit(p, r) {
		return nil
	}
	if err := p.prefetched.SetStatic(ctx, r.want, true); err != nil {
		undoErr := i.undoAssign(ctx, r.id, r.want)
		return fmt.Errorf("record address %s of pool %s: %w", r.want, p.Prefix, errors.Join(err, undoErr))
	}
	return nil
}

// isStaticLocked reports whether an address from an address server is held for --ip; p.mu is held.
func (p *pool) isStaticLocked(a netip.Addr) bool {
	return p.prefetched != nil && p.prefetched.IsStatic(p.Allocator, a)
}
