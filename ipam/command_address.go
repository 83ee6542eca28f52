package ipam

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/divided"
	"github.com/weftnet/weft/ipam/internal/etcdclaims"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// Order is a request from the command `weft address`.
type Order struct {
	Do string // the subcommand: release, forget, reserve or takeover; or pin and unpin
	// Pool and Space select the pool if the address alone is ambiguous. They are spelled as Status prints them.
	Pool  netip.Prefix `json:",omitzero"`
	Space string       `json:",omitempty"`
	// Address is the address to release or reserve. forget takes a name or an address.
	Address netip.Addr `json:",omitzero"`
	Name    string     `json:",omitempty"`
	MAC     string     `json:",omitempty"`
	// NewName gets the addresses and ports of Name. The subcommand rename concerns the driver too; see [IPAM.Rename].
	NewName string `json:",omitempty"`
	// Hosts are the names or IDs of the hosts whose blocks are taken over.
	Hosts []string `json:",omitempty"`
	// Force allows the release of an address, or the takeover of blocks, that may still be in use.
	Force bool `json:",omitempty"`
	// Stranded releases all addresses without an endpoint, of the pool if one is given.
	Stranded bool `json:",omitempty"`
	// Removed releases the idle leases of all names but Containers, which are those that the engine has.
	Removed    bool     `json:",omitempty"`
	Containers []string `json:",omitempty"`
	// Last ends the range that static declares from Address on. Remove takes the declaration back.
	Last   netip.Addr `json:",omitzero"`
	Remove bool       `json:",omitempty"`
	// LAN selects the pool for pin and unpin, together with Pool: the link of the network, or the scope of its tenant.
	LAN string `json:",omitempty"`
	// Manual means that the user has chosen the address to pin.
	Manual bool `json:",omitempty"`
}

// Execute executes an order and returns a message that says what was done.
func (i *IPAM) Execute(ctx context.Context, o Order) (string, error) {
	if err := i.ready(); err != nil {
		return "", err
	}
	if o.Do == "pin" {
		return i.commandPin(ctx, o)
	}
	if o.Do == "unpin" {
		return i.commandUnpin(ctx, o)
	}
	if o.Do == "takeover" {
		if !i.divides {
			return "", errors.New("takeover: only hosts that find each other by PEERS divide address spaces; with etcd, use `weft address release --force`")
		}
		return i.divided.TakeOver(ctx, divided.Takeover{Hosts: o.Hosts, Of: o.matchesPool, Force: o.Force})
	}
	if !i.divides && o.Space != space.Local && space.CheckName(o.Space) == nil {
		if err := i.ensureLoaded(ctx, space.Pool{Space: space.Shared(o.Space)}); err != nil {
			return "", err
		}
	}
	if o.Do == "release" && o.Stranded {
		return i.commandReleaseStranded(ctx, o)
	}
	if o.Do == "release" && o.Removed {
		return i.commandReleaseRemoved(ctx, o)
	}
	if o.Do == "static" {
		return i.commandStatic(ctx, o)
	}
	if err := i.checkSpaceNamed(o); err != nil {
		return "", err
	}
	if o.Do == "forget" {
		return i.commandForgetWithLeases(ctx, o)
	}
	return i.executeInPool(ctx, o)
}

// executeInPool executes an order for one address or name.
func (i *IPAM) executeInPool(ctx context.Context, o Order) (string, error) {
	if o.Do == "forget" {
		if list := i.pinsToForget(o); len(list) > 0 {
			return i.forgetPins(ctx, list)
		}
		if list := i.savedBindingsToForget(o); len(list) > 0 {
			return i.deleteSavedBindings(ctx, list)
		}
	}
	do, ok := map[string]func(context.Context, *pool, Order) (string, error){
		"release": i.commandRelease, "forget": i.commandForget, "reserve": i.commandReserve,
	}[o.Do]
	if !ok {
		return "", fmt.Errorf("unknown operation %q: want release, forget, reserve or takeover", o.Do)
	}
	p, err := i.commandPool(o)
	if err != nil {
		return "", err
	}
	return do(ctx, p, o)
}

