package driver

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
)

func TestEndpointNeedsItsPendingLease(t *testing.T) {
	refusal := errors.New("refused by the server")
	r := newRigWith(t, func(c *testConfig) {
		c.LeasePending = func(string, netip.Prefix, netip.Addr) bool { return true }
		c.SetDHCPClient = func(context.Context, string, netip.Prefix, netip.Addr, [6]byte, map[string]string) error {
			return refusal
		}
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	body := createEndpoint(net1, ep1, "10.1.0.2/24", "")
	r.refused("CreateEndpoint", body, refusal.Error())
	var req plugin.CreateEndpointRequest
	if err := json.Unmarshal([]byte(body), &req); err != nil {
		t.Fatal(err)
	}
	if err := r.d.Adopt(t.Context(), req, "/run/netns/x", true); !errors.Is(err, refusal) {
		t.Errorf("restored: %v", err)
	}
}

func TestHostSendsAsContainerOnlyOnMacvlanAndLinuxBridge(t *testing.T) {
	for name, tc := range map[string]struct {
		backend mode.Backend
		options record.Options
		want    bool
	}{
		"macvlan":      {mode.Parent{Kind: "macvlan"}, record.Options{Parent: "lan0"}, true},
		"Linux bridge": {mode.Bridge{}, record.Options{Bridge: "lan0"}, true},
		"ipvlan":       {mode.Parent{Kind: "ipvlan"}, record.Options{Parent: "lan0"}, false},
		"passthru":     {mode.Parent{Kind: "macvlan"}, record.Options{Parent: "lan0", SubMode: "passthru"}, false},
		"Open vSwitch": {mode.Bridge{}, record.Options{Bridge: "ovs:lan0"}, false},
		"another card": {mode.Bridge{}, record.Options{Bridge: "br0"}, false},
	} {
		rec := record.Network{Options: tc.options, Subnets: []record.Subnet{{Pool: netip.MustParsePrefix("10.9.0.0/24")}}}
		d := Driver{networks: map[string]*network{"lan": {rec: rec, traits: tc.backend.Traits(rec)}}}
		if got := d.MaySendAsContainer("lan0", netip.MustParseAddr("10.9.0.20")); got != tc.want {
			t.Errorf("%s: %t, want %t", name, got, tc.want)
		}
		if d.MaySendAsContainer("lan0", netip.MustParseAddr("10.8.0.20")) {
			t.Errorf("%s: permitted for the subnet of another driver", name)
		}
	}
}
