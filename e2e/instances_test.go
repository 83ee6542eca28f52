//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestLocalAndSwarmInstancesDoNotInterfere follows the documentation for a swarm's nodes: one plugin for local networks
// and one for those of the swarm, with only SCOPE set. Neither changes the other's objects, whatever happens to one of
// them.
func TestLocalAndSwarmInstancesDoNotInterfere(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	swarm := e.Instance(t, "weft-swarm", "SCOPE=global")
	e.InitSwarm(t)
	e.WeftNetwork(t, "net1")
	e.Must(t, "network", "create", "-d", "weft-swarm:latest", "--ipam-driver", "weft-swarm:latest", "--attachable", "green")
	e.Run(t, "web", "--network", "net1", "-p", "8080:80", "-p", "8053:53/udp")
	e.Run(t, "near", "--network", "net1")
	for _, name := range []string{"one", "two"} {
		e.Run(t, name, "--network", "green")
	}
	check := func() {
		t.Helper()
		e.Sees(t, e.LAN.Client, harness.Host4+":8080", harness.Client4)
		e.Dials(t, "near", e.Address(t, "web", "net1"), "web")
		e.Dials(t, "one", e.Address(t, "two", "green"), "two")
	}
	check()
	before := linkNames(t, e)
	s := harness.StartStream(t, e.LAN.Client, harness.Host4+":8080")
	flow := harness.StartFlow(t, e.LAN.Client, harness.Host4+":8053")
	for _, p := range []*harness.Engine{e, swarm} {
		p.KillPlugin(t)
		p.WaitPlugin(t)
		check()
		if after := linkNames(t, e); after != before {
			t.Errorf("links before:\n%s\nafter a kill:\n%s", before, after)
		}
	}
	flow.CheckNoLoss(t)
	s.Finish(t, "either instance killed")
	e.CutPower(t)
	swarm.Daemon = e.Daemon
	e.WaitPlugin(t)
	swarm.WaitPlugin(t)
	e.Must(t, "start", "web", "near")
	e.Allow("forgotten, it was never joined", 0, 4, "a start that fails while the swarm is not ready leaves its endpoint, which weft removes after a minute")
	waittest.For(t, "the swarm's containers start", func() error {
		_, err := e.Docker("start", "one", "two")
		return err
	})
	check()
	e.Must(t, "rm", "-f", "one", "two")
	e.Must(t, "network", "rm", "green")
	e.Sees(t, e.LAN.Client, harness.Host4+":8080", harness.Client4)
	e.RemoveAll(t)
	for _, p := range []*harness.Engine{e, swarm} {
		p.CheckClean(t)
	}
	e.Must(t, "swarm", "leave", "--force")
}

// TestTwoInstancesShareAddressServerAndOVS gives two instances one address server and one Open vSwitch. Neither
// instance may mistake the other's addresses or ports for leftovers of its own.
func TestTwoInstancesShareAddressServerAndOVS(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two plugins; in make test-all, see TestLocalAndSwarmInstancesDoNotInterfere")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	both := []*harness.Engine{e, e.Instance(t, "weft-two", "INSTANCE=two")}
	s, v := e.LAN.AddressServer(t), e.StartOVS(t, "br0")
	v.Ctl(t, "set-manager", "punix:"+filepath.Join(both[0].State(t), "ovsdb.sock"), "punix:"+filepath.Join(both[1].State(t), "ovsdb.sock"))
	for _, p := range both {
		s.Admit(t, p, harness.IPAM4)
		(&harness.VSwitch{E: p}).AwaitSocket(t)
		e.Must(t, "network", "create", "-d", p.Plugin+":latest", "--ipam-driver", p.Plugin+":latest", "-o", "bridge=ovs:br0",
			"--ipam-opt", "server=https://"+harness.IPAM4+":8443", "--ipam-opt", "server.spare=1", p.Plugin)
		e.Run(t, p.Plugin+"-a", "--network", p.Plugin)
		e.Run(t, p.Plugin+"-b", "--network", p.Plugin)
	}
	check := func(plugins []*harness.Engine) {
		t.Helper()
		for _, p := range plugins {
			e.Dials(t, p.Plugin+"-a", e.Address(t, p.Plugin+"-b", p.Plugin), p.Plugin+"-b")
			s.Knows(t, e, p.Plugin+"-b", p.Plugin)
		}
		s.Grants(t, 3*len(plugins))
		waittest.For(t, "two ports for each instance", func() error {
			if ports := strings.Fields(v.Ctl(t, "list-ports", "br0")); len(ports) != 2*len(plugins) {
				return fmt.Errorf("%q", ports)
			}
			return nil
		})
	}
	check(both)
	ports := v.Ctl(t, "--columns=_uuid,name", "--format=table", "list", "port")
	for _, p := range both {
		p.KillPlugin(t)
		p.WaitPlugin(t)
		check(both)
	}
	if now := v.Ctl(t, "--columns=_uuid,name", "--format=table", "list", "port"); now != ports {
		t.Errorf("ports before:\n%s\nafter the kills:\n%s", ports, now)
	}
	for i, p := range both {
		e.Must(t, "rm", "-f", p.Plugin+"-a", p.Plugin+"-b")
		e.Must(t, "network", "rm", p.Plugin)
		check(both[i+1:])
	}
	s.Unused(t)
	for _, p := range both {
		p.CheckClean(t)
	}
}

