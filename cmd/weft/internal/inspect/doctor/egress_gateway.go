package doctor

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/compose"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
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
					finding.Do = f.bypassAdvice(c, out.NetworkName)
					if f.gatewayUnknown(in.Network) {
						finding = finding.Doing("first give network %s its egress gateway back, and run `weft doctor` again; "+
							"if %s is that gateway, it needs both networks", in.NetworkName, c.Name)
					}
					list = append(list, finding)
				}
			}
		}
	}
	return list
}

// bypassAdvice says how to keep a container from leaving through a network.
func (f Facts) bypassAdvice(c engine.Container, network string) string {
	advice := "docker network disconnect " + network + " " + c.Name
	switch {
	case remedy.IsTask(c.Name):
		return "remove network " + network + " from its service"
	case c.Project.Name != "":
		advice = "remove that network from service " + c.Service + " in its Compose file, and type: " + advice
	}
	carriesTunnel := slices.ContainsFunc(f.Engine.Containers, func(o engine.Container) bool {
		return o.AttachedTo(network) && f.isEgressGateway(o.Name)
	})
	if carriesTunnel || network == "bridge" {
		return advice
	}
	internal := "or create that network with --internal, which takes the way out from all its containers"
	return advice + "; " + compose.NetworkAdvice(internal, f.Engine.ComposeVersions()[network])
}

// missingGatewayAdvice says how the network of a plugin's finding gets its egress gateway back.
func (f Facts) missingGatewayAdvice(x health.Finding) string {
	if f.Engine == nil {
		return x.Do
	}
	return explain.MissingGatewayAdvice(f.Engine, f.statusOf(engine.Network{ID: x.ID}), f.Stopped)
}

// gatewayUnknown reports whether a network lacks its egress gateway, and no stopped container is that. A container that
// seems to bypass the gateway may then be the gateway itself, under another name or without its group.
func (f Facts) gatewayUnknown(networkID string) bool {
	n := f.statusOf(engine.Network{ID: networkID})
	return n.WayOutMissing && explain.StoppedGateway(f.Engine, n, f.Stopped) == ""
}
