package driver

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// TestDriverServesRecordedCallsOfThreeEngineVersions replays a container's life cycle as recorded from Docker 20.10, 28
// and 29.
func TestDriverServesRecordedCallsOfThreeEngineVersions(t *testing.T) {
	type step struct{ method, body, want string }
	life := func(create, endpoint, mac string, between []step, order ...step) []step {
		name := `"DstPrefix":"eth"`
		if strings.Contains(endpoint, "ifname") {
			name = `"DstPrefix":"lan","DstName":"lan0"`
		}
		return append(append([]step{
			{"CreateNetwork", create, "{}"},
			{"CreateEndpoint", endpoint, `{"Interface":{"Address":"","AddressIPv6":"","MacAddress":"` + mac + `"}}`},
			{"Join", `{"NetworkID":"` + net1 + `","EndpointID":"` + ep1 + `","SandboxKey":"/var/run/docker/netns/0123456789ab",` +
				`"Options":{"com.docker.network.endpoint.exposedports":[{"Proto":6,"Port":80}],` +
				`"com.docker.network.portmap":[{"Proto":6,"IP":"","Port":80,"HostIP":"","HostPort":8080,"HostPortEnd":8080}]}}`,
				`{"Gateway":"10.5.0.1","GatewayIPv6":"","StaticRoutes":null,"DisableGatewayService":false,` +
					`"InterfaceName":{"SrcName":"wfce11111111111",` + name + `}}`},
		}, between...), order...)
	}
	end := []step{
		{"RevokeExternalConnectivity", ids(net1, ep1), "{}"},
		{"Leave", ids(net1, ep1), "{}"},
		{"DeleteEndpoint", ids(net1, ep1), "{}"},
		{"DeleteNetwork", `{"NetworkID":"` + net1 + `"}`, "{}"},
	}
	ports := `"com.docker.network.endpoint.exposedports":[{"Proto":6,"Port":80}],"com.docker.network.portmap":[{"Proto":6,"IP":"",` +
		`"Port":80,"HostIP":"","HostPort":8080,"HostPortEnd":8080}]`
	info := step{"EndpointOperInfo", ids(net1, ep1), `{"Value":{}}`}
	for name, steps := range map[string][]step{
		"20.10": life(
			`{"NetworkID":"`+net1+`","Options":{"com.docker.network.enable_ipv6":false,"com.docker.network.generic":{}},`+
				`"IPv4Data":[{"AddressSpace":"weft-local","Pool":"10.5.0.0/24","Gateway":"10.5.0.1/24"}],"IPv6Data":[]}`,
			`{"NetworkID":"`+net1+`","EndpointID":"`+ep1+`","Interface":{"Address":"10.5.0.2/24","AddressIPv6":"","MacAddress":""},"Options":{`+ports+`}}`,
			"02:42:0a:05:00:02",
			[]step{{"ProgramExternalConnectivity", `{"NetworkID":"` + net1 + `","EndpointID":"` + ep1 + `","Options":{` + ports + `}}`, "{}"}, info}, end...),
		"28": life(
			`{"NetworkID":"`+net1+`","Options":{"com.docker.network.enable_ipv4":true,"com.docker.network.enable_ipv6":false,`+
				`"com.docker.network.generic":{"com.docker.network.advertise_addr_nmsgs":"2"}},`+
				`"IPv4Data":[{"AddressSpace":"weft-local","Pool":"10.5.0.0/24","Gateway":"10.5.0.1/24","AuxAddresses":{"a1":"10.5.0.5/24"}}],"IPv6Data":[]}`,
			`{"NetworkID":"`+net1+`","EndpointID":"`+ep1+`","Interface":{"Address":"10.5.0.2/24","AddressIPv6":"",`+
				`"MacAddress":"02:11:22:33:44:55"},"Options":{"com.docker.network.endpoint.macaddress":"AhEiM0RV",`+ports+`}}`,
			"",
			[]step{info, {"ProgramExternalConnectivity",
				`{"NetworkID":"` + net1 + `","EndpointID":"` + ep1 + `","Options":{"com.docker.network.driver.private.no_proxy_6to4":false,` +
					ports + `}}`, "{}"}}, end...),
		"29": append(life(
			`{"NetworkID":"`+net1+`","Options":{"com.docker.network.enable_ipv4":true,"com.docker.network.enable_ipv6":false,`+
				`"com.docker.network.generic":{}},"IPv4Data":[{"AddressSpace":"weft-local","Pool":"10.5.0.0/24",`+
				`"Gateway":"10.5.0.1/24","AuxAddresses":{}}],"IPv6Data":[]}`,
			`{"NetworkID":"`+net1+`","EndpointID":"`+ep1+`","Interface":{"Address":"10.5.0.2/24","AddressIPv6":"","MacAddress":""},`+
				`"Options":{"com.docker.network.endpoint.ifname":"lan0",`+
				`"com.docker.network.endpoint.sysctls":"net.ipv4.conf.IFNAME.log_martians=1",`+ports+`}}`,
			"02:42:0a:05:00:02",
			[]step{{"ProgramExternalConnectivity", `{"NetworkID":"` + net1 + `","EndpointID":"` + ep1 + `","Options":{` + ports + `}}`, "{}"}, info},
			// The plugin restarts and misses RevokeExternalConnectivity, and the engine sends Leave twice.
			step{"Leave", ids(net1, ep1), "{}"}), step{"Leave", ids(net1, ep1), "{}"}, end[2], end[3]),
	} {
		t.Run(name, func(t *testing.T) {
			for _, restarts := range []bool{false, true} {
				r := newRig(t)
				for _, s := range steps {
					if got := r.must(s.method, s.body); got != s.want {
						t.Errorf("%s answered %s, want %s", s.method, got, s.want)
					}
					if s.method == "Join" {
						r.kernel.moveIn(veth1)
					}
					if restarts {
						r.drain()
						before := r.kernel.text()
						r.restart()
						if after := r.kernel.text(); after != before {
							t.Errorf("restart after %s changed\n%s", s.method, cmp.Diff(before, after))
						}
					}
					r.idle()
				}
				r.empty()
			}
		})
	}
}

