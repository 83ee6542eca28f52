//go:build e2e

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// lanRanges are the parts of the LAN from which the hosts of TestSwarmTasksGetLANAddressesOnBothNodes choose addresses.
var lanRanges = []string{"198.51.100.128/26", "198.51.100.192/26"}

// TestSwarmTasksGetLANAddressesOnBothNodes has one LAN, two hosts and one swarm. The same commands on both nodes give
// them a network on the LAN, each with its own range of the subnet, and one whose addresses they share through etcd.
func TestSwarmTasksGetLANAddressesOnBothNodes(t *testing.T) {
	t.Parallel()
	manager := harness.NewEngine(t, nil)
	worker := manager.LAN.Host(t, "other", []string{"198.51.100.3/24", "2001:db8:1::3/64"}, nil, func(*harness.Engine) {})
	hosts := harness.Members{manager, worker}
	harness.EtcdOn(t, manager.LAN.Client)
	for _, e := range hosts {
		e.InstallPlugin(t, "STORE=etcd://"+harness.Client4+":2379", "UNDERLAY=lan0")
	}
	manager.InitSwarm(t)
	// The worker's restart below takes about the 15 s after which a swarm declares a node down. If the node returns
	// just as it is declared down, the manager may give it no new task.
	manager.Must(t, "swarm", "update", "--dispatcher-heartbeat", "1m")
	worker.JoinSwarm(t, manager, "worker")
	for _, e := range hosts {
		e.Must(t, "network", "create", "--config-only", "--ipam-driver", harness.Driver, "--subnet", lan4, "--gateway", harness.Client4,
			"--ipam-opt", fmt.Sprintf("range=%s:%s,%s:%s", manager.Name, lanRanges[0], worker.Name, lanRanges[1]),
			"-o", "mode=macvlan", "-o", "parent="+manager.Name+":lan0,*:auto", "lan-config")
		e.Must(t, "network", "create", "--config-only", "--ipam-driver", harness.Driver, "--subnet", "10.61.0.0/24", "--ipam-opt", "space=all", "shared-config")
	}
	for _, name := range []string{"lan", "shared"} {
		manager.Must(t, "network", "create", "-d", harness.Driver, "--scope", "swarm", "--attachable", "--config-from", name+"-config", name)
	}
	manager.Must(t, "service", "create", "--detach", "--no-resolve-image", "--name", "web",
		"--network", "lan", "--network", "shared", "--endpoint-mode", "dnsrr",
		// A replicated service could keep both tasks on one host if the other host came back late.
		"--mode", "global", "--hostname", "{{.Node.Hostname}}", harness.Image)

	tasks := hosts.Tasks(t, "web", "lan")
	checkTasks(t, hosts, tasks)
	manager.Run(t, "attached", "--network", "lan")
	checkTask(t, manager, "attached", tasks[1].Addr, "other")

	worker.Kill(t)
	worker.Start(t)
	worker.WaitPlugin(t)
	tasks = hosts.Tasks(t, "web", "lan")
	checkTasks(t, hosts, tasks)

	manager.Must(t, "rm", "-f", "attached")
	manager.Must(t, "service", "rm", "web")
	hosts.Empty(t)
	manager.Must(t, "network", "rm", "lan", "shared")
	for _, e := range slices.Backward(hosts) {
		e.CheckClean(t)
	}
	harness.EtcdEmpty(t, manager.LAN.Client)
	worker.Must(t, "swarm", "leave")
	manager.Must(t, "swarm", "leave", "--force")
}

// checkTasks fails unless each task has a unique address in its host's range, reaches the other task and the LAN, and
// is reachable from the LAN.
func checkTasks(t *testing.T, hosts []*harness.Engine, tasks []harness.Task) {
	t.Helper()
	first := hosts[0]
	for i, e := range hosts {
		other := 1 - i
		checkTask(t, e, tasks[i].Container, tasks[other].Addr, hosts[other].Name)
		first.Sees(t, first.LAN.Client, tasks[i].Addr+":80", e.Name)
		first.Sees(t, first.LAN.Client, tasks[i].Addr+":80", harness.Client4)
		if a := netip.MustParseAddr(tasks[i].Addr); !netip.MustParsePrefix(lanRanges[i]).Contains(a) {
			t.Errorf("the task on %s has %s, not one of %s", e.Name, a, lanRanges[i])
		}
	}
	one, two := hosts[0].Addresses(t, tasks[0].Container, "shared"), hosts[1].Addresses(t, tasks[1].Container, "shared")
	if len(one) != 1 || len(two) != 1 || one[0] == two[0] {
		t.Errorf("addresses that the hosts share: %v and %v", one, two)
	}
}

// checkTask dials from a container to an address, at which name must answer.
func checkTask(t *testing.T, e *harness.Engine, container, addr, name string) {
	t.Helper()
	c, err := e.In(container, "/probe", "dial", "-timeout", "1500ms", "-wait", harness.Patience(), "tcp", addr+":80")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := harness.Output(c); err != nil || !strings.Contains(out, fmt.Sprintf("%q", name)) {
		t.Errorf("%s on %s to %s: %s %v, want %s", container, e.Name, addr, strings.TrimSpace(out), err, name)
	}
}
