package policy

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// The kernel's time to change a map of subnets grows with the square of its size, and telling lan from internet takes
// about 400 prefixes. So all networks share a constant set of the addresses of lan. A link has one default zone for these,
// and one for all others, and lists only the zones that remain.
//
// On an existing bridge, each container's port has its own copy of the zones, because the bridge family cannot name a
// frame's bridge on every kernel.
//
// Upstream: Linux 6.1.195, 7.2.13: net/netfilter/nft_set_pipapo.c, nft_pipapo_remove.

// zoneElements returns the nftables elements that map each external address to its class on a link.
func (t *rules) zoneElements(link string, sets datapath.ZoneSets) (elements []datapath.Element) {
	for _, family := range everywhere {
		if family.Addr().Is6() && t.place.withoutIPv6() {
			continue // no container has an IPv6 address from which to reach these zones, even through NAT64
		}
		lan, others := t.defaultZone(family, true), t.defaultZone(family, false)
		elements = append(elements,
			datapath.Element{Set: sets.LAN, Link: link, Net: family, Class: lan},
			datapath.Element{Set: sets.Default, Link: link, Net: family, Class: others})
		for _, z := range t.zones {
			if z.class == lan || z.class == others {
				continue
			}
			for _, p := range z.netsOf(family) {
				elements = append(elements, datapath.Element{Set: sets.Listed, Link: link, Net: p, Class: z.class})
			}
		}
	}
	return elements
}

// defaultZone returns the class of the zone that has the most prefixes of an IP family, among the private or the public
// ones. If the policy does not tell those apart, it chooses among all zones.
func (t *rules) defaultZone(family netip.Prefix, private bool) (class datapath.Class) {
	most := 0
	for _, z := range t.zones {
		isOfKind := !t.dependsOnLink || Private(z.nets[0].Addr()) == private
		if count := len(z.netsOf(family)); isOfKind && count > most {
			class, most = z.class, count
		}
	}
	return class
}

func (z zone) netsOf(family netip.Prefix) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(z.nets), func(p netip.Prefix) bool { return !family.Contains(p.Addr()) })
}