// TestPoliciesOfTwoInstancesAreIndependent has two instances whose networks have opposite policies. Each policy must
// stay in force while the other one changes or the other plugin is killed.
func TestPoliciesOfTwoInstancesAreIndependent(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two plugins; in make test-all, see TestFirewallsOfTwoInstancesCoexist")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	second := e.Instance(t, "second", "INSTANCE=second")
	e.WeftNetwork(t, "mine", "-o", "policy=closed", "-o", "allow=web -> api tcp 80")
	e.Must(t, "network", "create", "-d", "second:latest", "--ipam-driver", "second:latest", "-o", "policy=closed", "-o", "allow=api -> web tcp 80", "theirs")
	boxes := map[string]harness.Container{}
	for _, network := range []string{"mine", "theirs"} {
		for _, group := range []string{"web", "api"} {
			name := network + "-" + group
			e.Run(t, name, "--network", "name="+network+",driver-opt=group="+group)
			boxes[name] = harness.Container{Engine: e, Name: name, Addrs: e.Addresses(t, name, network)}
		}
	}
	check := func(when string, passes ...string) {
		t.Helper()
		for from, b := range boxes {
			for to, o := range boxes {
				if from == to {
					continue
				}
				target := "tcp/" + o.Addrs[0] + ":80"
				way := from + ">" + to
				if slices.Contains(passes, way) {
					gets(t, b, target)
				} else if out, err := b.Probe("ask", target); err != nil || out == target+" answer" {
					t.Errorf("%s, %s: %s %v", when, way, out, err)
				}
			}
		}
	}
	check("at first", "mine-web>mine-api", "theirs-api>theirs-web")
	e.SetPolicy(t, "mine", "policy=open\n")
	check("after a change of one", "mine-web>mine-api", "mine-api>mine-web", "theirs-api>theirs-web")
	for _, p := range []*harness.Engine{e, second} {
		p.KillPlugin(t)
		p.WaitPlugin(t)
	}
	check("after kills", "mine-web>mine-api", "mine-api>mine-web", "theirs-api>theirs-web")
	e.Must(t, "rm", "-f", "theirs-web", "theirs-api")
	e.Must(t, "network", "rm", "theirs")
	delete(boxes, "theirs-web")
	delete(boxes, "theirs-api")
	check("alone", "mine-web>mine-api", "mine-api>mine-web")
	e.RemoveAll(t)
	for _, p := range []*harness.Engine{e, second} {
		p.CheckClean(t)
	}
}

// neighbor is a second instance on a host, with its own network and container. Changes to the
// first instance must not affect it.
type neighbor struct {
	*harness.Engine
	table string // the instance's nftables rules at the start
}

func newNeighbor(tb testing.TB, e *harness.Engine) neighbor {
	tb.Helper()
	second := e.Instance(tb, "second", "INSTANCE=second")
	e.Must(tb, "network", "create", "-d", "second:latest", "--ipam-driver", "second:latest", "--ipv6",
		"--subnet", "10.219.0.0/24", "--subnet", "fd00:219::/64", "theirs")
	e.Run(tb, "their-web", "--network", "theirs", "-p", "8090:80")
	n := neighbor{Engine: second}
	n.table = n.rules(tb)
	return n
}

func (n neighbor) rules(tb testing.TB) string {
	tb.Helper()
	return n.Net(tb, "nft", "list", "table", "inet", "weft_second")
}

// untouched fails unless the neighbor's rules are unchanged and its port responds at these addresses of the host.
func (n neighbor) untouched(tb testing.TB, host ...string) {
	tb.Helper()
	if now := n.rules(tb); now != n.table {
		tb.Errorf("the rules of the second instance changed:\nbefore %s\nafter  %s", n.table, now)
	}
	for _, a := range host {
		n.Sees(tb, n.LAN.Client, a+":8090", "their-web")
	}
}

// leaves removes the second instance, with its container and network, from the host.
func (n neighbor) leaves(tb testing.TB) {
	tb.Helper()
	n.Must(tb, "rm", "-f", "their-web")
	n.Must(tb, "network", "rm", "theirs")
	n.CheckAddresses(tb)
	n.Must(tb, "plugin", "rm", "-f", "second")
}

// linkNames returns the names of the host's links, with the bridges of which they are ports.
func linkNames(tb testing.TB, e *harness.Engine) string {
	tb.Helper()
	var names []string
	for _, l := range e.Links(tb) {
		names = append(names, l.Name+" "+l.Master)
	}
	slices.Sort(names)
	return strings.Join(names, "\n")
}
