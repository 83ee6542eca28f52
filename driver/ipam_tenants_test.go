package driver

import (
	"context"
	"net/netip"
	"testing"
)

func TestSecondNetworkWithOneSubnet(t *testing.T) {
	const (
		card   = `{"mode":"macvlan","parent":"eth0"}`
		vlan10 = `{"mode":"macvlan","parent":"eth0.10"}`
		vlan20 = `{"mode":"macvlan","parent":"eth0.20"}`
	)
	type request struct{ tenant, options string }
	for name, c := range map[string]struct {
		first, second request
		otherIPAM     bool
		refusal       string
	}{
		"two bridges":           {first: request{"red", ""}, second: request{"blue", ""}},
		"two VLANs":             {first: request{"red", vlan10}, second: request{"blue", vlan20}},
		"one tenant on a VLAN":  {first: request{"red", vlan10}, second: request{"red", vlan10}},
		"two tenants on a VLAN": {first: request{"red", vlan10}, second: request{"blue", vlan10}, refusal: "a VLAN each"},
		"two tenants on a card": {first: request{"red", card}, second: request{"blue", card}, refusal: "a VLAN each"},
		"after the host":        {second: request{"blue", ""}, refusal: "the host is in that subnet"},
		"before the host":       {first: request{"red", ""}, refusal: "give this network"},
		"no tenants":            {first: request{"", vlan10}, second: request{"", vlan20}, refusal: "cannot tell the two apart"},
		"another IPAM":          {first: request{"", vlan10}, second: request{"", vlan20}, otherIPAM: true},
		"policy":                {first: request{"red", ""}, second: request{"blue", `{"policy":"closed"}`}, refusal: "bypass"},
		"rate":                  {first: request{"red", ""}, second: request{"blue", `{"rate_out":"1mbit"}`}, refusal: "bypass"},
		"accepted bypass":       {first: request{"red", ""}, second: request{"blue", `{"deny":"web -> db","egress":"engine"}`}},
		"bypassed limit":        {first: request{"red", ""}, second: request{"blue", `{"policy":"closed","egress":"engine"}`}, refusal: "--internal"},
	} {
		t.Run(name, func(t *testing.T) {
			tenant := c.first.tenant
			r := newMemoryRig(t, func(config *testConfig) {
				config.TenantOfNewNetwork = func(context.Context, string, netip.Prefix) (string, error) { return tenant, nil }
				config.Chosen = func(netip.Prefix, netip.Addr) (subnet, address, ours bool) { return false, false, !c.otherIPAM }
			})
			r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", c.first.options))
			tenant = c.second.tenant
			second := createNetwork(net2, "10.1.0.0/24", c.second.options)
			if c.refusal != "" {
				r.refused("CreateNetwork", second, c.refusal)
				return
			}
			r.must("CreateNetwork", second)
			if c.first != c.second {
				r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
				r.must("CreateEndpoint", createEndpoint(net2, ep2, "10.1.0.2/24", ""))
			}
			r.idle()
		})
	}
}
