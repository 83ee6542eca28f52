package doctor

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/compose"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/health"
	"github.com/weftnet/weft/driver/status"
)

// isEgressGateway reports whether the named container is the egress gateway of a network.
func (f Facts) isEgressGateway(name string) bool {
	return name != "" && slices.ContainsFunc(f.Plugins, func(p Plugin) bool {
		return slices.ContainsFunc(p.Endpoints, func(e status.Endpoint) bool { return e.WayOut && f.container(e.ID) == name })
	})
}

// checkEgressGateways finds containers that can bypass their network's egress gateway through another network.
func checkEgressGateways(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	closed, behind := map[string]bool{}, map[string]bool{} // closed: networks without direct egress; behind: endpoints behind a gateway; both by ID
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
					finding := health.WayOutBypassed.Of("container "+c.Name, "it is on network %s besides %s", out.NetworkName, in.NetworkName).About(out.ID)
					finding = finding.Doing("docker network disconnect %s %s; or create that network with --internal", out.NetworkName, c.Name)
					finding.Do = compose.NetworkAdvice(finding.Do, f.Engine.ComposeVersions()[out.NetworkName])
					list = append(list, finding)
				}
			}
		}
	}
	return list
}
