package driver

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// swarmNode is a rig with the network swm1, whose endpoints get addresses from the pool "pool".
type swarmNode struct {
	*rig
	bootID   string // bootID is empty under an earlier release.
	released []string
	// keepsPool and reservations are the state of the IPAM.
	keepsPool    bool
	reservations []string
}

func newSwarmNode(t *testing.T, bootID string, engineVisible bool) *swarmNode {
	t.Helper()
	n := &swarmNode{bootID: bootID}
	cluster := newFakeCluster()
	n.rig = newRigWith(t, func(c *testConfig) {
		cluster.configure(c)
		c.Links = func(context.Context) ([]datapath.LinkFacts, error) {
			if n.rig == nil {
				return nil, nil
			}
			n.host.mu.Lock()
			defer n.host.mu.Unlock()
			return slices.Collect(maps.Values(n.host.links)), nil
		}
		c.BootID = n.bootID
		c.EngineRunning = func() bool { return engineVisible }
		c.SolePool = func(string, netip.Prefix) string { return "" }
		c.PoolOfAddress = func(string, netip.Prefix, netip.Addr) string { return "pool" }
		c.ReleaseStalePool = n.releasePool
		c.EndingReservations = func(string) []string { return n.reservations }
		c.RestoreReservation = func(_ context.Context, _, r string) { n.reservations = append(n.reservations, r) }
	})
	n.cluster = cluster
	t.Cleanup(func() { // The rig then checks that no swarm record is left.
		for _, id := range slices.Collect(maps.Keys(n.d.networks)) {
			n.must("DeleteNetwork", ids(id, ""))
		}
	})
	n.createSwarmNetwork()
	return n
}

func (n *swarmNode) releasePool(ctx context.Context, id string, _ []netip.Addr) ([]string, bool) {
	if n.keepsPool {
		return nil, false
	}
	saved, err := n.d.readSwarmRecord(ctx, swm1)
	if err != nil || len(n.reservations) > 0 && !slices.Equal(saved.Reservations, n.reservations) {
		n.t.Errorf("a crash after this release would lose reservations: saved %v, want %v (%v)", saved.Reservations, n.reservations, err)
	}
	n.released = append(n.released, id)
	ended := n.reservations
	n.reservations = nil
	return ended, true
}

func (n *swarmNode) startTask() {
	n.t.Helper()
	n.must("CreateEndpoint", createEndpoint(swm1, ep1, "10.1.0.2/24", ""))
}

