package overlay

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// vpnPaths records which members this host reaches through a VPN. The tunnels of plain networks to them may leave only
// by its links. A VPN that is down leaves no trace in the kernel, so the record is stored. It only grows, until the user
// names another underlay, or a member is back on a LAN of this host. The zero value confines nothing.
type vpnPaths struct {
	// Setting is the underlay that the user or the swarm had named when the paths were learned.
	Setting string `json:",omitempty"`
	// Links are the interfaces by which confined tunnels may leave.
	Links []string `json:",omitempty"`
	// Addr is the address of this host's plain tunnels, if its underlay is a VPN.
	Addr netip.Addr `json:",omitzero"`
	// Members is true for a member behind a VPN. It is false for one that a LAN leads to, although the underlay is a VPN.
	Members map[netip.Addr]bool `json:",omitempty"`
}

// clone returns a copy that may be changed.
func (p vpnPaths) clone() vpnPaths {
	members := map[netip.Addr]bool{}
	maps.Copy(members, p.Members)
	p.Links, p.Members = slices.Clone(p.Links), members
	return p
}

// confines reports whether the tunnels to a member must leave by one of p.Links. If the underlay is a VPN, that holds
// for a new member too, whose route may be missing.
func (p vpnPaths) confines(member netip.Addr) bool {
	behindVPN, known := p.Members[member]
	return behindVPN || !known && p.Addr.IsValid()
}

// blocks reports whether the firewall drops the tunnel packets that take a route to a member.
func (p vpnPaths) blocks(member netip.Addr, route datapath.MemberRoute) bool {
	return p.confines(member) && len(route.Links) > 0 && !slices.ContainsFunc(route.Links, p.allows)
}

func (p vpnPaths) allows(link string) bool { return slices.Contains(p.Links, link) }

func (p *vpnPaths) allow(link string) {
	if !p.allows(link) {
		p.Links = append(p.Links, link)
	}
}

// learnNamedUnderlays notes the underlays that the user has named, of which the host uses the address active. If one is
// a VPN, the tunnels may use these underlays and no other link.
func (p *vpnPaths) learnNamedUnderlays(active netip.Addr, all []datapath.Underlay, vpns []string) {
	isVPN := func(u datapath.Underlay) bool { return slices.Contains(vpns, u.Link) }
	if !p.Addr.IsValid() && !slices.ContainsFunc(all, isVPN) {
		return
	}
	p.Addr = active
	for _, u := range all {
		p.allow(u.Link)
	}
}

// learnDetectedUnderlay notes the underlay that the routes lead to. They lead elsewhere while a VPN is down, so plain
// tunnels do not follow them once a VPN has led to a member.
func (p *vpnPaths) learnDetectedUnderlay(u datapath.Underlay, vpns []string) {
	reachedMember := slices.Contains(slices.Collect(maps.Values(p.Members)), true)
	if !reachedMember && !p.allows(u.Link) {
		*p = vpnPaths{}.clone()
	}
	if len(p.Links) == 0 && slices.Contains(vpns, u.Link) {
		p.allow(u.Link)
	}
	if p.allows(u.Link) {
		p.Addr = u.Addr
	}
}

// learnMember notes the route to a member. A default route is where packets fall when a VPN fails, so it never admits
// a further link, not even that of another VPN.
func (p *vpnPaths) learnMember(member netip.Addr, route datapath.MemberRoute, u datapath.Underlay, vpns []string) {
	onLAN := !p.Addr.IsValid() && !slices.Contains(vpns, u.Link)
	if onLAN && u.Net.Contains(member) {
		return // The member is on this host's LAN, even if a VPN announces that subnet too.
	}
	for _, link := range route.Links {
		if !route.Default && slices.Contains(vpns, link) {
			p.allow(link)
		}
	}
	_, known := p.Members[member]
	switch {
	case slices.ContainsFunc(route.Links, p.allows) && (p.Addr.IsValid() || !route.Default):
		p.Members[member] = true
	case !known && p.Addr.IsValid() && len(route.Links) > 0 && !route.Default:
		p.Members[member] = false
	}
}

// releaseOnLAN stops confining a member that is in the subnet of one of this host's cards, and reports whether it did.
// A VPN has routed that LAN for a while. A subnet that has this host's address in the VPN merely overlaps the VPN's.
func (p *vpnPaths) releaseOnLAN(member netip.Addr, route datapath.MemberRoute, vpns []string) bool {
	isVPN := func(link string) bool { return p.allows(link) || slices.Contains(vpns, link) }
	onLAN := route.Subnet.IsValid() && !route.Subnet.Contains(p.Addr) && !slices.ContainsFunc(route.Links, isVPN)
	if !onLAN || !p.Members[member] {
		return false
	}
	p.Members[member] = false
	return true
}

// elements returns the firewall's elements that confine the tunnels at a port to some members.
func (p vpnPaths) elements(members []netip.Addr, port uint16) (list []datapath.Element) {
	for _, member := range members {
		if p.confines(member) {
			list = append(list, datapath.Element{Set: datapath.SetVPNMembers, Net: netip.PrefixFrom(member, member.BitLen()), Port: port})
		}
	}
	if len(list) == 0 {
		return nil
	}
	for _, link := range p.Links {
		list = append(list, datapath.Element{Set: datapath.SetVPNLinks, Link: link})
	}
	return list
}
