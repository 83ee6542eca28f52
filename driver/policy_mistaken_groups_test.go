package driver

import (
	"strings"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func TestDenyOfForeignKeywordIsRefusedOnlyOnNewNetwork(t *testing.T) {
	t.Parallel()
	netnstest.Enter(t)
	h := newHost(t)
	req := wire.CreateNetworkRequest{
		NetworkID: net1, Options: map[string]any{plugin.OptionGeneric: map[string]any{"deny": "* -> wan"}},
		IPv4Data: []*wire.IPAMData{{Pool: "10.1.0.0/24", Gateway: "10.1.0.1/24"}},
	}
	if _, err := h.d.handleCreateNetwork(t.Context(), req); err == nil || !strings.Contains(err.Error(), "write internet") {
		t.Errorf("a new network: got %v", err)
	}
	req.Options[plugin.OptionRestored] = true
	_, err := h.d.handleCreateNetwork(t.Context(), req)
	h.ok("a restored network", err)
	h.restart()
	if _, loaded := h.d.networkRecord(net1); !loaded {
		t.Error("the stored network is gone after a restart")
	}

	swarmOptions := map[string]string{"deny": "* -> wan"}
	if _, err := allocatedOptions(swarmOptions); err == nil {
		t.Error("a swarm's new network is accepted")
	}
	swarmOptions[record.OptionJoin] = "stored"
	if _, err := allocatedOptions(swarmOptions); err != nil {
		t.Errorf("a swarm's existing network: %v", err)
	}
}
