package conflict

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
)

// Twins reports whether two networks, with the given traits, are overlapping networks: they use the same addresses on
// different Ethernet segments.
func Twins(n, o record.Network, on, other mode.Traits) bool {
	return overlap(n, o).IsValid() && mayOverlap(n, o, on, other)
}

// overlap returns a subnet of n that overlaps with one of o, or the zero Prefix.
func overlap(n, o record.Network) netip.Prefix {
	for _, s := range n.Subnets {
		for _, t := range o.Subnets {
			if s.Pool.Overlaps(t.Pool) {
				return s.Pool
			}
		}
	}
	return netip.Prefix{}
}

// betweenTenants returns an error if networks of different tenants overlap, and cannot be kept apart. Unlike the
// networks of one tenant, they cannot share a LAN's subnet: each would assign all of its addresses.
func betweenTenants(n, o record.Network, on, other mode.Traits) error {
	if n.Tenant == o.Tenant {
		return nil
	}
	subnet := overlap(n, o)
	if !subnet.IsValid() || mayOverlap(n, o, on, other) {
		return nil
	}
	remedy := "tenants on a LAN need a VLAN each, such as -o parent=eth0.10, or -o vlan=10 in Open vSwitch"
	switch {
	case n.Tenant == "" && !WithoutHost(n, on):
		remedy = "give this network an --ipam-opt tenant=NAME too"
	case o.Tenant == "" && !WithoutHost(o, other):
		remedy = "the host is in that subnet, so create that network with an --ipam-opt tenant=NAME too"
	}
	return fmt.Errorf("subnet %s overlaps with one of network %s; %s; else choose another --subnet, %s",
		subnet, record.Short(o.ID), remedy, forgetHint(o.ID))
}

// mayOverlap reports whether two networks can use the same addresses: they are different Ethernet segments, and the
// host takes part in neither.
func mayOverlap(n, o record.Network, on, other mode.Traits) bool {
	switch {
	case !WithoutHost(n, on) || !WithoutHost(o, other):
		return false
	case on.LAN == "" || other.LAN == "":
		return true
	case n.Options.OVS() != "" && o.Options.OVS() != "":
		return on.LAN != other.LAN
	}
	return vlanOf(on.LAN) != vlanOf(other.LAN) // two cards may be plugged into one switch
}

// WithoutHost reports whether the network gives the host neither an address in its subnets nor a route to them.
func WithoutHost(n record.Network, t mode.Traits) bool {
	if t.Parent {
		// A parent that is no VLAN usually leads to the LAN of the host.
		return vlanOf(t.LAN) != "" && !n.Options.HostAccess && !n.Access
	}
	return n.Options.OVS() != "" || mode.Switched(n)
}

// vlanOf returns the VLAN IDs in the name of a link such as eth0.10 or vlan10, or "" if it has none.
func vlanOf(link string) string {
	if ids, ok := strings.CutPrefix(link, "vlan"); ok {
		return strings.TrimLeft(ids, ".0")
	}
	_, ids, _ := strings.Cut(link, ".")
	return strings.TrimLeft(ids, "0")
}
