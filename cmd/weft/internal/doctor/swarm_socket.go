package doctor

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// checkSwarmSocket finds a swarm's plugin without Docker's socket. It cannot advertise its own tasks, although it
// serves the service addresses that other nodes advertise.
func checkSwarmSocket(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		if !p.ForSwarm() || !f.lacksSocket(p) {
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
		list = append(list, finding.Doing("%s; or %s", safer, f.grantSocket(p)))
	}
	return list
}

// checkNameSocket finds a plugin without Docker's socket on a network whose other hosts advertise aliases, and so have it.
func checkNameSocket(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		usesAliases := func(n status.Network) bool {
			return n.SharesNames() && slices.ContainsFunc(p.Members[n.ID], matrix.Member.AdvertisesAliases)
		}
		if !f.lacksSocket(p) || !slices.ContainsFunc(p.Networks, usesAliases) {
			continue
		}
		finding := health.SocketMissing.Of("plugin "+f.pluginName(p), "other hosts of the cluster have it")
		finding.Follows = "other hosts do not find this host's containers by their aliases and Compose's service names"
		list = append(list, finding.Doing("use the containers' own names; or %s", f.grantSocket(p)))
	}
	return list
}

// lacksSocket reports whether a managed plugin runs without Docker's socket.
func (f Facts) lacksSocket(p Plugin) bool {
	driver, _ := DriverOf(p, f.Drivers)
	return slices.Contains(f.Mounts, Mount{Plugin: driver, Path: os.DevNull})
}

// grantSocket returns the advice to give a plugin Docker's socket. Unlike weft install, weft set needs no
// bundle, and accepts a plugin of any name.
func (f Facts) grantSocket(p Plugin) string {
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
