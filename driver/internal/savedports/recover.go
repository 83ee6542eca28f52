package savedports

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/internal/portmove"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
)

// Recover completes the stored records, as after a crash: it deletes those of deleted networks, and gives each port a
// grant. containers has the endpoints of each running container.
func (t *Table) Recover(ctx context.Context, networks Networks, containers [][]record.Endpoint) error {
	return t.update(ctx, func(s *state) {
		maps.DeleteFunc(s.saved, func(id string, _ map[string][]record.Mapping) bool { return networks[id].ID == "" })
		maps.DeleteFunc(s.fixed, func(id string, _ []netip.Prefix) bool { return networks[id].ID == "" })
		for _, container := range containers {
			for _, e := range container {
				for _, m := range e.Added {
					if _, g := s.grantOf(e.ID, m); g == nil && IsOpen(networks, e, m) {
						s.grantOpenPort(networks, container, m)
					}
				}
			}
		}
		for name, list := range s.portsByName() {
			for _, m := range list {
				if g := s.ensureGrant(name, m); len(g.Origins) == 0 {
					g.Origins = s.possibleOrigins(networks, name, m)
				}
			}
		}
	})
}

// IsOpen reports whether an endpoint has ports for a mapping.
func IsOpen(networks Networks, e record.Endpoint, m record.Mapping) bool {
	e.Added = []record.Mapping{m}
	_, added := publish.Split(publish.Close(networks[e.Network].Network, e, nil).Ports)
	return len(added) > 0
}

// grantOpenPort treats a port of a running container as published where it is open.
func (s *state) grantOpenPort(networks Networks, container []record.Endpoint, m record.Mapping) {
	g := s.ensureGrant(s.ownerOf(container, m), m)
	g.Origins = nil
	for _, e := range container {
		s.release(e.ID, m)
		g.Endpoints[e.ID] = true
		if IsOpen(networks, e, m) {
			g.Origins = append(g.Origins, origin{Network: e.Network, Published: true, Groups: e.Groups})
		}
	}
}

// ownerOf returns the name under which a container's networks have saved a mapping. Unless there is exactly one, it
// returns a name that no container can have.
func (s *state) ownerOf(container []record.Endpoint, m record.Mapping) string {
	var names []string
	for _, e := range container {
		for name, list := range s.saved[e.Network] {
			if slices.Contains(list, m) && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	if len(names) != 1 {
		return "@" + container[0].ID
	}
	return names[0]
}

// possibleOrigins returns all networks that have saved a port, because it may have been open on any. It counts as
// published on those that limit their clients, so it opens only there. The limits of a removed network are unknown.
func (s *state) possibleOrigins(networks Networks, name string, m record.Mapping) (origins []origin) {
	for _, id := range slices.Sorted(maps.Keys(s.saved)) {
		if !slices.Contains(s.saved[id][name], m) {
			continue
		}
		groups := networks[id].Options.Policy.Groups()
		limits := portmove.LimitsOf(networks[id].Network, groups, m)
		origins = append(origins, origin{Network: id, Published: limits.CheckMove(limits) != nil, Groups: groups, GroupsUnknown: true})
	}
	for _, k := range s.removed {
		if hasMapping(k, name, m) {
			return append(origins, origin{})
		}
	}
	return origins
}
