package divided

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/ipam/internal/blocks"
)

// fairShare returns how many addresses of a range this host should own at least. Hosts that are off count too.
func (l *Ledger) fairShare(within netipx.IPRange) uint64 {
	reachable, missing, _ := l.in.Peers.Hosts() // the request for the addresses reports the error
	return blocks.FairShare(within, max(1+len(reachable)+len(missing), l.in.MinHosts))
}

// RestOfShare obtains what this host lacks of its fair share, inside sub if that is valid.
func (l *Ledger) RestOfShare(ctx context.Context, sub netip.Prefix) error {
	q := request{Sub: sub}
	within := l.requestedRange(q)
	share := l.fairShare(within)
	owned := l.Map().SizeIn(l.host, within)
	if owned >= share {
		return nil
	}
	q.Most = share - owned
	return l.obtain(ctx, q)
}

// spareOfGeneratedNamesLocked returns addresses to give away that are kept for a generated name, and for no other. Unless
// the request is for such addresses, this host keeps its share. The pool and the ledger are locked.
func (l *Ledger) spareOfGeneratedNamesLocked(h *ledgerRecord, q request, share uint64) (netipx.IPRange, bool) {
	within := l.requestedRange(q)
	most := q.Most
	if !q.Generated {
		owned := h.Map.SizeIn(l.host, within)
		surplus := owned - min(owned, share)
		most = min(most, surplus)
	}
	if most == 0 || len(h.Map.Blocks)+2 > manyBlocks { // a transfer can cut a block in three
		return netipx.IPRange{}, false
	}
	saved := l.savedHere()
	used := slices.DeleteFunc(l.usedLocked(h, !q.Bound), func(a netip.Addr) bool {
		return l.pool.BoundToGeneratedName(a) && l.pool.ReservedFor(a) == "" && !slices.Contains(saved, a)
	})
	return h.Map.Spare(l.host, within, used, most)
}

// topUp requests the rest of this host's fair share if it owns less than half of it, as a stored division may have it.
// It does so once in each process, because repeated requests would drain a host whose blocks are nearly full.
func (l *Ledger) topUp(ctx context.Context, reachable map[string]string) error {
	if l.toppedUp || !l.in.Has(l.key) || !l.knowsAll(reachable) {
		return nil
	}
	q := request{Sub: l.ipRange()}
	within := l.requestedRange(q)
	m := l.Map()
	share := l.fairShare(within)
	owned := m.SizeIn(l.host, within)
	if owned >= share/2 {
		return nil
	}
	q.Most = share - owned
	for id, name := range reachable {
		if m.SizeIn(id, within) < share+q.Most { // that host would fall below its own share
			continue
		}
		a, err := l.askHost(ctx, id, q)
		if err != nil {
			return fmt.Errorf("request this host's share of the addresses from host %s: %w", name, err)
		}
		l.toppedUp = a.Refused == "" || a.Refused == refusedFull
		return nil
	}
	return nil
}

// ipRange returns the --ip-range of this host's network, or zero.
func (l *Ledger) ipRange() netip.Prefix {
	unlock := l.lock()
	defer unlock()
	if l.pool == nil || len(l.pool.config.Ranges()) == 0 {
		return netip.Prefix{}
	}
	return l.pool.config.Ranges()[0]
}
