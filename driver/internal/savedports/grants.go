package savedports

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/internal/portmove"
	"github.com/weftnet/weft/driver/record"
)

// ErrUnpublished is the result of [Table.Check] for a mapping that was unpublished or replaced.
var ErrUnpublished = errors.New("the port is no longer published")

var (
	errOtherNetwork = errors.New("it was published on another network")
	errNoRecord     = errors.New("an earlier release of weft did not record who could reach it")
	errNotAtStart   = errors.New("the network was more open when the container started")
)

// grant is what the user allowed by publishing one mapping.
type grant struct {
	Mapping record.Mapping
	Origins []origin
	// Endpoints has the endpoints with the mapping, by ID. The value is true if the container has been on one of the
	// origins since it started, and false if only its name matches.
	Endpoints map[string]bool `json:",omitempty"`
	// AutomaticPools has the ranges from which other IPAMs than weft's may choose subnets, besides Docker's built-in ones.
	AutomaticPools []netip.Prefix `json:",omitempty"`
}

// origin is a network on which a port has been open.
type origin struct {
	Network string // the network's ID
	// Published is set if the command opened the port on this network. Otherwise the port followed the default route.
	Published bool `json:",omitempty"`
	// Groups are the container's policy groups. If GroupsUnknown is set, they are all groups of the policy.
	Groups        []string        `json:",omitempty"`
	GroupsUnknown bool            `json:",omitempty"`
	Removed       *removedNetwork `json:",omitempty"`
}

func (g *grant) clone() *grant {
	c := *g
	c.Origins = slices.Clone(g.Origins)
	c.Endpoints = map[string]bool{}
	maps.Copy(c.Endpoints, g.Endpoints)
	return &c
}

func (g *grant) heldBy(e record.Endpoint) bool {
	_, listed := g.Endpoints[e.ID]
	return listed && slices.Contains(e.Added, g.Mapping)
}

// originOn returns the index of the origin that is an existing network, or -1.
func (g *grant) originOn(network string) int {
	return slices.IndexFunc(g.Origins, func(o origin) bool { return o.Network == network && o.Removed == nil })
}

// limits returns who could reach a mapping on the origin.
func (o origin) limits(networks Networks, m record.Mapping) (portmove.Limits, error) {
	if o.Removed != nil {
		return o.Removed.Limits, nil
	}
	n, exists := networks[o.Network]
	if !exists {
		return portmove.Limits{}, errNoRecord
	}
	return portmove.LimitsOf(n.Network, o.Groups, m), nil
}

// allGrants yields each grant with its container name, in a fixed order.
func (s *state) allGrants() iter.Seq2[string, *grant] {
	return func(yield func(string, *grant) bool) {
		for _, name := range slices.Sorted(maps.Keys(s.grants)) {
			for _, g := range s.grants[name] {
				if !yield(name, g) {
					return
				}
			}
		}
	}
}

// grantOf returns the grant of an endpoint's mapping with its container name, or nil.
func (s *state) grantOf(endpoint string, m record.Mapping) (string, *grant) {
	for name, g := range s.allGrants() {
		if _, listed := g.Endpoints[endpoint]; listed && g.Mapping == m {
			return name, g
		}
	}
	return "", nil
}

// ensureGrant returns the grant of a container name's mapping. If there is none, it adds one without origins.
func (s *state) ensureGrant(name string, m record.Mapping) *grant {
	for _, g := range s.grants[name] {
		if g.Mapping == m {
			return g
		}
	}
	g := &grant{Mapping: m, Endpoints: map[string]bool{}, AutomaticPools: allAddresses}
	s.grants[name] = append(s.grants[name], g)
	return g
}

// findOrigin returns the index of the origin that an endpoint's network is or replaces, provided that the port would
// admit no further client there.
func (s *state) findOrigin(networks Networks, g *grant, e record.Endpoint) (int, error) {
	n := networks[e.Network]
	now := portmove.LimitsOf(n.Network, e.Groups, g.Mapping)
	if i := g.originOn(e.Network); i >= 0 {
		if g.Origins[i].GroupsUnknown {
			return i, nil
		}
		return i, portmove.LimitsOf(n.Network, g.Origins[i].Groups, g.Mapping).CheckChange(now)
	}
	reason := errOtherNetwork
	for i, o := range g.Origins {
		before, err := o.limits(networks, g.Mapping)
		if err == nil {
			err = cmp.Or(s.checkSuccessor(g, o, n), before.CheckChange(now))
		}
		if err == nil {
			return i, nil
		}
		if !errors.Is(err, errOtherNetwork) {
			reason = err
		}
	}
	return -1, reason
}

// Check returns why a mapping of an endpoint must stay closed, or nil if it may open.
func (t *Table) Check(networks Networks, e record.Endpoint, m record.Mapping) error {
	s := t.state.Load()
	_, g := s.grantOf(e.ID, m)
	if g == nil {
		return ErrUnpublished
	}
	n := networks[e.Network]
	own := g.originOn(e.Network)
	_, err := s.findOrigin(networks, g, e)
	switch {
	case !g.Endpoints[e.ID]:
		return cmp.Or(err, errNotAtStart)
	case own >= 0 && (err != nil || g.Origins[own].Published):
		return err
	}
	now := portmove.LimitsOf(n.Network, e.Groups, m)
	for i, o := range g.Origins {
		if i == own {
			continue
		}
		before, err := o.limits(networks, m)
		if err != nil {
			return err
		}
		if err := before.CheckMove(now); err != nil {
			return err
		}
	}
	return nil
}

// NoteOpen makes an endpoint's network an origin of the mappings that are open there.
func (t *Table) NoteOpen(ctx context.Context, e record.Endpoint, open []record.Mapping) error {
	if len(open) == 0 {
		return nil
	}
	return t.update(ctx, func(s *state) {
		for _, m := range open {
			if _, g := s.grantOf(e.ID, m); g != nil && g.originOn(e.Network) < 0 {
				g.Origins = append(g.Origins, origin{Network: e.Network, Groups: e.Groups})
			}
		}
	})
}
