package driver

import (
	"context"
	"fmt"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/driver/record"
)

const dualSwarm = `{"mode":"overlay","vni":"4242","ipv6_subnet":"fd45::/64"}`

// TestSwarmEndpointGetsIPv6DerivedFromIPv4 checks that weft derives a swarm container's IPv6 address from the IPv4
// address that the swarm assigned. If the plugin is killed at any step, the next container with the same IPv4 address
// gets the same IPv6 address.
func TestSwarmEndpointGetsIPv6DerivedFromIPv4(t *testing.T) {
	r, _ := newSwarmRig(t)
	r.must("CreateNetwork", createNetwork(swm1, "10.1.0.0/24", dualSwarm))
	r.must("CreateNetwork", createNetwork(swm1, "10.1.0.0/24", dualSwarm)) // CreateNetwork is repeated after a crash of the engine.
	if got := fmt.Sprint(r.d.statusFromMemory().Networks[0].Subnets); got != "[{10.1.0.0/24 10.1.0.1 <nil>} {fd45::/64 fd45::10:1:0:1 <nil>}]" {
		t.Errorf("subnets and gateways %s", got)
	}
	const want = `{"Interface":{"Address":"","AddressIPv6":"fd45::10:1:0:2/64","MacAddress":"02:42:0a:01:00:02"}}`
	for _, late := range []bool{false, true} {
		for k, hit := 1, "none yet"; hit != ""; k++ {
			hit = r.killed(act{method: "CreateEndpoint", body: createEndpoint(swm1, ep1, "10.1.0.2/24", "")}, k, late)
			r.refused("CreateEndpoint", "", "body is empty") // The engine retries an interrupted call with an empty body.
			for _, when := range []string{"first", "repeated"} {
				if got := r.must("CreateEndpoint", createEndpoint(swm1, ep2, "10.1.0.2/24", "")); got != want {
					t.Errorf("killed at %q, %s answer:\n%s, want\n%s", hit, when, got, want)
				}
			}
			r.must("Join", joinBody(swm1, ep2))
			r.kernel.moveIn(record.HostEnd(ep2))
			r.idle()
			r.restart()
			if got := fmt.Sprint(r.d.networks[swm1].endpoints[ep2].rec.Addrs); got != "[10.1.0.2/24 fd45::10:1:0:2/64]" {
				t.Errorf("killed at %q: addresses %s after a restart", hit, got)
			}
			r.must("Leave", ids(swm1, ep2))
			r.must("DeleteEndpoint", ids(swm1, ep2))
			r.idle()
		}
	}
}

// TestDerivedIPv6SubnetBypassesIPAM checks that the IPAM has no pool for the derived subnet, and is not queried for it.
func TestDerivedIPv6SubnetBypassesIPAM(t *testing.T) {
	r, _ := newSwarmRig(t)
	six := func(p netip.Prefix) bool {
		if p.Addr().Is6() {
			t.Errorf("the IPAM was asked about %s", p)
		}
		return false
	}
	r.ipam.MACOf = func(_ string, p netip.Prefix, _ netip.Addr) ([6]byte, bool) { return [6]byte{}, six(p) }
	r.ipam.Source = func(p netip.Prefix) (netip.Prefix, string) { six(p); return p, "/" }
	r.ipam.SetDHCPClient = func(_ context.Context, _ string, p netip.Prefix, _ netip.Addr, _ [6]byte, _ map[string]string) error {
		six(p)
		return nil
	}
	r.must("CreateNetwork", createNetwork(swm1, "10.1.0.0/24", dualSwarm))
	r.must("CreateEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":"10.1.0.2/24","MacAddress":"02:00:00:00:00:09"}}`, swm1, ep1))
}

// The option ipv6_subnet is refused outside a swarm, where the engine has IPv6 subnets itself. Two networks cannot
// share its subnet.
func TestIPv6SubnetOptionIsRefusedOutsideSwarm(t *testing.T) {
	local, _ := newSpanningRig(t)
	global, _ := newSwarmRig(t)
	for _, c := range []struct {
		r           *rig
		id, options string
	}{
		{local, net1, dualSwarm}, {local, net1, `{"ipv6_subnet":"fd45::/64"}`}, {local, swm1, dualSwarm}, {global, net1, dualSwarm},
	} {
		c.r.refused("CreateNetwork", createNetwork(c.id, "10.1.0.0/24", c.options), "only for networks of a swarm", "use --ipv6 --subnet fd45::/64")
	}
	global.must("CreateNetwork", createNetwork(swm1, "10.1.0.0/24", dualSwarm))
	global.refused("CreateNetwork", createNetwork("m"+swm1[1:], "10.2.0.0/24", `{"vni":"5","ipv6_subnet":"fd45::/48"}`),
		"subnet fd45::/48 overlaps", "choose another -o ipv6_subnet=")
}
