//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// leasedServices has services with one task each, whose addresses the LAN's router assigns.
type leasedServices struct {
	networks map[string]string       // the network of each service
	tasks    map[string]harness.Task // the last task of each service
}

// awaitOn waits until a node runs a new task of each service, which the LAN reaches at the previous task's address.
func (s leasedServices) awaitOn(t *testing.T, node *harness.Engine) {
	t.Helper()
	for service, network := range s.networks {
		before, known := s.tasks[service]
		waittest.Until(t, "a new task of "+service, func() bool {
			s.tasks[service] = harness.Members{node}.Tasks(t, service, network)[0]
			return s.tasks[service].Container != before.Container
		})
		addr := s.tasks[service].Addr
		if known && addr != before.Addr {
			t.Errorf("%s has %s on %s, and had %s", service, addr, node.Name, before.Addr)
		}
		node.Sees(t, node.LAN.Client, addr+":80", service)
	}
}

func TestSwarmServicesKeepLeasesAndNodeDropsRemovedNetworks(t *testing.T) {
	if harness.Suite.Version.Major < 29 {
		t.Skip("engines before 29 do not name the task")
	}
	t.Parallel()
	hosts := harness.NewMembers(t, 2)
	manager, worker := hosts[0], hosts[1]
	manager.LAN.DHCPHost(t)
	var global harness.Members
	for _, e := range hosts {
		e.InstallPlugin(t)
		global = append(global, e.Instance(t, "weft-swarm", "SCOPE=global"))
		config := []string{"network", "create", "--config-only", "--ipam-driver", harness.Driver, "--ipam-opt", "dhcp=lan0", "-o", "mode=macvlan", "-o", "parent=auto"}
		e.Must(t, slices.Concat(config, []string{"lan-config"})...)
		e.Must(t, slices.Concat(config, []string{"--ipam-opt", "client_id=name", "named-config"})...)
	}
	manager.InitSwarm(t)
	// A node that returns just as it is declared down may get no new task.
	manager.Must(t, "swarm", "update", "--dispatcher-heartbeat", "1m")
	worker.JoinSwarm(t, manager, "worker")
	for _, name := range []string{"lan", "named"} {
		manager.Must(t, "network", "create", "-d", harness.Driver, "--scope", "swarm", "--config-from", name+"-config", name)
	}
	create := func(t *testing.T, service, network, role string) {
		t.Helper()
		manager.Must(t, "service", "create", "--detach", "--no-resolve-image", "--name", service, "--hostname", service, "--network", network,
			"--endpoint-mode", "dnsrr", "--restart-delay", "1s", "--constraint", "node.role=="+role, harness.Image)
	}
	deploy := func(t *testing.T, subnet string) {
		t.Helper()
		manager.Must(t, "network", "create", "-d", "weft-swarm:latest", "--ipam-driver", "weft-swarm:latest", "--subnet", subnet, "green")
		create(t, "app", "green", "worker")
	}
	undeploy := func(t *testing.T) {
		t.Helper()
		manager.Must(t, "service", "rm", "app")
		waittest.For(t, "the network is removed", func() error {
			_, err := manager.Docker("network", "rm", "green")
			return err
		})
	}
	deploy(t, "10.45.0.0/24")
	create(t, "plain", "lan", "manager")
	create(t, "own-id", "name=lan,driver-opt=client_id=printer", "manager")
	create(t, "by-name", "named", "manager")
	leased := leasedServices{map[string]string{"plain": "lan", "own-id": "lan", "by-name": "named"}, map[string]harness.Task{}}
	leased.awaitOn(t, manager)
	awaitWorker := func(t *testing.T) {
		t.Helper()
		global[1].Daemon = worker.Daemon
		leased.awaitOn(t, worker)
		harness.Members{worker}.Tasks(t, "app", "green")
		waittest.For(t, "a pool for each network", func() error {
			s, err := worker.Status()
			if err == nil && len(s.Pools) != len(s.Networks) {
				return fmt.Errorf("the pools are %+v", s.Pools)
			}
			return err
		})
	}

	t.Log("the services move to the worker")
	for service := range leased.networks {
		manager.Must(t, "service", "update", "--detach", "--constraint-rm", "node.role==manager", "--constraint-add", "node.role==worker", service)
	}
	awaitWorker(t)

	t.Log("the overlay network is replaced while the worker has no power")
	worker.CutPower(t, func() {
		undeploy(t)
		deploy(t, "10.45.0.0/24")
	})
	awaitWorker(t)

	t.Log("it is replaced by a larger one while the worker's engine is stopped")
	worker.Allow(" -I FORWARD ", 0, 2*harness.HookMoves, "the engine puts its own rules before those of both plugins")
	worker.Stop(t)
	undeploy(t)
	deploy(t, "10.45.0.0/23")
	worker.Start(t)
	awaitWorker(t)

	t.Run("a task that starts first leaves the address to its slot", func(t *testing.T) {
		harness.OnlyNightly(t, "two more updates")
		first := leased.tasks["plain"]
		manager.Must(t, "service", "update", "--detach", "--update-order", "start-first",
			"--constraint-rm", "node.role==worker", "--constraint-add", "node.role==manager", "plain")
		second := harness.Members{manager}.Tasks(t, "plain", "lan")[0]
		if second.Addr == first.Addr {
			t.Errorf("two tasks have %s", first.Addr)
		}
		waittest.Until(t, "the previous task ends", func() bool { return worker.Must(t, "ps", "-q", "--filter", "id="+first.Container) == "" })
		manager.Must(t, "service", "update", "--detach", "--force", "--update-order", "stop-first", "plain")
		want := harness.Task{Container: second.Container, Addr: first.Addr}
		leasedServices{map[string]string{"plain": "lan"}, map[string]harness.Task{"plain": want}}.awaitOn(t, manager)
	})

	undeploy(t)
	manager.Must(t, "service", "rm", "plain", "own-id", "by-name")
	hosts.Empty(t)
	manager.Must(t, "network", "rm", "lan", "named")
	for _, e := range slices.Concat(hosts, global) {
		e.CheckClean(t)
	}
	worker.Must(t, "swarm", "leave")
	manager.Must(t, "swarm", "leave", "--force")
}
