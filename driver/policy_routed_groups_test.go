package driver

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// fakeRoutedGroups is a cluster whose other hosts the test plays.
type fakeRoutedGroups struct{ fakeCluster }

func (*fakeRoutedGroups) Clustered() bool                   { return true }
func (*fakeRoutedGroups) SharesGroups(record.Network) bool  { return true }
func (c *fakeRoutedGroups) WithdrawRouted(n record.Network) { c.Withdraw(n) }

func (c *fakeRoutedGroups) PublishRouted(n record.Network, list []record.Endpoint) {
	c.Publish(n, list)
}

func (c *fakeRoutedGroups) RoutedParties(n record.Network) map[netip.Addr]policy.Party {
	return c.Others(n)
}

func (c *fakeRoutedGroups) RoutedMembers(string) []matrix.Member { return c.Members(0) }

func TestRoutedDenyBetweenGroupsNeedsCluster(t *testing.T) {
	r := newRigWith(t, func(c *testConfig) { c.Cluster = clockOnly{} })
	r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"routed","deny":"web -> db"}`), "without a cluster")
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"routed"}`))
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, "deny * -> db tcp 22\n"), NetworkDescription{}); err == nil || !strings.Contains(err.Error(), "weft cluster join") {
		t.Errorf("set the policy: %v", err)
	}
}

func TestRoutedNetworkAdvertisesAndFollowsGroups(t *testing.T) {
	c := &fakeRoutedGroups{fakeCluster{published: map[uint32]map[string]netip.Addr{}}}
	r := newRigWith(t, func(config *testConfig) { config.RoutedGroups = c })
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"routed","deny":"web -> db"}`))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	if len(c.published[0]) != 1 || r.d.Policies()[0].LocalGroups {
		t.Errorf("advertised %v, shown as %v", c.published, r.d.Policies())
	}
	rec, _ := r.d.networkRecord(net1)
	for _, others := range []map[netip.Addr]policy.Party{{netip.MustParseAddr("10.1.0.20"): {Member: true, Groups: []string{"web"}}}, nil} {
		c.others = others
		if err := r.d.Follow(t.Context(), rec.RoutedVNI()); err != nil {
			t.Fatal(err)
		}
		for _, when := range []string{"before", "after"} {
			r.idle()
			if r.hasElement(datapath.SetRoutedMember) != (others != nil) {
				t.Errorf("with %v, %s a restart:\n%s", others, when, r.kernel.text())
			}
			r.restart()
		}
	}
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.empty()
	if len(c.published) > 0 {
		t.Errorf("still advertised: %v", c.published)
	}
}
