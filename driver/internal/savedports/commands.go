package savedports

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
)

// Published is the result of `weft publish` on one endpoint.
type Published struct {
	Endpoint record.Endpoint
	// Mappings are those of the command, with their chosen host ports. Open has those that this endpoint serves.
	Mappings, Open []record.Mapping
	// Save is set if the network will learn the container's name at its next start.
	Save bool
}

// CheckFree returns an error if a mapping requests a host port that a network has saved for another container name.
func (t *Table) CheckFree(networks Networks, name string, requested []record.Mapping) error {
	for id, names := range t.state.Load().saved {
		for owner, list := range names {
			if owner == name || networks[id].Options.Gateway4 == record.GatewayRouted {
				continue
			}
			if err := publish.CheckSavedPorts(requested, list, owner); err != nil {
				return err
			}
		}
	}
	return nil
}

// Publish records the ports that the command has opened. Their networks replace all earlier origins.
func (t *Table) Publish(ctx context.Context, name string, results []Published, automaticPools []netip.Prefix) error {
	return t.updateOrRollBack(ctx, func(s *state) {
		for _, p := range results {
			s.displaceRemoved(name, p.Mappings)
			for _, m := range p.Mappings {
				s.release(p.Endpoint.ID, m)
				g := s.ensureGrant(name, m)
				g.Origins = nil
				g.AutomaticPools = automaticPools
			}
		}
		for _, p := range results {
			for _, m := range p.Mappings {
				g := s.ensureGrant(name, m)
				g.Endpoints[p.Endpoint.ID] = true
				if slices.Contains(p.Open, m) {
					g.Origins = append(g.Origins, origin{Network: p.Endpoint.Network, Published: true, Groups: p.Endpoint.Groups})
				}
				if p.Save {
					s.saveMapping(p.Endpoint.Network, name, m)
				}
			}
		}
	})
}

// displaceRemoved deletes the saved ports of removed networks that new mappings replace: a host port has one purpose
// only.
func (s *state) displaceRemoved(name string, mappings []record.Mapping) {
	for _, k := range maps.Clone(s.removed) {
		for _, m := range k.Ports {
			sameHostPort := !k.Exposure.Routed4 && publish.CheckSavedPorts(mappings, []record.Mapping{m}, k.Name) != nil
			if sameHostPort || k.Name == name && slices.Contains(mappings, m) {
				s.deleteSaved(k.Name, m)
			}
		}
	}
}

// Ports returns the mappings that existing and removed networks have saved for a container name.
func (t *Table) Ports(name string) []record.Mapping { return t.state.Load().portsByName()[name] }

// Unpublish removes mappings of a container. After docker rename, they are saved under its earlier name; they stay
// there only if another container has them too.
func (t *Table) Unpublish(ctx context.Context, name string, endpoints []publish.Place, gone []record.Mapping) error {
	return t.updateOrRollBack(ctx, func(s *state) {
		for _, m := range gone {
			s.deleteSaved(name, m)
			for _, p := range endpoints {
				owner, g := s.grantOf(p.Endpoint, m)
				s.release(p.Endpoint, m)
				if g != nil && !slices.ContainsFunc(slices.Collect(maps.Keys(g.Endpoints)), t.hasEndpoint) {
					s.deleteSaved(owner, m)
				}
			}
		}
	})
}

// release removes an endpoint from the grants of a mapping.
func (s *state) release(endpoint string, m record.Mapping) {
	for _, g := range s.allGrants() {
		if g.Mapping == m {
			delete(g.Endpoints, endpoint)
		}
	}
}
