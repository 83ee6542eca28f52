// Package parentchange finds out what has become of a LAN network's parent since the network was created: it may have
// another name, be a port of a bridge or bond, or be in another subnet. It only queries the host's links.
package parentchange

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/parent"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// host looks up the host's links.
type host interface {
	Link(ctx context.Context, name string) (datapath.LinkFacts, bool, error)
	Addressed(ctx context.Context, in ...netip.Prefix) (map[string][]netip.Prefix, error)
}

// Locate returns the network's parent, or the link that has replaced it. The result has no Name if there is neither. A
// network that is in use stays on its parent as long as that is usable.
func Locate(ctx context.Context, h host, n record.Network, inUse bool) (datapath.LinkFacts, error) {
	current, exists, err := h.Link(ctx, n.Parent())
	if exists {
		current.Name = n.Parent() // the user may have given an alternative name
	}
	if err != nil || !onHostLink(n) {
		return current, err
	}
	usable := exists && current.Master == ""
	if usable && (inUse || n.Parent() == n.Options.Parent || onLAN(n, current.Addrs)) {
		return current, nil
	}
	list, err := successors(ctx, h, n, current.Master)
	if err != nil || len(list) != 1 {
		return current, err
	}
	return list[0], nil
}

// successors returns the links that have an address in the network's subnets, and are the parent's master, or have the
// name or the MAC address of the first parent. Neither proves the LAN alone: two LANs may have one subnet, and a card's
// VLANs share its MAC address. A routed network has other subnets than its LAN, so any address counts there.
func successors(ctx context.Context, h host, n record.Network, master string) (list []datapath.LinkFacts, err error) {
	var pools []netip.Prefix
	for _, s := range n.Subnets {
		pools = append(pools, s.Pool)
	}
	if routed(n) {
		pools = nil
	}
	addressed, err := h.Addressed(ctx, pools...)
	if err != nil {
		return nil, err
	}
	for name, addrs := range addressed {
		link, exists, err := h.Link(ctx, name)
		if err != nil {
			return nil, err
		}
		sameMAC := createdOn(n, link.MAC)
		if routed(n) {
			sameMAC = sameCard(n, n.Options.Parent, link)
		}
		related := name == master || name == n.Options.Parent || sameMAC
		if exists && related && onLAN(n, addrs) && parent.Usable(link, false) == nil {
			list = append(list, link)
		}
	}
	return list, nil
}

// createdOn reports whether the parent had this MAC address when the network was created. The record has its hash.
func createdOn(n record.Network, mac datapath.MAC) bool {
	trial := n
	trial.Identify(mac)
	return trial.OwnMAC == n.OwnMAC
}

// onHostLink reports whether the network's parent is a link that weft did not create.
func onHostLink(n record.Network) bool { return len(n.Parents) == 1 && n.Parents[0].Existing }

// routed reports whether the network is in one of ipvlan's layer 3 modes.
func routed(n record.Network) bool { return n.Options.SubMode == "l3" || n.Options.SubMode == "l3s" }

// onLAN reports whether a link with these addresses may be on the network's LAN.
func onLAN(n record.Network, addrs []netip.Prefix) bool {
	if routed(n) {
		return slices.ContainsFunc(addrs, func(p netip.Prefix) bool { return p.Addr().IsGlobalUnicast() })
	}
	return inSubnet(n, addrs)
}

func inSubnet(n record.Network, addrs []netip.Prefix) bool {
	return slices.ContainsFunc(addrs, func(p netip.Prefix) bool {
		_, ok := n.Subnet(p.Addr())
		return ok
	})
}

// Unusable says why the link that Locate returned takes no containers, and what to do. Both are "" if it takes them.
func Unusable(n record.Network, link datapath.LinkFacts) (cause, remedy string) {
	switch {
	case !onHostLink(n):
	case link.Name == "":
		cause = fmt.Sprintf("parent %s does not exist", n.Parent())
		remedy = fmt.Sprintf("plug in or create %s; if it was renamed, give it an address in the network's subnet, "+
			"or create the network again with another -o parent=", n.Parent())
		if routed(n) {
			remedy = restoreName(n.Parent())
		}
	case link.Master != "":
		cause = fmt.Sprintf("parent %s has become a port of %s", link.Name, link.Master)
		remedy = fmt.Sprintf("give %s an address in the LAN's subnet, or create the network again with -o parent=%[1]s", link.Master)
	}
	return cause, remedy
}

// routableIPv4 returns a link's IPv4 addresses, except those that DHCP clients take while they have no lease.
func routableIPv4(link datapath.LinkFacts) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(link.Addrs), func(p netip.Prefix) bool { return p.Addr().Is6() || p.Addr().IsLinkLocalUnicast() })
}

// InIPv4Subnet reports whether a link has an IPv4 address in the network's subnets.
func InIPv4Subnet(n record.Network, link datapath.LinkFacts) bool {
	return inSubnet(n, routableIPv4(link))
}

// Renumbered says that a parent, which once had an IPv4 address in the network's subnets, is now only in others, and what
// to do. Otherwise both are "".
func Renumbered(n record.Network, link datapath.LinkFacts) (cause, remedy string) {
	addrs := routableIPv4(link)
	if len(addrs) == 0 || inSubnet(n, addrs) {
		return "", ""
	}
	cause = fmt.Sprintf("parent %s has left the network's subnet, and now has %s", link.Name, addrs[0])
	remedy = fmt.Sprintf("if the LAN has changed too, create the network again with --subnet %s", addrs[0].Masked())
	return cause, remedy
}