// commandPool finds the pool that an order refers to.
func (i *IPAM) commandPool(o Order) (*pool, error) {
	var found []*pool
	for _, p := range i.poolsWhere(o.matchesPool) {
		if p.Global() || o.Space == "" && p.Shared() || !p.mayConcern(o) {
			continue
		}
		found = append(found, p)
	}
	if known := slices.DeleteFunc(slices.Clone(found), func(p *pool) bool { return !p.concerned(o) }); len(known) == 1 {
		return known[0], nil
	}
	what := o.subject()
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		if meant := i.poolsWhere(func(k space.Pool) bool { return o.Space != "" && k.Tenant() == o.Space }); len(meant) > 0 {
			return nil, fmt.Errorf("%s: in no pool of space %s; for that tenant, write `--space %s`", what, o.Space, space.LocalOf(o.Space))
		}
		if o.Space != "" {
			return nil, fmt.Errorf("%s: in no pool of this host in space %s; see `weft status pools`, and for a tenant, write --space tenant=NAME", what, o.Space)
		}
		return nil, fmt.Errorf("%s: in no pool of this host; see `weft status pools`, and add --space for a shared one", what)
	}
	var flags []string
	for _, p := range found {
		flag := "--space " + p.SpaceName()
		if !o.Address.IsValid() { // pools of one space do not overlap, but several may have the same container name
			flag += " --pool " + p.Prefix.String()
		}
		flags = append(flags, flag)
	}
	slices.Sort(flags)
	return nil, fmt.Errorf("%s: in %d pools; add `%s` (`weft status pools` lists what is in which space)", what, len(flags), strings.Join(flags, "` or `"))
}

// subject names the order's address, or else its name.
func (o Order) subject() string {
	if o.Address.IsValid() {
		return "address " + o.Address.String()
	}
	return "name " + o.Name
}

// mayConcern reports whether the pool contains the order's address, or without one, knows its name.
func (p *pool) mayConcern(o Order) bool {
	if o.Address.IsValid() {
		return p.Prefix.Contains(o.Address)
	}
	return p.knows(o.Name)
}

// matchesPool reports whether a pool matches the order's Pool and Space.
func (o Order) matchesPool(k space.Pool) bool {
	return (!o.Pool.IsValid() || k.Prefix == o.Pool.Masked()) && (o.Space == "" || k.InSpace(o.Space))
}

