package driver

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
)

func newTenantRig(t *testing.T) *rig {
	t.Helper()
	return newMemoryRig(t, func(config *testConfig) {
		newFakeCluster().configure(config)
		config.TenantOfNewNetwork = func(context.Context, string, netip.Prefix) (string, error) { return "red", nil }
	})
}

func TestTenantOnBridgeStaysOutOfDockerSubnets(t *testing.T) {
	r := newTenantRig(t)
	for _, bridge := range []string{"docker0", gatewayBridge, "br-0123456789ab"} {
		r.host.addressed = map[string][]netip.Prefix{bridge: prefixes("10.1.0.1/16")}
		r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"egress":"none"}`), "overlaps with "+bridge)
	}
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0.10"}`))
}

func TestTenantPolicyOnExistingBridgeStaysOutOfHostSubnets(t *testing.T) {
	r := newTenantRig(t)
	r.host.bridge("br0")
	r.host.addressed = map[string][]netip.Prefix{"eth0": prefixes("10.1.0.10/24")}
	r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"bridge":"br0","policy":"closed"}`), "overlaps with eth0")
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"bridge":"br0"}`))
	closed := policy.Policy{Closed: true}
	if err := r.d.SetPolicy(t.Context(), net1, closed, NetworkDescription{}); err == nil || !strings.Contains(err.Error(), "overlaps with eth0") {
		t.Errorf("SetPolicy: %v, want a refusal", err)
	}
	r.host.addressed = map[string][]netip.Prefix{"br0": prefixes("10.1.0.10/24")}
	if err := r.d.SetPolicy(t.Context(), net1, closed, NetworkDescription{}); err != nil {
		t.Errorf("with the host on the bridge itself: %v", err)
	}
}

func TestTenantStaysOutOfGatewayBridge(t *testing.T) {
	r := newMemoryRig(t, func(config *testConfig) {
		config.TenantOfNewNetwork = func(context.Context, string, netip.Prefix) (string, error) { return "red", nil }
	})
	r.host.addressed = map[string][]netip.Prefix{"br-1": prefixes("172.18.0.1/16")}
	r.refused("CreateNetwork", createNetwork(net1, "172.19.0.0/24", ""), "Docker would use it for docker_gwbridge")
	r.host.addressed = map[string][]netip.Prefix{gatewayBridge: prefixes("172.18.0.1/16")}
	r.refused("CreateNetwork", createNetwork(net1, "172.18.5.0/24", ""), "overlaps with docker_gwbridge")
	r.must("CreateNetwork", createNetwork(net1, "172.19.0.0/24", ""))
}

func TestPublishGivesTenantsAdviceThatWorks(t *testing.T) {
	n := &network{rec: record.Network{Tenant: "red", Options: record.Options{Egress: record.EgressEngine}}}
	err := checkPublisherLocked("web", []attached{{n: n, e: &endpoint{}}})
	if err == nil || !strings.HasSuffix(err.Error(), "again with -p") {
		t.Errorf("got %v", err)
	}
}
