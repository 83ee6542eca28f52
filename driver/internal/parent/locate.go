package parent

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
)

// HostLinks looks up the host's links. Links may omit their addresses.
type HostLinks struct {
	Link  func(ctx context.Context, name string) (datapath.LinkFacts, bool, error)
	Links func() ([]datapath.LinkFacts, error)
}

// Location says where a network's parent is now.
type Location struct {
	// Link is the parent. It has no Name if it is missing, or if weft has yet to create it.
	Link datapath.LinkFacts
	// Lowest is the name for the first of the record's Parents, or "" if that link is missing.
	Lowest string
	// NameTaken is set if the parent is missing, and the record's name leads to another link.
	NameTaken bool
	// Cause says why the network takes no containers, and Remedy what to do. Both are "" if it takes them.
	Cause, Remedy string
}

// Err returns Cause and Remedy as an error, or nil.
func (at Location) Err() error {
	if at.Cause == "" {
		return nil
	}
	return fmt.Errorf("%s; %s", at.Cause, at.Remedy)
}

// OnOwnVLAN reports whether the network's parent is a VLAN interface that weft created.
func OnOwnVLAN(n record.Network) bool { return len(n.Parents) > 1 }

// Locate finds a network's parent by its stored identity, which may be zero. inUse means that the network has endpoints.
func Locate(ctx context.Context, h HostLinks, n record.Network, stored Identity, inUse bool) (Location, error) {
	if !n.Parents[0].Existing {
		dummy, _, err := h.Link(ctx, n.Parent())
		return Location{Link: dummy, Lowest: n.Parent()}, err
	}
	id, err := identityOf(ctx, h, n, stored)
	if err != nil {
		return Location{}, err
	}
	link, name, err := id.find(ctx, h)
	if err != nil {
		return Location{}, err
	}
	link.Name = name
	if OnOwnVLAN(n) {
		return onTrunk(ctx, h, n, link)
	}
	if link, err = masterOf(ctx, h, n, link); err != nil {
		return Location{}, err
	}
	if id.Name != n.Parent() && link.Name != n.Parent() {
		if link, err = leaveMaster(ctx, h, n, link, inUse); err != nil {
			return Location{}, err
		}
	}
	if link.Name == "" {
		return missing(ctx, h, n.Parent())
	}
	at := Location{Link: link, Lowest: link.Name}
	if link.Master != "" {
		at.Cause = fmt.Sprintf("parent %s has become a port of %s", link.Name, link.Master)
		at.Remedy = fmt.Sprintf("give %s an address in the LAN's subnet, or create the network again with -o parent=%[1]s", link.Master)
	}
	return at, nil
}

// onTrunk locates a VLAN interface that weft creates. A trunk that has joined a bridge remains the trunk: Linux gives its
// tagged frames to its VLAN interfaces first.
func onTrunk(ctx context.Context, h HostLinks, n record.Network, trunk datapath.LinkFacts) (Location, error) {
	if trunk.Name == "" {
		return missing(ctx, h, n.Parents[0].Name)
	}
	vlan, exists, err := h.Link(ctx, n.Parent())
	at := Location{Link: vlan, Lowest: trunk.Name}
	if !exists && !trunk.Up { // Linux sets up no VLAN interface on such a link.
		at.Cause = fmt.Sprintf("parent %s is down", trunk.Name)
		at.Remedy = fmt.Sprintf("ip link set %s up", trunk.Name)
	}
	return at, err
}

// masterOf returns the highest bridge or bond above a link if the network can use that, and else the link.
func masterOf(ctx context.Context, h HostLinks, n record.Network, link datapath.LinkFacts) (top datapath.LinkFacts, err error) {
	top = link
	for top.Master != "" {
		if top, _, err = h.Link(ctx, top.Master); err != nil {
			return link, err
		}
	}
	if top.Name == n.Parent() || onLAN(n, top.Addrs) && Usable(top, false) == nil {
		return top, nil
	}
	return link, nil
}

// leaveMaster chooses between a link and the bridge or bond into which the network has followed it, and of which it is no
// port now. The network returns only after the host's address: at boot, a sub-interface would keep the link from joining.
func leaveMaster(ctx context.Context, h HostLinks, n record.Network, link datapath.LinkFacts, inUse bool) (datapath.LinkFacts, error) {
	master, exists, err := h.Link(ctx, n.Parent())
	if err != nil || exists && isCard(master) { // A card has no ports.
		return link, err
	}
	active := exists && master.Master == "" && (inUse || onLAN(n, master.Addrs))
	if active || !onLAN(n, link.Addrs) {
		return master, nil
	}
	return link, nil
}

// missing returns the Location of a parent that was not found.
func missing(ctx context.Context, h HostLinks, name string) (Location, error) {
	_, taken, err := h.Link(ctx, name)
	at := Location{NameTaken: taken, Cause: fmt.Sprintf("parent %s does not exist", name)}
	at.Remedy = fmt.Sprintf("plug in or create %s; if it was renamed, run (before Linux 6.2, while it is down): ip link set NEW name %[1]s, "+
		"or create the network again with another -o parent=", name)
	if taken {
		at.Cause = errtext.ParentNameTaken(name)
		at.Remedy = "plug in the missing card, or create the network again to use the other"
	}
	return at, err
}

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
