package driver

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// denyList returns rules that deny scattered subnets between 11.0.0.0 and 99.255.255.0.
func denyList(seed uint64, subnets int) string {
	var text strings.Builder
	r := rand.New(rand.NewPCG(seed, seed))
	for range subnets {
		fmt.Fprintf(&text, "deny * -> %d.%d.%d.0/24\n", 11+r.IntN(89), r.IntN(256), r.IntN(256))
	}
	return text.String()
}

// TestLongDenyListIsEnforced checks that the rules apply to the listed subnets, and to all other addresses, which have
// the default class.
func TestLongDenyListIsEnforced(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{
		"com.docker.network.bridge.gateway_mode_ipv4": "nat-unprotected", "com.docker.network.bridge.gateway_mode_ipv6": "nat-unprotected",
	}, map[string]string{"web": "web"})
	web, outside := []string{"web"}, []string{"lan", "internet"}
	p.set(t, "policy=open\n"+denyList(1, 100)+"deny * -> 8.8.8.0/24,2a00::/64\ndeny * -> any tcp 81\ndeny any -> * udp\n")
	p.idle("setting the list")
	p.matrix(t, web, outside, "web lan tcp 80", "web lan udp", "web lan icmp")
	p.matrix(t, outside, web, "lan web tcp", "lan web icmp", "internet web tcp", "internet web icmp")
	p.set(t, "policy=open\n")
	p.idle("removing the list")
	if !p.all["web"].reaches(t, "tcp", "8.8.8.8:81", true) {
		t.Error("the removed list still holds")
	}
}

// BenchmarkDenyList measures the processor time to set a long deny list and to remove it, on a network with one
// container, while another network has a policy.
func BenchmarkDenyList(b *testing.B) {
	for _, other := range []struct{ name, policy string }{{"internet only", "egress_policy=internet\n"}, {"as long", ""}} {
		for _, ipv6 := range []bool{false, true} {
			for _, subnets := range []int{100, 250, 1024} {
				b.Run(fmt.Sprintf("other=%s/ipv6=%t/subnets=%d", other.name, ipv6, subnets), func(b *testing.B) {
					text := other.policy
					if text == "" {
						text = denyList(2, subnets)
					}
					benchmarkDenyList(b, text, denyList(1, subnets), ipv6)
				})
			}
		}
	}
}

func benchmarkDenyList(b *testing.B, otherPolicy, list string, ipv6 bool) {
	b.Helper()
	netnstest.Enter(b)
	h := newHost(b)
	for i, id := range []string{net1, net2} {
		network := wire.CreateNetworkRequest{NetworkID: id}
		network.IPv4Data = []*wire.IPAMData{{Pool: fmt.Sprintf("10.%d.0.0/24", i), Gateway: fmt.Sprintf("10.%d.0.1/24", i)}}
		addrs := &wire.EndpointInterface{Address: fmt.Sprintf("10.%d.0.2/24", i)}
		if ipv6 {
			network.IPv6Data = []*wire.IPAMData{{Pool: fmt.Sprintf("fd0%d::/64", i), Gateway: fmt.Sprintf("fd0%d::1/64", i)}}
			addrs.AddressIPv6 = fmt.Sprintf("fd0%d::2/64", i)
		}
		_, err := h.d.handleCreateNetwork(b.Context(), network)
		h.ok("CreateNetwork", err)
		_, err = h.d.handleCreateEndpoint(b.Context(), plugin.CreateEndpointRequest{NetworkID: id, EndpointID: []string{ep1, ep2}[i], Interface: addrs})
		h.ok("CreateEndpoint", err)
	}
	set := func(network, rules string) cost {
		p, err := policy.Parse("policy=open\n" + rules)
		h.ok("parse the policy", err)
		before := costNow()
		h.ok("set the policy", h.d.setPolicyLocked(b.Context(), h.d.networks[network], record.PolicyChange{Policy: p, Set: 1}, NetworkDescription{}))
		return costNow().minus(before)
	}
	set(net2, otherPolicy)
	var setting, removing []cost
	for b.Loop() {
		setting = append(setting, set(net1, list))
		removing = append(removing, set(net1, ""))
	}
	b.ReportMetric(median(setting).cpu.Seconds(), "cpu-s/set")
	b.ReportMetric(median(removing).cpu.Seconds(), "cpu-s/remove")
	b.ReportMetric(float64(median(removing).cpu)/float64(median(setting).cpu), "remove/set")
}
