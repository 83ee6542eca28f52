package kernel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/lan"
)

// errObsolete means that an announcement has become wrong while it waited.
var errObsolete = errors.New("the address is no longer the container's alone")

// Announce tells the devices on a link, and this host itself, that one of them has an address. It
// sends one unsolicited frame: an ARP announcement (RFC 5227, section 3) or an unsolicited
// neighbor advertisement (RFC 4861, section 7.2.6). Devices that have another MAC address for it
// correct their entry. The zero MAC means that of the link. Announce returns at once, and does not
// repeat a lost frame. It has no rate limit: a link that leads to a switch needs [Kernel.AnnounceOnLAN].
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
	if err := k.lan.Announce(own.Index, a, mac, datapath.MAC{}); err != nil {
		return fmt.Errorf("announce %s on %s: %w", a, link, err)
	}
	if err := k.neigh.UpdateNeighbor(own.Index, a, mac); err != nil {
		return fmt.Errorf("announce %s on %s to the host: %w", a, link, err)
	}
	return nil
}

// StartingOnLAN tells the rate limit that a container with an address is about to start. It reports whether the first
// announcement is due now.
func (k *Kernel) StartingOnLAN(a netip.Addr, s datapath.Start) (announceNow bool) {
	return k.lanRate.Starting(a, s)
}

// AnnounceOnLAN is like [Kernel.Announce], but waits until the rate limit allows each frame, and signs it with the
// MAC address of the link.
func (k *Kernel) AnnounceOnLAN(ctx context.Context, x datapath.Announcement) error {
	if err := k.announceOnLAN(ctx, x); err != nil {
		return fmt.Errorf("announce %s on %s: %w", x.Addrs, x.Link, err)
	}
	return nil
}

func (k *Kernel) announceOnLAN(ctx context.Context, x datapath.Announcement) error {
	link, err := k.links.Get(x.Link)
	if err != nil {
		return err
	}
	if x.MAC == (datapath.MAC{}) {
		x.MAC = link.MAC
	}
	for _, a := range x.Addrs {
		if err := k.updateOwnNeighbors(link.Index, a.Addr(), x.MAC); err != nil {
			return err
		}
	}
	send := func(index int) error { return k.sendAnnouncements(ctx, index, x, lan.Signature(link.MAC, x.Unchecked)) }
	if x.Macvlan == "" {
		return send(link.Index)
	}
	if err := k.sysctl.SendOnly("macvlan", x.Macvlan, new(datapath.Done)); err != nil {
		return err
	}
	return k.links.WhileUp(x.Macvlan, send)
}

// updateOwnNeighbors corrects the host's entries for an address on a link, and on a macvlan of that link through which
// the host routes the address. Neither receives what the link sends.
func (k *Kernel) updateOwnNeighbors(index int, a netip.Addr, mac datapath.MAC) error {
	if shim, ok := k.links.ShimTo(a, index); ok {
		if err := k.neigh.UpdateNeighbor(shim, a, mac); err != nil {
			return err
		}
	}
	return k.neigh.UpdateNeighbor(index, a, mac)
}

func (k *Kernel) sendAnnouncements(ctx context.Context, index int, x datapath.Announcement, host datapath.MAC) error {
	for _, a := range x.Addrs {
		err := k.lanRate.Announce(ctx, a.Addr(), x.Urgent, func() error {
			if x.Obsolete != nil && x.Obsolete() {
				return errObsolete
			}
			return k.lan.Announce(index, a.Addr(), x.MAC, host)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
