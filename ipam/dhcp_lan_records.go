package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/ipam/internal/dhcprules"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// lanRecords is the input of the DHCP rules for one request, with what it takes to carry their steps out.
type lanRecords struct {
	dhcprules.Records
	idle    []idleLease
	denials map[netip.Addr]error // for each address that the request cannot have, the reason
}

// poolsBeside returns the pools that lease from the same servers as p, and p itself.
func (i *IPAM) poolsBeside(p *pool) []*pool {
	return i.poolsWhere(func(k space.Pool) bool {
		return k.DHCP() != "" && k.Prefix.Overlaps(p.Prefix) && i.dhcp.SameLink(k.DHCP(), p.DHCP())
	})
}

// readLAN reads the records of all networks on a request's LAN.
func (i *IPAM) readLAN(ctx context.Context, q *leaseRequest) lanRecords {
	p := q.pool
	lan := lanRecords{idle: i.idleLeasesBeside(ctx, p, q.rules.Client), denials: map[netip.Addr]error{}}
	lan.Idle = rulesOf(lan.idle)
	lan.Static = q.static
	lan.InUse = map[netip.Addr]bool{}
	lan.OfOthers = map[netip.Addr]bool{}
	for _, other := range i.poolsBeside(p) {
		lan.addHolders(other, q)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	lan.Fallback = p.Options.FallbackRange(p.Prefix)
	lan.FallbackRefuses = p.Options.Raw[options.Fallback] == "refuse"
	switch {
	case errors.Is(q.failure, errMaybeIgnored):
		lan.Outage = dhcprules.PossibleOutage
	case q.failure != nil:
		lan.Outage = dhcprules.KnownOutage
	}
	return lan
}

// addHolders adds the addresses that other containers have in a pool: by reservation, by pin, or because they run.
func (lan *lanRecords) addHolders(p *pool, q *leaseRequest) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for owner, r := range p.Reservations() {
		mayBeOwner := q.name == "" && r.Addr == q.want && p == q.pool
		if owner != q.name && r.Addr != q.rules.Reserved && !mayBeOwner {
			lan.OfOthers[r.Addr] = true
			lan.denials[r.Addr] = p.reservedError(r.Addr, owner)
		}
	}
	for a, pin := range p.pins.In(p.Pool) {
		// A pin's name counts once Docker has sent it: before Docker 29, the container may have been renamed unseen.
		otherName := q.name != "" && q.name != pin.Name && p.At(a).Name == pin.Name
		if a != q.rules.Fixed() || otherName {
			lan.OfOthers[a] = true
			lan.denials[a] = fmt.Errorf("address %s of pool %s is pinned for %s; choose another, or run `weft address forget %[1]s`", a, p.Prefix, pin.Name)
		}
	}
	// A static address has no lease. The request's own pool refuses it when it is assigned.
	if a := q.rules.Fixed(); p != q.pool && p.Prefix.Contains(a) && p.Taken(a) && p.leases.At(a) == nil && p.busy[a] == nil {
		lan.InUse[a] = true
		lan.denials[a] = fmt.Errorf("address %s of pool %s is in use in another network on %s; choose another", a, p.Prefix, p.DHCP())
	}
	for _, l := range p.leases.All() {
		if a := l.Lease.Address.Addr(); p.busy[a] == nil && !lan.OfOthers[a] { // a busy address may be about to be free
			lan.InUse[a] = true
			lan.denials[a] = inUseError{p.Prefix, l.Record}
		}
	}
}

// inUseError says that a running container has leased the requested address.
type inUseError struct {
	pool  netip.Prefix
	lease leases.Record
}

func (e inUseError) Error() string {
	return fmt.Sprintf("address %s of pool %s: %s has it; choose another, or remove that container first", e.lease.Lease.Address.Addr(), e.pool, e.lease.Who())
}

// idleAmong returns the idle leases that a step names.
func (lan lanRecords) idleAmong(named []dhcprules.IdleLease) []idleLease {
	return slices.DeleteFunc(slices.Clone(lan.idle), func(l idleLease) bool { return !slices.Contains(named, l.IdleLease) })
}
