//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// These are the subnets and the VNI of the overlay network "blue", and the cluster's password.
const (
	blue4, blue6 = "10.44.0.0/16", "fd44::/64"
	blueVNI      = "4242"
	secret       = "correct horse battery staple"
)

// members are the hosts of one cluster.
type members []*engine

// underlayAddr returns the address of the nth host, counted from 1.
func underlayAddr(n int) string { return fmt.Sprintf("198.51.100.%d", 10+n) }

// newMembers creates n hosts with engines on one LAN.
func newMembers(tb testing.TB, n int) members {
	tb.Helper()
	l := newLAN(tb)
	var all members
	for i := range n {
		addrs := []string{underlayAddr(i+1) + "/24", fmt.Sprintf("2001:db8:1::%d/64", 10+i+1)}
		all = append(all, l.host(tb, fmt.Sprintf("host%d", i+1), addrs, nil, func(*engine) {}))
	}
	return all
}

// join installs the plugin on all hosts, each with the next host in PEERS.
func (all members) join(tb testing.TB, settings ...string) {
	tb.Helper()
	for i, e := range all {
		peer := underlayAddr((i+1)%len(all) + 1)
		e.installPlugin(tb, append([]string{"PEERS=" + peer, "SECRET=" + secret, "UNDERLAY=lan0"}, settings...)...)
	}
}

// network creates an overlay network on all hosts, each with its own part of the subnet.
func (all members) network(tb testing.TB, name string, options ...string) {
	tb.Helper()
	for i, e := range all {
		args := []string{"network", "create", "-d", ours, "--ipam-driver", ours, "--ipv6", "-o", "mode=overlay", "-o", "vni=" + blueVNI,
			"--subnet", blue4, "--ip-range", fmt.Sprintf("10.44.%d.0/24", i+1), "--subnet", blue6, "--ip-range", fmt.Sprintf("fd44::%d:0/112", i+1)}
		e.must(tb, slices.Concat(args, options, []string{name})...)
	}
}

// addresses returns a container's addresses on a network.
func (e *engine) addresses(tb testing.TB, container, network string) []string {
	tb.Helper()
	return e.inspect(tb, container).addressesOn(network)
}

// reach waits until every container in the list reaches every other one on the network blue.
func (all members) reach(tb testing.TB, containers []string) {
	tb.Helper()
	for i, from := range all {
		for j, to := range all {
			for _, a := range to.addresses(tb, containers[j], "blue") {
				from.dials(tb, containers[i], a, to.name)
			}
		}
	}
}

// dials waits until a container reaches an address, by TCP and UDP, at which the host called name
// answers.
func (e *engine) dials(tb testing.TB, container, addr, name string) {
	tb.Helper()
	if strings.Contains(addr, ":") {
		addr = "[" + addr + "]"
	}
	for proto, port := range map[string]string{"tcp": ":80", "udp": ":53"} {
		timeout := time.Second
		waittest.For(tb, fmt.Sprintf("%s on %s reaches %s by %s", container, e.name, addr, proto), func() error {
			c, err := e.in(container, "/probe", "dial", "-timeout", timeout.String(), proto, addr+port)
			if err != nil {
				return err
			}
			out, err := output(c)
			if strings.Contains(out, `"timeout"`) {
				timeout = min(2*timeout, waittest.Timeout/4) // double the timeout, because the machine may be slow
			}
			if err == nil && !strings.Contains(out, fmt.Sprintf("%q", name)) {
				err = errors.New(strings.TrimSpace(out))
			}
			return err
		})
	}
}

// TestOverlayConnectsHostsListedInPeers has three hosts that know each other through PEERS. One of them runs another
// engine version.
func TestOverlayConnectsHostsListedInPeers(t *testing.T) {
	t.Parallel()
	all := newMembers(t, 2)
	all = append(all, all[0].lan.hostOf(t, otherVersion(t), "host3", []string{underlayAddr(3) + "/24", "2001:db8:1::13/64"}, nil, func(*engine) {}))
	all.join(t)
	all.network(t, "blue")
	containers := []string{"alpha", "beta", "gamma"}
	for i, e := range all {
		e.run(t, containers[i], "--network", "blue", "--hostname", e.name)
	}
	all.reach(t, containers)
	all.awaitEntries(t, "blue")
	for _, e := range all {
		e.checkAgrees(t)
		for l := range strings.Lines(e.net(t, "conntrack", "-L")) {
			if strings.Contains(l, "src=10.44.") || strings.Contains(l, "dport=4793") {
				t.Errorf("%s tracks what it only switches: %s", e.name, l)
			}
		}
	}
	second := all[2].neighbor(t)
	all.reach(t, containers)
	for i, e := range slices.Backward(all) {
		e.must(t, "rm", "-f", containers[i])
		e.must(t, "network", "rm", "blue")
	}
	second.untouched(t, underlayAddr(3))
	second.leaves(t)
	for _, e := range all {
		e.checkClean(t)
	}
}

// TestOverlaySwarmConnectsTasksAcrossNodes has a swarm of three nodes whose plugins have no setting but their scope: a
// service on all nodes, names across nodes, and an attached container. TestOverlaySwarmSurvivesLeaderChange has the same
// with engine 28.
func TestOverlaySwarmConnectsTasksAcrossNodes(t *testing.T) {
	t.Parallel()
	all := newMembers(t, 3)
	manager := all[0]
	manager.initSwarm(t)
	for _, e := range all[1:] {
		e.joinSwarm(t, manager, "worker")
	}
	for _, e := range all {
		e.installPlugin(t, "SCOPE=global")
	}
	manager.must(t, "network", "create", "-d", ours, "--ipam-driver", ours, "--attachable", "--subnet", "10.45.0.0/16", "green")
	manager.globalService(t, "web", "green")
	tasks := all.tasks(t, "web", "green")
	all.talk(t, tasks)
	all[1].run(t, "attached", "--network", "green")
	for i := range all {
		all[1].dials(t, "attached", tasks[i].addr, all[i].name)
	}
	all.awaitEntries(t, "green")
	for _, name := range []string{"web", "tasks.web", "attached"} {
		all[2].finds(t, tasks[2].container, name)
	}
	all[1].must(t, "rm", "-f", "attached")
	manager.must(t, "service", "rm", "web")
	all.disband(t)
}