func TestUnknownIDsFailCreatesButNotDeletes(t *testing.T) {
	r := newRig(t)
	for _, method := range []string{"Leave", "DeleteEndpoint", "RevokeExternalConnectivity"} {
		r.must(method, ids(net1, ep1))
	}
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.must("FreeNetwork", `{"NetworkID":"`+net1+`"}`)
	r.must("DiscoverNew", `{"DiscoveryType":1,"DiscoveryData":{"Address":"192.0.2.1","BindAddress":"","Self":false}}`)
	r.must("DiscoverDelete", `{"DiscoveryType":1,"DiscoveryData":{"Address":"192.0.2.1","BindAddress":"","Self":false}}`)
	r.refused("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""), "network 1a2b3c4d5e6f", "is not known")
	r.refused("Join", joinBody(net1, ep1), "network 1a2b3c4d5e6f", "is not known")
	r.refused("AllocateNetwork", `{"NetworkID":"x","Options":{},"IPv4Data":[]}`, "local to a node")
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	for _, method := range []string{"Leave", "DeleteEndpoint", "RevokeExternalConnectivity"} {
		r.must(method, ids(net1, ep1))
	}
	r.refused("Join", joinBody(net1, ep1), "endpoint e11111111111", "is not known")
	r.refused("ProgramExternalConnectivity", program(net1, ep1), "endpoint e11111111111", "is not known")
}

func TestEmptyIDsAreRefused(t *testing.T) {
	r := newRig(t)
	for _, method := range []string{"CreateNetwork", "DeleteNetwork"} {
		r.refused(method, `{"NetworkID":""}`, "network id is empty")
	}
	r.refused("CreateNetwork", `{"NetworkID":"a/b"}`, "is not valid")
	for _, method := range []string{
		"CreateEndpoint", "DeleteEndpoint", "Join", "Leave", "EndpointOperInfo", "ProgramExternalConnectivity",
		"RevokeExternalConnectivity",
	} {
		r.refused(method, ids("", ep1), "network id is empty")
		r.refused(method, ids(net1, ""), "endpoint id is empty")
	}
}

func TestRepeatedCreateNetworkNeedsSameSettings(t *testing.T) {
	for _, id := range []string{net1, swm1} {
		r := newRig(t)
		r.must("CreateNetwork", createNetwork(id, "10.1.0.0/24", `{"mtu":"1400"}`))
		r.must("CreateEndpoint", createEndpoint(id, ep1, "10.1.0.2/24", ""))
		r.must("CreateEndpoint", createEndpoint(id, ep2, "10.1.0.3/24", ""))
		r.must("Join", joinBody(id, ep1))
		r.refused("CreateNetwork", createNetwork(id, "10.2.0.0/24", `{"mtu":"1400"}`), "exists already with other settings")
		r.refused("CreateNetwork", createNetwork(id, "10.1.0.0/24", `{"mtu":"1300"}`), "exists already with other settings")
		if n := len(r.kernel.veths); n != 2 {
			t.Fatalf("%d links, want 2", n)
		}
		r.restart()
		r.must("CreateNetwork", createNetwork(id, "10.1.0.0/24", `{"mtu":"1400"}`))
		if n := len(r.kernel.veths); n != 0 {
			t.Errorf("%d links after the network came again, want none", n)
		}
		r.idle()
		r.must("CreateEndpoint", createEndpoint(id, ep3, "10.1.0.2/24", ""))
		r.must("DeleteNetwork", `{"NetworkID":"`+id+`"}`)
		r.empty()
	}
}

func TestCreateNetworkRefusesUsedSubnetOrBridge(t *testing.T) {
	r := newRig(t)
	r.kernel.foreign["br0"] = true
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"com.docker.network.bridge.name":"lan7"}`))
	r.refused("CreateNetwork", createNetwork(net2, "10.1.0.0/24", ""), "10.1.0.0/24", "network 1a2b3c4d5e6f")
	r.refused("CreateNetwork", createNetwork(net2, "10.2.0.0/24", `{"com.docker.network.bridge.name":"lan7"}`), "bridge lan7", "network 1a2b3c4d5e6f")
	r.refused("CreateNetwork", createNetwork(net2, "10.2.0.0/24", `{"bridge":"lan7"}`), "bridge lan7", "network 1a2b3c4d5e6f")
	r.refused("CreateNetwork", createNetwork(net2, "10.2.0.0/24", `{"bridge":"br9"}`), "bridge br9 does not exist")
	r.refused("CreateNetwork", `{"NetworkID":"`+net2+`","IPv4Data":[{"Pool":"10.2.0.0/24"},{"Pool":"10.2.0.0/25"}]}`, "10.2.0.0/24 and 10.2.0.0/25 overlap")
	if got, want := strings.Join(r.records(), " "), "network/"+net1; got != want {
		t.Errorf("records %s, want %s", got, want)
	}
	if ids := r.d.NetworksWith("", netip.MustParsePrefix("10.1.0.0/24")); !slices.Equal(ids, []string{net1}) {
		t.Errorf("Subnets says %q", ids)
	}
	for _, other := range []string{"10.3.0.0/24", "10.1.0.128/25", "10.0.0.0/8"} {
		if ids := r.d.NetworksWith("", netip.MustParsePrefix(other)); len(ids) > 0 {
			t.Errorf("Subnets says that %s is that of %q", other, ids)
		}
	}
	// Several networks on one LAN may share the LAN's subnet, but a network that is not on that LAN may not.
	r.must("CreateNetwork", createNetwork(net2, "10.3.0.0/24", `{"bridge":"br0"}`))
	net3, net4 := strings.Repeat("3", 64), strings.Repeat("4", 64)
	r.must("CreateNetwork", createNetwork(net3, "10.3.0.0/24", `{"bridge":"br0"}`))
	r.refused("CreateNetwork", createNetwork(net4, "10.3.0.0/24", ""), "subnet 10.3.0.0/24 overlaps with one of network", "choose another --subnet")
	r.must("CreateNetwork", createNetwork(net4, "10.5.0.0/24", `{"mode":"macvlan","parent":"eth0"}`))
	for _, options := range []string{`{"mode":"macvlan"}`, `{"mode":"macvlan","parent":"eth0.10"}`} {
		r.refused("CreateNetwork", createNetwork(strings.Repeat("5", 64), "10.5.0.0/24", options),
			"to share that LAN, use -o parent=eth0; else choose another --subnet")
	}
	if ids := r.d.NetworksWith("", netip.MustParsePrefix("10.3.0.0/24")); !slices.Equal(ids, []string{net2, net3}) {
		t.Errorf("Subnets says %q", ids)
	}
	for _, none := range []string{"10.4.0.0/24", "10.3.0.0/25"} {
		if ids := r.d.NetworksWith("", netip.MustParsePrefix(none)); len(ids) > 0 {
			t.Errorf("Subnets says that %s is that of %q", none, ids)
		}
	}
}

// In TestSharedBridgeRulesAreRemovedWithLastNetwork, two networks use one existing bridge. Their shared objects are
// removed with the last network.
func TestSharedBridgeRulesAreRemovedWithLastNetwork(t *testing.T) {
	r := newRig(t)
	r.kernel.foreign["br0"] = true
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"bridge":"br0"}`))
	one := r.kernel.text()
	if want := "nft add element inet weft home { br0 . 10.1.0.0/24 }\nnft add element inet weft pass { br0 . br0 }\niptables hook\n"; one != want {
		t.Fatalf("one network is\n%s\nwant\n%s", one, want)
	}
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", `{"bridge":"br0"}`))
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	if got := r.kernel.text(); got != strings.ReplaceAll(one, "10.1.", "10.2.") {
		t.Errorf("the second network is left with\n%s\nwant\n%s", got, one)
	}
	r.idle()
	r.must("DeleteNetwork", `{"NetworkID":"`+net2+`"}`)
	r.empty()
	if !r.kernel.foreign["br0"] {
		t.Error("br0 is gone")
	}
}

