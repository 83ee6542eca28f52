package ipam

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/dhcpclients"
	"github.com/weftnet/weft/ipam/internal/divided"
	"github.com/weftnet/weft/ipam/internal/pins"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/internal/prefetch"
	"github.com/weftnet/weft/ipam/internal/records"
	"github.com/weftnet/weft/ipam/internal/recordtable"
	"github.com/weftnet/weft/ipam/internal/savedbindings"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/space"
)

// CheckRecords returns an error if this version of weft cannot decode a record of the IPAM. It changes nothing.
func CheckRecords(ctx context.Context, s records.Store) error {
	return s.Each(ctx, "ipam/", func(r store.Record) error {
		if r.Key == shutdownKey { // a damaged shutdown record is ignored
			if err := store.Decode(r.Key, r.Value, new(shutdownRecord)); errors.Is(err, store.ErrLater) {
				return err
			}
		}
		return cmp.Or(records.Check(r), leases.Check(r), divided.Check(r), prefetch.Check(r), savedbindings.Check(r), dhcpclients.Check(r), pins.Check(r),
			recordtable.Check[[]netipx.IPRange](staticKeys, r), recordtable.Check[displacement](displacedKeys, r), recordtable.Check[chosenMAC](chosenMACKeys, r))
	})
}

// Load reads all pools and addresses. Until it succeeds, every request fails, so that no address is
// assigned twice. It may be repeated.
func (i *IPAM) Load(ctx context.Context) error {
	for at := range places {
		release, err := i.lockChanges(ctx, at)
		if err != nil {
			return err
		}
		defer release()
	}
	if i.ready() == nil {
		return nil
	}
	i.started = i.now()
	if err := i.loadShutdownReleases(ctx); err != nil {
		return err
	}
	if err := i.history.Load(ctx); err != nil {
		return err
	}
	saved, err := i.store.Pools(ctx)
	if err != nil {
		return err
	}
	if err := cmp.Or(i.divided.Load(ctx), i.prefetch.Load(ctx), i.savedBindings.Load(ctx), i.clients.Load(ctx), i.pins.Load(ctx)); err != nil {
		return err
	}
	if err := cmp.Or(i.static.Load(ctx), i.displaced.Load(ctx), i.chosenMACs.Load(ctx)); err != nil {
		return err
	}
	pools := map[space.Pool]*pool{}
	for k, r := range saved {
		t, err := poolconfig.Read(k, r)
		if err != nil {
			return fmt.Errorf("pool %s: %w", k, err)
		}
		pools[k] = i.newPool(t)
		i.recall(pools[k])
	}
	explicit := map[holding]bool{}
	if err := i.loadAddresses(ctx, pools, explicit); err != nil {
		return err
	}
	if err := i.loadLeases(ctx, pools, explicit); err != nil {
		return err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.pools, i.loaded = pools, true
	for _, p := range pools {
		if p.blocks != nil && p.blocks.Left() { // the process died while it released the pool
			p.releasing, p.closed = true, true
			i.queueCleanup(cleanup{pool: p})
		}
	}
	return nil
}

// holding is an address of a pool.
type holding struct {
	pool *pool
	addr netip.Addr
}

// loadAddresses loads the stored addresses into their pools, and then the bindings of names to addresses. It adds the
// leased addresses that were requested with --ip to explicit.
func (i *IPAM) loadAddresses(ctx context.Context, pools map[space.Pool]*pool, explicit map[holding]bool) error {
	holders := map[holding]string{} // the container name that each address record holds
	newest := map[*pool]uint64{}
	err := records.Addresses(ctx, i.store, pools, func(p *pool, r records.SavedAddress) error {
		if r.Kind == allocator.Gateway && !p.Restore(r.At, r.Rev) { // the process died before it recorded the gateway's network
			return i.store.DeleteAddress(ctx, p.Pool, r.At, store.Batch{})
		}
		if r.Name != "" {
			holders[holding{p, r.At}] = r.Name
		}
		if r.Kind == allocator.Explicit && p.leases != nil {
			explicit[holding{p, r.At}] = true
		}
		i.loadAddress(p, r)
		// Revisions grow, so the record with the highest revision holds the address that was chosen last.
		if r.Kind == allocator.Auto && r.Rev > newest[p] {
			newest[p] = r.Rev
			p.Advance(r.At)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, p := range pools {
		p.Restored()
	}
	err = records.Names(ctx, i.store, pools, func(p *pool, b allocator.Binding) error {
		return i.loadName(ctx, p, b, holders[holding{p, b.Address}])
	})
	if err != nil {
		return err
	}
	for _, p := range pools {
		i.rebindLoaded(ctx, p, holders)
	}
	return nil
}

// loadAddress adds an address that has a record.
func (i *IPAM) loadAddress(p *pool, rec records.SavedAddress) {
	a := rec.At
	p.TakeOld(a)
	if rec.Kind == allocator.Auto {
		p.Chose(a)
	}
	if p.Global() {
		return
	}
	if rec.Kind != allocator.Gateway {
		p.Assign(a, clock.FromDate(rec.Created, i.started))
		p.Await(a, i.started, "") // the process may have died before the address got its endpoint
	}
	name := allocator.Unqualified(rec.Name)
	if allocator.IsNumber(name) {
		name = ""
	}
	i.history.Adopt(p.historyKey(a), string(rec.Kind), name, rec.Created)
}
