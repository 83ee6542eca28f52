package driver

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

const namedOverlayOptions = `{"mode":"overlay","vni":"4242","dns":"true"}`

// newNamingRig returns a rig without the engine's socket, whose IPAM gets each request for a container named db.
func newNamingRig(t *testing.T) *rig {
	t.Helper()
	cluster := newFakeCluster()
	r := newRigWith(t, func(c *testConfig) {
		cluster.configure(c)
		c.LocalSpace = "local"
		c.RequestedBy = func(string, netip.Prefix, netip.Addr) string { return "db" }
	})
	r.cluster = cluster
	return r
}

func TestOverlayDNSWithoutSocketNeedsNamesFromIPAM(t *testing.T) {
	r := newNamingRig(t)
	request := createNetwork(net1, "10.1.0.0/24", namedOverlayOptions)
	olderEngine := strings.Replace(request, `"com.docker.network.enable_ipv4":true,`, "", 1)
	otherIPAM := strings.Replace(request, `"local"`, `"LocalDefault"`, 1)
	r.refused("CreateNetwork", olderEngine, "Docker 29", socketRemedy)
	r.refused("CreateNetwork", otherIPAM, "--ipam-driver", socketRemedy)
	r.must("CreateNetwork", request)
}

func TestOverlayWithoutDNSStoresNoName(t *testing.T) {
	r := newNamingRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	r.startOn(net1, ep1, "10.1.0.2/24")
	if name := r.d.lookup(net1).endpoints[ep1].rec.Container; name != "" {
		t.Errorf("the record has the name %q", name)
	}
}

func TestRenamedContainerLosesNameToItsSuccessor(t *testing.T) {
	r := newNamingRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", namedOverlayOptions))
	r.startOn(net1, ep1, "10.1.0.2/24")
	if warning := r.d.statusFromMemory().Networks[0].Warning; warning != "" {
		t.Errorf("with all names: %s", warning)
	}
	r.startOn(net1, ep2, "10.1.0.3/24")
	r.restart()
	for id, want := range map[string]string{ep1: "", ep2: "db"} {
		if name := r.d.lookup(net1).endpoints[id].rec.Container; name != want {
			t.Errorf("endpoint %s has the name %q, want %q", id, name, want)
		}
	}
	if warning := r.d.statusFromMemory().Networks[0].Warning; !strings.Contains(warning, ep1[:12]) {
		t.Errorf("the warning %q lacks the renamed container", warning)
	}
}

// After a rename, two containers can have one name in their records.
func TestContainersNetworksFollowItsSandboxNotItsName(t *testing.T) {
	r := newNamingRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", namedOverlayOptions))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", strings.Replace(namedOverlayOptions, "4242", "4243", 1)))
	connect := func(network, endpoint, addr, sandbox string) {
		r.must("CreateEndpoint", createEndpoint(network, endpoint, addr, ""))
		r.must("Join", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"SandboxKey":%q}`, network, endpoint, sandbox))
	}
	check := func(when string, want bool) {
		t.Helper()
		if got := r.d.Attached(net1, netip.MustParseAddr("10.1.0.2"), net2); got != want {
			t.Errorf("%s: attached is %t", when, got)
		}
	}
	connect(net1, ep1, "10.1.0.2/24", "/run/docker/netns/one")
	connect(net2, ep2, "10.2.0.2/24", "/run/docker/netns/two")
	check("with a namesake", false)
	connect(net2, ep3, "10.2.0.3/24", "/run/docker/netns/one")
	check("connected", true)
	r.restart()
	check("after a restart", true)
	r.must("Leave", ids(net2, ep3))
	check("disconnected", false)
}
