package datapath

import (
	"slices"

	"go4.org/netipx"
)

// ZoneSets are the sets that give external addresses their policy class, in the order in which the rules consult them.
type ZoneSets struct{ Listed, Leaving, LAN, Default Set }

// BridgeZones are for the packets that the host routes, and PortZones for the frames on an existing bridge.
var (
	BridgeZones = ZoneSets{SetOutside, SetOutsideLeaving, SetOutsideLAN, SetOutsideDefault}
	PortZones   = ZoneSets{SetFrameZone, SetFrameZoneLeaving, SetFrameZoneLAN, SetFrameZoneDefault}
)

// Has reports whether a set is one of the four.
func (z ZoneSets) Has(s Set) bool {
	return s == z.Listed || s == z.Leaving || s == z.LAN || s == z.Default
}

// IsZone reports whether the element gives external addresses their policy class.
func (e Element) IsZone() bool { return BridgeZones.Has(e.Set) || PortZones.Has(e.Set) }

func (e Element) zoneSets() ZoneSets {
	if PortZones.Has(e.Set) {
		return PortZones
	}
	return BridgeZones
}

func (e Element) isListedZone() bool { return e.Set == e.zoneSets().Listed }

func (e Element) isLeavingZone() bool { return e.Set == e.zoneSets().Leaving }

func (e Element) isDefaultZone() bool {
	return e.Set == e.zoneSets().LAN || e.Set == e.zoneSets().Default
}

// leavingZones returns temporary elements that keep the removed subnets in their old classes.
//
// Their addresses must not fall to the old default zone, which may allow more than either policy does for them. That would
// happen until the default is replaced. Before Linux 6.17, it would also happen to addresses that stay listed, because an
// interval set has neither the old elements nor the new ones during the commit that replaces them.
//
// Upstream: Linux 6.1.195 (not 7.2.13): net/netfilter/nft_lookup.c, nft_set_do_lookup.
func leavingZones(remove []Element) (list []Element) {
	ofInterruptedChange := slices.DeleteFunc(slices.Clone(remove), func(e Element) bool { return !e.isLeavingZone() })
	for _, e := range remove {
		if !e.isListedZone() {
			continue
		}
		e.Set = e.zoneSets().Leaving
		var rest netipx.IPSetBuilder
		rest.AddPrefix(e.Net)
		for _, o := range ofInterruptedChange {
			if o.Set == e.Set && o.Link == e.Link {
				rest.RemovePrefix(o.Net)
			}
		}
		set, _ := rest.IPSet() // Only an invalid prefix causes an error.
		for _, e.Net = range set.Prefixes() {
			list = append(list, e)
		}
	}
	return list
}
