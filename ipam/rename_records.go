package ipam

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
)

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
	if err := i.kept.Rename(ctx, from, to, i.now()); err != nil {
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

// renameLocked writes a name's bindings or reservation under another name, together with a batch.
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
	isBusy := func(b book.Binding) bool { return p.busy[b.Address] != nil }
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
