package kernel

import (
	"context"
	"errors"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/netdev"
	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// SetHostAccess makes the neighbor proxy and the redirects of a host sub-interface match x. Without addresses, or if
// the link or its parent is missing, it removes them. The proxy ends with the Kernel; the redirects stay.
// It also repairs the source filter of the link.
func (k *Kernel) SetHostAccess(ctx context.Context, x datapath.HostAccess) error {
	link, err := k.links.Get(x.Link)
	if err == nil && x.Parent != "" {
		_, err = k.links.Index(x.Parent)
	}
	if errors.Is(err, datapath.ErrAbsent) {
		x = datapath.HostAccess{Link: x.Link}
	} else if err != nil {
		return err
	}
	ignored, err := k.sysctl.ARPNeedsSubnet(x.Link)
	if err != nil {
		return err
	}
	if ignored {
		x.OnLink = slices.Concat(x.Own, x.OnLink)
	}
	if !k.WritesPackets() {
		x.OffLink = nil
		x.MDNSSources = nil
	}
	return errors.Join(k.neighborProxies.Set(x, link.Index, link.MAC), k.setHostRedirects(ctx, x, link), k.filterSource(ctx, link))
}

// setHostRedirects changes the chain on the parent. The firewall passes the host's mDNS responses only while that chain
// keeps them off the LAN.
func (k *Kernel) setHostRedirects(ctx context.Context, x datapath.HostAccess, link rtnl.Link) error {
	if len(x.MDNSSources) == 0 { // The firewall closes before the filter goes.
		if err := k.firewall.SetMDNSFiltered(ctx, x.Link, false); err != nil {
			return err
		}
	}
	filtered, err := k.hostRedirects.Set(ctx, x, link.Index, link.MAC)
	return errors.Join(err, k.firewall.SetMDNSFiltered(ctx, x.Link, filtered))
}

// filterSource keeps the MAC address of a host sub-interface off the LAN.
func (k *Kernel) filterSource(ctx context.Context, link rtnl.Link) error {
	card, err := k.links.MacvlanCard(link)
	if errors.Is(err, datapath.ErrAbsent) {
		return nil
	}
	if err != nil {
		return err
	}
	return k.sourceFilters.Ensure(ctx, netdev.SourceFilter{Link: link.Name, Card: card.Name, MAC: link.MAC})
}

// PruneHostAccess removes the redirects and source filters of host sub-interfaces that no longer exist.
func (k *Kernel) PruneHostAccess(ctx context.Context) error {
	for _, link := range k.firewall.MDNSFiltered() {
		present, err := k.Present(link)
		if err == nil && !present {
			err = k.firewall.SetMDNSFiltered(ctx, link, false)
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(k.hostRedirects.Prune(ctx, k.Present), k.sourceFilters.Prune(ctx, k.Present))
}

// updateOnLinkRule keeps the FORWARD rule for on-link devices while a network has host access.
//
// Docker sets the policy of FORWARD to DROP. While it is DROP, the rule accepts the tag of on-link devices at the end
// of that chain. When the host appends a rule that may drop, weft moves its own rule below it: at the kernel's
// notification, or with iptables-legacy within 30 seconds.
func (k *Kernel) updateOnLinkRule(ctx context.Context) {
	k.hook.SetOnLinkRule(ctx, k.firewall.HasHostAccess)
}

func isHostSubInterface(e datapath.Element) bool { return e.Set == datapath.SetOwn }
