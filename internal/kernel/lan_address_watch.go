package kernel

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/lan"
)

// ownMACsTime is how long a list of the host's MAC addresses is used. A flood of frames must not cause one of dumps.
const ownMACsTime = time.Second

// ownMACs caches the MAC addresses of the host's links.
type ownMACs struct {
	mu   sync.Mutex
	set  map[datapath.MAC]bool
	read time.Time
}

// WatchOnLAN makes the links the ones on which claims of addresses are reported. It skips a link that is missing.
// ctx must last as long as the watch.
func (k *Kernel) WatchOnLAN(ctx context.Context, links map[string]datapath.WatchedLink, report func(datapath.Claim)) error {
	var present []lan.WatchedLink
	for name, l := range links {
		index, err := k.links.Index(name)
		if errors.Is(err, datapath.ErrAbsent) {
			continue
		}
		if err != nil {
			return err
		}
		present = append(present, lan.WatchedLink{WatchedLink: l, Name: name, Index: index})
	}
	return k.addressWatches.Set(present, func(c datapath.Claim) {
		c.Reflected = k.isOwnMAC(ctx, c.Host) || k.isOwnMAC(ctx, c.MAC)
		report(c)
	})
}

// isOwnMAC reports whether a link of the host has a MAC address. A bond may send with that of any of its cards.
func (k *Kernel) isOwnMAC(ctx context.Context, mac datapath.MAC) bool {
	if mac == (datapath.MAC{}) {
		return false
	}
	own := &k.ownMACs
	own.mu.Lock()
	defer own.mu.Unlock()
	if time.Since(own.read) > ownMACsTime {
		if all, err := k.links.List(ctx); err == nil {
			own.set = map[datapath.MAC]bool{}
			for _, l := range all {
				own.set[l.MAC] = true
			}
		}
		own.read = time.Now()
	}
	return own.set[mac]
}

// Mute keeps the frames of a container off its LAN, until [Kernel.PruneMutes] lets it back.
func (k *Kernel) Mute(ctx context.Context, m datapath.Mute) error {
	if m.Parent != "" {
		card, err := k.links.Get(m.Parent)
		if err == nil && card.Kind == "macvlan" { // Its own macvlans send through the card below it.
			card, err = k.links.MacvlanCard(card)
		}
		if err != nil {
			return err
		}
		m.Parent = card.Name
	}
	return k.returns.Mutes().Ensure(ctx, m)
}

// PruneMutes calls keep with the name of each mute, and ends those that it rejects.
func (k *Kernel) PruneMutes(ctx context.Context, keep func(name string) bool) error {
	return k.returns.Mutes().Prune(ctx, keep)
}
