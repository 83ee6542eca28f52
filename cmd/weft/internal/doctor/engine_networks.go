package doctor

import (
	"slices"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/dockerversion"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/internal/terminal"
)

func checkEngine(f Facts) []health.Finding {
	if f.EngineSlow {
		return []health.Finding{health.EngineUnavailable.Of("", "%s", f.Silent).Doing("wait; `journalctl -u docker` shows what it is doing")}
	}
	if f.Engine == nil {
		if f.Silent == "" {
			return nil // the engine was not queried
		}
		return []health.Finding{f.engineUnavailable()}
	}
	if dockerversion.Parse(f.Engine.Version).KnownBefore(20, 10, 0) {
		return []health.Finding{health.EngineOld.Of("", "%s", f.Engine.Version)}
	}
	return nil
}

// creationGrace is how long a new network may be known to the plugin but not to the engine.
const creationGrace = time.Minute

// checkNetworks compares the networks of the engine with those of its plugins.
func checkNetworks(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	for _, p := range f.Plugins {
		driver, alone := DriverOf(p, f.Drivers)
		if p.Error != "" || p.Phase != hoststatus.Serving || driver == "" {
			continue
		}
		for _, n := range f.Engine.Networks {
			known := slices.ContainsFunc(p.Networks, func(o status.Network) bool { return o.ID == n.ID })
			// A swarm node has a swarm network only while it runs a task on that network.
			if !known && n.Scope == "local" && n.Driver == driver {
				list = append(list, health.NetworkUnknown.Of("network "+n.Name, "%s", terminal.Short(n.ID)).Doing(
					"weft network restore"))
			}
		}
		for _, n := range p.Networks {
			there := slices.ContainsFunc(f.Engine.Networks, func(e engine.Network) bool { return e.ID == n.ID })
			if there || f.Now.Sub(n.Created) <= creationGrace {
				continue
			}
			id := terminal.Short(n.ID)
			x := health.NetworkUnknownToEngine.Of("network "+id, "docker network ls does not show it").
				Doing("weft network forget %s, which deletes its addresses", id)
			if swarm.IsNetwork(n.ID) { // A worker lists only the networks of its tasks.
				x.Do = "unless a manager lists it: " + x.Do
			} else if !alone {
				x.Do = "unless another Docker on this host has it: " + x.Do
			}
			list = append(list, x)
		}
	}
	return list
}

// checkUnknownContainers finds the running containers whose records a plugin has lost, although it has their networks.
func checkUnknownContainers(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		if f.Engine == nil || !p.EndpointsLost {
			continue
		}
		for _, c := range f.Engine.Containers {
			for _, e := range c.Endpoints {
				hasNetwork := slices.ContainsFunc(p.Networks, func(n status.Network) bool { return n.ID == e.Network })
				hasEndpoint := slices.ContainsFunc(p.Endpoints, func(o status.Endpoint) bool { return o.ID == e.ID })
				if explain.HasProcess(c) && e.ID != "" && hasNetwork && !hasEndpoint {
					list = append(list, health.ContainerUnknown.Of("container "+c.Name, "on network %s", e.NetworkName).About(e.ID))
				}
			}
		}
	}
	return list
}
