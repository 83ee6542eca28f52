package driver

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/internal/savedports"
	"github.com/weftnet/weft/driver/record"
)

const (
	lanOnlyOptions      = `{"policy":"closed","allow":"lan -> * tcp 80,81"}`
	hostFirewallOptions = `{"host_firewall":"true"}`
)

// wantBlocked checks that no port is open, and that the status gives a reason.
func (r *rig) wantBlocked(reason string) {
	r.t.Helper()
	r.wantOpen()
	var got string
	for _, e := range r.d.statusFromMemory().Endpoints {
		got += fmt.Sprint(e.BlockedPorts)
	}
	if !strings.Contains(got, reason) {
		r.t.Errorf("blocked ports: %s, want %q", got, reason)
	}
}

// joinWeb connects the container that startOn starts with ep1 to a network, without the default route.
func (r *rig) joinWeb(network, endpoint, addr string) {
	r.t.Helper()
	r.must("CreateEndpoint", createEndpoint(network, endpoint, addr, ""))
	r.must("Join", strings.Replace(joinBody(network, endpoint), "0123456789ab", ep1, 1))
	r.kernel.moveIn(record.HostEnd(endpoint))
}

func TestSavedPortsNeedFixedSubnetOnBothNetworks(t *testing.T) {
	for _, c := range [][2]bool{{true, true}, {true, false}, {false, true}, {false, false}} {
		automatic := c[0]
		r := savedPortsRig(t, "", func(conf *testConfig) {
			conf.Chosen = func(netip.Prefix, netip.Addr) (bool, bool, bool) { return automatic, false, true }
		})
		restart := func() {
			automatic = false // The IPAM does not store that it chose a subnet.
			r.restart()
			r.d.AssignAll()
		}
		restart()
		automatic = c[1]
		r.deleteNetwork(net1)
		r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", ""))
		restart()
		r.startOn(net2, ep2, "10.1.0.3/24")
		if c[0] || c[1] {
			r.wantBlocked("by chance")
			r.wantSavedPorts("map[]")
			r.mustAdd("8080:80 8081:81")
		}
		r.wantOpen("8080>10.1.0.3:80", "8081>10.1.0.3:81")
	}
}

func TestSavedPortsStayClosedInPoolsOfDockersIPAM(t *testing.T) {
	for subnet, pools := range map[string][]netip.Prefix{"172.18.0.0/16": nil, "10.1.0.0/24": prefixes("10.1.0.0/16")} {
		r := newRigWith(t, func(c *testConfig) {
			c.RequestedBy = func(string, netip.Prefix, netip.Addr) string { return "web" }
		})
		addr := strings.Replace(subnet, "0/", "2/", 1)
		inSubnet := strings.NewReplacer("10.1.0.0/24", subnet, "10.1.0.1/24", strings.Replace(subnet, "0/", "1/", 1))
		r.must("CreateNetwork", inSubnet.Replace(createNetwork(net1, "10.1.0.0/24", "")))
		r.startOn(net1, ep1, addr)
		req := webPorts("8080:80")
		req.AutomaticPools = pools
		if a, err := r.d.AddPorts(t.Context(), req); err != nil || a.NeedsSubnet.String() != subnet {
			t.Fatal(a, err)
		}
		r.deleteNetwork(net1)
		r.must("CreateNetwork", inSubnet.Replace(createNetwork(net2, "10.1.0.0/24", "")))
		r.startOn(net2, ep2, addr)
		r.wantBlocked("by chance")
	}
}