// allowSwarm allows the log lines in which the plugin moves its rules back to the front of FORWARD. The engine may
// insert its own rules there at any time, when it creates the swarm's network.
func (e *engine) allowSwarm() {
	e.allow(" -I FORWARD ", 0, hookMoves, "the engine makes the network of the swarm")
}

// initSwarm creates a swarm with only this host.
func (e *engine) initSwarm(tb testing.TB) {
	tb.Helper()
	e.allowSwarm()
	e.must(tb, "swarm", "init", "--advertise-addr", e.vtep())
}

// joinSwarm joins a manager's swarm, as "manager" or "worker".
func (e *engine) joinSwarm(tb testing.TB, manager *engine, as string) {
	tb.Helper()
	e.allowSwarm()
	token := manager.must(tb, "swarm", "join-token", "-q", as)
	e.must(tb, "swarm", "join", "--advertise-addr", e.vtep(), "--token", token, manager.vtep()+":2377")
}

// globalService creates a service with a task on each node. The service has no virtual IP unless the arguments request
// one.
func (e *engine) globalService(tb testing.TB, name, network string, args ...string) {
	tb.Helper()
	if len(args) == 0 {
		args = []string{"--endpoint-mode", "dnsrr"}
	}
	args = append([]string{"service", "create", "--detach", "--no-resolve-image", "--name", name, "--network", network,
		"--mode", "global", "--hostname", "{{.Node.Hostname}}"}, args...)
	e.must(tb, append(args, image)...)
}

// spread connects from a container to a service 40 times, and returns the names of the hosts whose tasks replied.
func (e *engine) spread(tb testing.TB, container, service string) string {
	tb.Helper()
	names := map[string]bool{}
	for range 40 {
		name, err := e.answers(container, service, "-timeout", patience())
		if err != nil {
			tb.Error(err)
			break
		}
		names[name] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(names)), " ")
}

// answers connects from a container to a service's name or address, and returns the host name of the task that replies.
func (e *engine) answers(container, service string, flags ...string) (name string, err error) {
	c, err := e.in(container, slices.Concat([]string{"/probe", "dial", "-timeout", "2s"}, flags, []string{"tcp", service + ":80"})...)
	if err != nil {
		return "", err
	}
	out, err := output(c)
	var answer struct{ Name, Err string }
	if err = errors.Join(err, json.Unmarshal([]byte(out), &answer)); err == nil && answer.Err != "" {
		err = errors.New(answer.Err)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %s does not reach %s: %w", e.name, container, service, err)
	}
	return answer.Name, nil
}

// talk checks that each task of a service reaches all of its tasks.
func (all members) talk(tb testing.TB, tasks []task) {
	tb.Helper()
	for i, e := range all {
		for j, to := range all {
			e.dials(tb, tasks[i].container, tasks[j].addr, to.name)
		}
	}
}

// finds waits until a container reaches another by name.
func (e *engine) finds(tb testing.TB, container, name string) {
	tb.Helper()
	waittest.For(tb, "by the name "+name, func() error {
		c, err := e.in(container, "/probe", "dial", "-timeout", "2s", "tcp", name+":80")
		if err != nil {
			return err
		}
		out, err := output(c)
		if err == nil && strings.Contains(out, `"err"`) {
			err = errors.New(out)
		}
		return err
	})
}

// empty waits until no container runs.
func (all members) empty(tb testing.TB) {
	tb.Helper()
	for _, e := range all {
		waittest.For(tb, "tasks end", func() error {
			if ids := e.mustRunning(tb, "status", "running"); len(ids) > 0 {
				return fmt.Errorf("%s still runs %s", e.name, ids)
			}
			return nil
		})
	}
}

// disband waits until no container runs, removes the network green and dissolves the swarm. The first member, a
// manager, leaves last.
func (all members) disband(t *testing.T) {
	t.Helper()
	all.empty(t)
	all[0].must(t, "network", "rm", "green")
	for _, e := range slices.Backward(all) {
		e.checkClean(t)
		e.must(t, "swarm", "leave", "--force")
	}
}

// tasks waits until each host runs one task of a service.
func (all members) tasks(tb testing.TB, service, network string) []task {
	tb.Helper()
	tasks := make([]task, len(all))
	err := waittest.Poll(func() error {
		for i, e := range all {
			ids := e.mustRunning(tb, "label", "com.docker.swarm.service.name="+service)
			if len(ids) != 1 {
				return fmt.Errorf("%s runs %d tasks", e.name, len(ids))
			}
			addrs := e.addresses(tb, ids[0], network)
			if len(addrs) == 0 {
				return fmt.Errorf("task on %s has no address", e.name)
			}
			tasks[i] = task{ids[0], addrs[0]}
		}
		return nil
	})
	if err != nil {
		states, statesErr := all[0].docker("service", "ps", "--no-trunc", "--format", "{{.Node}} {{.CurrentState}} {{.Error}}", service)
		nodes, nodesErr := all[0].docker("node", "ls")
		tb.Fatalf("one task on each host: %v\n%s\n%s", errors.Join(err, statesErr, nodesErr), states, nodes)
	}
	return tasks
}
