package driver

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
)

func TestTenantStaysOutOfGatewayBridge(t *testing.T) {
	r := newMemoryRig(t, func(config *Config) {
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
	err := checkPublisher("web", []attached{{n: n, e: &endpoint{}}})
	if err == nil || !strings.HasSuffix(err.Error(), "again with -p") {
		t.Errorf("got %v", err)
	}
}
