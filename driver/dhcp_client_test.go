package driver

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
)

func TestEndpointNeedsItsPendingLease(t *testing.T) {
	refusal := errors.New("refused by the server")
	r := newRigWith(t, func(c *Config) {
		c.LeasePending = func(string, netip.Prefix, netip.Addr) bool { return true }
		c.SetDHCPClient = func(context.Context, string, netip.Prefix, netip.Addr, datapath.MAC, map[string]string) error {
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
	if err := r.d.Adopt(t.Context(), req, "/run/netns/x"); !errors.Is(err, refusal) {
		t.Errorf("restored: %v", err)
	}
}