// concerned reports whether the pool already has the address or name of an order. It selects one of several pools with
// the same subnet.
func (p *pool) concerned(o Order) bool {
	if o.Name != "" {
		return p.knows(o.Name)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if o.Do == "release" {
		return p.Taken(o.Address)
	}
	return p.At(o.Address).Name != "" || p.ReservedFor(o.Address) != "" || p.isStaticLocked(o.Address)
}

// knows reports whether an address is bound to or reserved for a name.
func (p *pool) knows(name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, reserved := p.Reservation(name)
	return reserved || len(p.BindingsOf(name)) > 0
}

// commandRelease frees an allocated address that the engine never released.
func (i *IPAM) commandRelease(ctx context.Context, p *pool, o Order) (string, error) {
	if !o.Address.IsValid() {
		return "", errors.New("release: no address given; write `weft address release ADDRESS`")
	}
	p.mu.Lock()
	taken, gateway := p.Taken(o.Address), p.Gateway(netip.Prefix{}) == o.Address || p.Router(o.Address)
	other, foreign := p.claims.Other(o.Address)
	heldBack := p.At(o.Address).Name != "" || p.isStaticLocked(o.Address) || p.pinned(o.Address)
	p.mu.Unlock()
	holder := ""
	used, all := i.users(p.Pool)
	if used != nil {
		holder = used(o.Address)
	}
	if !taken && p.prefetched != nil {
		if freed, err := p.prefetched.ReleaseOrphans(ctx, o.Address); err != nil || len(freed) > 0 {
			return freedText(freed), err
		}
	}
	switch {
	case !taken && heldBack:
		return "", fmt.Errorf("address %s of pool %s is not taken, but kept for a stopped container; `weft address forget %[1]s` frees it", o.Address, p.Prefix)
	case !taken:
		return "", fmt.Errorf("address %s of pool %s is not taken", o.Address, p.Prefix)
	case gateway:
		return "", fmt.Errorf("address %s is the gateway of pool %s; remove the network to release it", o.Address, p.Prefix)
	case !foreign && holder != "":
		return "", fmt.Errorf("address %s of pool %s: %s has it; disconnect its container instead", o.Address, p.Prefix, holder)
	case foreign && !o.Force:
		return "", fmt.Errorf("address %s of pool %s %w; if that host will never return, repeat with --force",
			o.Address, p.Prefix, &etcdclaims.HeldError{Held: other})
	case !foreign && !all && !o.Force:
		return "", fmt.Errorf("pool %s: belongs to another driver's network, whose containers are unknown; if none has %s, repeat with --force",
			p.Prefix, o.Address)
	}
	if foreign {
		if err := i.shared.Evict(ctx, p.Pool, o.Address, other); err != nil {
			return "", err
		}
		return fmt.Sprintf("address %s of pool %s is free; it was held by host %s", o.Address, p.Prefix, other.Name), nil
	}
	if err := i.releaseAddress(ctx, space.ID{Pool: p.Pool}, o.Address); err != nil {
		return "", err
	}
	return fmt.Sprintf("address %s of pool %s is free", o.Address, p.Prefix), nil
}

// commandReleaseStranded frees all addresses without an endpoint.
func (i *IPAM) commandReleaseStranded(ctx context.Context, o Order) (string, error) {
	var freed []netip.Addr
	for _, p := range i.poolsWhere(func(k space.Pool) bool { return o.matchesPool(k) && !o.Address.IsValid() }) {
		these, err := i.freeStranded(ctx, p, nil)
		freed = append(freed, these...)
		if err == nil && p.prefetched != nil {
			these, err = p.prefetched.ReleaseOrphans(ctx, netip.Addr{})
			freed = append(freed, these...)
		}
		if err != nil && len(freed) > 0 {
			return "", fmt.Errorf("%w (%s before that)", err, freedText(freed))
		}
		if err != nil {
			return "", err
		}
	}
	if len(freed) == 0 {
		return "no address is stranded: all that were assigned more than ten minutes ago are in use", nil
	}
	return freedText(freed), nil
}

func freedText(freed []netip.Addr) string {
	slices.SortFunc(freed, netip.Addr.Compare)
	return fmt.Sprintf("free again: %s", strings.Trim(fmt.Sprint(freed), "[]"))
}

// commandForget drops a name's binding or reservation, and the hold on a static address. A container that has the
// address keeps it.
func (i *IPAM) commandForget(ctx context.Context, p *pool, o Order) (string, error) {
	p.mu.Lock()
	name := o.Name
	if name == "" {
		name = cmp.Or(allocator.Unqualified(p.At(o.Address).Name), p.ReservedFor(o.Address))
	}
	_, added := p.Added[name]
	_, option := p.Options.Reserved[name]
	bindings := p.BindingsOf(name)
	if o.Name == "" && len(bindings) > 1 {
		bindings = slices.DeleteFunc(bindings, func(b allocator.Binding) bool { return b.Address != o.Address })
	}
	a := cmp.Or(p.Added[name].Addr, p.Named(name).Address, o.Address)
	static := p.isStaticLocked(a)
	p.mu.Unlock()
	if static && !option {
		if err := p.prefetched.SetStatic(ctx, a, false); err != nil {
			return "", err
		}
	}
	switch {
	case option:
		return "", fmt.Errorf("%s: reserved in pool %s by the network's option reserve.%s; create the network again without it", name, p.Prefix, name)
	case added:
		if err := i.putReserved(ctx, p, func(m map[string]options.Reservation) error { delete(m, name); return nil }); err != nil {
			return "", err
		}
	case len(bindings) > 0:
		for _, b := range bindings {
			if err := i.dropName(ctx, p, b); err != nil {
				return "", err
			}
			p.mu.Lock()
			if p.Named(b.Name).Address == b.Address {
				p.Unbind(b.Address)
			}
			p.mu.Unlock()
		}
	case static:
		name = allocator.Number(a)
	default:
		return "", fmt.Errorf("address %s of pool %s is not kept for any container", o.Address, p.Prefix)
	}
	return fmt.Sprintf("nothing is kept for %s in pool %s any more", name, p.Prefix), nil
}

// commandReserve reserves an address for a name.
func (i *IPAM) commandReserve(ctx context.Context, p *pool, o Order) (string, error) {
	value := o.Address.String()
	if o.MAC != "" {
		value += "," + o.MAC
	}
	r, err := options.ParseReservation(o.Name, value, p.Prefix)
	if err != nil {
		return "", fmt.Errorf("reserve %s for %s: %w", value, o.Name, err)
	}
	if p.Global() {
		return "", fmt.Errorf("pool %s: the leader of a swarm assigns its addresses and gets no names; they cannot be reserved", p.Prefix)
	}
	holder := ""
	if used, known := i.driver.Used(p.Tenant(), p.Prefix); known {
		holder = used(r.Addr)
	}
	if host, ok := (addressRequest{remote: i.driver.Elsewhere(p.Tenant(), p.Prefix)}).remoteHolder(r.Addr); ok {
		return "", fmt.Errorf("address %s of pool %s is held by host %s; choose another, or remove that container first", r.Addr, p.Prefix, host)
	}
	if p.blocks != nil && !p.blocks.Owns(r.Addr) {
		if err := p.blocks.Compare(ctx); err != nil {
			return "", err
		}
		if err := p.blocks.Get(ctx, r.Addr, false); err != nil {
			return "", fmt.Errorf("%w; %w", &divided.NotOwnedError{Addr: r.Addr}, err)
		}
	}
	if p.prefetched != nil && !p.prefetched.Owns(r.Addr) { // the server may grant an address that this host does not own to another host
		if err := p.prefetched.GetStatic(ctx, r.Addr); err != nil {
			return "", err
		}
	}
	ofNetwork := i.driver.Auxiliary(p.Tenant(), p.Prefix)[r.Addr] || i.driver.Gateways(p.Tenant(), p.Prefix)[r.Addr]
	err = i.putReserved(ctx, p, func(m map[string]options.Reservation) error {
		owner, option := p.ReservedFor(r.Addr), p.Options.Reserved[o.Name].Addr
		for name, have := range m { // m may be newer than the pool's reservations in memory
			if have.Addr == r.Addr {
				owner = name
			}
		}
		b := p.At(r.Addr)
		b.Name = allocator.Unqualified(b.Name)
		other, foreign := p.claims.Other(r.Addr)
		switch {
		case foreign && b.Name != o.Name:
			return fmt.Errorf("address %s of pool %s %w; choose another, or remove that container first", r.Addr, p.Prefix, &etcdclaims.HeldError{Held: other})
		case p.Gateway(netip.Prefix{}) == r.Addr, p.Router(r.Addr), holder != "" && ofNetwork:
			return fmt.Errorf("address %s of pool %s is %s of its network; choose another", r.Addr, p.Prefix, cmp.Or(holder, "the gateway"))
		case p.pinned(r.Addr):
			return fmt.Errorf("address %s of pool %s is pinned; run `weft address forget %[1]s` first", r.Addr, p.Prefix)
		case option.IsValid():
			return fmt.Errorf("%s: has %s by the network's option reserve.%s; create the network again to change it", o.Name, option, o.Name)
		case owner != "" && owner != o.Name:
			return fmt.Errorf("address %s of pool %s is reserved for %s; run `weft address forget %s` first", r.Addr, p.Prefix, owner, owner)
		case p.Taken(r.Addr) && b.Name != "" && b.Name != o.Name && !allocator.IsNumber(b.Name):
			return fmt.Errorf("address %s of pool %s is in use by %s; remove that container first", r.Addr, p.Prefix, b.Name)
		}
		m[o.Name] = r
		return nil
	})
	if err != nil {
		return "", err
	}
	i.clearWayForReservation(ctx, p, o)
	done := fmt.Sprintf("address %s of pool %s is reserved for %s", r, p.Prefix, o.Name)
	p.mu.Lock()
	defer p.mu.Unlock()
	ownerRuns := p.Taken(r.Addr) && i.history.NameAt(p.historyKey(r.Addr)) == o.Name
	if ownerRuns && o.MAC != "" {
		done += "; the container gets that MAC address at its next start"
	}
	if p.Taken(r.Addr) && p.At(r.Addr).Name != o.Name && !ownerRuns {
		done += fmt.Sprintf("; %s has it now: if that is another container, remove it (docker network inspect shows which it is)",
			cmp.Or(holder, "a container"))
	} else if !i.engineSendsNames.Load() {
		done += fmt.Sprintf("; before Docker 29, start it with --ip %s, too (needs a network with --subnet)", r.Addr)
	}
	return done, nil
}

// putReserved changes the reservations made by `weft address reserve`, first on disk, then in memory. change is called
// with the changes lock and p.mu held; in a shared space, it may be called more than once.
func (i *IPAM) putReserved(ctx context.Context, p *pool, change func(map[string]options.Reservation) error) error {
	release, err := i.lockChanges(ctx, placeOf(p.Pool))
	if err != nil {
		return err
	}
	defer release()
	if p.Shared() {
		return i.shareReservedLocked(ctx, p, change)
	}
	next, err := p.draftReserved(change)
	if err != nil {
		return err
	}
	if err := i.authority(p.Pool).savePoolLocked(ctx, &next, store.Batch{}); err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.unsure = true
		return err
	}
	lost := p.applyReserved(next.Added)
	i.forgetNames(ctx, p, lost)
	return nil
}

// draftReserved returns a copy of the pool's configuration with changed reservations.
func (p *pool) draftReserved(change func(map[string]options.Reservation) error) (poolconfig.Config, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return poolconfig.Config{}, errPoolGone
	}
	next := p.Draft()
	if next.Added == nil {
		next.Added = map[string]options.Reservation{}
	}
	err := change(next.Added)
	return next, err
}

// applyReserved adopts reservations that have been written, and returns the bindings that they end.
func (p *pool) applyReserved(added map[string]options.Reservation) []allocator.Binding {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unsure = false
	p.Added = added
	return p.Rule(p.Rules())
}
