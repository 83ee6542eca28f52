package ipam

import (
	"context"
	"fmt"

	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// loadLeases reads the leases. The cleanup loop releases those without an address record, unless a name keeps them.
// Until then, their addresses are taken. explicit has the addresses that were requested with --ip.
func (i *IPAM) loadLeases(ctx context.Context, pools map[space.Pool]*pool, explicit map[holding]bool) error {
	all, err := i.dhcp.Load(ctx)
	if err != nil {
		return err
	}
	needed := len(all) > 0
	for k := range pools {
		needed = needed || k.DHCP() != ""
	}
	if !needed {
		return nil
	}
	if err := i.dhcp.Identify(ctx); err != nil {
		return err
	}
	i.stray = map[space.Pool]*leases.Table{}
	var back []cleanup
	for text, list := range all {
		id, err := space.Parse(text)
		if err != nil || id.DHCP() == "" {
			return fmt.Errorf("leases of %s: not a pool with DHCP", text)
		}
		p := pools[id.Pool]
		if p == nil { // the process died while it released the pool
			p = i.newPool(poolconfig.New(id, options.Pool{}))
			i.stray[id.Pool] = p.leases
		}
		for _, l := range list {
			a := l.Lease.Address.Addr()
			l.Explicit = explicit[holding{p, a}]
			if pools[id.Pool] != nil && !p.Taken(a) {
				if p.keepsLocked(l) {
					if i.loadSavedLease(p, l) {
						continue
					}
					if err := p.leases.Delete(ctx, a); err != nil {
						return err
					}
					continue
				}
				back = append(back, p.strayLocked(a))
			}
			p.leases.Add(l)
		}
	}
	for _, p := range pools {
		if p.leases != nil {
			i.adoptClients(p)
		}
	}
	for _, c := range back {
		i.queueCleanup(c)
	}
	return nil
}

// loadSavedLease makes a stored lease without a container a saved lease. It returns false if the lease cannot be reused.
func (i *IPAM) loadSavedLease(p *pool, l *leases.Lease) bool {
	if _, atShutdown := i.left[p.String()][l.Lease.Address.Addr()]; atShutdown {
		return p.leases.SaveFromShutdown(l)
	}
	return p.leases.Save(l)
}

// releaseLeasesWithoutPoolLocked releases the leases of a pool that is gone. The caller holds the changes lock.
func (i *IPAM) releaseLeasesWithoutPoolLocked(ctx context.Context, k space.Pool) {
	left := i.stray[k]
	delete(i.stray, k)
	if left == nil {
		return
	}
	if err := left.Drop(ctx); err != nil {
		i.log.WithField("pool", k.Prefix.String()).WithError(err).Debug("deleting the records of leases failed; the next start repeats it")
	}
}

// adoptClients notes the DHCP clients of a newly loaded pool that have no record. A lease in use overrides the record
// of its name, because it shows which client the server knows.
func (i *IPAM) adoptClients(p *pool) {
	for _, b := range p.Bindings() {
		if !i.clients.Stored(b.Name) {
			i.clients.Adopt(p.Pool, b.Name, b.Address)
		}
	}
	saved := p.leases.Saved()
	for name, r := range p.Reservations() {
		_, leased := saved[leases.NameKey(name)]
		if slotName.MatchString(name) && !leased { // all nodes have a slot's reservation, wherever its tasks have run
			continue
		}
		if !i.clients.Stored(name) {
			i.clients.Adopt(p.Pool, name, r.Addr)
		}
	}
	for _, l := range p.leases.All() {
		name := leases.NameOf(l.Key)
		if name != "" && !i.dhcp.Replaced(l.Record) && l.Identity.IAID == i.dhcp.Client(p.Space, l.Key, options.MAC{}).IAID {
			i.clients.Adopt(p.Pool, name, l.Lease.Address.Addr())
		}
	}
}
