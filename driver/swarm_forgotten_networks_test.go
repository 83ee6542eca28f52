package driver

import (
	"context"
	"net/netip"
	"slices"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
)

// swarmNode is a rig with the network swm1, whose endpoints get addresses from the pool "pool".
type swarmNode struct {
	*rig
	bootID   string // bootID is empty under an earlier release.
	released []string
}

func newSwarmNode(t *testing.T, bootID string, engineVisible bool) *swarmNode {
	t.Helper()
	n := &swarmNode{bootID: bootID}
	cluster := newFakeCluster()
	n.rig = newRigWith(t, func(c *Config) {
		cluster.configure(c)
		c.Swarm = cluster
		c.BootID = n.bootID
		c.EngineRunning = func() bool { return engineVisible }
		c.SolePool = func(string, netip.Prefix) string { return "" }
		c.PoolOfAddress = func(string, netip.Prefix, netip.Addr) string { return "pool" }
		c.ReleaseForgottenPool = func(_ context.Context, id string, _ []netip.Addr) { n.released = append(n.released, id) }
	})
	n.createSwarmNetwork()
	return n
}

func (n *swarmNode) createSwarmNetwork() {
	n.t.Helper()
	n.must("CreateNetwork", createNetwork(swm1, "10.1.0.0/24", `{"mode":"overlay","vni":"4242"}`))
}

// restartIn restarts the plugin in a boot, and reports whether the network was dropped.
func (n *swarmNode) restartIn(bootID string, beforeEngine bool) bool {
	n.t.Helper()
	n.bootID = bootID
	n.restart()
	if err := n.d.DropForgottenNetworks(n.t.Context(), beforeEngine); err != nil {
		n.t.Fatal(err)
	}
	_, exists := n.d.networkRecord(swm1)
	return !exists
}

func TestSwarmNetworkIsDroppedOnlyAfterEngineRestart(t *testing.T) {
	for name, c := range map[string]struct {
		from, to                                string
		visible, beforeEngine, running, dropped bool
	}{
		"reboot":                          {from: "1", to: "2", dropped: true},
		"engine crashed":                  {from: "1", to: "1", visible: true, beforeEngine: true, running: true, dropped: true},
		"plugin restarted":                {from: "1", to: "1", visible: true},
		"engine was never visible":        {from: "1", to: "1", beforeEngine: true},
		"upgrade":                         {to: "1", visible: true},
		"reboot under an earlier release": {from: "1", to: "2", visible: true, running: true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newSwarmNode(t, c.from, c.visible)
			n.must("CreateEndpoint", createEndpoint(swm1, ep1, "10.1.0.2/24", ""))
			if !c.running {
				n.must("DeleteEndpoint", ids(swm1, ep1))
				n.drain()
			}
			dropped := n.restartIn(c.to, c.beforeEngine)
			if dropped != c.dropped || slices.Contains(n.released, "pool") != c.dropped {
				t.Errorf("dropped: %t, want %t; released pools: %v", dropped, c.dropped, n.released)
			}
			if !dropped {
				n.must("DeleteEndpoint", ids(swm1, ep1))
				n.drain()
				n.restartIn("3", true)
			}
			n.empty()
		})
	}
}

func TestDroppedSwarmNetworkReturnsWithSettingsOfCommands(t *testing.T) {
	n := newSwarmNode(t, "1", true)
	closed, err := policy.Parse("policy=closed")
	err = join(err, n.d.SetPolicy(t.Context(), swm1, closed))
	err = join(err, n.d.SetAntispoof(t.Context(), swm1, true))
	if err != nil {
		t.Fatal(err)
	}
	before, _ := n.d.networkRecord(swm1)
	if !n.restartIn("2", true) {
		t.Fatal("the network was not dropped")
	}
	n.restartIn("3", true)
	n.createSwarmNetwork()
	after, _ := n.d.networkRecord(swm1)
	if !record.Equal(after.Options, before.Options) || after.PolicySet != before.PolicySet {
		t.Errorf("the network was %+v, and is %+v", before, after)
	}
	if n.d.networks[swm1].antispoof != antispoofTyped {
		t.Error("the setting of `weft network antispoof` is lost")
	}
	n.restartIn("4", true)
	n.clock.pass(commandSettingsTime)
	n.restartIn("5", true)
	n.empty()
}
