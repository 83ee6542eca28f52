package ipam

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/space"
)

// authority assigns the addresses of a pool and stores their records. The pool's space selects the implementation; see
// [IPAM.authority]. Its methods write the additional batch in the same transaction as the record, or soon after if the
// record is in another store.
type authority interface {
	// savePoolLocked creates or replaces the record of a pool. It may adapt the pool configuration to that of other hosts.
	// The caller holds the changes lock.
	savePoolLocked(ctx context.Context, t *poolconfig.Config, extra store.Batch) error
	// allocate assigns an address. reserved means that the address is reserved for the container's name.
	allocate(ctx context.Context, p *pool, r addressRequest) (a netip.Addr, reserved bool, err error)
	// put creates the record of an address. It returns store.ErrExists if another host has the
	// address.
	put(ctx context.Context, p *pool, a netip.Addr, r addressRequest, extra store.Batch) (rev uint64, err error)
	// release releases an address or, if that is zero, the pool with all its addresses. It
	// succeeds if there is nothing to release.
	release(ctx context.Context, p *pool, a netip.Addr, extra store.Batch) error
}

func (i *IPAM) authority(k space.Pool) authority {
	if k.Divided() {
		return dividedSpace{local{i}}
	}
	if k.Served() { // an addressServer calls the server before it takes a lock, and releases in the background
		return addressServer{local{i}}
	}
	return [places]authority{atDisk: local{i}, atCluster: sharedSpace{i}, atServer: dhcpServer{local{i}}}[placeOf(k)]
}

// local is the authority for pools of this host alone.
type local struct{ *IPAM }

func (d local) savePoolLocked(ctx context.Context, t *poolconfig.Config, extra store.Batch) error {
	return d.store.PutPool(ctx, t.Pool, t.Record(), extra)
}

func (d local) allocate(ctx context.Context, p *pool, r addressRequest) (netip.Addr, bool, error) {
	return d.pick(ctx, p, r)
}

func (d local) put(ctx context.Context, p *pool, a netip.Addr, r addressRequest, extra store.Batch) (uint64, error) {
	return d.store.PutAddress(ctx, p.Pool, a, r.kind, r.name, extra)
}

func (d local) release(ctx context.Context, p *pool, a netip.Addr, extra store.Batch) error {
	if a.IsValid() {
		return d.store.DeleteAddress(ctx, p.Pool, a, extra)
	}
	return d.store.DeletePool(ctx, p.Pool)
}
