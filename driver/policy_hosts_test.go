package driver

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
)

const bothPortsOptions = `"policy":"closed","allow":"lan -> * tcp 80,81"`

func withVNI(options string) string { return `{"mode":"overlay","vni":"4242",` + options + `}` }

// removedOverlay returns a rig in which the container web has run on an overlay under the policy onlyPort80 of
// `weft policy set`. The network is removed.
func removedOverlay(t *testing.T, options string) *projectRig {
	t.Helper()
	r := &projectRig{
		ids: map[string]string{}, subnets: map[string]int{}, endpoints: map[string][]string{}, names: map[netip.Addr]string{}, hasNames: true,
	}
	r.rig = newOverlayEgressRig(t, func(c *testConfig) {
		c.RequestedBy = func(_ string, _ netip.Prefix, a netip.Addr) string { return r.names[a] }
		c.NameOf = c.RequestedBy
	})
	r.up("shop", 1, withVNI(options))
	r.run("web", "shop")
	r.setShop(onlyPort80)
	r.stopAll("shop")
	r.deleteNetwork(r.ids["shop"])
	return r
}

func TestWaitingPolicyOfOverlayStopsOnlyItsVNI(t *testing.T) {
	r := removedOverlay(t, bothPortsOptions)
	r.up("shop_other", 2, "")
	r.run("shop-web-1", "shop_other")
	r.up("shop", 1, withVNI(bothPortsOptions))
	r.wantStop("stranger", "shop")
}

func TestNamedOverlayGetsDriverEgressOnlyWithPolicy(t *testing.T) {
	for text, want := range map[string]record.Egress{allOpen: record.EgressEngine, onlyPort80: record.EgressDriver} {
		r := newOverlayEgressRig(t)
		if err := r.d.stored.Put(t.Context(), "shop", aPolicy(t, text), false); err != nil {
			t.Fatal(err)
		}
		r.must("CreateNetwork", overlayWith(net1, `"policy_name":"shop"`))
		r.wantEgress(net1, want)
	}
}

func TestOverlayWithOtherRulesThanThoseSetIsRefused(t *testing.T) {
	r := newOverlayEgressRig(t)
	r.cluster.setThere = record.PolicyChange{Policy: aPolicy(t, onlyPort80), Set: 7, Name: "shop"}
	r.refused("CreateNetwork", overlayWith(net1, bothPortsOptions), "`policy_name: shop`", "`weft policy forget shop` on one of those hosts")
}

func TestPolicyOfOtherHostsIsStoredAndEndsWait(t *testing.T) {
	for _, options := range []string{`"egress":"driver"`, `"policy_name":"blog"`} {
		r := removedOverlay(t, bothPortsOptions)
		r.cluster.setThere = record.PolicyChange{Policy: aPolicy(t, onlyPort81), Set: r.cluster.Timestamp(), Name: "blog"}
		r.up("shop", 1, withVNI(options))
		r.run("web", "shop")
		r.wantWaiting()
		r.cluster.setThere = record.PolicyChange{}
		r.down("shop")
		r.up("shop", 1, withVNI(`"policy_name":"blog"`))
		r.wantPolicy("shop", onlyPort81)
	}
}

func TestNameFromAnotherHostReplacesNoOtherPolicy(t *testing.T) {
	r := newOverlayEgressRig(t)
	if err := r.d.stored.Put(t.Context(), "shop", aPolicy(t, onlyPort80), false); err != nil {
		t.Fatal(err)
	}
	r.must("CreateNetwork", overlayWith(net1, `"egress":"driver"`))
	if _, err := r.d.FollowPolicy(t.Context(), 4242, record.PolicyChange{Set: r.cluster.Timestamp(), Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	if list := r.d.stored.List(); len(list) != 2 || list[0].Policy != aPolicy(t, onlyPort80).String() || list[1].Name != "vni-4242" {
		t.Errorf("stored policies: %+v", list)
	}
}

func TestCheckPolicyRefusesLikeSetPolicyAndChangesNothing(t *testing.T) {
	r := newOverlayEgressRig(t)
	r.must("CreateNetwork", overlayWith(net1, `"egress":"engine"`))
	if err := r.d.CheckPolicy(t.Context(), net1, aPolicy(t, "policy=closed")); err == nil || !strings.Contains(err.Error(), "egress=driver") {
		t.Errorf("a policy that egress=engine bypasses: %v", err)
	}
	if err := r.d.CheckPolicy(t.Context(), net1, aPolicy(t, "deny a -> b")); err != nil {
		t.Error(err)
	}
	if n, _ := r.d.networkRecord(net1); !n.Options.Policy.Zero() || n.PolicySet != 0 {
		t.Errorf("the network has the policy\n%s", n.Options.Policy)
	}
}
