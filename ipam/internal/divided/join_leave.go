package divided

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"time"

	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/options"
)

// Join adds this host to the hosts that divide the pool, or creates the space. It sets t to the options that they
// agreed on.
func (l *Ledger) Join(ctx context.Context, t *poolconfig.Config) error {
	o := &t.Options
	if o.Space == "" { // the engine has the network, and this host has lost its records: do not create a new space
		o = nil
	}
	c, err := l.synchronize(ctx, o)
	if err != nil {
		return err
	}
	return l.change(ctx, func(h *ledgerRecord) error {
		want, agreed := t.Options.Raw, h.Map.Config.Options
		differs := len(want) > 0 && !maps.Equal(want, agreed)
		if (h.Left || differs) && c.unused(h.Map, l.host) {
			h.Map, agreed, differs = h.Map.Agree(want, netip.Addr{}), want, false
		}
		if differs {
			return fmt.Errorf("it was created with %s, but here it has %s; set the same --ipam-opt on every host, or only on the first",
				options.Text(agreed), options.Text(want))
		}
		h.Left = false
		return t.Set(agreed, nil)
	})
}

// Leave notes that this host releases the pool. Its blocks go to another host soon, but single addresses are returned
// at once, so that the space is defragmented even if this host rejoins first.
func (l *Ledger) Leave(ctx context.Context) error {
	return l.change(ctx, func(h *ledgerRecord) error {
		h.Left, l.news = true, true
		// An unconfirmed record may list addresses that this host has since given to a third host.
		if l.confirmed && !l.keepsBlocksLocked() {
			h.Map = h.Map.Return(l.host, func(netip.Addr) bool { return false })
		}
		return nil
	})
}

// KeepBlocks makes this host keep its blocks for the time d, even if it leaves the pool. It can then rejoin with the
// same addresses while their former owner is unreachable. Other hosts can still request addresses from it.
func (l *Ledger) KeepBlocks(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keepUntil = time.Now().Add(d)
}

func (l *Ledger) keepsBlocksLocked() bool { return time.Now().Before(l.keepUntil) }
