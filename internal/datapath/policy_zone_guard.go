package datapath

import (
	"net/netip"
	"slices"
)

// zoneGuard returns temporary elements that drop the packets of external addresses without a class.
//
// Before Linux 6.17, an interval set has neither the old elements nor the new ones during the commit that replaces
// them. A packet then finds no zone, and would pass unchecked. So each link whose zones are replaced gets a default
// zone meanwhile, with a class that all containers deny. A link that has a default zone already cannot get another.
//
// Upstream: Linux 6.1.195 (not 7.2.13): net/netfilter/nft_lookup.c, nft_set_do_lookup.
func zoneGuard(before, after, remove []Element) []Element {
	if !slices.ContainsFunc(remove, Element.isListedZone) {
		return nil
	}
	usedClasses := map[Class]bool{0: true, ClassHost: true}
	hasDefault := map[Element]bool{} // by key
	for _, e := range slices.Concat(before, after) {
		usedClasses[e.Class] = true
		if e.isDefaultZone() {
			hasDefault[e.Key()] = true
		}
	}
	var class Class
	for usedClasses[class] {
		class++
	}
	keepsZones := map[Element]bool{} // by the key of the link's default zone
	for _, e := range after {
		if e.isListedZone() {
			keepsZones[e.defaultZoneKey()] = true
		}
	}

	var guard []Element
	for _, e := range remove {
		if !e.isListedZone() {
			continue
		}
		zone := e.defaultZoneKey()
		if keepsZones[zone] && !hasDefault[zone] {
			hasDefault[zone] = true
			zone.Class = class
			guard = append(guard, zone)
		}
	}
	if len(guard) == 0 {
		return nil
	}
	return append(guard, denyAll(class, before)...)
}

// denyAll returns the elements that close a class to all containers that the given elements know, in both directions.
func denyAll(class Class, elements []Element) (list []Element) {
	for _, e := range elements {
		if e.Set == SetMember {
			list = append(list,
				Element{Set: SetInto, Net: e.Net, Class: class, Deny: true},
				Element{Set: SetOutOf, Net: e.Net, Class: class, Deny: true})
		}
		if e.Set == SetFramePort {
			list = append(list,
				Element{Set: SetFrameInto, Link: e.Link, Class: class, Deny: true},
				Element{Set: SetFrameOutOf, Link: e.Link, Class: class, Deny: true})
		}
	}
	return list
}

func (e Element) isListedZone() bool { return e.Set == SetOutside || e.Set == SetFrameZone }

func (e Element) isDefaultZone() bool {
	return e.Set == SetOutsideDefault || e.Set == SetFrameZoneDefault
}

// defaultZoneKey returns the key of the default zone for the link and IP family of a listed zone.
func (e Element) defaultZoneKey() Element {
	key := Element{Set: SetOutsideDefault, Link: e.Link, Net: netip.PrefixFrom(e.Net.Addr(), 0).Masked()}
	if e.Set == SetFrameZone {
		key.Set = SetFrameZoneDefault
	}
	return key
}
