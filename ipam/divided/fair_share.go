package divided

import (
	"context"
	"fmt"
	"net/netip"

	"go4.org/netipx"

	"github.com/weftnet/weft/ipam/blocks"
)

// fairShare returns how many addresses of a range this host should own at least. Hosts that are off count too.
func (l *Ledger) fairShare(within netipx.IPRange) uint64 {
	reachable, missing, _ := l.in.Peers.Hosts() // the request for the addresses reports the error
	return blocks.FairShare(within, max(1+len(reachable)+len(missing), l.in.MinHosts))
}

// topUp requests the rest of this host's fair share if it owns less than half of it, as in a network of an earlier
// release. It does so once in each process, because repeated requests would drain a host whose blocks are nearly full.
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
	if l.pool == nil || len(l.pool.terms.Ranges()) == 0 {
		return netip.Prefix{}
	}
	return l.pool.terms.Ranges()[0]
}
