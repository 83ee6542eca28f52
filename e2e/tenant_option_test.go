//go:build e2e

package e2e

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
)

func tenantsExample() example {
	address := func(_ *parity.World, ifs []harness.Iface) string {
		for _, i := range ifs {
			if strings.HasPrefix(i.Addrs[0], "10.0.0.") {
				return i.Addrs[0]
			}
		}
		return ""
	}
	throughGatewayBridge := func(w *parity.World) string {
		id := w.Engine.Must(w, "ps", "-q", "--no-trunc", "-f", "label=com.docker.compose.service=two")
		prefix := w.Engine.Must(w, "network", "inspect", "-f", `{{(index .Containers "`+id+`").IPv4Address}}`, "docker_gwbridge")
		addr, _, _ := strings.Cut(prefix, "/")
		w.Learn("two.gwbridge", addr)
		return w.DialFrom("one", "tcp", "two.gwbridge:80")
	}
	return example{probes: []parity.Probe{
		{Name: "one, from outside", Run: parity.Dial("client", "tcp", "host:8097", "-wait", harness.Patience()), Want: "one sees client"},
		{Name: "two, from outside", Run: parity.Dial("client", "tcp", "host:8098", "-wait", harness.Patience()), Want: "two sees client"},
		{Name: "to outside", Run: parity.Dial("two", "tcp", "client:7000"), Want: "client sees host"},
		{Name: "address of one", Run: parity.Fact("one", address), Want: "10.0.0.2/24"},
		{Name: "address of two", Run: parity.Fact("two", address), Want: "10.0.0.2/24"},
		{Name: "one to two, through docker_gwbridge", Run: throughGatewayBridge, Want: "timeout"},
	}}
}

func TestTenantsKeepTheirOwnAddressesInOneSubnet(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	create := func(tenant string, more ...string) []string {
		return append([]string{"network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, "--ipam-opt", "tenant=" + tenant,
			"--subnet", "10.0.0.0/24", "--ipv6", "--subnet", "fd10::/64", tenant}, more...)
	}
	says := func(want string, args ...string) {
		t.Helper()
		command := []string{"env", "DOCKER_HOST=unix://" + e.Socket(), harness.Suite.Weft}
		socket := []string{"--socket", filepath.Join(e.State(t), "admin.sock")}
		if out, err := harness.Output(e.Inside(slices.Concat(command, args, socket)...)); err != nil || !strings.Contains(out, want) {
			t.Errorf("weft %v: no %q in %s, %v", args, want, out, err)
		}
	}
	var creating sync.WaitGroup
	for _, tenant := range []string{"red", "blue"} {
		creating.Go(func() {
			if _, err := e.Docker(create(tenant)...); err != nil {
				t.Error(err)
			}
		})
	}
	creating.Wait()
	e.Refuses(t, []string{"tenant=green", "egress=driver needs the host"}, create("green", "-o", "egress=driver")...)
	e.Run(t, "red1", "--network", "red")
	e.Run(t, "blue1", "--network", "blue")
	e.Run(t, "red2", "--network", "red")
	check := func() {
		t.Helper()
		for _, tenant := range []string{"red", "blue"} {
			says("tenant="+tenant, "status", "pools", "--filter", "network="+tenant)
			says("tenant "+tenant, "address", "history", "10.0.0.2")
		}
		e.Dials(t, "red2", "10.0.0.2", "red1")
		e.Dials(t, "red2", "fd10::2", "red1")
	}
	check()
	explainSays(t, e, "red2", "10.0.0.2:80", "red1")
	explainSays(t, e, "red2", "blue1:80", "an address of its own network")
	says("reserved for db", "address", "reserve", "--space", "tenant=blue", "db", "10.0.0.3") // red2 has the address too
	says("nothing is kept for db", "address", "forget", "--space", "tenant=blue", "db")

	e.Must(t, "plugin", "rm", "-f", harness.PluginName)
	e.Net(t, "nft", "delete", "table", "inet", "weft.records")
	e.InstallPlugin(t)
	e.WaitPlugin(t)
	says("blue: restored, with 1 running", "network", "restore")
	check()

	e.Must(t, "rm", "-f", "blue1") // its address is released, although red1 has the same
	e.CheckAddresses(t)
	e.RemoveAll(t)
}

func TestTenantsSpanHostsInOneSubnet(t *testing.T) {
	t.Parallel()
	all := harness.NewMembers(t, 2)
	harness.EtcdOn(t, all[0].LAN.Client)
	vnis := map[string]string{"red": "5001", "blue": "5002"}
	// Each tenant's remote address is the other's local one.
	addresses := map[string][]string{"red": {"10.0.0.11", "10.0.0.12"}, "blue": {"10.0.0.12", "10.0.0.11"}}
	for i, e := range all {
		e.InstallPlugin(t, "STORE=etcd://"+harness.Client4+":2379", "UNDERLAY=lan0")
		for tenant, vni := range vnis {
			e.WeftNetwork(t, tenant, "-o", "mode=overlay", "-o", "vni="+vni, "--subnet", "10.0.0.0/24",
				"--ipam-opt", "space=site", "--ipam-opt", "tenant="+tenant)
			e.Run(t, tenant+"-"+e.Name, "--network", tenant, "--ip", addresses[tenant][i])
		}
	}
	for tenant := range vnis {
		remote := addresses[tenant][1]
		all[0].Dials(t, tenant+"-host1", remote, tenant+"-host2")
		explainSays(t, all[0], tenant+"-host1", remote+":80", "reaches "+remote)
	}
	for _, e := range all {
		e.RemoveAll(t)
	}
}

func TestTenantsInOpenVSwitchNeedAVLANEach(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.StartOVS(t, "br0").AdmitPlugin(t)
	create := func(tenant, vlan string) []string {
		return []string{"network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, "--ipam-opt", "tenant=" + tenant,
			"--subnet", "10.0.0.0/24", "--gateway", "10.0.0.1", "-o", "bridge=ovs:br0", "-o", "vlan=" + vlan, tenant}
	}
	vlans := map[string]string{"red": "10", "blue": "20"}
	for tenant, vlan := range vlans {
		e.Must(t, create(tenant, vlan)...)
		e.Run(t, tenant+"1", "--network", tenant)
		e.Run(t, tenant+"2", "--network", tenant)
	}
	e.Refuses(t, []string{"a VLAN each"}, create("green", "10")...)
	for tenant := range vlans {
		e.Dials(t, tenant+"2", "10.0.0.2", tenant+"1")
	}
	e.RemoveAll(t)
}