func TestSavedPortsReturnOnlyIfNoClientGainsAccess(t *testing.T) {
	const groups = `{"policy":"closed","allow":"any -> front","group":%q}`
	for name, c := range map[string]struct{ first, second, reason string }{
		"same policy":        {lanOnlyOptions, lanOnlyOptions, ""},
		"new policy":         {"", lanOnlyOptions, ""},
		"other port allowed": {lanOnlyOptions, `{"policy":"closed","allow":"lan -> * tcp 80,81,443"}`, ""},
		"same host firewall": {hostFirewallOptions, hostFirewallOptions, ""},
		"no policy":          {lanOnlyOptions, "", "policy"},
		"wider policy":       {lanOnlyOptions, `{"policy":"closed","allow":"any -> *"}`, "policy"},
		"no deny rule":       {`{"deny":"internet -> *"}`, "", "policy"},
		"other group":        {fmt.Sprintf(groups, "back"), fmt.Sprintf(groups, "front"), "groups"},
		"no host firewall":   {hostFirewallOptions, "", "host_firewall"},
		"icc":                {`{"com.docker.network.bridge.enable_icc":"false"}`, "", "enable_icc"},
		"more trust":         {"", `{"com.docker.network.bridge.trusted_host_interfaces":"eth0"}`, "trusted"},
		"other mode":         {"{" + routedIPv4 + "}", `{"mode":"routed"}`, "another network"},
	} {
		t.Run(name, func(t *testing.T) {
			r := savedPortsRig(t, c.first, defaultConfig)
			r.deleteNetwork(net1)
			r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", c.second))
			r.startOn(net2, ep2, "10.1.0.3/24")
			r.restart()
			if c.reason == "" {
				r.wantOpen("8080>10.1.0.3:80", "8081>10.1.0.3:81")
			} else {
				r.wantBlocked(c.reason)
			}
		})
	}
}

// The port is open on a network with Docker's IPAM, and only the container's second network learns its name.
func TestPortOfNamelessNetworkNeedsItsPolicy(t *testing.T) {
	for _, options := range []string{"", `{"policy":"closed","allow":"192.168.1.0/24 -> * tcp 80"}`} {
		r := newRigWith(t, func(c *testConfig) {
			c.Cluster = clockOnly{}
			c.RequestedBy = func(_ string, pool netip.Prefix, _ netip.Addr) string {
				return map[string]string{"10.2.0.0/24": "web"}[pool.String()]
			}
		})
		up := func(network, endpoint, options string) {
			r.must("CreateNetwork", createNetwork(network, "10.1.0.0/24", options))
			r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
			r.joinWeb(net2, ep2, "10.2.0.2/24")
			r.must("ProgramExternalConnectivity", program(net2, ep2))
			r.wantOpen()
			r.joinWeb(network, endpoint, "10.1.0.2/24")
			r.wantOpen()
			r.must("RevokeExternalConnectivity", ids(net2, ep2))
			r.must("ProgramExternalConnectivity", program(network, endpoint))
		}
		up(net1, ep1, "")
		r.setLANOnlyPolicy()
		r.mustAdd("8080:80")
		r.deleteNetwork(net1)
		r.deleteNetwork(net2)
		up(net3, ep3, options)
		if options == "" {
			r.wantBlocked("policy")
		} else {
			r.wantOpen("8080>10.1.0.2:80")
		}
	}
}

func TestAddedPortDoesNotFollowDefaultRouteToMoreOpenNetwork(t *testing.T) {
	for _, options := range []string{"", lanOnlyOptions, hostFirewallOptions, `{"com.docker.network.bridge.host_binding_ipv4":"127.0.0.1"}`} {
		t.Run(cmp.Or(options, "policy set"), func(t *testing.T) {
			r := savedPortsRig(t, options, defaultConfig)
			r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
			r.startOn(net1, ep1, "10.1.0.2/24")
			r.joinWeb(net2, ep2, "10.2.0.2/24")
			if options == "" {
				r.setLANOnlyPolicy()
			}
			r.leaveNet1(ep1)
			r.restart()
			r.must("ProgramExternalConnectivity", program(net2, ep2))
			r.wantBlocked("8080:80/tcp")

			r.kernel.taken[netip.MustParseAddrPort("[::]:9000")] = true
			if _, err := r.d.AddPorts(t.Context(), webPorts("8080:80 9000:90")); err == nil {
				t.Error("published a port that is in use")
			}
			r.wantBlocked("8080:80/tcp")

			r.joinWeb(net1, ep3, "10.1.0.3/24")
			r.must("RevokeExternalConnectivity", ids(net2, ep2))
			r.must("ProgramExternalConnectivity", program(net1, ep3))
			if len(r.d.lookup(net1).endpoints[ep3].rec.Ports) == 0 {
				t.Error("the ports did not return to their network")
			}
		})
	}
}

