package driver

import (
	"net/netip"
	"strings"
	"testing"
)

const namedOverlayOptions = `{"mode":"overlay","vni":"4242","dns":"true"}`

// newNamingRig returns a rig without the engine's socket, whose IPAM gets each request for a container named db.
func newNamingRig(t *testing.T) *rig {
	t.Helper()
	cluster := newFakeCluster()
	r := newRigWith(t, func(c *Config) {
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
