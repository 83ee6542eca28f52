package conflict

import (
	"strings"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
)

// Twins reports whether two networks, with the given traits, use the same addresses on different Ethernet segments.
func Twins(n, o record.Network, on, other mode.Traits) bool {
	for _, s := range n.Subnets {
		for _, t := range o.Subnets {
			if s.Pool.Overlaps(t.Pool) {
				return mayOverlap(n, o, on, other)
			}
		}
	}
	return false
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