func TestBridgeNameOptionAdoptsExistingBridge(t *testing.T) {
	r := newRig(t)
	r.host.bridge("lan7", "10.8.0.2/24")
	body := createNetwork(net1, "10.1.0.0/24", `{"com.docker.network.bridge.name":"lan7"}`)
	r.must("CreateNetwork", body)
	r.must("CreateNetwork", body)
	if len(r.kernel.bridges) != 0 {
		t.Errorf("made a bridge: %v", r.kernel.bridges)
	}
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	if m := r.kernel.veths[veth1].Master; m != "lan7" {
		t.Errorf("the link is in %q", m)
	}
	r.restart()
	r.idle()
	r.must("CreateNetwork", body)
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.empty()
}

func TestCreateEndpointIsIdempotentAndRefusesConflicts(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createDual(""))
	first := r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
	if again := r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64")); again != first {
		t.Errorf("answered %s, then %s", first, again)
	}
	if n := r.kernel.made[veth1]; n != 1 {
		t.Errorf("made the link %d times", n)
	}
	r.refused("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.3/24", "fd00:1::2/64"), "endpoint e11111111111 exists already")
	r.refused("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""), "10.1.0.2", "endpoint e11111111111")
	r.refused("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.3/24", "fd00:1::2/64"), "fd00:1::2", "endpoint e11111111111")
	r.refused("CreateEndpoint", createEndpoint(net1, ep2, "10.9.0.3/24", ""), "10.9.0.3", "10.1.0.0/24")
	r.refused("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.3", ""), `"10.1.0.3"`)
	r.refused("CreateEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":"10.1.0.4/24"},"Options":{"speed":"10"}}`,
		net1, ep2), `"speed"`, "mode bridge")
	r.refused("CreateEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"MacAddress":"01:00:5e:00:00:01"}}`, net1, ep2), "01:00:5e:00:00:01")

	// The engine may reuse the address between Leave and DeleteEndpoint.
	r.must("Leave", ids(net1, ep1))
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""))
	others := func() []string {
		return slices.DeleteFunc(strings.Split(r.kernel.text(), "\n"), func(line string) bool { return strings.Contains(line, veth1) })
	}
	before := others()
	r.must("DeleteEndpoint", ids(net1, ep1))
	r.idle()
	if after := others(); !slices.Equal(after, before) || strings.Contains(r.kernel.text(), veth1) {
		t.Errorf("deleting the old endpoint took from the new, or left something:\n%s", cmp.Diff(before, after))
	}
}

