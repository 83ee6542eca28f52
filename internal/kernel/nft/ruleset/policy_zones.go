package ruleset

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/internal/datapath"
)

// lanAddresses names the constant set of datapath.LANRanges that belongs to a table's zones.
func lanAddresses(zones datapath.ZoneSets) datapath.Set { return zones.LAN + "_addresses" }

// zoneSets returns the sets that give external addresses their class, in one IP family.
func zoneSets(zones datapath.ZoneSets, v6 bool) []Set {
	subnet, link, class := []field{fieldSubnet, fieldLink}, []field{fieldLink}, []field{fieldClass}
	return []Set{
		{Set: zones.Listed, v6: v6, Key: subnet, data: class},
		{Set: zones.Listed, v6: v6, Spare: true, Key: subnet, data: class},
		{Set: zones.Leaving, v6: v6, Key: subnet, data: class},
		{Set: lanAddresses(zones), v6: v6, Key: []field{fieldSubnet}, Constant: lanElements(v6)},
		{Set: zones.LAN, v6: v6, Key: link, data: class},
		{Set: zones.Default, v6: v6, Key: link, data: class},
	}
}

// lanElements returns datapath.LANRanges of one IP family, in the kernel's form.
func lanElements(v6 bool) (list []nftables.SetElement) {
	for _, r := range datapath.LANRanges() {
		if r.From().Is6() != v6 {
			continue
		}
		list = append(list, nftables.SetElement{Key: r.From().AsSlice()})
		if after := r.To().Next(); after.IsValid() {
			list = append(list, nftables.SetElement{Key: after.AsSlice(), IntervalEnd: true})
		}
	}
	return list
}

// byZone returns the rules that find the class of an external address on a link, for the packets that match. They go on
// in the chain next.
func byZone(chain string, matches []expr.Any, zones datapath.ZoneSets, v6 bool, address, link source, next string) []Rule {
	name := func(set datapath.Set) string { return suffix(string(set), v6) }
	isLAN := slices.Concat(matches, isIn(name(lanAddresses(zones)), address))
	return []Rule{
		// The address is in a subnet that the policy names.
		in(chain, matches, priorityFrom(name(zones.Listed), address, link), goTo(next)),
		// The spare set has those subnets while their own set is refilled.
		in(chain, matches, priorityFrom(name(zones.Listed+spareSuffix), address, link), goTo(next)),
		// A change of the policy is removing the subnet.
		in(chain, matches, priorityFrom(name(zones.Leaving), address, link), goTo(next)),
		// All other addresses belong to lan or to the internet.
		in(chain, isLAN, priorityFrom(name(zones.LAN), link), goTo(next)),
		in(chain, matches, priorityFrom(name(zones.Default), link), goTo(next)),
	}
}
