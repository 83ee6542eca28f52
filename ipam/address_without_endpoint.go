package ipam

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// awaitEvery is the interval between checks for allocated addresses that still have no endpoint. When the engine
// deletes an endpoint, it releases the address right after that.
const awaitEvery = 5 * time.Second

// await starts the wait for the endpoint of an address that was just assigned.
func (i *IPAM) await(p *pool, r addressRequest, a netip.Addr) {
	if p.Global() || r.kind == allocator.Gateway {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Taken(a) && !p.heldRemotelyLocked(a) {
		p.Await(a, i.now(), r.container)
		p.lastAddress, p.lastID = a, r.id
	}
}

// releaseOverdue frees the addresses that have waited too long for an endpoint and had none in two consecutive checks.
// One check is not enough: the engine may be about to release the address, which must not belong to another container
// by then.
func (i *IPAM) releaseOverdue(ctx context.Context) {
	now := i.now()
	for _, p := range i.poolsWhere(every) {
		p.mu.Lock()
		due := p.Overdue(now)
		p.mu.Unlock()
		if len(due) == 0 {
			continue
		}
		lost := i.noEndpoint(p)
		for a, at := range due {
			none := lost(a) // p.mu is not held, because this calls the driver
			p.mu.Lock()
			again := p.NoteCheck(a, at, none, now)
			p.mu.Unlock()
			if again {
				one, cancel := context.WithTimeout(ctx, cleanupTimeout)
				i.releaseUnused(one, p, a, at, "no endpoint has it")
				cancel()
			}
		}
	}
}

// releaseIfEnded frees the address that a request asks for, or that its name keeps, if an earlier process assigned it
// and no endpoint has it. An engine that is forced to shut down deletes endpoints without releasing their addresses,
// and starts the containers again long before releaseOverdue would free them.
func (i *IPAM) releaseIfEnded(ctx context.Context, p *pool, r addressRequest) {
	p.mu.Lock()
	a := r.want
	if !a.IsValid() && r.name != "" {
		a, _, _ = p.AddressFor(p.bindingNameLocked(r))
	}
	awaited := a.IsValid() && p.Old(a) && p.Since(a).Equal(i.started) && !p.InDoubt(a)
	tooLate := awaited && (i.rebooted || p.Former(a, i.now())) // for the endpoint to be created
	p.mu.Unlock()
	if tooLate && i.noEndpoint(p)(a) { // p.mu is not held, because this calls the driver
		i.releaseUnused(ctx, p, a, i.started, "its container ended while the plugin was stopped")
	}
}

// noEndpoint returns a function that reports whether an address of a pool has no endpoint. The function returns false
// if that is unknown: for networks of other drivers, and if a swarm's leader assigns the addresses. An address that a
// weft endpoint once had cannot belong to another driver. An endpoint that has lost its link still counts, because the
// engine will release its address later, when another container might have it.
func (i *IPAM) noEndpoint(p *pool) func(netip.Addr) bool {
	_, known := i.driver.Used(p.Tenant(), p.Prefix)
	if id, _ := i.holder(p.Pool); !known || i.leaderAssigns && swarm.IsNetwork(id) {
		return func(netip.Addr) bool { return false }
	}
	used, all := i.users(p.Pool)
	withoutLink := i.driver.Lost(p.Tenant(), p.Prefix)
	p.mu.Lock()
	defer p.mu.Unlock()
	ours := p.Owned()
	return func(a netip.Addr) bool { return used(a) == "" && !withoutLink[a] && (all || ours[a]) }
}

// users returns a function that names the user of an address in the networks of a pool. all means that the function
// knows every user. It is false if a network of another driver has the subnet too, such as a Docker macvlan network on
// the same LAN.
func (i *IPAM) users(k space.Pool) (by func(netip.Addr) string, all bool) {
	by, known := i.driver.Used(k.Tenant(), k.Prefix)
	return by, known && i.unmatched(k) >= 0
}

// unmatched returns the number of weft's networks with k's subnet and tenant, less the number of ranges in such pools. A
// negative result means that a pool's network does not exist yet, or belongs to another driver.
func (i *IPAM) unmatched(k space.Pool) int {
	return len(i.driver.NetworksWith(k.Tenant(), k.Prefix)) - i.countRanges(k)
}

// countRanges returns the number of ranges in the pools with k's subnet and tenant. Each network has one.
func (i *IPAM) countRanges(k space.Pool) (ranges int) {
	for _, p := range i.poolsWithSubnet(k.Tenant(), k.Prefix) {
		p.mu.Lock()
		ranges += len(p.Ranges())
		p.mu.Unlock()
	}
	return ranges
}

// releaseUnused frees an address if it has been waiting for an endpoint since exactly the given time.
func (i *IPAM) releaseUnused(ctx context.Context, p *pool, a netip.Addr, since time.Time, why string) {
	b := p.beginReclaim(a, func() bool { return p.Since(a).Equal(since) })
	if b == nil {
		return
	}
	log := i.log.WithField("pool", p.Prefix.String())
	if err := i.free(ctx, p, a, b); err != nil { // the cleanup loop retries a failed release
		log.WithError(err).Debugf("address %s cannot be freed yet", a)
		return
	}
	log.Infof("address %s is free again: %s", a, why)
}

// freeStranded frees the addresses of a pool that no endpoint has. With r, it frees only the first one that may be
// chosen for that request, so that the request does not wait for all. Nothing can use these addresses: the engine
// creates an endpoint right after it got the address, or never, and containers that keep running through an engine
// crash are in weft's own records. freeStranded frees nothing in this process's first minutes, because an engine that
// crashed releases its addresses itself when it starts, except in a swarm's networks.
func (i *IPAM) freeStranded(ctx context.Context, p *pool, r *addressRequest) (freed []netip.Addr, err error) {
	if i.now().Sub(i.started) < allocator.StrandedAfter {
		return nil, nil
	}
	list := i.stranded(p)
	if len(list) > 0 { // wait before freeing the addresses, because the engine may be about to release one itself
		if !supervise.Sleep(ctx, leaveTime) {
			return nil, ctx.Err()
		}
	}
	for _, a := range list {
		if r != nil {
			if first, last := r.id.Auto(); a.Less(first) || last.Less(a) || r.isRemote(a) {
				continue
			}
		}
		// The address may have been freed and assigned again meanwhile, to an endpoint that does not exist yet.
		b := p.beginReclaim(a, func() bool { return !p.Fresh(a, i.now()) })
		if b == nil {
			continue
		}
		ctx, cancel := i.withClusterTimeout(ctx, p.Pool)
		err := i.free(ctx, p, a, b)
		cancel()
		if err != nil {
			return freed, err
		}
		i.log.WithField("pool", p.Prefix.String()).Infof("address %s, which no endpoint has, is free again", a)
		freed = append(freed, a)
		if r != nil {
			break
		}
	}
	return freed, nil
}

// leaveTime is how long the engine usually takes, at most, from the end of an endpoint to the
// release of its address.
const leaveTime = 500 * time.Millisecond

// stranded returns the addresses that this host assigned some time ago and that no endpoint has.
func (i *IPAM) stranded(p *pool) (out []netip.Addr) {
	used, known := i.users(p.Pool)
	if !known || p.Global() {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	out = slices.DeleteFunc(p.Stale(i.now()), func(a netip.Addr) bool { return used(a) != "" })
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

const (
	// siblingTime is the longest time between the engine's requests for the IPv4 and the IPv6 address of one endpoint.
	// The engine does nothing else in between.
	siblingTime = 2 * time.Second
	// otherDriverTime replaces siblingTime for networks of other drivers, whose endpoints are
	// unknown.
	otherDriverTime = 300 * time.Millisecond
)

// releaseSibling frees an address if the engine has just been refused the address of the other IP family for the same
// endpoint. The engine creates the endpoints of a network one after the other, so the address to free is the one
// without an endpoint. If another network has the same subnet, there may be two such addresses; releaseOverdue frees
// them later.
//
// For networks of other drivers, endpoints are unknown, and releaseOverdue does nothing. There, releaseSibling frees
// the address only if exactly one IPv4 address, which the engine requests first, was just leased on that link.
//
// Upstream: Docker 20.10.24, 28.5.2, 29.6.0: daemon/libnetwork/network.go, createEndpoint.
func (i *IPAM) releaseSibling(ctx context.Context, r addressRequest, requestedAt time.Time) {
	id, held := i.holder(r.id.Pool)
	if i.leaderAssigns && swarm.IsNetwork(id) || r.kind == allocator.Gateway || r.id.Global() || !held && (r.id.DHCP() == "" || r.id.Prefix.Addr().Is4()) {
		return
	}
	var p *pool
	var a netip.Addr
	var since time.Time
	n, within := 0, siblingTime
	if !held {
		within = otherDriverTime
	}
	for _, s := range i.siblings(r.id.Pool, id) {
		lost := i.noEndpoint(s) // s.mu is not held, because this calls the driver
		s.mu.Lock()
		for b, at := range s.Awaited(r.container) {
			if d := requestedAt.Sub(at); d >= 0 && d <= within && (!held || lost(b)) {
				p, a, since = s, b, at
				n++
			}
		}
		s.mu.Unlock()
	}
	if n != 1 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	i.releaseUnused(ctx, p, a, since, "its endpoint was refused the address of the other family")
}

// siblings returns the pools of the other IP family that the network of a pool may have. id is the network; "" stands
// for a network of another driver, which leases both families on one link.
func (i *IPAM) siblings(k space.Pool, id string) (out []*pool) {
	for _, p := range i.poolsWhere(func(k space.Pool) bool { return !k.Global() }) {
		if p.Prefix.Addr().Is4() == k.Prefix.Addr().Is4() || id == "" && p.DHCP() != k.DHCP() {
			continue
		}
		if other, _ := i.holder(p.Pool); other == id {
			out = append(out, p)
		}
	}
	return out
}