// In TestEndpointsNeverShareMACAddress, a user chooses a MAC address that weft would derive for another container, or
// has derived already.
func TestEndpointsNeverShareMACAddress(t *testing.T) {
	for name, second := range map[string]string{"on one network": net1, "on one LAN": net2} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.kernel.foreign["br0"] = true
			r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"bridge":"br0"}`))
			r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", `{"bridge":"br0"}`))
			subnet := map[string]string{net1: "10.1.0.", net2: "10.2.0."}[second]
			endpoint := func(network, id, addr, mac string) string {
				return fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q,"MacAddress":%q}}`, network, id, addr+"/24", mac)
			}
			derived := func(last string) string {
				return record.EndpointMACs("", prefixes(subnet+last+"/24"))[0].String()
			}
			r.must("CreateEndpoint", endpoint(net1, ep1, "10.1.0.2", derived("3")))
			first := r.must("CreateEndpoint", endpoint(second, ep2, subnet+"3", ""))
			if strings.Contains(first, derived("3")) || !strings.Contains(first, `"MacAddress":"`) {
				t.Errorf("with a MAC address that another container has: %s", first)
			}
			if again := r.must("CreateEndpoint", endpoint(second, ep2, subnet+"3", "")); again != first {
				t.Errorf("answered %s, then %s", first, again)
			}
			r.refused("CreateEndpoint", endpoint(second, ep3, subnet+"4", derived("3")),
				"MAC address "+derived("3")+" is in use", "endpoint e11111111111", "--mac-address")
			r.idle()
			r.must("DeleteEndpoint", ids(net1, ep1))
			r.must("CreateEndpoint", endpoint(second, ep3, subnet+"4", derived("3")))
		})
	}
}

