package doctor

import (
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// checkSwarmSocket finds a swarm's plugin without Docker's socket. It cannot advertise its own tasks, although it
// serves the service addresses that other nodes advertise.
func checkSwarmSocket(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		driver, _ := DriverOf(p, f.Drivers)
		if !p.ForSwarm() || !slices.Contains(f.Mounts, Mount{Plugin: driver, Path: os.DevNull}) {
			continue
		}
		name := f.pluginName(p)
		const cause = "engine.source is not set, as after docker plugin upgrade"
		finding := health.SocketMissing.Of("plugin "+name, cause)
		if services := f.localServices(p); len(services) > 0 {
			finding = health.TasksUnserved.Of("plugin "+name, "%s: %s", strings.Join(services, ", "), cause)
		}
		if len(f.SwarmTasks) > 0 { // Only a manager lists tasks.
			finding.Follows += "; connection draining needs the socket on a manager, or updates lose requests on all nodes"
		}
		finding.Follows += "; with the socket, whoever controls the plugin controls the host"
		list = append(list, finding.Doing("weft set engine.source=%s --plugin %s", f.Client.Socket, name))
	}
	return list
}

// localServices returns the names of the services that have a virtual address and a task on this node.
func (f Facts) localServices(p Plugin) (names []string) {
	isLocal := func(t engine.Task) bool {
		return slices.ContainsFunc(p.Endpoints, func(e status.Endpoint) bool { return e.ID == t.Endpoint })
	}
	for _, n := range p.Networks {
		for _, s := range f.Services[n.ID] {
			if s.Addr.IsValid() && slices.ContainsFunc(s.Tasks, isLocal) {
				names = append(names, s.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
