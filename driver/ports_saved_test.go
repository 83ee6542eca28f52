package driver

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/internal/savedports"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/store"
)

const lanOnlyPolicy = "policy=closed\nallow 192.168.1.0/24 -> * tcp 80,81\ndeny * -> 10.9.0.0/16\n"

// savedPortsRig returns a rig whose engine sends container names, as Docker 29 does, and names every container "web".
// That container has had the ports 8080 and 8081 on net1, and is gone.
func savedPortsRig(t *testing.T, options string, change func(*testConfig)) *rig {
	t.Helper()
	r := newRigWith(t, func(c *testConfig) {
		c.RequestedBy = func(string, netip.Prefix, netip.Addr) string { return "web" }
		c.Cluster = clockOnly{}
		change(c)
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", options))
	r.startOn(net1, ep1, "10.1.0.2/24")
	req := webPorts("8080:80 8081:81")
	req.Endpoints[0].Named = true
	if _, err := r.d.AddPorts(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	r.leaveNet1(ep1)
	return r
}

func defaultConfig(*testConfig) {}

func (r *rig) deleteNetwork(id string) {
	r.t.Helper()
	r.must("DeleteNetwork", `{"NetworkID":"`+id+`"}`)
}

// setLANOnlyPolicy sets the policy of net1, which is no Compose project's: its successor refuses no container.
func (r *rig) setLANOnlyPolicy() {
	r.t.Helper()
	if err := r.d.SetPolicy(r.t.Context(), net1, aPolicy(r.t, lanOnlyPolicy), NetworkDescription{Name: "shop"}); err != nil {
		r.t.Fatal(err)
	}
}

// wantPortsOfRemovedNetworks checks the ports of removed networks in the status.
func (r *rig) wantPortsOfRemovedNetworks(want string) {
	r.t.Helper()
	var got []string
	for _, k := range r.d.statusFromMemory().RemovedNetworkPorts {
		got = append(got, fmt.Sprint(k.Container, k.Ports))
		if k.LostPolicy != "" {
			got = append(got, "closed")
		}
	}
	if strings.Join(got, " ") != want {
		r.t.Errorf("saved ports of removed networks: %q, want %q", got, want)
	}
}

func TestPortsOutliveTheirNetwork(t *testing.T) {
	r := savedPortsRig(t, "", defaultConfig)
	r.deleteNetwork(net1)
	r.restart()
	r.wantPortsOfRemovedNetworks("web[8080:80/tcp 8081:81/tcp]")
	r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", ""))
	r.startOn(net2, ep2, "10.1.0.3/24")
	r.wantOpen("8080>10.1.0.3:80", "8081>10.1.0.3:81")
	r.wantPortsOfRemovedNetworks("")
	r.wantSavedPorts("map[web:[8080:80/tcp 8081:81/tcp]]")
}

// Before Docker 29, the container's name arrives only after its start, when the driver queries the engine's socket.
func TestSavedPortsReopenOnRecreatedNetworkWithEngineSocket(t *testing.T) {
	r := savedPortsRig(t, "", func(c *testConfig) {
		c.RequestedBy = func(string, netip.Prefix, netip.Addr) string { return "" }
		c.Names = func(context.Context, string) ([]listing.Container, error) {
			return []listing.Container{{ID: "c1", Endpoint: ep2, Names: []string{"web"}}}, nil
		}
	})
	r.deleteNetwork(net1)
	r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", ""))
	r.startOn(net2, ep2, "10.1.0.3/24")
	due, _ := r.d.dueForNames(time.Now().Add(time.Minute))
	for _, n := range due {
		r.d.readNames(t.Context(), n)
	}
	r.wantOpen("8080>10.1.0.3:80", "8081>10.1.0.3:81")
}

func TestSavedPortsNeedSameSubnetAndParent(t *testing.T) {
	for _, c := range []struct{ first, subnet, address string }{
		{"", "10.2.0.0/24", "10.2.0.2/24"},
		{`{"mode":"macvlan","parent":"eth0"}`, "10.1.0.0/24", "10.1.0.2/24"},
	} {
		r := savedPortsRig(t, c.first, defaultConfig)
		r.deleteNetwork(net1)
		r.must("CreateNetwork", createNetwork(net2, c.subnet, ""))
		r.startOn(net2, ep2, c.address)
		r.wantOpen()
		r.wantPortsOfRemovedNetworks("web[8080:80/tcp 8081:81/tcp]")
	}
}

func TestSavedPortsOfRemovedNetworkExpire(t *testing.T) {
	for lasts, change := range map[time.Duration]func(*testConfig){
		30 * 24 * time.Hour: defaultConfig,
		time.Hour: func(c *testConfig) {
			c.KeepTime = func(string, netip.Prefix) (time.Duration, bool) { return time.Hour, true }
		},
	} {
		r := savedPortsRig(t, "", change)
		r.restart()
		r.d.AssignAll()
		r.deleteNetwork(net1)
		r.clock.pass(lasts - time.Second)
		r.wantPortsOfRemovedNetworks("web[8080:80/tcp 8081:81/tcp]")
		r.clock.pass(time.Second)
		r.wantPortsOfRemovedNetworks("")
		r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", ""))
		r.startOn(net2, ep2, "10.1.0.3/24")
		r.wantOpen()
	}
}

// savePortsForMaxNames gives a network saved ports for savedports.MaxRemoved container names.
func (r *rig) savePortsForMaxNames(id string) {
	ports := map[string][]record.Mapping{}
	for i := range savedports.MaxRemoved {
		ports[fmt.Sprint("c", i)] = []record.Mapping{{Proto: 6, HostPort: uint16(10000 + i), Port: 80}}
	}
	r.storeSavedPorts(id, ports)
}

// storeSavedPorts writes the record of a network's saved ports, and restarts the driver.
func (r *rig) storeSavedPorts(id string, ports map[string][]record.Mapping) {
	r.t.Helper()
	if err := put(r.t.Context(), r.nets, record.SavedPortsPrefix+id, record.SavedPorts{Version: store.RecordVersion, Ports: ports}); err != nil {
		r.t.Fatal(err)
	}
	r.restart()
}

func TestSavedPortsOfRemovedNetworksAreLimitedInNumber(t *testing.T) {
	r := savedPortsRig(t, "", defaultConfig)
	r.deleteNetwork(net1)
	r.clock.pass(time.Second)
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	r.savePortsForMaxNames(net2)
	r.deleteNetwork(net2)
	if keys := r.records(); len(keys) != 2*savedports.MaxRemoved || strings.Contains(strings.Join(keys, " "), "/web") {
		t.Errorf("%d records, want the newest %d and their grants", len(keys), savedports.MaxRemoved)
	}
}

// TestCommandsDeleteSavedPortsOfRemovedNetwork unpublishes one port of a removed network, and publishes its second port
// for another container.
func TestCommandsDeleteSavedPortsOfRemovedNetwork(t *testing.T) {
	r := savedPortsRig(t, "", defaultConfig)
	r.deleteNetwork(net1)
	if _, err := r.d.RemovePorts(t.Context(), publish.Request{Container: "web", Ports: []string{"8081"}}); err != nil {
		t.Fatal(err)
	}
	r.wantPortsOfRemovedNetworks("web[8080:80/tcp]")
	r.must("CreateNetwork", createNetwork(net1, "10.2.0.0/24", ""))
	r.startOn(net1, ep3, "10.2.0.2/24")
	if _, err := r.d.AddPorts(t.Context(), portsOn("db", ep3, "8080:5432")); err != nil {
		t.Fatal(err)
	}
	r.wantPortsOfRemovedNetworks("")
}

func TestSavedPortsStayClosedWithoutTheirPolicy(t *testing.T) {
	for _, options := range []string{"", `{"policy":"closed","allow":"any -> * tcp 80,81"}`} {
		r := savedPortsRig(t, "", defaultConfig)
		r.setLANOnlyPolicy()
		r.deleteNetwork(net1)
		r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", options))
		r.restart()
		r.startOn(net2, ep1, "10.1.0.2/24")
		r.wantOpen()
		r.wantPortsOfRemovedNetworks("web[8080:80/tcp 8081:81/tcp] closed")

		again := portsOn("web", ep1, "8081:81")
		again.Endpoints[0].Network = net2
		if _, err := r.d.AddPorts(t.Context(), again); err != nil {
			t.Fatal(err)
		}
		r.wantOpen("8081>10.1.0.2:81")
		r.wantPortsOfRemovedNetworks("web[8080:80/tcp] closed")

		if err := r.d.SetPolicy(t.Context(), net2, aPolicy(t, lanOnlyPolicy), NetworkDescription{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		r.wantPortsOfRemovedNetworks("web[8080:80/tcp]")
		r.must("Leave", ids(net2, ep1))
		r.must("DeleteEndpoint", ids(net2, ep1))
		r.startOn(net2, ep2, "10.1.0.2/24")
		r.wantOpen("8080>10.1.0.2:80", "8081>10.1.0.2:81")
	}
}

// TestSavedPortsOpenWithPolicyFromComposeFile creates the network again with the lines that `weft policy set` prints.
func TestSavedPortsOpenWithPolicyFromComposeFile(t *testing.T) {
	r := savedPortsRig(t, "", defaultConfig)
	r.setLANOnlyPolicy()
	r.deleteNetwork(net1)
	options := `{"policy":"closed","allow":"192.168.1.0/24 -> * tcp 80,81\n","deny":"* -> 10.9.0.0/16\n"}`
	r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", options))
	r.startOn(net2, ep2, "10.1.0.3/24")
	r.wantOpen("8080>10.1.0.3:80", "8081>10.1.0.3:81")
}

// In TestLostPolicyClosesPortsSavedOnAnotherNetwork, a Compose project's container is also on an external
// network, which is not removed with the project.
func TestLostPolicyClosesPortsSavedOnAnotherNetwork(t *testing.T) {
	r := savedPortsRig(t, "", defaultConfig)
	r.savePortsOnNet2()
	r.setLANOnlyPolicy()
	r.deleteNetwork(net1)
	r.clock.pass(2 * savedports.DefaultTime)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.startOn(net1, ep1, "10.1.0.2/24")
	r.must("CreateEndpoint", createEndpoint(net2, ep2, "10.2.0.2/24", ""))
	r.must("Join", strings.Replace(joinBody(net2, ep2), "0123456789ab", ep1, 1))
	r.kernel.moveIn(record.HostEnd(ep2))
	r.wantOpen()
	r.wantPortsOfRemovedNetworks("")
	r.wantBlocked("policy")
}

// savePortsOnNet2 copies the saved ports of the container web to a second network.
func (r *rig) savePortsOnNet2() {
	r.t.Helper()
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	r.storeSavedPorts(net2, r.d.savedPorts.OnNetwork(net1))
}

// A swarm recreates its network on a node under the same ID. The saved ports of the old and the new network must both
// survive.
func TestSavedPortsSurviveReuseOfNetworkID(t *testing.T) {
	r := savedPortsRig(t, "", defaultConfig)
	r.setLANOnlyPolicy()
	r.deleteNetwork(net1)
	r.clock.pass(time.Second)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.startOn(net1, ep1, "10.1.0.2/24")
	if err := r.changePorts(addPorts, "8081:81"); err != nil {
		t.Fatal(err)
	}
	r.leaveNet1(ep1)
	r.deleteNetwork(net1)
	r.wantPortsOfRemovedNetworks("web[8080:80/tcp] web[8081:81/tcp]")
}

// A network's options decide at which addresses a mapping is open, so saved ports need a network with the same exposure.
func TestSavedPortsDoNotOpenAtOtherAddresses(t *testing.T) {
	const (
		routed   = `{"com.docker.network.bridge.gateway_mode_ipv4":"routed"}`
		loopback = `{"com.docker.network.bridge.host_binding_ipv4":"127.0.0.1"}`
	)
	for _, c := range []struct{ first, second string }{{"", routed}, {"", `{"mode":"routed"}`}, {routed, ""}, {loopback, ""}} {
		r := savedPortsRig(t, c.first, defaultConfig)
		r.deleteNetwork(net1)
		r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", c.second))
		r.startOn(net2, ep2, "10.1.0.3/24")
		r.wantOpen()
		r.wantPortsOfRemovedNetworks("web[8080:80/tcp 8081:81/tcp]")
	}
}

// Saved ports of a removed routed network reserve no host port, so another container may publish the same mapping.
func TestSavedPortsOfRoutedNetworkHaveNoHostPort(t *testing.T) {
	r := savedPortsRig(t, `{"com.docker.network.bridge.gateway_mode_ipv4":"routed"}`, defaultConfig)
	r.deleteNetwork(net1)
	r.must("CreateNetwork", createNetwork(net1, "10.2.0.0/24", ""))
	r.startOn(net1, ep3, "10.2.0.2/24")
	if _, err := r.d.AddPorts(t.Context(), portsOn("db", ep3, "8080:80")); err != nil {
		t.Fatal(err)
	}
	r.wantPortsOfRemovedNetworks("web[8080:80/tcp 8081:81/tcp]")
}

// Ports whose policy was deleted with their network must not open again through the container's other network, whose
// record of the removed network expires later.
func TestLostPolicyOutlastsOtherRemovedNetwork(t *testing.T) {
	r := savedPortsRig(t, "", defaultConfig)
	r.savePortsOnNet2()
	r.setLANOnlyPolicy()
	r.deleteNetwork(net1)
	r.clock.pass(2 * savedports.DefaultTime)
	r.deleteNetwork(net2)
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	r.startOn(net2, ep2, "10.2.0.2/24")
	r.wantOpen()
}

func TestPortStaysClosedAfterLimitDropsRecordOfRemovedNetwork(t *testing.T) {
	r := savedPortsRig(t, "", defaultConfig)
	r.savePortsOnNet2()
	r.setLANOnlyPolicy()
	r.deleteNetwork(net1)
	r.clock.pass(time.Second)
	r.must("CreateNetwork", createNetwork(net1, "10.3.0.0/24", ""))
	r.savePortsForMaxNames(net1)
	r.deleteNetwork(net1)
	r.startOn(net2, ep2, "10.2.0.2/24")
	r.wantOpen()
}

// After `weft publish` reuses a host port, a restart of the container must not open the old, closed mapping of that
// port.
func TestPublishReplacesClosedPort(t *testing.T) {
	r := savedPortsRig(t, "", defaultConfig)
	r.savePortsOnNet2()
	r.setLANOnlyPolicy()
	r.deleteNetwork(net1)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.startOn(net1, ep1, "10.1.0.2/24")
	if err := r.changePorts(addPorts, "8080:90"); err != nil {
		t.Fatal(err)
	}
	r.leaveNet1(ep1)
	r.startOn(net2, ep2, "10.2.0.2/24")
	r.wantOpen()
}

func TestPublishReportsSubnetThatMayChange(t *testing.T) {
	subnet := netip.MustParsePrefix("10.1.0.0/24")
	for _, c := range []struct {
		name, options   string
		automatic, ours bool
		want            netip.Prefix
	}{
		{name: "chosen by weft", automatic: true, ours: true, want: subnet},
		{name: "outside the pools of Docker's IPAM"},
		{name: "set by the user", ours: true},
		{name: "of a LAN", options: `{"mode":"macvlan","parent":"eth0"}`},
	} {
		r := savedPortsRig(t, c.options, func(conf *testConfig) {
			conf.Chosen = func(netip.Prefix, netip.Addr) (bool, bool, bool) { return c.automatic, false, c.ours }
		})
		r.startOn(net1, ep1, "10.1.0.2/24")
		req := webPorts("8082:82")
		req.Endpoints[0].Named = true
		if a, err := r.d.AddPorts(t.Context(), req); err != nil || a.NeedsSubnet != c.want {
			t.Errorf("a subnet %s: got %v, %v; want %v", c.name, a.NeedsSubnet, err, c.want)
		}
	}
}
