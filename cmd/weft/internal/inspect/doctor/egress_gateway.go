package doctor

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/compose"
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

// stoppedGateway returns the name of a stopped container that is a network's egress gateway when it runs, or "".
func (f Facts) stoppedGateway(p Plugin, networkID string) string {
	at := slices.IndexFunc(p.Networks, func(n status.Network) bool { return n.ID == networkID })
	if at < 0 || f.Engine == nil {
		return ""
	}
	kind, name, _ := strings.Cut(p.Networks[at].Options["egress"], ":")
	for _, listed := range f.Engine.Containers {
		c := f.Stopped[listed.ID]
		isGateway := func(e engine.Endpoint) bool {
			inGroup := slices.Contains(strings.Split(e.DriverOpts["group"], ","), name)
			return e.Network == networkID && (kind == "group" && inGroup || kind == "container" && c.Name == name)
		}
		if !c.State.Running && !remedy.IsTask(c.Name) && slices.ContainsFunc(c.Endpoints, isGateway) {
			return c.Name
		}
	}
	return ""
}
