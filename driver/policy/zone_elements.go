package policy

import (
	"net/netip"

	"github.com/weftnet/weft/internal/datapath"
)

// On an existing bridge, each container's port has its own copy of the zones, because the bridge family cannot name a
// frame's bridge on every kernel. Telling lan from internet takes about 460 prefixes, so the time to stop a container
// grows with the square of the number of such containers.
//
// Another release may divide the addresses of a stored policy differently, and the kernel refuses subnets that overlap.
// So an upgrade replaces all zones of a network.

// maxListedPrefixes is the number of prefixes of one IP family above which the largest zone becomes the default.
//
// The gaps between scattered subnets take ten to twenty prefixes for each subnet, and the kernel's time to change an
// interval set grows with the square of its size. Smaller zones are listed, so that ordinary policies have the same
// elements in every release.
//
// Upstream: Linux 6.1.195, 7.2.13: net/netfilter/nft_set_pipapo.c, nft_pipapo_remove.
const maxListedPrefixes = 256

// zoneElements returns the nftables elements that map each external address to its class on a link. Each prefix gets an
// element in the set given as listed. A very large zone instead gets a single element in the set given as byDefault.
func (t *rules) zoneElements(link string, listed, byDefault datapath.Set) (elements []datapath.Element) {
	for _, family := range everywhere {
		defaultClass := defaultZone(t.zones, family)
		if defaultClass != 0 {
			elements = append(elements, datapath.Element{Set: byDefault, Link: link, Net: family, Class: defaultClass})
		}
		if defaultClass != 0 && t.place.withoutIPv6() && family.Addr().Is6() {
			continue // no container has an IPv6 address from which to reach these zones, even through NAT64
		}
		for _, z := range t.zones {
			for _, p := range z.nets {
				if z.class != defaultClass && family.Contains(p.Addr()) {
					elements = append(elements, datapath.Element{Set: listed, Link: link, Net: p, Class: z.class})
				}
			}
		}
	}
	return elements
}

// defaultZone returns the class of the zone with the most prefixes of an IP family, or 0 if it is small enough to list.
func defaultZone(zones []zone, family netip.Prefix) (class datapath.Class) {
	most := maxListedPrefixes
	for _, z := range zones {
		count := 0
		for _, p := range z.nets {
			if family.Contains(p.Addr()) {
				count++
			}
		}
		if count > most {
			class, most = z.class, count
		}
	}
	return class
}
