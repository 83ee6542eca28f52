package ipam

import (
	"context"
	"net"
	"net/netip"

	"github.com/weftnet/weft/ipam/history"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// historyKey returns an address of the pool as the history identifies it.
func (p *pool) historyKey(a netip.Addr) history.Address {
	return history.Address{Space: p.Space, Pool: p.Prefix, Address: a}
}

// Assigned notes the endpoint that has an address, and its MAC address unless that is zero. lan is
// the link of the network's LAN, if it is on one.
func (i *IPAM) Assigned(lan string, prefix netip.Prefix, a netip.Addr, endpoint string, mac options.MAC) {
	var keys []history.Address
	for _, p := range i.poolsOnLAN(lan, prefix) {
		keys = append(keys, p.historyKey(a))
		p.mu.Lock()
		p.Own(a)
		if l := p.leases.At(a); l != nil && a.Is6() && mac != (options.MAC{}) {
			l.Identity.MAC = mac // the container uses the MAC address of its IPv4 lease
		}
		p.mu.Unlock()
	}
	text := ""
	if mac != (options.MAC{}) {
		text = net.HardwareAddr(mac[:]).String()
	}
	i.history.Assigned(keys, endpoint, text)
	if s := i.PrefetchPool(prefix, a); s != nil {
		s.Changed() // the address's labels may have arrived before the endpoint existed
	}
}

// History returns which containers had which addresses, the earliest first.
func (i *IPAM) History(ctx context.Context, q history.Query) ([]history.Tenure, error) {
	if err := i.ready(); err != nil {
		return nil, err
	}
	return i.history.Find(ctx, q)
}

// writeHistory writes the history until ctx ends.
func (i *IPAM) writeHistory(ctx context.Context) error {
	return i.history.Run(ctx, func(ctx context.Context) {
		if err := i.sweepHistory(ctx); err != nil && ctx.Err() == nil {
			i.log.WithError(err).Debug("deleting old history failed")
		}
	})
}

func (i *IPAM) sweepHistory(ctx context.Context) error {
	return i.history.Sweep(ctx, i.now(), i.has)
}

// has reports whether a container of this host has an address, as far as known.
func (i *IPAM) has(a history.Address) bool {
	k := space.Pool{Space: a.Space, Prefix: a.Pool}
	if k.Shared() && (!i.known.Load() || !i.readable(k.SpaceName())) {
		return true
	}
	p := i.pool(k)
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.Taken(a.Address) && !p.heldRemotelyLocked(a.Address) || p.busy[a.Address] != nil
}
