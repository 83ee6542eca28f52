package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/generatedname"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/savedbindings"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/ipam/space"
)

// A name's address outlives its network, and returns in a network with the same subnet and parent. RequestPool does not
// say which parent a network has. So the address returns only when a container with the name requests one: by then,
// the driver has the network.

// parentsOf returns the LAN interfaces of weft's networks that may have a pool. It calls the driver, so the caller holds
// no lock of a pool.
func (i *IPAM) parentsOf(k space.Pool) []string {
	if k.DHCP() != "" { // the space of a DHCP pool names the interface
		return nil
	}
	list := i.driver.LinksWith(k.Tenant(), k.Prefix)
	slices.Sort(list)
	return slices.Compact(list)
}

// KeepTime returns the option keep of the network with a subnet, if it is set. lan is the link of the network's LAN, if
// it is on one.
func (i *IPAM) KeepTime(lan string, subnet netip.Prefix) (time.Duration, bool) {
	for _, p := range i.poolsOnLAN(lan, subnet) {
		p.mu.Lock()
		keep := p.Options.Keep
		p.mu.Unlock()
		if keep >= 0 {
			return keep, true
		}
	}
	return 0, false
}

// saveBindings saves the addresses of names whose network is being removed, or whose address a container with a
// generated name borrows. keep is the value of the network's option keep. A failure is only logged.
//
// Addresses that were requested by number are not saved: their containers request them again.
func (i *IPAM) saveBindings(ctx context.Context, p *pool, bindings []allocator.Binding, keep time.Duration) {
	now := i.now().UTC()
	var list []savedbindings.Entry
	p.mu.Lock()
	for _, b := range bindings {
		name := allocator.Unqualified(b.Name)
		if allocator.IsNumber(name) || generatedname.Match(name) || p.heldRemotelyLocked(b.Address) {
			continue
		}
		e := savedbindings.Entry{Pool: p.Pool, Name: name, Address: b.Address, Parents: p.parents, Released: b.Released.UTC()}
		if b.Released.IsZero() {
			e.Released = now
		}
		e.Expires = now.Add(savedbindings.DefaultTime)
		if keep >= 0 {
			e.Expires = e.Released.Add(keep)
		}
		list = append(list, e)
	}
	p.mu.Unlock()
	if err := i.savedBindings.Add(ctx, list, now); err != nil {
		i.log.WithField("pool", p.Prefix.String()).WithError(err).Warn("recording the names of a removed network failed; a restart of the plugin forgets them")
	}
}

// namedAddressesLocked returns the address of each name, also of those that `weft address reserve` added; p.mu is held.
func (p *pool) namedAddressesLocked() []allocator.Binding {
	list := slices.DeleteFunc(p.Bindings(), func(b allocator.Binding) bool { return p.Named(b.Name).Address != b.Address })
	for name, r := range p.Added {
		list = append(list, allocator.Binding{Name: name, Address: r.Addr})
	}
	return list
}

// allocateWithSavedBindings assigns an address through the pool's backend. It prefers the address that the container's
// name had in a removed network, and avoids the addresses of other names.
func (i *IPAM) allocateWithSavedBindings(ctx context.Context, p *pool, r addressRequest) (a netip.Addr, reserved bool, err error) {
	if p.Global() {
		return i.authority(p.Pool).allocate(ctx, p, r)
	}
	if r.kind == allocator.Gateway {
		return i.allocateGateway(ctx, p, r)
	}
	own := i.applySavedBindings(ctx, p, &r)
	a, reserved, err = i.allocateFormer(ctx, p, r)
	if err != nil || len(own) == 0 {
		return a, reserved, err
	}
	// From now on, the pool keeps the name's address.
	if err := i.savedBindings.Delete(ctx, own...); err != nil {
		i.log.WithField("pool", p.Prefix.String()).WithError(err).Debug("deleting the record of a removed network's name failed")
	}
	return a, reserved, nil
}

