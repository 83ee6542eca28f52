package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/divided"
)

// The engine tries each start only once, so a host that boots first cannot wait until another host confirms its blocks.
// Until then, it assigns the addresses that its containers had before. On an overlay, it also assigns new ones from its
// own blocks: if another host owns one by now, the timestamps of the endpoints keep the traffic with that host.
//
// Upstream: Docker 29.6.0: daemon/daemon.go, restore.

// previousAddresses limits a request to some addresses of this host's blocks.
type previousAddresses struct {
	ledger *divided.Ledger
	sorted []netip.Addr
}

func (p previousAddresses) Owns(a netip.Addr) bool {
	return slices.Contains(p.sorted, a) && p.ledger.Owns(a)
}

func (p previousAddresses) Assigns(a netip.Addr, _ allocator.Kind) bool { return p.Owns(a) }

func (p previousAddresses) After(a netip.Addr) netip.Addr {
	if n := slices.IndexFunc(p.sorted, a.Less); n >= 0 {
		return p.sorted[n]
	}
	return netip.Addr{}
}

// previousLocked returns the addresses that the container of a request may have had on this host; p.mu is held. Before
// Docker 29, and once the time of the option keep has passed, no name tells which of the released ones that was.
//
// Upstream: Docker 20.10.24, 28.5.2 (not 29.0.0): libnetwork/network.go, createEndpoint; moby/moby#50586.
func (p *pool) previousLocked(r addressRequest) []netip.Addr {
	released := p.RecentlyReleased()
	if a := r.want; a.IsValid() {
		if a == r.former || p.At(a).Name != "" || p.ReservedFor(a) != "" || slices.Contains(released, a) {
			return []netip.Addr{a}
		}
		return nil
	}
	if a, _, second := p.AddressFor(p.bindingNameLocked(r)); !second && p.blocks.Owns(a) {
		return []netip.Addr{a}
	}
	return released
}

// allocatePrevious assigns a container's previous address if the blocks cannot be compared with other hosts now. If ok
// is false, the request has to wait for that comparison.
func (d dividedSpace) allocatePrevious(ctx context.Context, p *pool, r addressRequest) (a netip.Addr, reserved, ok bool) {
	if r.kind == allocator.Gateway || !p.blocks.ComparisonDue() {
		return a, false, false
	}
	p.mu.Lock()
	expired := p.Expire(d.now())
	previous := p.previousLocked(r)
	p.mu.Unlock()
	d.forgetNames(ctx, p, expired)
	if len(previous) == 0 || p.blocks.TryCompare(ctx) {
		return a, false, false
	}
	r.blocks = previousAddresses{p.blocks, previous}
	a, reserved, err := d.pick(ctx, p, r)
	return a, reserved, err == nil
}

// servesOnlyOverlays reports whether a pool is known to serve overlays and nothing else. If several pools have the
// subnet, it is unknown which one is the overlay's. It calls the driver, so p.mu must not be held.
func (i *IPAM) servesOnlyOverlays(p *pool) bool {
	if len(i.poolsWithSubnet(p.Tenant(), p.Prefix)) != 1 {
		return false
	}
	return i.driver.OnlyOverlays(p.Tenant(), p.Prefix)
}

// compareBlocks compares the blocks with other hosts. provisional means that none has confirmed them, as err says, and
// that the request may use this host's blocks all the same.
func (d dividedSpace) compareBlocks(ctx context.Context, p *pool, r addressRequest) (provisional bool, err error) {
	if r.kind == allocator.Gateway || !p.blocks.AwaitsConfirmation() || !d.servesOnlyOverlays(p) {
		return false, p.blocks.Compare(ctx)
	}
	ctx, cancel := withResponseMargin(ctx) // leave time to record the address
	defer cancel()
	err = p.blocks.Compare(ctx)
	return divided.Unanswered(err), err
}

// allocateUnconfirmed assigns an address of blocks that no other host has confirmed, for the reason in unanswered. It
// requests no blocks, and takes no address that a container of this host expects back. It knows the saved bindings of
// another host only if that host has sent them since the start.
func (d dividedSpace) allocateUnconfirmed(ctx context.Context, p *pool, r addressRequest, unanswered error) (netip.Addr, bool, error) {
	r.peersMayHaveFree = func() bool { return true }
	a, reserved, err := d.pick(ctx, p, r)
	if errors.Is(err, divided.ErrNoneLeft) || errors.As(err, new(*divided.NotOwnedError)) {
		err = fmt.Errorf("%w; %w", err, unanswered)
	}
	return a, reserved, err
}

// Ownership says whether an assigned address of a divided space is still this host's. newOwner is the name of the host
// that owns it instead. unconfirmed means that this is unknown, because no other host has confirmed the blocks since
// the boot, or the owner has not answered. lan is the link of the network's LAN, if it is on one.
func (i *IPAM) Ownership(lan string, subnet netip.Prefix, a netip.Addr) (newOwner string, unconfirmed bool) {
	p := i.assigningPool(lan, subnet, a)
	if p == nil || p.blocks == nil {
		return "", false
	}
	if i.divided.Auxiliary(p.Pool, a) { // the pool only sets it aside, so the container has it from elsewhere
		return "", false
	}
	return p.blocks.Ownership(a)
}
