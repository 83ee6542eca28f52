package ipam

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/dhcpclients"
	"github.com/weftnet/weft/ipam/internal/savedbindings"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// Rename hands the addresses and DHCP clients of a container name to another name, in all pools. Where the first name
// has something, the second loses its own. needsRestart means that the second name's container runs with such an
// address. A call that has failed may be repeated.
func (i *IPAM) Rename(ctx context.Context, from, to string) (needsRestart bool, err error) {
	if err := cmp.Or(i.ready(), allocator.CheckName(from), allocator.CheckName(to)); err != nil {
		return false, err
	}
	if from == to {
		return false, fmt.Errorf("%s: given twice; write the container's earlier name, and then its new one", from)
	}
	clients := i.clients.ClientsOf(from)
	if slices.ContainsFunc(clients, func(c dhcpclients.Client) bool { return leases.IsSlotOrigin(c.Origin) }) {
		return false, fmt.Errorf("%s: a service's slot, whose DHCP client all nodes derive from its name; reserve the address in the router instead", from)
	}
	var pools []*pool
	for _, p := range i.poolsWhere(every) {
		if !p.knows(from) && !i.returnsTo(ctx, p, from, clients) {
			continue
		}
		runs, err := p.checkRename(from, to)
		if err != nil {
			return false, err
		}
		needsRestart = needsRestart || runs
		pools = append(pools, p)
	}
	if err := i.renameRecords(ctx, pools, from, to); err != nil {
		return false, fmt.Errorf("rename %s to %s: %w; repeat the command", from, to, err)
	}
	return needsRestart, nil
}

// returnsTo reports whether a name would bring an address or one of its DHCP clients to a pool, or has a lease there.
func (i *IPAM) returnsTo(ctx context.Context, p *pool, name string, clients []dhcpclients.Client) bool {
	parents := i.withFormerNames(ctx, p.Pool, i.parentsOf(p.Pool))
	if slices.ContainsFunc(i.savedBindings.In(p.Pool, parents, i.now()), func(e savedbindings.Entry) bool { return e.Name == name }) {
		return true
	}
	if p.leases == nil {
		return false
	}
	return p.usesClient(leases.NameKey(name)) || slices.ContainsFunc(clients, func(c dhcpclients.Client) bool {
		link := space.Pool{Space: c.Space}.DHCP()
		return link == p.DHCP() || c.AddressIn(p.Prefix).IsValid() && i.sameLAN(ctx, link, p.DHCP(), p.Prefix)
	})
}

// checkRename returns why a name's address in the pool cannot go to another name. runs means that the other name has a
// running container there.
func (p *pool) checkRename(from, to string) (runs bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	old, own := p.addressesOfLocked(from), p.addressesOfLocked(to)
	_, byOption := p.Options.Reserved[from]
	_, reserved := p.Reservation(to)
	switch {
	case byOption:
		return false, fmt.Errorf("%s: reserved in pool %s by the network's option reserve.%[1]s; create the network again with reserve.%[3]s, "+
			"and repeat the command", from, p.Prefix, to)
	case reserved && len(old) > 0:
		return false, fmt.Errorf("%s: has its own reservation in pool %s; run `weft address forget %[1]s --pool %[2]s` first", to, p.Prefix)
	case slices.ContainsFunc(slices.Concat(old, own), p.heldRemotelyLocked):
		return false, fmt.Errorf("pool %s: %s or %s runs on another host; stop it, or type the command there", p.Prefix, from, to)
	case p.runsLocked(from) && p.runsLocked(to):
		return false, fmt.Errorf("pool %s: the addresses of %s and of %s are both in use; stop the container that started as %[2]s first", p.Prefix, from, to)
	case p.runsLocked(from) && p.clientIDDiffersLocked(from, to):
		return false, fmt.Errorf("pool %s: the option client_id gives %s another lease than %s; stop the container first", p.Prefix, to, from)
	}
	return p.runsLocked(to), nil
}

// addressesOfLocked returns the addresses that are reserved for or bound to a name. p.mu is held.
func (p *pool) addressesOfLocked(name string) (list []netip.Addr) {
	if r, ok := p.Reservation(name); ok {
		list = append(list, r.Addr)
	}
	for _, b := range p.BindingsOf(name) {
		list = append(list, b.Address)
	}
	return list
}

// runsLocked reports whether a container uses an address or the lease of a name. p.mu is held.
func (p *pool) runsLocked(name string) bool {
	return slices.ContainsFunc(p.addressesOfLocked(name), p.Taken) || p.leases != nil && p.leases.InUse(leases.NameKey(name))
}

// clientIDDiffersLocked reports whether the network's options give two names different DHCP client identifiers. p.mu is
// held.
func (p *pool) clientIDDiffersLocked(first, second string) bool {
	var a, b dhcp.Identity
	p.Options.DHCPOptionsFor(first).Apply(&a, first)
	p.Options.DHCPOptionsFor(second).Apply(&b, second)
	return a.ByMAC != b.ByMAC || !bytes.Equal(a.ClientID, b.ClientID)
}

