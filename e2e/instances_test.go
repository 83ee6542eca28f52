//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// instance installs another plugin on the host, and returns a copy of the engine whose methods address that plugin.
func (e *engine) instance(tb testing.TB, plugin string, settings ...string) *engine {
	tb.Helper()
	other := *e
	other.plugin = plugin
	other.installPlugin(tb, settings...)
	return &other
}

// TestLocalAndSwarmInstancesDoNotInterfere follows the documentation for a swarm's nodes: one plugin for local networks
// and one for those of the swarm, with only SCOPE set. Neither changes the other's objects, whatever happens to one of
// them.
func TestLocalAndSwarmInstancesDoNotInterfere(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	swarm := e.instance(t, "weft-swarm", "SCOPE=global")
	e.initSwarm(t)
	e.oursNetwork(t, "net1")
	e.must(t, "network", "create", "-d", "weft-swarm:latest", "--ipam-driver", "weft-swarm:latest", "--attachable", "green")
	e.run(t, "web", "--network", "net1", "-p", "8080:80", "-p", "8053:53/udp")
	e.run(t, "near", "--network", "net1")
	for _, name := range []string{"one", "two"} {
		e.run(t, name, "--network", "green")
	}
	check := func() {
		t.Helper()
		e.sees(t, e.lan.client, host4+":8080", client4)
		e.dials(t, "near", e.address(t, "web", "net1"), "web")
		e.dials(t, "one", e.address(t, "two", "green"), "two")
	}
	check()
	before := e.linkNames(t)
	s := startStream(t, e.lan.client, host4+":8080")
	flow := startFlow(t, e.lan.client, host4+":8053")
	for _, p := range []*engine{e, swarm} {
		p.killPlugin(t)
		p.waitPlugin(t)
		check()
		if after := e.linkNames(t); after != before {
			t.Errorf("links before:\n%s\nafter a kill:\n%s", before, after)
		}
	}
	flow.checkNoLoss(t)
	s.finish(t, "either instance killed")
	e.cutPower(t)
	swarm.daemon = e.daemon
	e.waitPlugin(t)
	swarm.waitPlugin(t)
	e.must(t, "start", "web", "near")
	e.allow("forgotten, it was never joined", 0, 4, "a start that fails while the swarm is not ready leaves its endpoint, which weft removes after a minute")
	waittest.For(t, "the swarm's containers start", func() error {
		_, err := e.docker("start", "one", "two")
		return err
	})
	check()
	e.must(t, "rm", "-f", "one", "two")
	e.must(t, "network", "rm", "green")
	e.sees(t, e.lan.client, host4+":8080", client4)
	e.removeAll(t)
	for _, p := range []*engine{e, swarm} {
		p.checkClean(t)
	}
	e.must(t, "swarm", "leave", "--force")
}

// TestTwoInstancesShareAddressServerAndOVS gives two instances one address server and one Open vSwitch. Neither
// instance may mistake the other's addresses or ports for orphans.
func TestTwoInstancesShareAddressServerAndOVS(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	both := []*engine{e, e.instance(t, "weft-two", "INSTANCE=two")}
	s, v := e.lan.addressServer(t), e.startOVS(t, "br0")
	v.ctl(t, "set-manager", "punix:"+filepath.Join(both[0].state(t), "ovsdb.sock"), "punix:"+filepath.Join(both[1].state(t), "ovsdb.sock"))
	for _, p := range both {
		s.admit(t, p, ipam4)
		(&vswitch{e: p}).awaitSocket(t)
		e.must(t, "network", "create", "-d", p.plugin+":latest", "--ipam-driver", p.plugin+":latest", "-o", "bridge=ovs:br0",
			"--ipam-opt", "server=https://"+ipam4+":8443", "--ipam-opt", "server.spare=1", p.plugin)
		e.run(t, p.plugin+"-a", "--network", p.plugin)
		e.run(t, p.plugin+"-b", "--network", p.plugin)
	}
	check := func(plugins []*engine) {
		t.Helper()
		for _, p := range plugins {
			e.dials(t, p.plugin+"-a", e.address(t, p.plugin+"-b", p.plugin), p.plugin+"-b")
			s.knows(t, e, p.plugin+"-b", p.plugin)
		}
		s.grants(t, 3*len(plugins))
		waittest.For(t, "two ports for each instance", func() error {
			if ports := strings.Fields(v.ctl(t, "list-ports", "br0")); len(ports) != 2*len(plugins) {
				return fmt.Errorf("%q", ports)
			}
			return nil
		})
	}
	check(both)
	ports := v.ctl(t, "--columns=_uuid,name", "--format=table", "list", "port")
	for _, p := range both {
		p.killPlugin(t)
		p.waitPlugin(t)
		check(both)
	}
	if now := v.ctl(t, "--columns=_uuid,name", "--format=table", "list", "port"); now != ports {
		t.Errorf("ports before:\n%s\nafter the kills:\n%s", ports, now)
	}
	for i, p := range both {
		e.must(t, "rm", "-f", p.plugin+"-a", p.plugin+"-b")
		e.must(t, "network", "rm", p.plugin)
		check(both[i+1:])
	}
	s.unused(t)
	for _, p := range both {
		p.checkClean(t)
	}
}

