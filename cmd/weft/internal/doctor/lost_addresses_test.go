package doctor

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestAddressInBlockOfOtherHostIsLost(t *testing.T) {
	other := []string{"10.44.0.9-10.44.0.20"}
	for name, c := range map[string]struct {
		space         string
		blocks, other []string
		want          int
	}{
		"in a block":             {"blue", []string{"10.44.0.2-10.44.0.9"}, nil, 0},
		"beside the blocks":      {"blue", []string{"10.44.0.2-10.44.0.8"}, other, 1},
		"no block is left":       {"blue", []string{}, other, 1},
		"the owner is unknown":   {"blue", []string{}, nil, 0},
		"space in etcd":          {"blue", nil, nil, 0},
		"another network's pool": {"", []string{}, other, 0},
	} {
		n := engine.Network{ID: "1a2b3c4d5e6f7a8b", Name: "lan", Driver: "macvlan"}
		n.IPAM.Driver = "weft:latest"
		n.IPAM.Options = map[string]string{"space": c.space}
		f := factsWithNetworks("29.6.2", n)
		f.Plugins[0].Pools = []poolstatus.Pool{{Pool: "10.44.0.0/24", Blocks: c.blocks, OtherBlocks: c.other}}
		f.Engine.Containers = []engine.Container{
			{Name: "web", Endpoints: []engine.Endpoint{{Network: n.ID, IPv4: netip.MustParseAddr("10.44.0.9")}}},
			{Name: "stopped", Endpoints: []engine.Endpoint{{Network: n.ID}}},
		}
		if got := checkLostAddresses(f); len(got) != c.want {
			t.Errorf("%s: %+v, want %d findings", name, got, c.want)
		}
	}
}
