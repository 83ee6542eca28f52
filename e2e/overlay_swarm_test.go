//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// vni returns the VNI that the swarm's leader chose for a network.
func (e *engine) vni(tb testing.TB, network string) string {
	tb.Helper()
	var vni string
	waittest.For(tb, "network "+network+" has a VNI", func() error {
		out, err := e.docker("network", "inspect", "-f", "{{.Options.vni}}", network)
		if err == nil && (out == "" || strings.Contains(out, "no value")) {
			err = errors.New("it has none")
		}
		vni = out
		return err
	})
	return vni
}

// leader waits until the engine observer reports one of the managers, other than the excluded one, as leader, and
// returns that manager.
func (all members) leader(tb testing.TB, observer *engine, not string) *engine {
	tb.Helper()
	var leader *engine
	waittest.For(tb, "the swarm has a leader", func() error {
		out, err := observer.docker("node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}")
		if err != nil {
			return err
		}
		for _, e := range all {
			if e.name != not && strings.Contains(out, e.name+" Leader") {
				leader = e
				return nil
			}
		}
		return errors.New(out)
	})
	return leader
}

// makeLeader makes one of the managers the leader, and demotes others as far as necessary.
func (all members) makeLeader(tb testing.TB, e *engine) {
	tb.Helper()
	demoted := ""
	for range all {
		leader := all.leader(tb, e, demoted)
		if leader == e {
			return
		}
		demoted = leader.name
		e.must(tb, "node", "demote", demoted)
	}
	tb.Fatalf("%s does not lead", e.name)
}

// removeSoon removes a swarm network. The manager learns of a container's end only after docker rm
// returns, and rejects the removal until then. Any other error fails the test.
func (e *engine) removeSoon(tb testing.TB, network string) {
	tb.Helper()
	waittest.For(tb, "remove network "+network, func() error {
		_, err := e.docker("network", "rm", network)
		if err != nil && !strings.Contains(err.Error(), " is in use by task ") && !strings.Contains(err.Error(), "has active endpoints") {
			tb.Fatalf("remove network %s: %v", network, err)
		}
		return err
	})
}

