package doctor

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// isEgressGateway reports whether the named container is the egress gateway of a network.
func (f Facts) isEgressGateway(name string) bool {
	return name != "" && slices.ContainsFunc(f.Plugins, func(p Plugin) bool {
		return slices.ContainsFunc(p.Endpoints, func(e status.Endpoint) bool { return e.EgressGateway && f.container(e.ID) == name })
	})
}

// checkEgressGateways finds containers that can bypass their network's egress gateway through another network.
func checkEgressGateways(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	closed := map[string]bool{} // the networks without direct egress, by ID
	endpoints := map[string]status.Endpoint{}
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			closed[n.ID] = n.HasEgressGateway() || n.Egress == record.EgressNone
		}
		for _, e := range p.Endpoints {
			endpoints[e.ID] = e
		}
	}
	for _, n := range f.Engine.Networks {
		closed[n.ID] = closed[n.ID] || n.Internal
	}
	for _, c := range f.Engine.Containers {
		for _, in := range c.Endpoints {
			if !f.isBehindGateway(endpoints[in.ID]) {
				continue
			}
			for _, out := range c.Endpoints {
				switch {
				case closed[out.Network]:
				case !f.filters(out, endpoints[out.ID]):
					list = append(list, f.bypassFinding(c, in, out, "which weft cannot filter", f.bypassAdvice(c, out.NetworkName)))
				case f.resolvesFromHost(c, out):
					list = append(list, f.bypassFinding(c, in, out, "and has no --dns, so Docker resolves its names from the host", f.ownDNSAdvice(c)))
				}
			}
		}
	}
	return list
}

// isBehindGateway reports whether an endpoint is up, and its traffic leaves through another container.
func (f Facts) isBehindGateway(e status.Endpoint) bool {
	return e.State == "up" && !e.EgressGateway && f.statusOf(engine.Network{ID: e.Network}).HasEgressGateway()
}

// filters reports whether weft sees and limits all that a container sends through an endpoint. With egress=engine, the
// container gets a further interface on docker_gwbridge.
func (f Facts) filters(e engine.Endpoint, own status.Endpoint) bool {
	if f.dockerNetwork(e.Network).Driver == "bridge" {
		return true
	}
	return own.PrivateOnly && f.statusOf(engine.Network{ID: e.Network}).Egress == record.EgressDriver
}

// resolvesFromHost reports whether the engine sends a container's DNS queries from the host, because an endpoint has a
// gateway.
func (f Facts) resolvesFromHost(c engine.Container, e engine.Endpoint) bool {
	dns := f.containerDNS[c.ID]
	hasServers := dns.HasOwnServers || len(f.EngineConfig.DNS) > 0
	return dns.OnlyEmbedded && !hasServers && e.Gateway4+e.Gateway6 != "" && f.Engine.ResolvesFromHost()
}

// bypassFinding reports that a container is behind the gateway of its endpoint in, and can bypass it by out.
func (f Facts) bypassFinding(c engine.Container, in, out engine.Endpoint, why, advice string) health.Finding {
	finding := health.EgressGatewayBypassed.Of("container "+c.Name, "besides %s, it is on network %s, %s", in.NetworkName, out.NetworkName, why).About(out.ID)
	if f.gatewayUnknown(in.Network) {
		return finding.Doing("first give network %s its egress gateway back, and run `weft doctor` again; "+
			"if %s is that gateway, it needs both networks", in.NetworkName, c.Name)
	}
	finding.Do = advice
	return finding
}

// ownDNSAdvice says how a container gets a DNS server that is queried through its egress gateway.
func (f Facts) ownDNSAdvice(c engine.Container) string {
	p, found := f.projectOf(c)
	if !found {
		return "create it again with --dns 1.1.1.1"
	}
	isAffected := func(o engine.Container) bool { return o.Name == c.Name }
	return "add `dns: 1.1.1.1` to service " + c.Service + " in its Compose file; then " + f.recreateAdvice(p, isAffected)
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
	if carriesTunnel {
		return advice
	}
	internal := "or create that network with --internal, which takes the way out from all its containers"
	return advice + "; " + netchange.Rewritten(f.networkNamed(network), internal)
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
	return n.EgressGatewayMissing && explain.StoppedGateway(f.Engine, n, f.Stopped) == ""
}
