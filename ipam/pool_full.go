package ipam

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/ipam/internal/divided"
	"github.com/weftnet/weft/ipam/options"
)

// fullErrorLocked returns an error that says how many addresses are in use, and where; p.mu is held.
func (p *pool) fullErrorLocked(r addressRequest) error {
	if r.blocks != nil {
		bound := ""
		if p.hasBoundAddressLocked(r) {
			bound = ", and others kept for containers until `weft address forget NAME`"
		}
		return fmt.Errorf("%w in the blocks of pool %s that this host has (%d in use%s)", divided.ErrNoneLeft, p.Prefix, p.Len(), bound)
	}
	pinned := ""
	if len(r.pinned) > 0 {
		pinned = "; a pinned address stays taken until `weft address forget ADDRESS`"
		r.pinned = nil // they are not on other hosts
	}
	remote, leased := p.Skipped(r.search()), p.DHCP() != "" // for a DHCP pool, it is the fallback range that is full
	if id := r.id; id.Sub.IsValid() {
		where := ""
		if remote > 0 {
			where = fmt.Sprintf(", %d of them on other hosts", remote)
		}
		larger := "set --ip, or create the network with a larger --ip-range"
		if leased {
			larger = "or create the network with a larger " + options.Fallback
		}
		return fmt.Errorf("no free address left in %s of pool %s: all %s are in use%s; remove a container, %s%s",
			id.RangeText(), p.Prefix, id.AutoSize(), where, larger, pinned)
	}
	also := ""
	if remote > 0 {
		also = fmt.Sprintf(", and %d on other hosts", remote)
	}
	if n := len(p.Reservations()); n > 0 {
		also += fmt.Sprintf(", and %d are reserved", n)
	}
	larger := ", or create the network with a larger --subnet"
	if leased { // the LAN determines the subnet, so the user cannot enlarge it
		larger = ""
	}
	return fmt.Errorf("no free address left in pool %s: %d of %s are in use%s; remove a container%s%s", p.Prefix, p.Len(), p.Size(), also, larger, pinned)
}

// hasBoundAddressLocked reports whether an address that the request could otherwise get is bound to a name; p.mu is held.
func (p *pool) hasBoundAddressLocked(r addressRequest) bool {
	bound := slices.Collect(maps.Keys(r.boundToOthers))
	for _, b := range p.Bindings() {
		bound = append(bound, b.Address)
	}
	r.boundToOthers = nil
	s := r.search()
	within := netipx.IPRangeFrom(s.First, s.Last)
	return slices.ContainsFunc(bound, func(a netip.Addr) bool { return within.Contains(a) && !p.Taken(a) && !s.Skip(a) })
}

// makeRoom frees an unused address of a full pool, and reports whether the caller should search again. It sets searched
// once it has looked for stranded addresses and found none.
func (i *IPAM) makeRoom(ctx context.Context, p *pool, r addressRequest, searched *bool) (again bool, err error) {
	lost := func(netip.Addr) bool { return true } // a swarm's leader does not know the endpoints
	if !p.Global() {
		lost = i.noEndpoint(p)
	}
	p.mu.Lock()
	old, b := p.pickUnconfirmedLocked(r.id, lost)
	p.mu.Unlock()
	if b != nil {
		return true, i.free(ctx, p, old, b)
	}
	if *searched {
		return false, nil
	}
	freed, _ := i.freeStranded(ctx, p, &r) // an error is treated as if nothing was freed
	*searched = len(freed) == 0            // another request may take the freed address first
	return true, nil
}
