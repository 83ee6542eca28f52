package savedports

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/internal/portmove"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/swarm"
)

var errSubnetNotFixed = errors.New("it was published on a removed network, and this one may have the same subnet by chance")

var allAddresses = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}

// dockerPools has the built-in pools of Docker's IPAM, with the prefix length of the subnets that it takes from them.
var dockerPools = map[netip.Prefix]int{
	netip.MustParsePrefix("172.16.0.0/12"):  16,
	netip.MustParsePrefix("192.168.0.0/16"): 20,
	netip.MustParsePrefix("fd00::/8"):       64,
}

// removedNetwork has what identifies a removed network, and who could reach a port there.
type removedNetwork struct {
	Time    time.Time
	Mode    string
	Scope   string         `json:",omitempty"`
	VNI     uint32         `json:",omitempty"` // the option vni
	Subnets []netip.Prefix `json:",omitempty"` // only the fixed subnets
	Limits  portmove.Limits
}

// SetFixedSubnets records the subnets of a new network that the user requested from weft's IPAM.
func (t *Table) SetFixedSubnets(ctx context.Context, network string, subnets []netip.Prefix) error {
	return t.update(ctx, func(s *state) { s.fixed[network] = subnets })
}

// fixedSubnets returns the subnets that a network does not have by chance: a LAN's, and those that the user wrote.
// Docker does not say whether its IPAM chose a subnet, so every subnet that it could have chosen is left out.
func (s *state) fixedSubnets(g *grant, n Network) []netip.Prefix {
	switch {
	case n.OnLAN:
		return n.pools()
	case n.OwnIPAM, swarm.IsNetwork(n.ID), len(s.fixed[n.ID]) > 0:
		return s.fixed[n.ID]
	}
	return slices.DeleteFunc(n.pools(), func(subnet netip.Prefix) bool {
		for pool, bits := range dockerPools {
			if pool.Overlaps(subnet) && subnet.Bits() == bits {
				return true
			}
		}
		return slices.ContainsFunc(g.AutomaticPools, subnet.Overlaps)
	})
}

// ChosenSubnets returns the subnets that a network does not have by chance. otherIPAM means that they may still be from
// pools that the user has given to another IPAM than weft's.
func (t *Table) ChosenSubnets(n Network) (subnets []netip.Prefix, otherIPAM bool) {
	s := t.state.Load()
	subnets = s.fixedSubnets(&grant{}, n)
	return subnets, len(s.fixedSubnets(&grant{AutomaticPools: allAddresses}, n)) < len(subnets)
}

// inheritableSubnets returns the subnets by which a later network can replace n. A stored network may lack the record
// of who chose a subnet of weft's IPAM. Then it is enough that the user writes the subnet for the later network.
func (s *state) inheritableSubnets(g *grant, n Network) []netip.Prefix {
	if _, recorded := s.fixed[n.ID]; !recorded && n.OwnIPAM && !swarm.IsNetwork(n.ID) {
		return n.pools()
	}
	return s.fixedSubnets(g, n)
}

// checkSuccessor returns an error unless n is the removed network of an origin, created again.
func (s *state) checkSuccessor(g *grant, o origin, n Network) error {
	old := o.Removed
	switch {
	case old == nil:
		return errOtherNetwork
	case o.Network == n.ID: // A swarm creates its networks on a node again under the same ID.
		return nil
	case old.Mode != n.Mode, old.Scope != n.Scope, old.VNI != n.Options.VNI, n.Created.Before(old.Time):
		return errOtherNetwork
	case !shareSubnet(old.Subnets, s.fixedSubnets(g, n)):
		return errSubnetNotFixed
	}
	return nil
}

// markRemoved notes in a grant that one of its origins is being removed.
func (s *state) markRemoved(g *grant, n Network, now time.Time) {
	i := g.originOn(n.ID)
	if i < 0 {
		s.keepLimitsOfCommand(g, n)
		return
	}
	removed := &removedNetwork{
		Time: now, Mode: n.Mode, Scope: n.Scope, VNI: n.Options.VNI, Subnets: s.inheritableSubnets(g, n),
		Limits: portmove.LimitsOf(n.Network, g.Origins[i].Groups, g.Mapping),
	}
	g.Origins[i].Removed = removed
	// A network without a fixed subnet has no successor, so each down and up would add an origin.
	g.Origins = slices.DeleteFunc(g.Origins, func(o origin) bool {
		if o.Published || o.Removed == nil || o.Removed == removed {
			return false
		}
		return len(o.Removed.Subnets) == 0 && record.Equal(o.Removed.Limits, removed.Limits)
	})
}

// keepLimitsOfCommand narrows the origins that n would have replaced to its policy of `weft policy set`. Otherwise, it
// would depend on whether the container has run on n whether its port opens on the next network.
func (s *state) keepLimitsOfCommand(g *grant, n Network) {
	if !n.PolicyByCommand() || n.Options.Policy.Zero() {
		return
	}
	for i, o := range g.Origins {
		limits := portmove.LimitsOf(n.Network, o.Groups, g.Mapping)
		if s.checkSuccessor(g, o, n) != nil || o.Removed.Limits.CheckChange(limits) != nil {
			continue
		}
		narrowed := *o.Removed // The previous state shares the original.
		narrowed.Limits = limits
		g.Origins[i].Removed = &narrowed
	}
}

// UnfixedSubnet returns a subnet of a network on which an endpoint's mapping was published, if none of these
// networks can have a successor. Otherwise it returns the zero prefix.
func (t *Table) UnfixedSubnet(networks Networks, endpoint string, m record.Mapping) (subnet netip.Prefix) {
	s := t.state.Load()
	_, g := s.grantOf(endpoint, m)
	if g == nil {
		return subnet
	}
	for _, o := range g.Origins {
		n := networks[o.Network]
		if len(s.fixedSubnets(g, n)) > 0 {
			return netip.Prefix{}
		}
		if !subnet.IsValid() && len(n.Subnets) > 0 {
			subnet = n.Subnets[0].Pool
		}
	}
	return subnet
}

func (n Network) pools() (list []netip.Prefix) {
	for _, s := range n.Subnets {
		list = append(list, s.Pool)
	}
	return list
}

func shareSubnet(a, b []netip.Prefix) bool {
	return slices.ContainsFunc(a, func(p netip.Prefix) bool { return slices.Contains(b, p) })
}
