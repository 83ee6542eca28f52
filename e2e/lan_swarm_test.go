//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// lanRanges are the parts of the LAN from which the hosts of TestLANSwarm choose addresses.
var lanRanges = []string{"198.51.100.128/26", "198.51.100.192/26"}

// TestLANSwarm has one LAN, two hosts and one swarm. The same commands on both nodes give them a
// network on the LAN, each with its own range of the subnet, and one whose addresses they share
// through etcd.
func TestLANSwarm(t *testing.T) {
	t.Parallel()
	everydayOn(t, 20)
	manager := newEngine(t, nil)
	worker := manager.lan.host(t, "other", []string{"198.51.100.3/24", "2001:db8:1::3/64"}, nil, func(*engine) {})
	hosts := []*engine{manager, worker}
	etcdOn(t, manager.lan.client)
	for _, e := range hosts {
		e.installPlugin(t, "STORE=etcd://"+client4+":2379", "UNDERLAY=lan0")
	}
	manager.initSwarm(t)
	// The worker's restart below takes about the 15 s after which a swarm declares a node down.
	// If both happen at once, the manager may give the node no new task.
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
	manager.must(t, "service", "create", "--detach", "--no-resolve-image", "--name", "web", "--network", "lan", "--network", "shared", "--endpoint-mode", "dnsrr",
		// A replicated service could keep both tasks on one host if the other host came back late.
		"--mode", "global", "--hostname", "{{.Node.Hostname}}", "--stop-signal", "KILL", image)

	tasks := waitTasks(t, hosts)
	checkTasks(t, hosts, tasks)
	manager.run(t, "attached", "--network", "lan")
	checkTask(t, manager, "attached", tasks[1].addr, "other")

	worker.kill(t)
	time.Sleep(time.Second)
	worker.start(t)
	worker.waitPlugin(t)
	tasks = waitTasks(t, hosts)
	checkTasks(t, hosts, tasks)

	manager.must(t, "rm", "-f", "attached")
	manager.must(t, "service", "rm", "web")
	eventually(t, 20*time.Second, "tasks end", func() error {
		for _, e := range hosts {
			if out := e.must(t, "ps", "-q"); out != "" {
				return fmt.Errorf("%s still runs %s", e.name, out)
			}
		}
		return nil
	})
	manager.must(t, "network", "rm", "lan", "shared")
	for _, e := range slices.Backward(hosts) {
		e.checkCleanIn(t, 40*time.Second)
	}
	etcdEmpty(t, manager.lan.client)
	worker.must(t, "swarm", "leave")
	manager.must(t, "swarm", "leave", "--force")
}

// task is one task of the service.
type task struct{ container, addr string }

// waitTasks waits until each host runs one task of the service, and returns the tasks.
func waitTasks(t *testing.T, hosts []*engine) []task {
	t.Helper()
	tasks := make([]task, len(hosts))
	eventually(t, 60*time.Second, "one task on each host", func() error {
		for i, e := range hosts {
			ids := strings.Fields(e.must(t, "ps", "-q", "--filter", "label=com.docker.swarm.service.name=web"))
			if len(ids) != 1 {
				out, err := hosts[0].docker("service", "ps", "--no-trunc", "--format", "{{.Node}} {{.CurrentState}} {{.Error}}", "web")
				nodes, nerr := hosts[0].docker("node", "ls")
				return errors.Join(fmt.Errorf("%s runs %d tasks: %s\n%s", e.name, len(ids), out, nodes), err, nerr)
			}
			addr, err := e.docker("inspect", "-f", "{{.NetworkSettings.Networks.lan.IPAddress}}", ids[0])
			if err != nil || addr == "" {
				return fmt.Errorf("task on %s has address %q: %w", e.name, addr, err)
			}
			tasks[i] = task{ids[0], addr}
		}
		return nil
	})
	return tasks
}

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
	c, err := e.in(container, "/probe", "dial", "-timeout", "1500ms", "-wait", "5s", "tcp", addr+":80")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := output(c); err != nil || !strings.Contains(out, fmt.Sprintf("%q", name)) {
		t.Errorf("%s on %s to %s: %s %v, want %s", container, e.name, addr, strings.TrimSpace(out), err, name)
	}
}