// TestOverlaySwarmSurvivesLeaderChange has three managers and a node that joins later. The leader dies, returns,
// and leads again.
func TestOverlaySwarmSurvivesLeaderChange(t *testing.T) {
	t.Parallel()
	all := newMembers(t, 3)
	first := all[0]
	first.initSwarm(t)
	for _, e := range all[1:] {
		e.joinSwarm(t, first, "manager")
	}
	for _, e := range all {
		e.installPlugin(t, "SCOPE=global")
	}
	first = all.leader(t, first, "")
	first.must(t, "network", "create", "-d", ours, "--ipam-driver", ours, "--attachable", "--subnet", "10.45.0.0/16", "green")
	first.must(t, "network", "create", "-d", ours, "--ipam-driver", "default", "--attachable", "--subnet", "10.46.0.0/16", "lime")
	green, lime := first.vni(t, "green"), first.vni(t, "lime")
	if green == lime {
		t.Errorf("two networks have VNI %s", green)
	}
	for _, name := range []string{"green", "lime"} {
		first.globalService(t, "on-"+name, name)
		tasks := all.tasks(t, "on-"+name, name)
		all.talk(t, tasks)
		all[2].finds(t, tasks[2].container, "on-"+name)
		all[2].finds(t, tasks[2].container, "tasks.on-"+name)
		all.awaitEntries(t, name)
	}

	// A swarm allocates a network after the docker command has ended, so the error appears only in the leader's log.
	first.must(t, "network", "create", "-d", ours, "-o", "mode=macvlan", "-o", "parent=lan0", "refused")
	waittest.For(t, "mode macvlan is refused", func() error {
		b, err := os.ReadFile(first.log())
		if err == nil && !strings.Contains(string(b), "only mode overlay spans a swarm; create it on each node with --config-only") {
			err = errors.New("the leader's log does not say what to do instead")
		}
		return err
	})
	first.must(t, "network", "rm", "refused")

	// Add a node that was absent when the networks were created.
	late := first.lan.host(t, "late", []string{underlayAddr(4) + "/24", "2001:db8:1::14/64"}, nil, func(*engine) {})
	late.joinSwarm(t, first, "worker")
	late.installPlugin(t, "SCOPE=global")
	with := append(slices.Clone(all), late)
	tasks := with.tasks(t, "on-green", "green")
	with.talk(t, tasks)
	with.awaitEntries(t, "green")

	first.kill(t)
	rest := slices.DeleteFunc(slices.Clone(with), func(e *engine) bool { return e == first })
	next := all.leader(t, rest[0], first.name)
	next.must(t, "network", "create", "-d", ours, "--ipam-driver", ours, "--attachable", "--subnet", "10.47.0.0/16", "olive")
	if olive := next.vni(t, "olive"); olive == green || olive == lime {
		t.Errorf("after a change of leader a new network has the VNI of an old one: %s of %s, %s", olive, green, lime)
	}
	if now := next.vni(t, "green"); now != green {
		t.Errorf("network green has VNI %s under the new leader, had %s", now, green)
	}
	next.run(t, "attached", "--network", "green")
	next.run(t, "olive1", "--network", "olive")
	late.run(t, "olive2", "--network", "olive")
	next.dials(t, "olive1", late.addresses(t, "olive2", "olive")[0], "olive2")
	late.dials(t, tasks[3].container, next.addresses(t, "attached", "green")[0], "attached")
	late.finds(t, tasks[3].container, "attached")
	for i, e := range with {
		if e != first {
			next.dials(t, "attached", tasks[i].addr, e.name)
		}
	}

	first.start(t)
	first.waitPlugin(t)
	started := time.Now()
	for _, name := range []string{"green", "lime"} {
		tasks := with.tasks(t, "on-"+name, name)
		with.talk(t, tasks)
		first.finds(t, tasks[slices.Index(with, first)].container, "tasks.on-"+name)
		note("swarm, leader killed and back: entries of %s exact after %v", name, with.awaitEntries(t, name))
	}
	if now := first.vni(t, "green"); now != green {
		t.Errorf("network green has VNI %s on the old leader, had %s", now, green)
	}

	next.must(t, "rm", "-f", "attached", "olive1")
	late.must(t, "rm", "-f", "olive2")
	next.must(t, "service", "rm", "on-green", "on-lime")
	with.empty(t)
	next.must(t, "network", "rm", "green", "lime", "olive")
	for _, e := range rest {
		e.checkClean(t)
	}
	// The swarm releases an allocation through the current leader. The leader that allocated it
	// is not told, and its IPAM keeps the pool.
	waittest.For(t, "the old leader is clean", func() error {
		left := slices.DeleteFunc(first.remains(t), func(l string) bool {
			return strings.HasPrefix(l, "pool weft-global,")
		})
		if len(left) > 0 {
			return errors.New(strings.Join(left, "\n"))
		}
		return nil
	})

	// When the old leader leads again, it must yield to the other leader's allocations. Wait first, because during its
	// first 30 s, a plugin does not conclude from an allocation request that its host was elected leader.
	time.Sleep(time.Until(started.Add(35 * time.Second)))
	all.makeLeader(t, first)
	for _, x := range []struct{ name, subnet, vni string }{
		{"teal", "10.45.0.0/17", green}, // this subnet is a part of the subnet of the network "green"
		{"navy", "10.45.0.0/16", lime},
	} {
		first.must(t, "network", "create", "-d", ours, "--ipam-driver", ours, "--attachable", "--subnet", x.subnet, "-o", "vni="+x.vni, x.name)
		if vni := first.vni(t, x.name); vni != x.vni {
			t.Errorf("network %s has VNI %s, asked for was %s", x.name, vni, x.vni)
		}
		first.run(t, x.name+"1", "--network", x.name)
		late.run(t, x.name+"2", "--network", x.name)
		first.dials(t, x.name+"1", late.addresses(t, x.name+"2", x.name)[0], x.name+"2")
		first.must(t, "rm", "-f", x.name+"1")
		late.must(t, "rm", "-f", x.name+"2")
		first.removeSoon(t, x.name)
		first.checkClean(t)
	}
	for _, e := range slices.Backward(with) {
		e.must(t, "swarm", "leave", "--force")
	}
}