// TestPoliciesOfTwoInstancesAreIndependent has two instances whose networks have opposite policies. Each policy must
// stay in force while the other one changes or the other plugin is killed.
func TestPoliciesOfTwoInstancesAreIndependent(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	second := e.instance(t, "second", "INSTANCE=second")
	e.oursNetwork(t, "mine", "-o", "policy=closed", "-o", "allow=web -> api tcp 80")
	e.must(t, "network", "create", "-d", "second:latest", "--ipam-driver", "second:latest", "-o", "policy=closed", "-o", "allow=api -> web tcp 80", "theirs")
	boxes := map[string]box{}
	for _, network := range []string{"mine", "theirs"} {
		for _, group := range []string{"web", "api"} {
			name := network + "-" + group
			e.run(t, name, "--network", "name="+network+",driver-opt=group="+group)
			boxes[name] = box{e, name, e.addresses(t, name, network)}
		}
	}
	check := func(when string, passes ...string) {
		t.Helper()
		for from, b := range boxes {
			for to, o := range boxes {
				if from == to {
					continue
				}
				target := "tcp/" + o.addrs[0] + ":80"
				way := from + ">" + to
				if slices.Contains(passes, way) {
					b.gets(t, target)
				} else if out, err := b.probe("ask", target); err != nil || out == target+" answer" {
					t.Errorf("%s, %s: %s %v", when, way, out, err)
				}
			}
		}
	}
	check("at first", "mine-web>mine-api", "theirs-api>theirs-web")
	e.setPolicy(t, "mine", "policy=open\n")
	check("after a change of one", "mine-web>mine-api", "mine-api>mine-web", "theirs-api>theirs-web")
	for _, p := range []*engine{e, second} {
		p.killPlugin(t)
		p.waitPlugin(t)
	}
	check("after kills", "mine-web>mine-api", "mine-api>mine-web", "theirs-api>theirs-web")
	e.must(t, "rm", "-f", "theirs-web", "theirs-api")
	e.must(t, "network", "rm", "theirs")
	delete(boxes, "theirs-web")
	delete(boxes, "theirs-api")
	check("alone", "mine-web>mine-api", "mine-api>mine-web")
	e.removeAll(t)
	for _, p := range []*engine{e, second} {
		p.checkClean(t)
	}
}

// neighbor is a second instance on a host, with its own network and container. Changes to the
// first instance must not affect it.
type neighbor struct {
	*engine
	table string // the instance's nftables rules at the start
}

func (e *engine) neighbor(tb testing.TB) neighbor {
	tb.Helper()
	second := e.instance(tb, "second", "INSTANCE=second")
	e.must(tb, "network", "create", "-d", "second:latest", "--ipam-driver", "second:latest", "--ipv6",
		"--subnet", "10.219.0.0/24", "--subnet", "fd00:219::/64", "theirs")
	e.run(tb, "twin", "--network", "theirs", "-p", "8090:80")
	n := neighbor{engine: second}
	n.table = n.rules(tb)
	return n
}

func (n neighbor) rules(tb testing.TB) string {
	tb.Helper()
	return n.net(tb, "nft", "list", "table", "inet", "weft_second")
}

// untouched fails unless the neighbor's rules are unchanged and its port responds at these addresses of the host.
func (n neighbor) untouched(tb testing.TB, host ...string) {
	tb.Helper()
	if now := n.rules(tb); now != n.table {
		tb.Errorf("the rules of the second instance changed:\nbefore %s\nafter  %s", n.table, now)
	}
	for _, a := range host {
		n.sees(tb, n.lan.client, a+":8090", "twin")
	}
}

// leaves removes the second instance, with its container and network, from the host.
func (n neighbor) leaves(tb testing.TB) {
	tb.Helper()
	n.must(tb, "rm", "-f", "twin")
	n.must(tb, "network", "rm", "theirs")
	n.checkAddresses(tb)
	n.must(tb, "plugin", "rm", "-f", "second")
}

// linkNames returns the names of the host's links, with the bridges of which they are ports.
func (e *engine) linkNames(tb testing.TB) string {
	tb.Helper()
	var names []string
	for _, l := range e.links(tb) {
		names = append(names, l.Name+" "+l.Master)
	}
	slices.Sort(names)
	return strings.Join(names, "\n")
}
