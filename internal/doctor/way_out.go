package doctor

import (
	"slices"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/health"
)

// isWayOut reports whether the container with this name is the way out of a network.
func (f Facts) isWayOut(name string) bool {
	return name != "" && slices.ContainsFunc(f.Plugins, func(p Plugin) bool {
		return slices.ContainsFunc(p.Endpoints, func(e status.Endpoint) bool { return e.WayOut && f.container(e.ID) == name })
	})
}

// checkWayOuts finds the containers behind a way out that have another network by which they can leave.
func checkWayOuts(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	closed, behind := map[string]bool{}, map[string]bool{} // by the IDs of networks and of endpoints
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			closed[n.ID] = n.Options["egress"] != ""
		}
		for _, e := range p.Endpoints {
			behind[e.ID] = closed[e.Network] && !e.WayOut && e.State == "up"
		}
	}
	for _, n := range f.Engine.Networks {
		closed[n.ID] = closed[n.ID] || n.Internal
	}
	for _, c := range f.Engine.Containers {
		for _, in := range c.Endpoints {
			for _, out := range c.Endpoints {
				if behind[in.ID] && !closed[out.Network] {
					list = append(list, health.WayOutBypassed.Of("container "+c.Name, "it is on network %s besides %s", out.NetworkName, in.NetworkName).About(out.ID).
						Doing("docker network disconnect %s %s; or create that network with --internal", out.NetworkName, c.Name))
				}
			}
		}
	}
	return list
}