// AddressesOf returns the addresses that a container name has or prefers, in existing and removed networks.
func (i *IPAM) AddressesOf(name string) (list []netip.Addr) {
	for _, p := range i.poolsWhere(every) {
		p.mu.Lock()
		list = append(list, p.addressesOfLocked(name)...)
		p.mu.Unlock()
	}
	for _, e := range i.savedBindingsOf(Order{Name: name}) {
		list = append(list, e.Address)
	}
	for _, c := range i.clients.ClientsOf(name) {
		list = append(list, c.Addresses...)
	}
	for _, pin := range i.pins.List() {
		if pin.Name == name {
			list = append(list, pin.Address)
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.Compact(list)
}

// renameRecords makes the writes of [IPAM.Rename]. The pools come last, with one write each. So after a crash, the first
// name has nothing left that selects a finished pool, where the second name would lose what it has just got.
func (i *IPAM) renameRecords(ctx context.Context, pools []*pool, from, to string) error {
	var spaces []string
	for _, p := range pools {
		if err := i.clearForRename(ctx, p, from, to); err != nil {
			return err
		}
		spaces = append(spaces, p.Space)
	}
	if err := i.clients.Rename(ctx, from, to, spaces); err != nil {
		return err
	}
	if err := i.savedBindings.Rename(ctx, from, to, i.now()); err != nil {
		return err
	}
	if err := i.renameChosenMACs(ctx, from, to); err != nil {
		return err
	}
	if err := i.renameDisplaced(ctx, from, to); err != nil {
		return err
	}
	for _, pin := range i.pins.List() {
		if pin.Name != from {
			continue
		}
		pin.Name = to
		if err := i.pins.Put(ctx, pin); err != nil {
			return err
		}
	}
	for _, p := range pools {
		rename := i.renameOnDisk
		if p.Shared() {
			rename = i.renameInEtcd
		}
		if err := rename(ctx, p, from, to); err != nil {
			return err
		}
		i.history.Renamed(p.Space, p.Prefix, from, to)
	}
	return nil
}

// clearForRename ends the new name's own bindings and leases in a pool. A running container keeps its address until it
// stops.
func (i *IPAM) clearForRename(ctx context.Context, p *pool, from, to string) error {
	p.mu.Lock()
	bindings := p.BindingsOf(to)
	otherClientID := p.clientIDDiffersLocked(from, to)
	p.mu.Unlock()
	for _, b := range bindings {
		if err := i.dropName(ctx, p, b); err != nil {
			return err
		}
		p.mu.Lock()
		if p.At(b.Address).Name == b.Name {
			p.Unbind(b.Address)
		}
		p.mu.Unlock()
	}
	if p.leases == nil {
		return nil
	}
	if otherClientID { // the server would hold the address for the earlier identifier
		if err := p.leases.Disown(ctx, leases.NameKey(from)); err != nil {
			return err
		}
	}
	return p.leases.Disown(ctx, leases.NameKey(to))
}

// renameOnDisk moves a name's bindings or reservation, and its leases, in one write. The pool stays locked meanwhile,
// because the idle address of a name has no busy mark that would hold up a request.
func (i *IPAM) renameOnDisk(ctx context.Context, p *pool, from, to string) error {
	release, err := i.lockChanges(ctx, placeOf(p.Pool))
	if err != nil {
		return err
	}
	defer release()
	write := func(leaseRecords []store.Record) error {
		return i.renameLocked(ctx, p, from, to, store.Batch{Set: leaseRecords})
	}
	if p.leases != nil {
		return p.leases.Rename(leases.NameKey(from), leases.NameKey(to), write)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return write(nil)
}

// renameLocked writes a name's bindings or reservation under another name, together with a batch. The changes lock and
// p.mu are held.
func (i *IPAM) renameLocked(ctx context.Context, p *pool, from, to string, batch store.Batch) error {
	if p.closed {
		return errPoolGone
	}
	if _, reserved := p.Added[from]; reserved {
		next := p.Draft()
		renameReservation(next.Added, from, to)
		err := i.store.PutPool(ctx, p.Pool, next.Record(), batch)
		p.unsure = err != nil
		if err != nil {
			return err
		}
		p.Added = next.Added
		p.Rule(p.Rules())
		return nil
	}
	bindings := p.BindingsOf(from)
	isBusy := func(b allocator.Binding) bool { return p.busy[b.Address] != nil }
	if slices.ContainsFunc(bindings, isBusy) || len(p.BindingsOf(to)) > 0 {
		return fmt.Errorf("pool %s: the container is starting or stopping", p.Prefix)
	}
	for n, b := range bindings {
		bindings[n].Name = to + strings.TrimPrefix(b.Name, from) // the name may be qualified
		if err := i.store.RenameBinding(ctx, &batch, p.Pool, b, bindings[n].Name); err != nil {
			return err
		}
	}
	if len(batch.Set) == 0 {
		return nil
	}
	rev, err := i.store.Write(ctx, batch)
	if err != nil {
		return err
	}
	for _, b := range bindings {
		b.Rev = rev
		p.AdoptBinding(b.Address, b)
	}
	return nil
}

// renameInEtcd moves a name's binding or reservation in a shared space.
func (i *IPAM) renameInEtcd(ctx context.Context, p *pool, from, to string) error {
	ctx, cancel := i.withClusterTimeout(ctx, p.Pool)
	defer cancel()
	p.mu.Lock()
	_, reserved := p.Added[from]
	b := p.Named(from)
	p.mu.Unlock()
	if reserved {
		return i.putReserved(ctx, p, func(m map[string]options.Reservation) error {
			renameReservation(m, from, to)
			return nil
		})
	}
	if b.Name == "" {
		return nil
	}
	claim, err := i.shared.Rename(ctx, p.Pool, b, to)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.At(b.Address).Name == from { // the event may come after the container's start
		p.claims.Note(b.Address, claim)
	}
	return nil
}

func renameReservation(m map[string]options.Reservation, from, to string) {
	if r, ok := m[from]; ok {
		m[to] = r
		delete(m, from)
	}
}
