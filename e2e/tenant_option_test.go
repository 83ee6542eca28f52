//go:build e2e

package e2e

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

func tenantsExample() example {
	address := func(_ *world, ifs []iface) string {
		for _, i := range ifs {
			if strings.HasPrefix(i.Addrs[0], "10.0.0.") {
				return i.Addrs[0]
			}
		}
		return ""
	}
	throughGatewayBridge := func(w *world) string {
		id := w.e.must(w, "ps", "-q", "--no-trunc", "-f", "label=com.docker.compose.service=two")
		prefix := w.e.must(w, "network", "inspect", "-f", `{{(index .Containers "`+id+`").IPv4Address}}`, "docker_gwbridge")
		addr, _, _ := strings.Cut(prefix, "/")
		w.learn("two.gwbridge", addr)
		return w.dialFrom("one", "tcp", "two.gwbridge:80")
	}
	return example{probes: []probe{
		{name: "one, from outside", run: dial("client", "tcp", "host:8097", "-wait", patience()), want: "one sees client"},
		{name: "two, from outside", run: dial("client", "tcp", "host:8098", "-wait", patience()), want: "two sees client"},
		{name: "to outside", run: dial("two", "tcp", "client:7000"), want: "client sees host"},
		{name: "address of one", run: fact("one", address), want: "10.0.0.2/24"},
		{name: "address of two", run: fact("two", address), want: "10.0.0.2/24"},
		{name: "one to two, through docker_gwbridge", run: throughGatewayBridge, want: "timeout"},
	}}
}

func TestTenantsKeepTheirOwnAddressesInOneSubnet(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	create := func(tenant string, more ...string) []string {
		return append([]string{"network", "create", "-d", ours, "--ipam-driver", ours, "--ipam-opt", "tenant=" + tenant,
			"--subnet", "10.0.0.0/24", "--ipv6", "--subnet", "fd10::/64", tenant}, more...)
	}
	says := func(want string, args ...string) {
		t.Helper()
		command := []string{"env", "DOCKER_HOST=unix://" + e.socket(), suite.weft}
		socket := []string{"--socket", filepath.Join(e.state(t), "admin.sock")}
		if out, err := output(e.inside(slices.Concat(command, args, socket)...)); err != nil || !strings.Contains(out, want) {
			t.Errorf("weft %v: no %q in %s, %v", args, want, out, err)
		}
	}
	var creating sync.WaitGroup
	for _, tenant := range []string{"red", "blue"} {
		creating.Go(func() {
			if _, err := e.docker(create(tenant)...); err != nil {
				t.Error(err)
			}
		})
	}
	creating.Wait()
	e.refuses(t, []string{"tenant=green", "egress=driver needs the host"}, create("green", "-o", "egress=driver")...)
	e.run(t, "red1", "--network", "red")
	e.run(t, "blue1", "--network", "blue")
	e.run(t, "red2", "--network", "red")
	check := func() {
		t.Helper()
		for _, tenant := range []string{"red", "blue"} {
			says("tenant="+tenant, "status", "pools", "--filter", "network="+tenant)
			says("tenant "+tenant, "address", "history", "10.0.0.2")
		}
		e.dials(t, "red2", "10.0.0.2", "red1")
		e.dials(t, "red2", "fd10::2", "red1")
	}
	check()
	e.explainSays(t, "red2", "10.0.0.2:80", "red1")
	e.explainSays(t, "red2", "blue1:80", "an address of its own network")
	says("reserved for db", "address", "reserve", "--space", "tenant=blue", "db", "10.0.0.3") // red2 has the address too
	says("nothing is kept for db", "address", "forget", "--space", "tenant=blue", "db")

	e.must(t, "plugin", "rm", "-f", pluginName)
	e.net(t, "nft", "delete", "table", "inet", "weft.records")
	e.installPlugin(t)
	e.waitPlugin(t)
	says("blue: restored, with 1 running", "network", "restore")
	check()

	e.must(t, "rm", "-f", "blue1") // its address is released, although red1 has the same
	e.checkAddresses(t)
	e.removeAll(t)
}

func TestTenantsSpanHostsInOneSubnet(t *testing.T) {
	t.Parallel()
	all := newMembers(t, 2)
	etcdOn(t, all[0].lan.client)
	vnis := map[string]string{"red": "5001", "blue": "5002"}
	// Each tenant's remote address is the other's local one.
	addresses := map[string][]string{"red": {"10.0.0.11", "10.0.0.12"}, "blue": {"10.0.0.12", "10.0.0.11"}}
	for i, e := range all {
		e.installPlugin(t, "STORE=etcd://"+client4+":2379", "UNDERLAY=lan0")
		for tenant, vni := range vnis {
			e.oursNetwork(t, tenant, "-o", "mode=overlay", "-o", "vni="+vni, "--subnet", "10.0.0.0/24",
				"--ipam-opt", "space=site", "--ipam-opt", "tenant="+tenant)
			e.run(t, tenant+"-"+e.name, "--network", tenant, "--ip", addresses[tenant][i])
		}
	}
	for tenant := range vnis {
		remote := addresses[tenant][1]
		all[0].dials(t, tenant+"-host1", remote, tenant+"-host2")
		all[0].explainSays(t, tenant+"-host1", remote+":80", "reaches "+remote)
	}
	for _, e := range all {
		e.removeAll(t)
	}
}

func TestTenantsInOpenVSwitchNeedAVLANEach(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	e.startOVS(t, "br0").admitPlugin(t)
	create := func(tenant, vlan string) []string {
		return []string{"network", "create", "-d", ours, "--ipam-driver", ours, "--ipam-opt", "tenant=" + tenant,
			"--subnet", "10.0.0.0/24", "--gateway", "10.0.0.1", "-o", "bridge=ovs:br0", "-o", "vlan=" + vlan, tenant}
	}
	vlans := map[string]string{"red": "10", "blue": "20"}
	for tenant, vlan := range vlans {
		e.must(t, create(tenant, vlan)...)
		e.run(t, tenant+"1", "--network", tenant)
		e.run(t, tenant+"2", "--network", tenant)
	}
	e.refuses(t, []string{"a VLAN each"}, create("green", "10")...)
	for tenant := range vlans {
		e.dials(t, tenant+"2", "10.0.0.2", tenant+"1")
	}
	e.removeAll(t)
}
