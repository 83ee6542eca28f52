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

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// vni returns the VNI that the swarm's leader chose for a network.
func vni(tb testing.TB, e *harness.Engine, network string) string {
	tb.Helper()
	var vni string
	waittest.For(tb, "network "+network+" has a VNI", func() error {
		out, err := e.Docker("network", "inspect", "-f", "{{.Options.vni}}", network)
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
func leader(tb testing.TB, all harness.Members, observer *harness.Engine, not string) *harness.Engine {
	tb.Helper()
	var leader *harness.Engine
	waittest.For(tb, "the swarm has a leader", func() error {
		out, err := observer.Docker("node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}")
		if err != nil {
			return err
		}
		for _, e := range all {
			if e.Name != not && strings.Contains(out, e.Name+" Leader") {
				leader = e
				return nil
			}
		}
		return errors.New(out)
	})
	return leader
}

// makeLeader makes one of the managers the leader, and demotes others as far as necessary.
func makeLeader(tb testing.TB, all harness.Members, e *harness.Engine) {
	tb.Helper()
	demoted := ""
	for range all {
		leader := leader(tb, all, e, demoted)
		if leader == e {
			return
		}
		demoted = leader.Name
		e.Must(tb, "node", "demote", demoted)
	}
	tb.Fatalf("%s does not lead", e.Name)
}

// removeSoon removes a swarm network. The manager learns of a container's end only after docker rm
// returns, and rejects the removal until then. Any other error fails the test.
func removeSoon(tb testing.TB, e *harness.Engine, network string) {
	tb.Helper()
	waittest.For(tb, "remove network "+network, func() error {
		_, err := e.Docker("network", "rm", network)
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
	harness.OnlyNightly(t, "four nodes; in make test-all, see TestSwarmVNIAndKeySurviveLeaderChange")
	all := harness.NewMembers(t, 3)
	first := all[0]
	first.InitSwarm(t)
	for _, e := range all[1:] {
		e.JoinSwarm(t, first, "manager")
	}
	for _, e := range all {
		e.InstallPlugin(t, "SCOPE=global")
	}
	first = leader(t, all, first, "")
	first.Must(t, "network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, "--attachable", "--subnet", "10.45.0.0/16", "green")
	first.Must(t, "network", "create", "-d", harness.Driver, "--ipam-driver", "default", "--attachable", "--subnet", "10.46.0.0/16", "lime")
	green, lime := vni(t, first, "green"), vni(t, first, "lime")
	if green == lime {
		t.Errorf("two networks have VNI %s", green)
	}
	for _, name := range []string{"green", "lime"} {
		first.GlobalService(t, "on-"+name, name)
		tasks := all.Tasks(t, "on-"+name, name)
		all.Talk(t, tasks)
		all[2].Finds(t, tasks[2].Container, "on-"+name)
		all[2].Finds(t, tasks[2].Container, "tasks.on-"+name)
		all.AwaitEntries(t, name)
	}

	// A swarm allocates a network after the docker command has ended, so the error appears only in the leader's log.
	first.Must(t, "network", "create", "-d", harness.Driver, "-o", "mode=macvlan", "-o", "parent=lan0", "refused")
	waittest.For(t, "mode macvlan is refused", func() error {
		b, err := os.ReadFile(first.Log())
		if err == nil && !strings.Contains(string(b), "only mode overlay spans a swarm; create it on each node with --config-only") {
			err = errors.New("the leader's log does not say what to do instead")
		}
		return err
	})
	first.Must(t, "network", "rm", "refused")

	// Add a node that was absent when the networks were created.
	late := first.LAN.Host(t, "late", []string{harness.UnderlayAddr(4) + "/24", "2001:db8:1::14/64"}, nil, func(*harness.Engine) {})
	late.JoinSwarm(t, first, "worker")
	late.InstallPlugin(t, "SCOPE=global")
	with := append(slices.Clone(all), late)
	tasks := with.Tasks(t, "on-green", "green")
	with.Talk(t, tasks)
	with.AwaitEntries(t, "green")

	first.Kill(t)
	rest := slices.DeleteFunc(slices.Clone(with), func(e *harness.Engine) bool { return e == first })
	next := leader(t, all, rest[0], first.Name)
	next.Must(t, "network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, "--attachable", "--subnet", "10.47.0.0/16", "olive")
	if olive := vni(t, next, "olive"); olive == green || olive == lime {
		t.Errorf("after a change of leader a new network has the VNI of an old one: %s of %s, %s", olive, green, lime)
	}
	if now := vni(t, next, "green"); now != green {
		t.Errorf("network green has VNI %s under the new leader, had %s", now, green)
	}
	next.Run(t, "attached", "--network", "green")
	next.Run(t, "olive1", "--network", "olive")
	late.Run(t, "olive2", "--network", "olive")
	next.Dials(t, "olive1", late.Addresses(t, "olive2", "olive")[0], "olive2")
	late.Dials(t, tasks[3].Container, next.Addresses(t, "attached", "green")[0], "attached")
	late.Finds(t, tasks[3].Container, "attached")
	for i, e := range with {
		if e != first {
			next.Dials(t, "attached", tasks[i].Addr, e.Name)
		}
	}

	first.Start(t)
	first.WaitPlugin(t)
	started := time.Now()
	for _, name := range []string{"green", "lime"} {
		tasks := with.Tasks(t, "on-"+name, name)
		with.Talk(t, tasks)
		first.Finds(t, tasks[slices.Index(with, first)].Container, "tasks.on-"+name)
		harness.Note("swarm, leader killed and back: entries of %s exact after %v", name, with.AwaitEntries(t, name))
	}
	if now := vni(t, first, "green"); now != green {
		t.Errorf("network green has VNI %s on the old leader, had %s", now, green)
	}

	next.Must(t, "rm", "-f", "attached", "olive1")
	late.Must(t, "rm", "-f", "olive2")
	next.Must(t, "service", "rm", "on-green", "on-lime")
	with.Empty(t)
	next.Must(t, "network", "rm", "green", "lime", "olive")
	for _, e := range rest {
		e.CheckClean(t)
	}
	// The swarm releases an allocation through the current leader. The leader that allocated it
	// is not told, and its IPAM keeps the pool.
	waittest.For(t, "the old leader is clean", func() error {
		left := slices.DeleteFunc(first.Remains(t), func(l string) bool {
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
	makeLeader(t, all, first)
	for _, x := range []struct{ name, subnet, vni string }{
		{"teal", "10.45.0.0/17", green}, // this subnet is a part of the subnet of the network "green"
		{"navy", "10.45.0.0/16", lime},
	} {
		first.Must(t, "network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, "--attachable", "--subnet", x.subnet, "-o", "vni="+x.vni, x.name)
		if vni := vni(t, first, x.name); vni != x.vni {
			t.Errorf("network %s has VNI %s, asked for was %s", x.name, vni, x.vni)
		}
		first.Run(t, x.name+"1", "--network", x.name)
		late.Run(t, x.name+"2", "--network", x.name)
		first.Dials(t, x.name+"1", late.Addresses(t, x.name+"2", x.name)[0], x.name+"2")
		first.Must(t, "rm", "-f", x.name+"1")
		late.Must(t, "rm", "-f", x.name+"2")
		removeSoon(t, first, x.name)
		first.CheckClean(t)
	}
	for _, e := range slices.Backward(with) {
		e.Must(t, "swarm", "leave", "--force")
	}
}

// newServing returns a swarm of these engine versions with the network "green", on which weft serves the services'
// virtual IPs.
func newServing(t *testing.T, engines ...string) (all harness.Members) {
	t.Helper()
	l := harness.NewLAN(t)
	for i, which := range engines {
		v, err := harness.ChooseVersion(which)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, l.HostOf(t, v, fmt.Sprintf("host%d", i+1), []string{harness.UnderlayAddr(i+1) + "/24"}, nil, func(*harness.Engine) {}))
	}
	all[0].InitSwarm(t)
	for i, e := range all[1:] {
		e.JoinSwarm(t, all[0], []string{"manager", "worker", "worker", "worker"}[i])
	}
	for _, e := range all {
		e.InstallPlugin(t, "SCOPE=global", "engine.source="+e.Socket())
	}
	// The network has the options from docs/swarm.md, and weft's IPAM.
	all[0].Must(t, "network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, "--attachable",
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
	manager.GlobalService(t, "web", "green", "--endpoint-mode", "vip")
	tasks := all.Tasks(t, "web", "green")
	all.Talk(t, tasks)
	six := func(addr string) string { return "fd45::" + strings.ReplaceAll(addr, ".", ":") }
	for i, e := range all {
		if !strings.HasPrefix(tasks[i].Addr, "10.45.128.") {
			t.Errorf("%s: a task has %s, which is not in the range", e.Name, tasks[i].Addr)
		}
		to := (i + 1) % len(all)
		e.Dials(t, tasks[i].Container, six(tasks[to].Addr), all[to].Name)
	}
	for i, e := range all {
		e.Finds(t, tasks[i].Container, "tasks.web")
		e.Finds(t, tasks[i].Container, "web")
		if got := e.Spread(t, tasks[i].Container, "web"); got != "host1 host2 host3 host4" {
			t.Errorf("%s: web leads to %s", e.Name, got)
		}
	}
	manager.AllowAbandonedEndpoints(1, "a busy engine may be removing a task that it replaced")
	manager.Must(t, "plugin", "disable", "-f", manager.Plugin)
	for _, now := range []string{"without the plugin", "after its start"} {
		if got := manager.Spread(t, tasks[0].Container, "web"); got != "host1 host2 host3 host4" {
			t.Errorf("%s, web leads to %s", now, got)
		}
		if now == "without the plugin" {
			manager.Must(t, "plugin", "enable", manager.Plugin)
		}
	}
	all[3].Run(t, "attached", "--network", "name=green,driver-opt=vip=10.45.9.9")
	attached := all[3].Addresses(t, "attached", "green")[0]
	manager.Dials(t, tasks[0].Container, attached, "attached")
	manager.Dials(t, tasks[0].Container, six(attached), "attached")
	manager.Dials(t, tasks[0].Container, "10.45.9.9", "attached")
	manager.Must(t, "service", "create", "--name", "fixed", "--no-resolve-image", "--network", "name=green,driver-opt=ip=10.45.9.1-10.45.9.4",
		"--replicas", "4", "--hostname", "{{.Node.Hostname}}", harness.Image)
	var at []string
	for i := 1; i <= 4; i++ {
		a := fmt.Sprintf("10.45.9.%d", i)
		waittest.For(t, a+" leads to a task", func() error {
			name, err := manager.Answers(tasks[0].Container, a)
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
	all.AwaitEntries(t, "green")
	all[3].Must(t, "rm", "-f", "attached")
	manager.Must(t, "service", "rm", "web", "fixed")
	all.Disband(t)
}
