package kernel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/lan"
	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// Probe reports whether a device on a link's LAN uses an address or is probing for it. The link is a bridge, or the
// parent of macvlan or ipvlan networks. An address of this host on any link counts as taken. If no device replies,
// Probe takes about 300 ms, or longer if it has to wait for the rate limit.
//
// It does not find containers on the same parent on this host: the parent's frames never reach its sub-interfaces.
// On a link that is down, has no carrier or does not use ARP, it finds no device.
func (k *Kernel) Probe(ctx context.Context, link string, a netip.Addr) (holder datapath.MAC, taken bool, err error) {
	due, _ := ctx.Deadline()
	holder, taken, err = k.ProbeOnLAN(ctx, datapath.Probe{Link: link, Addr: a, Due: due})
	if errors.Is(err, datapath.ErrNotConnected) {
		return datapath.MAC{}, false, nil
	}
	return holder, taken, err
}

// FindIPv6Router asks a link for a router that offers a default route. Without one, it takes almost 4 s. On a link that is
// missing or not connected, it finds none.
func (k *Kernel) FindIPv6Router(ctx context.Context, link string) (router datapath.MAC, found bool, err error) {
	index, err := k.links.Index(link)
	if errors.Is(err, datapath.ErrAbsent) {
		return router, false, nil
	}
	if err != nil {
		return router, false, err
	}
	if connected, err := k.links.Connected(link); !connected || err != nil {
		return router, false, err
	}
	return lan.FindRouter(ctx, index, k.probeInterval)
}

// CarrierChanges returns how often the carrier of a link has come or gone, or 0 for a link that is missing.
func (k *Kernel) CarrierChanges(link string) int {
	l, _ := k.links.Get(link)
	return l.CarrierChanges
}

// ProbeOnLAN is [Kernel.Probe] with all its settings. If it cannot reach the LAN, the error is
// [datapath.ErrNotConnected].
func (k *Kernel) ProbeOnLAN(ctx context.Context, p datapath.Probe) (holder datapath.MAC, taken bool, err error) {
	p.Addr = p.Addr.Unmap().WithZone("")
	holder, taken, err = k.probe(ctx, p)
	if errors.Is(err, datapath.ErrAbsent) {
		err = fmt.Errorf("the link %w", err)
	}
	if err != nil {
		return datapath.MAC{}, false, fmt.Errorf("probe %s on %s: %w", p.Addr, p.Link, err)
	}
	return holder, taken, nil
}

func (k *Kernel) probe(ctx context.Context, p datapath.Probe) (holder datapath.MAC, taken bool, err error) {
	if !p.Addr.IsValid() {
		return holder, false, errors.New("not an address")
	}
	index, err := k.links.Index(p.Link)
	if err != nil {
		return holder, false, err
	}
	own, err := k.links.EveryAddress(ctx, 0)
	if err != nil {
		return holder, false, err
	}
	// The host does not receive its own probe.
	if holder, taken, err = k.ownAddress(ctx, own, p.Addr); taken || err != nil {
		return holder, taken, err
	}
	if yes, err := k.links.Connected(p.Link); !yes || err != nil {
		return holder, false, cmp.Or(err, datapath.ErrNotConnected)
	}
	return k.lanRate.Probe(ctx, index, p, k.probeInterval)
}

// ownAddress reports whether an address is in the list of the host's own, and returns the MAC address of its link.
func (k *Kernel) ownAddress(ctx context.Context, list []rtnl.Address, a netip.Addr) (datapath.MAC, bool, error) {
	for _, x := range list {
		if x.Addr() != a {
			continue
		}
		all, err := k.links.List(ctx)
		if err != nil {
			return datapath.MAC{}, false, fmt.Errorf("list links: %w", err)
		}
		for _, y := range all {
			if y.Index == x.Link {
				return y.MAC, true, nil
			}
		}
		return datapath.MAC{}, true, nil // the link is being deleted, and its address with it
	}
	return datapath.MAC{}, false, nil
}

// Heartbeat exchanges heartbeats until ctx ends.
func (k *Kernel) Heartbeat(ctx context.Context, h datapath.Heartbeat) error {
	return k.lan.Heartbeat(ctx, h, k.tunnelIndexes)
}

// tunnelIndexes returns the indexes of the links that exist.
func (k *Kernel) tunnelIndexes(names []string) (map[int]string, error) {
	list := map[int]string{}
	for _, name := range names {
		index, err := k.links.Index(name)
		switch {
		case errors.Is(err, datapath.ErrAbsent): // the tunnel is about to be recreated
		case err != nil:
			return nil, fmt.Errorf("heartbeat: %w", err)
		default:
			list[index] = name
		}
	}
	return list, nil
}

// SendUnfragmented sends a heartbeat message to one host, in an IP packet of size bytes that must not be fragmented. The
// host receives it through its [datapath.Heartbeat].
func (k *Kernel) SendUnfragmented(p datapath.TunnelPath, size int, message []byte) error {
	if err := lan.SendUnfragmented(p, size, message); err != nil {
		return fmt.Errorf("send %d bytes to %s: %w", size, p.To, err)
	}
	return nil
}

// LearnPath sets the path MTU to a host for some minutes. The kernel then sends ICMP errors to containers whose
// packets are too large.
func (k *Kernel) LearnPath(p datapath.TunnelPath, mtu int) error {
	if err := lan.LearnPath(p, mtu); err != nil {
		return fmt.Errorf("set the path MTU to %s to %d: %w", p.To, mtu, err)
	}
	return nil
}
