package ipam

import (
	"context"
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/history"
	"github.com/weftnet/weft/ipam/internal/allocator"
)

// After a conflict, a request tries further addresses without its name, so that the name keeps its binding if the
// request fails. The name moves once an address has passed the probe.

// nameAt returns the name of the binding of an address, which may be qualified, if that is the request's. Otherwise it
// returns "".
func (p *pool) nameAt(r addressRequest, a netip.Addr) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if name := p.At(a).Name; allocator.Unqualified(name) == r.name {
		return name
	}
	return ""
}

// rebind binds a name to an address that its container has got without a name, and puts the name's previous address
// into quarantine. The engine must not be able to release the address meanwhile. A failure is only logged.
func (i *IPAM) rebind(ctx context.Context, p *pool, name string, a netip.Addr) {
	previous, ok := p.mayRebind(name, a)
	if !ok {
		return
	}
	log := i.log.WithField("pool", p.Prefix.String())
	if err := i.writeRebinding(ctx, p, name, a); err != nil {
		log.WithError(err).Warnf("binding %s to %s failed; it may get another address at its next start", name, a)
		return
	}
	i.bind(ctx, p, a, addressRequest{name: name, previous: previous})
	log.Infof("%s is bound to %s, which its container has", name, a)
	p.mu.Lock()
	defer p.mu.Unlock()
	if previous.Name != "" && !p.Taken(previous.Address) {
		p.Quarantine(previous.Address, i.now())
	}
}

// mayRebind returns a name's binding, and whether it may move to an address. Reservations and the bindings of running
// containers stay. So do those of leases, which follow their DHCP client.
func (p *pool) mayRebind(name string, a netip.Addr) (previous allocator.Binding, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	previous = p.Named(name)
	switch {
	case !p.Binds(name, a), !p.Taken(a), p.heldRemotelyLocked(a), p.At(a).Name != "":
		return previous, false
	case previous.Name != "" && p.Taken(previous.Address):
		return previous, false
	}
	return previous, p.DHCP() == "" || p.Options.FallbackRange(p.Prefix).Contains(a)
}

// writeRebinding adds a name to the record of an address. On disk, the same transaction moves the name's binding.
func (i *IPAM) writeRebinding(ctx context.Context, p *pool, name string, a netip.Addr) error {
	nameless := allocator.Binding{Address: a}
	if p.Shared() {
		claim, err := i.shared.Rename(ctx, p.Pool, nameless, name)
		if err != nil {
			return err
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.claims.Note(a, claim)
		return nil
	}
	var batch store.Batch
	if err := i.store.RenameBinding(ctx, &batch, p.Pool, nameless, name); err != nil {
		return err
	}
	_, err := i.store.Write(ctx, batch)
	return err
}

// longestRequest is longer than the engine waits for an address.
const longestRequest = time.Minute

// rebindLoaded moves the names of a newly loaded pool whose stored bindings have stayed behind after a conflict. Only
// the history says which container has such an address. holders has the names in the address records on disk: the user
// has forgotten or renamed those without a binding.
func (i *IPAM) rebindLoaded(ctx context.Context, p *pool, holders map[holding]string) {
	for _, t := range i.history.OpenWithName(p.Space, p.Prefix) {
		if t.As == string(allocator.Auto) && holders[holding{p, t.Address}] == "" {
			i.rebind(ctx, p, p.nameLeftBehind(t), t.Address)
		}
	}
}

// nameLeftBehind returns the name to bind to the address of a tenure, or "". Its binding must be to an address that the
// same request has released, or have ended since.
func (p *pool) nameLeftBehind(t history.Tenure) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := addressRequest{name: stableName(t.Name)}
	for _, id := range p.IDs() {
		if id.Bounds().Contains(t.Address) {
			r.id = id
		}
	}
	name := p.bindingNameLocked(r)
	b := p.Named(name)
	ended := b.Name == "" && !p.Shared() // in etcd, a name that the user has forgotten looks the same
	gap := t.From.Sub(b.Released)
	if ended || 0 <= gap && gap < longestRequest {
		return name
	}
	return ""
}
