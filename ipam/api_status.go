package ipam

import (
	"cmp"
	"context"
	"slices"

	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// Status is the pool section of weft status. Its JSON form is stable.
type Status struct {
	Pools []poolstatus.Pool `json:"pools"`
	// DHCP counts what happened to the leases of all pools, also of those that are gone.
	DHCP leases.Counts `json:"dhcp"`
	// Unreleased lists the removed networks that could not be released at their address server yet, with the reasons.
	Unreleased []string `json:"unreleased,omitempty"`
	// SavedBindings has the addresses that names had in removed networks.
	SavedBindings []poolstatus.SavedBinding `json:"keptNames,omitempty"`
	// Pins has the addresses of `weft address pin`.
	Pins []poolstatus.Pin `json:"pins,omitempty"`
	// IdleLeases has the addresses that DHCP servers hold for stopped or removed containers.
	IdleLeases []poolstatus.IdleLease `json:"idleLeases,omitempty"`
	// StaticRanges has the addresses of `weft address static`.
	StaticRanges []poolstatus.StaticRange `json:"staticRanges,omitempty"`
	// DisplacedNames has the names whose address the user has given to another container.
	DisplacedNames []poolstatus.DisplacedName `json:"displacedNames,omitempty"`
}

// Status returns the pools in order of space and address.
func (i *IPAM) Status(ctx context.Context) Status {
	pools := i.poolsWhere(every)
	slices.SortFunc(pools, func(a, b *pool) int {
		return cmp.Or(-cmp.Compare(a.Space, b.Space), a.Prefix.Addr().Compare(b.Prefix.Addr()), a.Prefix.Bits()-b.Prefix.Bits())
	})
	s := Status{Pools: []poolstatus.Pool{}, DHCP: i.dhcp.Total(), Unreleased: i.prefetch.Unreleased()}
	s.SavedBindings = i.savedBindingsStatus()
	s.Pins = i.pinsStatus()
	s.IdleLeases = i.idleLeasesStatus()
	s.StaticRanges = i.staticStatus()
	s.DisplacedNames = i.displacedStatus()
	for _, p := range pools {
		var what, remedy string
		previousOnly := false
		if p.blocks != nil {
			what, remedy = p.blocks.Warning()
			previousOnly = p.blocks.AwaitsConfirmation() && !i.servesOnlyOverlays(p)
		}
		p.mu.Lock()
		lost := p.Expire(i.now())
		st := poolstatus.Of(&p.Config, p.Allocator, p.claims, p.leases)
		if p.blocks != nil {
			st.Blocks, st.Free = p.blocks.Report(p.Allocator)
			st.OtherBlocks = p.blocks.OtherBlocks()
			st.PreviousOnly = previousOnly
		}
		st.Changes = p.addressChangesLocked()
		if what != "" {
			st.Warning, st.Remedy = what, remedy
		}
		p.mu.Unlock()
		i.forgetNames(ctx, p, lost)
		if p.prefetched != nil {
			st.Server = p.prefetched.Status()
			if a := p.prefetched.Settings().Gateway; a.IsValid() && st.Gateway == "" { // the engine may never have requested the server's gateway
				st.Gateway = a.String()
				if assignable(p.Pool, a) {
					st.Used++
				}
			}
		}
		st.Stranded = i.stranded(p)
		s.Pools = append(s.Pools, st)
	}
	return s
}
