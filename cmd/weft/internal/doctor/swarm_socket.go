package doctor

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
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
		safer := "create services with --endpoint-mode dnsrr"
		if services := f.localServices(p); len(services) > 0 {
			finding = health.TasksUnserved.Of("plugin "+name, "%s: %s", strings.Join(services, ", "), cause)
			safer = useDNSRR(services...)
		}
		if len(f.SwarmTasks) > 0 { // Only a manager lists tasks.
			finding.Follows += "; connection draining needs the socket on a manager, or updates lose requests on all nodes"
		}
		list = append(list, finding.Doing("%s; or %s", safer, f.grantSwarmSocket(p)))
	}
	return list
}

// grantSwarmSocket returns the advice to give a swarm's plugin Docker's socket. Unlike weft install, weft set needs no
// bundle, and accepts a plugin of any name.
func (f Facts) grantSwarmSocket(p Plugin) string {
	socket := cmp.Or(f.Client.Socket, f.defaultSocket())
	return health.GrantSocket + steps.Line("weft", "set", "engine.source="+socket, "--plugin", f.pluginName(p))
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
