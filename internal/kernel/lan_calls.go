package kernel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/lan"
	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// Probe reports whether a device on a link's LAN uses an address or is probing for it. The link is a bridge, or the
// parent of macvlan or ipvlan networks. An address of this host on any link counts as taken. If no device replies,
// Probe takes about 300 ms.
//
// It does not find containers on the same parent on this host: the parent's frames never reach its sub-interfaces.
// On a link that is down, has no carrier or does not use ARP, it finds no device.
func (k *Kernel) Probe(ctx context.Context, link string, a netip.Addr) (holder datapath.MAC, taken bool, err error) {
	r, err := k.ProbeWithScan(ctx, link, a, nil)
	return r.Holder, r.Taken, err
}

// ProbeWithScan is like Probe, and meanwhile scans the addresses that next returns, unless next is nil. For some seconds,
// it then needs only milliseconds for each of them that no device has claimed.
func (k *Kernel) ProbeWithScan(ctx context.Context, link string, a netip.Addr, next datapath.ScanTargets) (datapath.ProbeResult, error) {
	a = a.Unmap().WithZone("")
	r, err := k.probe(ctx, link, a, next)
	if errors.Is(err, datapath.ErrAbsent) {
		err = fmt.Errorf("the link %w", err)
	}
	if err != nil {
		return datapath.ProbeResult{}, fmt.Errorf("probe %s on %s: %w", a, link, err)
	}
	return r, nil
}

func (k *Kernel) probe(ctx context.Context, link string, a netip.Addr, next datapath.ScanTargets) (r datapath.ProbeResult, err error) {
	if !a.IsValid() {
		return r, errors.New("not an address")
	}
	index, err := k.links.Index(link)
	if err != nil {
		return r, err
	}
	own, err := k.links.EveryAddress(ctx, 0)
	if err != nil {
		return r, err
	}
	// The host does not receive its own probe.
	if r.Holder, r.Taken, err = k.ownAddress(ctx, own, a); r.Taken || err != nil {
		return r, err
	}
	if yes, err := k.links.Connected(link); !yes || err != nil {
		return r, err
	}
	if next == nil {
		r.Holder, r.Taken, err = lan.Probe(ctx, index, a, k.probeInterval)
		return r, err
	}
	l, err := k.links.At(index)
	if err != nil {
		return r, err
	}
	on := lan.Link{Index: index, CarrierChanges: l.CarrierChanges, Source: scanSource(own, index, a)}
	return k.scanner.Probe(ctx, on, a, k.probeInterval, next)
}

// scanSource returns an address of the host on a link to which a device with the address a can reply, or the zero Addr.
func scanSource(own []rtnl.Address, index int, a netip.Addr) netip.Addr {
	for _, x := range own {
		linkLocal := a.Is6() && x.Addr().Is6() && x.Addr().IsLinkLocalUnicast()
		if x.Link == index && x.Flags&unix.IFA_F_TENTATIVE == 0 && (linkLocal || x.Contains(a)) {
			return x.Addr()
		}
	}
	return netip.Addr{}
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

// Announce tells the devices on a link, and this host itself, that one of them has an address. It
// sends one unsolicited frame: an ARP announcement (RFC 5227, section 3) or an unsolicited
// neighbor advertisement (RFC 4861, section 7.2.6). Devices that have another MAC address for it
// correct their entry. The zero MAC means that of the link. Announce returns at once, and does not
// repeat a lost frame.
//
// On a bridge with a VXLAN port, it reaches only the containers of this host: the bridge does not
// send announcements through ports that suppress neighbor requests. Other hosts announce to their
// own containers.
func (k *Kernel) Announce(link string, a netip.Addr, mac datapath.MAC) error {
	own, err := k.links.Get(link)
	if err != nil {
		return fmt.Errorf("announce %s on %s: %w", a, link, err)
	}
	if mac == (datapath.MAC{}) {
		mac = own.MAC
	}
	if err := k.lan.Announce(own.Index, a, mac); err != nil {
		return fmt.Errorf("announce %s on %s: %w", a, link, err)
	}
	if err := k.neigh.UpdateNeighbor(own.Index, a, mac); err != nil {
		return fmt.Errorf("announce %s on %s to the host: %w", a, link, err)
	}
	return nil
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