// allocateGateway assigns a gateway through the pool's backend. In a removed network without a gateway, a container may
// have had the first address. The gateway then gets the last one, which --ip is least likely to ask for. In a
// divided space, other hosts begin at that end, so the ledger chooses.
func (i *IPAM) allocateGateway(ctx context.Context, p *pool, r addressRequest) (a netip.Addr, reserved bool, err error) {
	source := i.authority(p.Pool)
	first, last := r.id.Auto()
	saved := i.savedAddresses(p.Pool)
	p.mu.Lock()
	weftChooses := !r.want.IsValid() && !p.Gateway(r.id.Sub).IsValid() && (p.Local() || p.Shared())
	p.mu.Unlock()
	if !weftChooses || !slices.Contains(saved, first) || slices.Contains(saved, last) {
		return source.allocate(ctx, p, r)
	}
	exact := r
	exact.want = last
	if a, reserved, err = source.allocate(ctx, p, exact); err != nil { // Other hosts may have agreed on another gateway.
		return source.allocate(ctx, p, r)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.Guess = a
	return a, reserved, nil
}

// withFormerNames returns the parents of a pool's networks, and the names that they had in removed networks.
func (i *IPAM) withFormerNames(ctx context.Context, k space.Pool, parents []string) []string {
	all := slices.Clone(parents)
	for _, former := range i.savedBindings.Parents(k) {
		if slices.ContainsFunc(parents, func(link string) bool { return i.sameLAN(ctx, former, link, k.Prefix) }) {
			all = append(all, former)
		}
	}
	return all
}

// applySavedBindings sets the fields former and boundToOthers of a request, and returns the entries of its name. It
// also notes the pool's parents, because the driver may no longer know the network when the pool is released.
func (i *IPAM) applySavedBindings(ctx context.Context, p *pool, r *addressRequest) (own []savedbindings.Entry) {
	parents := i.parentsOf(p.Pool)
	entries := i.savedBindings.In(p.Pool, i.withFormerNames(ctx, p.Pool, parents), i.now())
	entries = append(entries, i.savedStaticOfFormerLinks(ctx, p)...)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.parents = parents
	if len(entries) == 0 || p.Options.Keep == 0 {
		return nil
	}
	r.boundToOthers = map[netip.Addr]bool{}
	first, last := r.id.Auto()
	for _, e := range entries {
		switch {
		case generatedname.Match(e.Name): // stored entries may have such names
		case e.Name != r.name:
			r.boundToOthers[e.Address] = true
		case !e.Address.Less(first) && !last.Less(e.Address): // an address outside the range may belong to another network that shares the subnet
			own = append(own, e)
		}
	}
	if len(own) == 0 || r.want.IsValid() {
		return own
	}
	a := slices.MaxFunc(own, func(x, y savedbindings.Entry) int { return x.Released.Compare(y.Released) }).Address
	current, _, _ := p.AddressFor(p.bindingNameLocked(*r))
	_, remote := r.remoteHolder(a)
	free := p.Available(a) || p.BoundToGeneratedName(a)
	if !current.IsValid() && !remote && free && !p.isStaticLocked(a) && !r.isPinned(a) {
		r.former = a
	}
	return own
}

// allocateFormer assigns the request's former address if it is available, and otherwise any other. Another host or an
// address server may have to grant the former address; that attempt gets half of the call's time.
func (i *IPAM) allocateFormer(ctx context.Context, p *pool, r addressRequest) (a netip.Addr, reserved bool, err error) {
	source := i.authority(p.Pool)
	if !r.former.IsValid() || p.DHCP() != "" { // a DHCP client proposes its former address to the server
		return source.allocate(ctx, p, r)
	}
	attempt := ctx
	if end, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		attempt, cancel = context.WithTimeout(ctx, time.Until(end)/2)
		defer cancel()
	}
	exact := r
	exact.want, exact.kind = r.former, allocator.Named
	a, _, err = source.allocate(attempt, p, exact)
	if err == nil {
		return a, false, nil
	}
	i.log.WithField("pool", p.Prefix.String()).WithError(err).Infof("%s had %s before its network was removed, and gets another address", r.name, r.former)
	return source.allocate(ctx, p, r)
}

// savedAddresses returns the addresses of a pool that have saved bindings.
func (i *IPAM) savedAddresses(k space.Pool) (list []netip.Addr) {
	for _, e := range i.savedBindings.In(k, nil, i.now()) {
		list = append(list, e.Address)
	}
	return list
}

// savedBindingsStatus lists the saved bindings: the addresses that container names had in removed networks.
func (i *IPAM) savedBindingsStatus() (list []poolstatus.SavedBinding) {
	for _, e := range i.savedBindings.List(i.now()) {
		list = append(list, poolstatus.SavedBinding{
			Name: e.Name, Address: e.Address, Pool: e.Pool.Prefix.String(), Space: e.Pool.SpaceName(), Expires: e.Expires,
		})
	}
	return list
}

// savedBindingsToForget returns the saved bindings that a `weft address forget` command refers to. It returns
// none if a pool has the name or keeps the address, because the command then refers to that pool.
func (i *IPAM) savedBindingsToForget(o Order) []savedbindings.Entry {
	if slices.ContainsFunc(i.poolsWhere(o.matchesPool), func(p *pool) bool { return p.concerned(o) }) {
		return nil
	}
	return i.savedBindingsOf(o)
}

// savedBindingsOf returns the saved bindings that match an order.
func (i *IPAM) savedBindingsOf(o Order) []savedbindings.Entry {
	return slices.DeleteFunc(i.savedBindings.List(i.now()), func(e savedbindings.Entry) bool {
		return !o.matchesPool(e.Pool) || e.Name != o.Name && e.Address != o.Address
	})
}

// deleteSavedBindings deletes saved bindings, and returns a message that says so.
func (i *IPAM) deleteSavedBindings(ctx context.Context, list []savedbindings.Entry) (string, error) {
	if err := i.savedBindings.Delete(ctx, list...); err != nil {
		return "", err
	}
	var lines []string
	for _, e := range list {
		lines = append(lines, fmt.Sprintf("nothing is kept for %s in pool %s any more", e.Name, e.Pool.Prefix))
	}
	return strings.Join(lines, "\n"), nil
}