// holdsSubnet reports whether the IPAM sees the network.
func (n *swarmNode) holdsSubnet() bool {
	return slices.Contains(n.d.NetworksWith("", netip.MustParsePrefix("10.1.0.0/24")), swm1)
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
	if err := n.d.DropStaleNetworks(n.t.Context(), beforeEngine); err != nil {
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
		"reboot":                      {from: "1", to: "2", dropped: true},
		"engine crashed":              {from: "1", to: "1", visible: true, beforeEngine: true, running: true, dropped: true},
		"plugin restarted":            {from: "1", to: "1", visible: true},
		"engine was never visible":    {from: "1", to: "1", beforeEngine: true},
		"upgrade":                     {to: "1", visible: true},
		"record from before the boot": {from: "1", to: "2", visible: true, running: true},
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

// newNodeWithInactiveNetwork returns a rebooted node whose network was closed by a command.
func newNodeWithInactiveNetwork(t *testing.T) *swarmNode {
	t.Helper()
	n := newSwarmNode(t, "1", true)
	n.startTask()
	closed, err := policy.Parse("policy=closed")
	err = join(err, n.d.SetPolicy(t.Context(), swm1, closed, NetworkDescription{}))
	err = join(err, n.d.SetAntispoof(t.Context(), swm1, true))
	if err != nil {
		t.Fatal(err)
	}
	for _, boot := range []string{"2", "3"} {
		if n.restartIn(boot, true) || n.holdsSubnet() || len(n.released) != 1 {
			t.Fatalf("the network is not inactive in boot %s; released pools: %v", boot, n.released)
		}
	}
	return n
}

func TestInactiveNetworkAdvertisesAndFollowsPolicy(t *testing.T) {
	n := newNodeWithInactiveNetwork(t)
	if endpoints, advertised := n.cluster.published[4242]; !advertised || len(endpoints) > 0 {
		t.Errorf("advertised: %t, with the endpoints %v", advertised, endpoints)
	}
	later, set := policy.Policy{}, n.cluster.Timestamp()
	if accepted, err := n.d.FollowPolicy(t.Context(), 4242, record.PolicyChange{Policy: later, Set: set}); err != nil || !accepted {
		t.Fatalf("a later policy is not followed: %v", err)
	}
	n.createSwarmNetwork()
	after, _ := n.d.networkRecord(swm1)
	if !record.Equal(after.Options.Policy, later) || after.PolicySet != set || !n.holdsSubnet() {
		t.Errorf("the network returns as %+v", after)
	}
	if n.d.networks[swm1].antispoof != antispoofTyped {
		t.Error("the setting of `weft network antispoof` is lost")
	}
}

func TestInactiveNetworkExpires(t *testing.T) {
	n := newNodeWithInactiveNetwork(t)
	n.clock.pass(maxInactiveTime)
	n.restartIn("4", true)
	n.empty()
}

func TestInactiveNetworkKeepsPolicyInAnotherSubnet(t *testing.T) {
	n := newNodeWithInactiveNetwork(t)
	n.must("CreateNetwork", createNetwork(swm1, "10.2.0.0/24", `{"mode":"overlay","vni":"4242"}`))
	if after, _ := n.d.networkRecord(swm1); !after.Options.Policy.Closed {
		t.Errorf("the network returns as %+v", after)
	}
}

func TestInactiveNetworkYieldsOnlyToConflict(t *testing.T) {
	for _, c := range []struct {
		subnet, vni string
		stays       bool
	}{{"10.1.0.0/24", "7", false}, {"10.2.0.0/24", "4242", false}, {"10.2.0.0/24", "7", true}} {
		n := newNodeWithInactiveNetwork(t)
		n.clock.pass(maxCallTime) // A younger network would count as abandoned.
		n.restartIn("4", true)
		n.must("CreateNetwork", createNetwork("x"+swm1[1:], c.subnet, `{"mode":"overlay","vni":"`+c.vni+`"}`))
		if _, stays := n.d.networkRecord(swm1); stays != c.stays {
			t.Errorf("%+v: the network stays: %t", c, stays)
		}
	}
}

func TestSwarmNetworkStaysWithUnreleasedPool(t *testing.T) {
	n := newSwarmNode(t, "1", true)
	n.startTask()
	n.keepsPool = true
	if n.restartIn("2", true) || !n.holdsSubnet() {
		t.Error("the pool is left without its network")
	}
}

func TestSwarmNetworkReturnsWithReservations(t *testing.T) {
	n := newSwarmNode(t, "1", true)
	n.startTask()
	want := []string{"web.1=10.1.0.9"}
	n.reservations = want
	n.restartIn("2", true)
	n.restartIn("3", true)
	n.createSwarmNetwork()
	n.startTask()
	n.must("CreateEndpoint", createEndpoint(swm1, ep2, "10.1.0.3/24", ""))
	if !slices.Equal(n.reservations, want) {
		t.Errorf("the reservations are %v, want %v", n.reservations, want)
	}
}

func TestSwarmNetworkFollowsCardRenamedInReboot(t *testing.T) {
	for _, parent := range []string{"eth0", "eth0.10"} {
		n := newSwarmNode(t, "1", true)
		n.must("DeleteNetwork", ids(swm1, ""))
		request := createNetwork(swm1, "10.1.0.0/24", `{"mode":"macvlan","parent":"`+parent+`"}`)
		n.must("CreateNetwork", request)
		if !n.restartIn("2", true) {
			t.Errorf("the network stays although %s is unchanged", parent)
		}
		n.must("CreateNetwork", request)
		card := n.host.links["eth0"]
		delete(n.host.links, "eth0")
		card.Name = "enp1s0"
		n.host.card(card)
		n.restartIn("3", true)
		n.must("CreateNetwork", request)
		n.startTask()
		if rec, _ := n.d.networkRecord(swm1); rec.Parents[0].Name != card.Name {
			t.Errorf("parent=%s leads to %+v", parent, rec.Parents)
		}
	}
}
