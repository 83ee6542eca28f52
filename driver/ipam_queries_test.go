package driver

import (
	"maps"
	"net/netip"
	"strings"
	"testing"
)

// TestAuxiliaryAndGatewaysListSubnetsOwnAddresses checks that the IPAM learns the addresses that a network itself has,
// and none of its endpoints'.
func TestAuxiliaryAndGatewaysListSubnetsOwnAddresses(t *testing.T) {
	r := newRig(t)
	network := createNetwork(net1, "10.1.0.0/24", `{}`)
	r.must("CreateNetwork", strings.Replace(network, `"Gateway":`, `"AuxAddresses":{"nas":"10.1.0.9/24"},"Gateway":`, 1))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	subnet, other := netip.MustParsePrefix("10.1.0.0/24"), netip.MustParsePrefix("10.2.0.0/24")
	if got := r.d.Auxiliary("", subnet); !maps.Equal(got, map[netip.Addr]bool{netip.MustParseAddr("10.1.0.9"): true}) {
		t.Errorf("auxiliary addresses: %v", got)
	}
	if got := r.d.Gateways("", subnet); !maps.Equal(got, map[netip.Addr]bool{netip.MustParseAddr("10.1.0.1"): true}) {
		t.Errorf("gateways: %v", got)
	}
	if len(r.d.Auxiliary("", other))+len(r.d.Gateways("", other)) > 0 {
		t.Errorf("another subnet has %v and %v", r.d.Auxiliary("", other), r.d.Gateways("", other))
	}
}