// newServing returns a swarm of these engine versions with the network "green", on which weft serves the services'
// virtual IPs.
func newServing(t *testing.T, engines ...string) (all members) {
	t.Helper()
	l := newLAN(t)
	for i, which := range engines {
		v, err := chooseVersion(which)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, l.hostOf(t, v, fmt.Sprintf("host%d", i+1), []string{underlayAddr(i+1) + "/24"}, nil, func(*engine) {}))
	}
	all[0].initSwarm(t)
	for i, e := range all[1:] {
		e.joinSwarm(t, all[0], []string{"manager", "worker", "worker", "worker"}[i])
	}
	for _, e := range all {
		e.installPlugin(t, "SCOPE=global", "engine.source="+e.socket())
	}
	// The network has the options from docs/swarm.md.
	all[0].must(t, "network", "create", "-d", ours, "--ipam-driver", ours, "--attachable",
		"--subnet", "10.45.0.0/16", "--ip-range", "10.45.128.0/17", "-o", "ipv6_subnet=fd45::/64", "green")
	return all
}

// TestOverlaySwarmServesServicesOnMixedEngines has a swarm whose managers run the old engine and whose workers run the
// new one. A service is created with default options, and its name must lead to its tasks on all hosts. All containers
// have IPv6 too. The first run on a machine bootstraps a Debian tree for the new engine.
func TestOverlaySwarmServesServicesOnMixedEngines(t *testing.T) {
	t.Parallel()
	all := newServing(t, "20", "20", "29", "29")
	manager := all[0]
	manager.globalService(t, "web", "green", "--endpoint-mode", "vip")
	tasks := all.tasks(t, "web", "green")
	all.talk(t, tasks)
	six := func(addr string) string { return "fd45::" + strings.ReplaceAll(addr, ".", ":") }
	for i, e := range all {
		if !strings.HasPrefix(tasks[i].addr, "10.45.128.") {
			t.Errorf("%s: a task has %s, which is not in the range", e.name, tasks[i].addr)
		}
		to := (i + 1) % len(all)
		e.dials(t, tasks[i].container, six(tasks[to].addr), all[to].name)
	}
	for i, e := range all {
		e.finds(t, tasks[i].container, "tasks.web")
		e.finds(t, tasks[i].container, "web")
		if got := e.spread(t, tasks[i].container, "web"); got != "host1 host2 host3 host4" {
			t.Errorf("%s: web leads to %s", e.name, got)
		}
	}
	manager.allowForgotten(1, "a busy engine may be removing a task that it replaced")
	manager.must(t, "plugin", "disable", "-f", manager.plugin)
	for _, now := range []string{"without the plugin", "after its start"} {
		if got := manager.spread(t, tasks[0].container, "web"); got != "host1 host2 host3 host4" {
			t.Errorf("%s, web leads to %s", now, got)
		}
		if now == "without the plugin" {
			manager.must(t, "plugin", "enable", manager.plugin)
		}
	}
	all[3].run(t, "attached", "--network", "name=green,driver-opt=vip=10.45.9.9")
	attached := all[3].addresses(t, "attached", "green")[0]
	manager.dials(t, tasks[0].container, attached, "attached")
	manager.dials(t, tasks[0].container, six(attached), "attached")
	manager.dials(t, tasks[0].container, "10.45.9.9", "attached")
	manager.must(t, "service", "create", "--name", "fixed", "--no-resolve-image", "--network", "name=green,driver-opt=ip=10.45.9.1-10.45.9.4",
		"--replicas", "4", "--hostname", "{{.Node.Hostname}}", image)
	var at []string
	for i := 1; i <= 4; i++ {
		a := fmt.Sprintf("10.45.9.%d", i)
		waittest.For(t, a+" leads to a task", func() error {
			name, err := manager.answers(tasks[0].container, a)
			if err == nil {
				at = append(at, name)
			}
			return err
		})
	}
	slices.Sort(at)
	if !slices.Equal(at, []string{"host1", "host2", "host3", "host4"}) {
		t.Errorf("the tasks' own addresses lead to %s", at)
	}
	all.awaitEntries(t, "green")
	all[3].must(t, "rm", "-f", "attached")
	manager.must(t, "service", "rm", "web", "fixed")
	all.disband(t)
}