// In TestDeletingOldEndpointKeepsRuleOfReusedAddress, an address passes to the next endpoint, and both endpoints need
// the same nftables set element.
func TestDeletingOldEndpointKeepsRuleOfReusedAddress(t *testing.T) {
	r := newRig(t)
	r.kernel.foreign["br0"] = true
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"bridge":"br0"}`))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("Leave", ids(net1, ep1))
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""))
	r.must("DeleteEndpoint", ids(net1, ep1))
	if !strings.Contains(r.kernel.text(), "attached { br0 . 10.1.0.2/32 }") {
		t.Errorf("the new endpoint lost its element:\n%s", r.kernel.text())
	}
}

// In TestAbandonedEndpointReleasesItsAddress, the plugin dies during CreateEndpoint. The engine saw a failure and
// assigns the address to the next container.
func TestAbandonedEndpointReleasesItsAddress(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.refused("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""), "in use")
	r.restart()
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""))
	if got := r.kernel.text(); strings.Contains(got, veth1) {
		t.Errorf("the first link is left:\n%s", got)
	}

	// A joined endpoint keeps its address after any restart.
	r.must("Join", joinBody(net1, ep2))
	r.kernel.moveIn(record.HostEnd(ep2))
	r.restart()
	r.refused("CreateEndpoint", createEndpoint(net1, ep3, "10.1.0.2/24", ""), "in use", "e22222222222")
	r.clock.pass(2 * time.Minute)
	r.idle()

	// An endpoint that no container joins is deleted after a timeout, not before.
	r.must("CreateEndpoint", createEndpoint(net1, ep3, "10.1.0.3/24", ""))
	r.idle()
	r.clock.pass(time.Minute)
	if lines := r.reconcile(); len(lines) != 1 || !strings.Contains(lines[0], "e33333333333") {
		t.Errorf("reconcile says %q", lines)
	}
	r.idle()
	if got := r.kernel.text(); strings.Contains(got, record.HostEnd(ep3)) || !strings.Contains(got, record.HostEnd(ep2)) {
		t.Errorf("left:\n%s", got)
	}
}

func TestJoinReturnsGatewaysAndRoutesOfNetworkOptions(t *testing.T) {
	for name, c := range map[string]struct {
		options, internal string
		want              map[string]any
	}{
		"default": {want: map[string]any{"Gateway": "10.1.0.1", "GatewayIPv6": "fd00:1::1", "DisableGatewayService": false}},
		"prefix": {options: `{"com.docker.network.container_iface_prefix":"lan"}`,
			want: map[string]any{"InterfaceName": map[string]any{"SrcName": "wfce11111111111", "DstPrefix": "lan"}}},
		"internal": {internal: `"com.docker.network.internal":true,`,
			want: map[string]any{"Gateway": "", "GatewayIPv6": "", "DisableGatewayService": true}},
		"none":   {options: `{"egress":"none"}`, want: map[string]any{"Gateway": "", "GatewayIPv6": "", "DisableGatewayService": true}},
		"engine": {options: `{"egress":"engine"}`, want: map[string]any{"Gateway": "", "GatewayIPv6": "", "DisableGatewayService": false}},
		"routes": {options: `{"routes":"10.8.0.0/16 via 10.1.0.254,fd08::/32 via fd00:1::fe"}`,
			want: map[string]any{"StaticRoutes": []any{
				map[string]any{"Destination": "10.8.0.0/16", "RouteType": 0.0, "NextHop": "10.1.0.254"},
				map[string]any{"Destination": "fd08::/32", "RouteType": 0.0, "NextHop": "fd00:1::fe"}}}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.must("CreateNetwork", strings.Replace(createDual(c.options), `"com.docker.network.generic"`, c.internal+`"com.docker.network.generic"`, 1))
			r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
			var got map[string]any
			if err := json.Unmarshal([]byte(r.must("Join", joinBody(net1, ep1))), &got); err != nil {
				t.Fatal(err)
			}
			for field, want := range c.want {
				if diff := cmp.Diff(want, got[field]); diff != "" {
					t.Errorf("%s: %s", field, diff)
				}
			}
		})
	}
}

// Engines before 28 do not count an IPv6 gateway as a gateway, so Join must disable their gateway service.
func TestIPv6OnlyJoinDisablesGatewayService(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", `{"NetworkID":"`+net1+`","Options":{"com.docker.network.enable_ipv4":false,`+
		`"com.docker.network.enable_ipv6":true,"com.docker.network.generic":{}},"IPv4Data":[],"IPv6Data":[{"Pool":"fd00:1::/64","Gateway":"fd00:1::1/64"}]}`)
	answer := r.must("CreateEndpoint", createEndpoint(net1, ep1, "", "fd00:1::2/64"))
	if strings.Contains(answer, "02:42:") || strings.Contains(answer, `"MacAddress":""`) {
		t.Errorf("answered %s", answer)
	}
	got := r.must("Join", joinBody(net1, ep1))
	if !strings.Contains(got, `"GatewayIPv6":"fd00:1::1"`) || !strings.Contains(got, `"DisableGatewayService":true`) {
		t.Errorf("answered %s", got)
	}
}

// Docker's null IPAM driver assigns no addresses.
func TestNullIPAMEndpointJoinsWithoutGateway(t *testing.T) {
	r := newRig(t)
	r.kernel.foreign["br0"] = true
	r.must("CreateNetwork", `{"NetworkID":"`+net1+`","Options":{"com.docker.network.enable_ipv6":false,`+
		`"com.docker.network.generic":{"bridge":"br0"}},"IPv4Data":[{"AddressSpace":"null","Pool":"0.0.0.0/0"}],"IPv6Data":[]}`)
	if e := r.log.LastEntry(); e == nil || !strings.Contains(e.Message, "--ipam-opt dhcp=br0") {
		t.Errorf("logged %+v", e)
	}
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "", ""))
	if got := r.must("Join", joinBody(net1, ep1)); !strings.Contains(got, `"Gateway":""`) || !strings.Contains(got, `"DisableGatewayService":true`) {
		t.Errorf("answered %s", got)
	}
}

// TestAuxAddressDefaultGatewayBecomesGateway checks that as with the built-in bridge, the auxiliary address
// DefaultGatewayIPv4 is the containers' gateway. Networks that earlier releases created keep the host as their gateway.
func TestAuxAddressDefaultGatewayBecomesGateway(t *testing.T) {
	body := strings.NewReplacer(
		`"Gateway":"10.1.0.1/24","AuxAddresses":{}`,
		`"Gateway":"10.1.0.1/24","AuxAddresses":{"DefaultGatewayIPv4":"10.1.0.254/24","DefaultGateway":"10.1.0.253/24"}`,
		`"Gateway":"fd00:1::1/64","AuxAddresses":{}`,
		`"Gateway":"fd00:1::1/64","AuxAddresses":{"DefaultGatewayIPv6":"fd00:1::fe/64","DefaultGatewayIPv4":"fd00:1::fd/64"}`)
	for name, c := range map[string]struct{ options, gateway, gateway6 string }{
		"bridge":          {"", "10.1.0.254", "fd00:1::fe"},
		"existing bridge": {`{"bridge":"br0"}`, "10.1.0.254", "fd00:1::fe"},
		"former release":  {"", "10.1.0.1", "fd00:1::1"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.kernel.foreign["br0"] = true
			r.must("CreateNetwork", body.Replace(createDual(c.options)))
			if name == "former release" {
				key := record.NetworkKey(net1)
				v, err := r.nets.Get(t.Context(), key)
				if err == nil {
					err = r.nets.Set(t.Context(), key, bytes.ReplaceAll(v.Value, []byte(", the containers' gateway"), nil))
				}
				if err != nil {
					t.Fatal(err)
				}
				r.restart()
				r.must("CreateNetwork", body.Replace(createDual(c.options))) // A swarm repeats CreateNetwork.
			}
			r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
			got := r.must("Join", joinBody(net1, ep1))
			if !strings.Contains(got, `"Gateway":"`+c.gateway+`"`) || !strings.Contains(got, `"GatewayIPv6":"`+c.gateway6+`"`) {
				t.Errorf("answered %s", got)
			}
		})
	}
	newRig(t).refused("CreateNetwork", body.Replace(createDual(`{"egress_allow":"example.com"}`)), "option egress_allow", "DefaultGatewayIPv4")
}

func TestJoinAfterLeaveRestoresEndpoint(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	made := r.kernel.text()
	first := r.must("Join", joinBody(net1, ep1))
	r.must("ProgramExternalConnectivity", program(net1, ep1, binding(6, 80, "", 8080, 8080)))
	r.must("Leave", ids(net1, ep1))
	if got := r.kernel.text(); strings.Contains(got, "10.1.0.2") || strings.Contains(got, "8080") {
		t.Errorf("after Leave there is\n%s", got)
	}
	r.refused("ProgramExternalConnectivity", program(net1, ep1, binding(6, 80, "", 8080, 8080)), "has left")
	r.restart()
	if again := r.must("Join", joinBody(net1, ep1)); again != first {
		t.Errorf("answered %s, then %s", first, again)
	}
	if got := r.kernel.text(); got != made {
		t.Errorf("joined again:\n%s", cmp.Diff(made, got))
	}
}

func TestGwAllocCheckSkipsUnneededGateways(t *testing.T) {
	r := newRig(t)
	for options, want := range map[string]string{
		`{}`: `{"SkipIPv4":false,"SkipIPv6":false}`,
		`{"com.docker.network.generic":{"com.docker.network.bridge.gateway_mode_ipv6":"isolated"}}`: `{"SkipIPv4":false,"SkipIPv6":true}`,
		`{"com.docker.network.generic":{"com.docker.network.bridge.inhibit_ipv4":"true"}}`:          `{"SkipIPv4":false,"SkipIPv6":false}`,
		`{"com.docker.network.internal":true,` +
			`"com.docker.network.generic":{"com.docker.network.bridge.inhibit_ipv4":"true"}}`: `{"SkipIPv4":true,"SkipIPv6":false}`,
		`{"com.docker.network.generic":{"bridge":"br0","egress":"none"}}`:                                      `{"SkipIPv4":true,"SkipIPv6":true}`,
		`{"com.docker.network.generic":{"bridge":"br0"}}`:                                                      `{"SkipIPv4":false,"SkipIPv6":false}`,
		`{"com.docker.network.generic":{"egress":"none"}}`:                                                     `{"SkipIPv4":false,"SkipIPv6":false}`,
		`{"com.docker.network.generic":{"mode":"macvlan","parent":"eth0"}}`:                                    `{"SkipIPv4":true,"SkipIPv6":true}`,
		`{"com.docker.network.generic":{"mode":"macvlan"}}`:                                                    `{"SkipIPv4":true,"SkipIPv6":true}`,
		`{"com.docker.network.internal":true,"com.docker.network.generic":{"mode":"macvlan","parent":"eth0"}}`: `{"SkipIPv4":true,"SkipIPv6":true}`,
		`{"com.docker.network.generic":{"mode":"macvlan","parent":"eth0","egress":"engine"}}`:                  `{"SkipIPv4":true,"SkipIPv6":true}`,
		`{"com.docker.network.generic":{"mode":"ipvlan","parent":"eth0"}}`:                                     `{"SkipIPv4":true,"SkipIPv6":true}`,
		`{"com.docker.network.generic":{"mode":"ipvlan","parent":"eth0","ipvlan_mode":"l3"}}`:                  `{"SkipIPv4":true,"SkipIPv6":true}`,
	} {
		if got := r.must("GwAllocCheck", `{"Options":`+options+`}`); got != want {
			t.Errorf("%s: answered %s, want %s", options, got, want)
		}
	}
	r.refused("GwAllocCheck", `{"Options":{"com.docker.network.generic":{"brigde":"br0"}}}`, `"brigde"`, `"bridge"`)
	if got := r.must("GetCapabilities", `{}`); got != `{"Scope":"local","ConnectivityScope":"local","GwAllocChecker":true}` {
		t.Errorf("capabilities %s", got)
	}
}

func TestStatusMatchesGoldenFile(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createDual(""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.3/24", ""))
	r.must("ProgramExternalConnectivity", program(net1, ep1, binding(6, 80, "127.0.0.1", 8080, 8080)))
	r.must("Leave", ids(net1, ep2))
	r.kernel.mu.Lock()
	r.kernel.hook = false
	r.kernel.mu.Unlock()
	r.reconcile()
	s, err := r.d.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	b, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "status.json", string(b)+"\n")
}

func TestJoinAfterLeaveFailsIfAddressIsReused(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("Leave", ids(net1, ep1))
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""))
	r.refused("Join", joinBody(net1, ep1), "10.1.0.2", "in use", "e22222222222")
	r.refused("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""), "in use")
	r.must("DeleteEndpoint", ids(net1, ep2))
	r.must("Join", joinBody(net1, ep1))
}

// At boot, the engine sets the FORWARD policy to DROP after weft's start and before its first container.
func TestFirstEndpointAfterBootInstallsForwardHook(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", "{}"))
	r.restart()
	r.kernel.hook = false
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	if !r.kernel.hook {
		t.Error("the first container is behind the engine's DROP")
	}
	r.kernel.hook = false
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.3/24", ""))
	if r.kernel.hook {
		t.Error("every container looks at others' rules")
	}
	r.reconcile()
	if !r.kernel.hook {
		t.Error("the pass does not put the hook back")
	}
}

// In TestAbandonedNetworkReleasesItsSubnet, the plugin dies between the last step of CreateNetwork and its response.
// The engine releases the addresses and never deletes the network.
func TestAbandonedNetworkReleasesItsSubnet(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", "{}"))
	r.clock.at = r.clock.at.Add(time.Second)
	r.restart()
	r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", "{}"))
	if got, want := strings.Join(r.records(), " "), "network/"+net2; got != want {
		t.Errorf("records %s, want %s", got, want)
	}
	r.idle()
	// A network that was used, or was created long before the restart, does not count as abandoned.
	r.must("CreateEndpoint", createEndpoint(net2, ep1, "10.1.0.2/24", ""))
	r.restart()
	r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", "{}"), "10.1.0.0/24 overlaps")
	r.must("DeleteEndpoint", `{"NetworkID":"`+net2+`","EndpointID":"`+ep1+`"}`)
	r.clock.at = r.clock.at.Add(maxCallTime)
	r.restart()
	r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", "{}"), "10.1.0.0/24 overlaps")
}

// TestDHCPRequestForChosenMACHoldsNoLock checks that no lock is held during the DHCP request for a MAC address that the
// user chose, so that a slow server does not delay other calls. A repeated CreateEndpoint sends no request.
func TestDHCPRequestForChosenMACHoldsNoLock(t *testing.T) {
	var r *rig
	var requests []string
	r = newRigWith(t, func(c *testConfig) {
		c.SetDHCPClient = func(_ context.Context, _ string, pool netip.Prefix, a netip.Addr, mac [6]byte, _ map[string]string) error {
			requests = append(requests, fmt.Sprint(pool, " ", a, " ", datapath.MAC(mac)))
			for name, l := range map[string]interface {
				TryLock() bool
				Unlock()
			}{"change": &r.d.change, "mu": &r.d.mu, "the network's": &r.d.networks[net1].mu} {
				if !l.TryLock() {
					t.Errorf("lock %s is held while the DHCP server is asked", name)
					continue
				}
				l.Unlock()
			}
			return nil
		}
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	chosen := strings.Replace(createEndpoint(net1, ep1, "10.1.0.2/24", ""), `"MacAddress":""`, `"MacAddress":"02:42:0a:01:00:63"`, 1)
	r.refused("CreateEndpoint", strings.Replace(chosen, "10.1.0.2", "10.9.0.2", 1), "none of the network's subnets")
	r.must("CreateEndpoint", chosen)
	r.must("CreateEndpoint", chosen)
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.3/24", ""))
	if want := []string{"10.1.0.0/24 10.1.0.2 02:42:0a:01:00:63"}; !slices.Equal(requests, want) {
		t.Errorf("asked for %q, want %q", requests, want)
	}
}

// goWords matches words from errors of Go's libraries, which do not help users.
var goWords = regexp.MustCompile(`ParseAddr|ParsePrefix|strconv|invalid syntax|time: |netip|json:|unmarshal|Go struct|%!|<nil>`)

// TestErrorsSayWhatToDo sends mistakes that users can make, other than wrong option names. Each error is one line in
// plain words that says what to type.
func TestErrorsSayWhatToDo(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", `{"com.docker.network.bridge.name":"taken"}`))
	r.must("CreateNetwork", createNetwork(net3, "10.3.0.0/24", `{"mode":"macvlan","parent":"eth0"}`))
	body := func(options string) string { return createNetwork(net1, "10.1.0.0/24", options) }
	for _, c := range []struct{ method, body, want string }{
		{"CreateNetwork", createNetwork(net1, "10.2.0.0/24", "{}"), "choose another --subnet"},
		{"CreateNetwork", body(`{"com.docker.network.bridge.name":"taken"}`), "choose another name"},
		{"CreateNetwork", strings.ReplaceAll(body("{}"), "10.1.0.0/24", "10.1.0"), `subnet "10.1.0": not a subnet; write it as 10.0.0.0/24`},
		{"CreateNetwork", strings.ReplaceAll(body("{}"), "10.1.0.1/24", "10.9.0.1/24"), "set --gateway to one that is"},
		{"CreateNetwork", body(`{"routes":"10.9.0.0/16 via 10.8.0.1"}`), "(10.1.0.0/24); choose one that is"},
		{"CreateNetwork", body(`{"routes":"2001:db8::/64 via fd00:1::1"}`), "create the network with --ipv6 --subnet"},
		{"CreateNetwork", body(`{"routes":"10.1.0.0/25 via 10.1.0.1"}`), "remove it"},
		{"CreateNetwork", body(`{"mode":"macvlan","parent":"eth0","host_access":"true","host_address":"fd00:1::9"}`),
			"create the network with --ipv6 --subnet"},
		{"CreateNetwork", body(`{"mode":"macvlan","parent":"eth0","host_address":"10.1.0.9"}`), "add that, or remove host_address"},
		{"CreateNetwork", body(`{"mode":"macvlan","parent":"eth0","host_access":"true","host_address":"10.1.0.8,10.1.0.9"}`),
			"set at most one IPv4 and one IPv6 address"},
		{"CreateNetwork", body(`{"mode":"macvlan","egress":"driver"}`), "add -o parent=, or remove egress"},
		{"CreateNetwork", body(`{"mode":"macvlan","parent":"eth9"}`), "name one that ip link shows"},
		{"CreateNetwork", body(`{"mode":"macvlan","parent":"eth0.1.2.3"}`), "use at most two, as in eth0.10.20"},
		{"CreateNetwork", body(`{"mode":"macvlan","parent":"eth0","mtu":"9000"}`), "use at most 1500, or remove the option"},
		{"CreateNetwork", createDual(`{"mtu":"1200"}`), "mtu 1200 is too small: IPv6 needs 1280; use -o mtu=1280 or more"},
		{"CreateNetwork", body(`{"com.docker.network.host_ipv4":"192.0.2.1","com.docker.network.bridge.enable_ip_masquerade":"false"}`), "remove this option"},
		{"CreateNetwork", body(`{"com.docker.network.host_ipv4":"localhost"}`), "write it as 192.0.2.1"},
		{"CreateNetwork", body(`{"mtu":"1400","com.docker.network.driver.mtu":"1500"}`), "remove one"},
		{"CreateEndpoint", createEndpoint(net3, ep1, "10.9.0.2/24", ""), "(10.3.0.0/24); choose one that is"},
		{"CreateEndpoint", strings.Replace(createEndpoint(net3, ep1, "10.3.0.2/24", ""), `"MacAddress":""`, `"MacAddress":"x"`, 1),
			"write it as 02:42:c0:a8:01:14"},
		{"CreateEndpoint", strings.Replace(createEndpoint(net3, ep1, "10.3.0.2/24", ""), `"Options":{`, `"Options":{"mtu":"1400",`, 1),
			"is an option of the network; use -o mtu=1400"},
		{"Join", strings.Replace(program(net3, ep1, binding(6, 80, "", 8080, 8080)), `"HostIP":""`, `"HostIP":"here"`, 1),
			`"here": not an IP address; write it as 192.0.2.1`},
	} {
		answer, err := r.call(c.method, c.body)
		switch {
		case err == nil:
			t.Errorf("%s %s: accepted: %s", c.method, c.body, answer)
		case !strings.Contains(err.Error(), c.want):
			t.Errorf("%s: %q does not say %q", c.method, err, c.want)
		case goWords.MatchString(err.Error()) || strings.Contains(err.Error(), "\n"):
			t.Errorf("%s: %q", c.method, err)
		}
	}
}
