//go:build e2e

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// lanRanges are the parts of the LAN from which the hosts of TestSwarmTasksGetLANAddressesOnBothNodes choose addresses.
var lanRanges = []string{"198.51.100.128/26", "198.51.100.192/26"}

// TestSwarmTasksGetLANAddressesOnBothNodes has one LAN, two hosts and one swarm. The same commands on both nodes give
// them a network on the LAN, each with its own range of the subnet, and one whose addresses they share through etcd.
func TestSwarmTasksGetLANAddressesOnBothNodes(t *testing.T) {
	t.Parallel()
	manager := newEngine(t, nil)
	worker := manager.lan.host(t, "other", []string{"198.51.100.3/24", "2001:db8:1::3/64"}, nil, func(*engine) {})
	hosts := members{manager, worker}
	etcdOn(t, manager.lan.client)
	for _, e := range hosts {
		e.installPlugin(t, "STORE=etcd://"+client4+":2379", "UNDERLAY=lan0")
	}
	manager.initSwarm(t)
	// The worker's restart below takes about the 15 s after which a swarm declares a node down. If the node returns
	// just as it is declared down, the manager may give it no new task.
	manager.must(t, "swarm", "update", "--dispatcher-heartbeat", "1m")
	worker.joinSwarm(t, manager, "worker")
	for _, e := range hosts {
		e.must(t, "network", "create", "--config-only", "--ipam-driver", ours, "--subnet", lan4, "--gateway", client4,
			"--ipam-opt", fmt.Sprintf("range=%s:%s,%s:%s", manager.name, lanRanges[0], worker.name, lanRanges[1]),
			"-o", "mode=macvlan", "-o", "parent="+manager.name+":lan0,*:auto", "lan-config")
		e.must(t, "network", "create", "--config-only", "--ipam-driver", ours, "--subnet", "10.61.0.0/24", "--ipam-opt", "space=all", "shared-config")
	}
	for _, name := range []string{"lan", "shared"} {
		manager.must(t, "network", "create", "-d", ours, "--scope", "swarm", "--attachable", "--config-from", name+"-config", name)
	}
	manager.must(t, "service", "create", "--detach", "--no-resolve-image", "--name", "web",
		"--network", "lan", "--network", "shared", "--endpoint-mode", "dnsrr",
		// A replicated service could keep both tasks on one host if the other host came back late.
		"--mode", "global", "--hostname", "{{.Node.Hostname}}", image)

	tasks := hosts.tasks(t, "web", "lan")
	checkTasks(t, hosts, tasks)
	manager.run(t, "attached", "--network", "lan")
	checkTask(t, manager, "attached", tasks[1].addr, "other")

	worker.kill(t)
	worker.start(t)
	worker.waitPlugin(t)
	tasks = hosts.tasks(t, "web", "lan")
	checkTasks(t, hosts, tasks)

	manager.must(t, "rm", "-f", "attached")
	manager.must(t, "service", "rm", "web")
	hosts.empty(t)
	manager.must(t, "network", "rm", "lan", "shared")
	for _, e := range slices.Backward(hosts) {
		e.checkClean(t)
	}
	etcdEmpty(t, manager.lan.client)
	worker.must(t, "swarm", "leave")
	manager.must(t, "swarm", "leave", "--force")
}

// task is the container and the address of one task of a swarm service.
type task struct{ container, addr string }

// checkTasks fails unless each task has a unique address in its host's range, reaches the other task and the LAN, and
// is reachable from the LAN.
func checkTasks(t *testing.T, hosts []*engine, tasks []task) {
	t.Helper()
	first := hosts[0]
	for i, e := range hosts {
		other := 1 - i
		checkTask(t, e, tasks[i].container, tasks[other].addr, hosts[other].name)
		first.sees(t, first.lan.client, tasks[i].addr+":80", e.name)
		first.sees(t, first.lan.client, tasks[i].addr+":80", client4)
		if a := netip.MustParseAddr(tasks[i].addr); !netip.MustParsePrefix(lanRanges[i]).Contains(a) {
			t.Errorf("the task on %s has %s, not one of %s", e.name, a, lanRanges[i])
		}
	}
	one, two := hosts[0].addresses(t, tasks[0].container, "shared"), hosts[1].addresses(t, tasks[1].container, "shared")
	if len(one) != 1 || len(two) != 1 || one[0] == two[0] {
		t.Errorf("addresses that the hosts share: %v and %v", one, two)
	}
}

// checkTask dials from a container to an address, at which name must answer.
func checkTask(t *testing.T, e *engine, container, addr, name string) {
	t.Helper()
	c, err := e.in(container, "/probe", "dial", "-timeout", "1500ms", "-wait", patience(), "tcp", addr+":80")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := output(c); err != nil || !strings.Contains(out, fmt.Sprintf("%q", name)) {
		t.Errorf("%s on %s to %s: %s %v, want %s", container, e.name, addr, strings.TrimSpace(out), err, name)
	}
}
