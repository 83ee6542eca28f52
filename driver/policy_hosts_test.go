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
	r.set("shop", onlyPort80)
	r.stopAll("shop")
	r.deleteNetwork(r.ids["shop"])
	return r
}

func TestSavedPolicyReturnsBesideHostWithMoreOpenOptions(t *testing.T) {
	for _, options := range []string{bothPortsOptions, `"egress":"driver"`} {
		r := removedOverlay(t, options)
		r.cluster.optionsThere = aPolicy(t, "policy=closed\nallow lan -> * tcp 80-90")
		r.up("shop", 1, withVNI(options))
		r.run("web", "shop")
		r.wantPolicy("shop", onlyPort80)
	}
}

// All hosts would follow a restored policy, also one whose file has since closed what that policy allows.
func TestSavedPolicyDoesNotOpenHostWithStricterOptions(t *testing.T) {
	r := removedOverlay(t, bothPortsOptions)
	r.cluster.optionsThere = aPolicy(t, onlyPort81)
	r.up("shop", 1, withVNI(bothPortsOptions))
	r.wantRefusal("web", "shop", "it would apply on host there too", "weft policy forget shop")
	if n, _ := r.d.networkRecord(r.ids["shop"]); n.PolicySet != 0 {
		t.Errorf("the network has the policy\n%s", n.Options.Policy)
	}

	r = removedOverlay(t, `"egress":"driver"`)
	r.cluster.optionsThere = aPolicy(t, onlyPort81)
	r.refused("CreateNetwork", overlayWith(net1, `"egress":"driver"`), "has it with a policy")
}

func TestOverlayThatAdoptsOpenPolicyCanGetThatOfItsOptions(t *testing.T) {
	r := newOverlayEgressRig(t)
	r.cluster.opened = true
	r.must("CreateNetwork", overlayWith(net1, `"policy":"closed"`))
	r.wantEgress(net1, record.EgressDriver)
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, "policy=closed")); err != nil {
		t.Error(err)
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