func TestAddedPortDoesNotFollowNameAlone(t *testing.T) {
	r := savedPortsRig(t, "", defaultConfig)
	r.savePortsOnNet2()
	r.startOn(net2, ep2, "10.2.0.2/24")
	r.wantBlocked("another network")
}

func TestSavedPortStaysClosedInWiderGroup(t *testing.T) {
	r := savedPortsRig(t, `{"policy":"closed","allow":"any -> front"}`, defaultConfig)
	body := strings.TrimSuffix(createEndpoint(net1, ep3, "10.1.0.3/24", ""), "}") + `,"Options":{"group":"front"}}`
	r.must("CreateEndpoint", body)
	r.must("Join", joinAlone(net1, ep3))
	r.kernel.moveIn(record.HostEnd(ep3))
	r.must("ProgramExternalConnectivity", program(net1, ep3))
	r.wantBlocked("groups")
}

func TestUnpublishedPortDoesNotReturnWithRejoinedEndpoint(t *testing.T) {
	r := savedPortsRig(t, "", defaultConfig)
	r.startOn(net1, ep1, "10.1.0.2/24")
	r.must("Leave", ids(net1, ep1))
	r.must(removePorts, "8080")
	r.must("Join", joinAlone(net1, ep1))
	r.must("ProgramExternalConnectivity", program(net1, ep1))
	r.wantOpen("8081>10.1.0.2:81")
}

func TestUnpublishedPortDoesNotReturnUnderEarlierName(t *testing.T) {
	r := savedPortsRig(t, "", defaultConfig)
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	r.startOn(net1, ep1, "10.1.0.2/24")
	r.joinWeb(net2, ep2, "10.2.0.2/24")
	r.leaveNet1(ep1)
	req := webPorts("8080 8081")
	req.Container, req.Endpoints = "renamed", req.Endpoints[1:]
	if _, err := r.d.RemovePorts(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	r.startOn(net1, ep3, "10.1.0.3/24")
	r.wantOpen()
}

func TestPortsOfReleaseWithoutGrants(t *testing.T) {
	upgrade := func(r *rig) {
		if err := r.nets.Delete(t.Context(), savedports.GrantsPrefix+"web"); err != nil {
			t.Fatal(err)
		}
		r.restart()
	}
	r := savedPortsRig(t, lanOnlyOptions, defaultConfig)
	r.savePortsOnNet2()
	upgrade(r) // The container is stopped.
	r.joinWeb(net2, ep2, "10.2.0.2/24")
	r.must("ProgramExternalConnectivity", program(net2, ep2))
	r.wantBlocked("policy")
	r.must("RevokeExternalConnectivity", ids(net2, ep2))
	r.startOn(net1, ep1, "10.1.0.2/24")
	r.wantOpen("8080>10.1.0.2:80", "8081>10.1.0.2:81")

	upgrade(r) // The container runs.
	r.must("ProgramExternalConnectivity", program(net1, ep1))
	r.wantOpen("8080>10.1.0.2:80", "8081>10.1.0.2:81")

	r.deleteNetwork(net1)
	r.deleteNetwork(net2)
	upgrade(r) // The networks are removed.
	r.clock.pass(time.Second)
	r.must("CreateNetwork", createNetwork(net3, "10.1.0.0/24", ""))
	r.startOn(net3, ep3, "10.1.0.2/24")
	r.wantBlocked("earlier release")
}

func TestPortsOfEarlierReleaseReturnOnWrittenSubnet(t *testing.T) {
	r := savedPortsRig(t, "", func(c *testConfig) {
		c.Chosen = func(netip.Prefix, netip.Addr) (bool, bool, bool) { return false, false, true }
	})
	for _, key := range []string{savedports.GrantsPrefix + "web", "fixed-subnets/" + net1} {
		if err := r.nets.Delete(t.Context(), key); err != nil {
			t.Fatal(err)
		}
	}
	r.restart()
	r.d.AssignAll()
	r.deleteNetwork(net1)
	r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", ""))
	r.startOn(net2, ep2, "10.1.0.3/24")
	r.wantOpen("8080>10.1.0.3:80", "8081>10.1.0.3:81")
}
