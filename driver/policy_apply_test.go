package driver

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/datapath"
)

// inGroups returns the body of CreateEndpoint for a container in the given policy groups.
func inGroups(endpoint, addr, groups string) string {
	return strings.Replace(createEndpoint(net1, endpoint, addr, ""), `"Options":{`, `"Options":{"group":"`+groups+`",`, 1)
}

// rulesInto counts the policy rules for traffic to a container's address.
func (r *rig) rulesInto(addr string) (n int) {
	for _, e := range r.kernel.ownedLocked().Elements {
		if e.Set == datapath.SetInto && e.Net.Addr().String() == addr {
			n++
		}
	}
	return n
}

const severalGroups = "deny web -> db\ndeny ops -> web\n"

// TestPolicyRulesForNewGroupsAreRetried checks that if the kernel refuses the rules for a new combination of groups,
// they are added for the next container with that combination. The other containers are not affected.
func TestPolicyRulesForNewGroupsAreRetried(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, severalGroups), NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
	r.must("CreateEndpoint", inGroups(ep1, "10.1.0.2/24", "db"))
	before := r.rulesInto("10.1.0.2")
	r.faults.refuse("exchange")
	r.refused("CreateEndpoint", inGroups(ep2, "10.1.0.3/24", "ops,web"))
	r.faults.refuse("")
	if n := r.rulesInto("10.1.0.2"); n != before {
		t.Errorf("after the error, there are %d rules into db, want %d", n, before)
	}
	r.idle()
	r.must("CreateEndpoint", inGroups(ep2, "10.1.0.3/24", "ops,web"))
	if n := r.rulesInto("10.1.0.2"); n != before+1 {
		t.Errorf("with a second group that may not, there are %d rules into db, want %d", n, before+1)
	}
	r.idle()
}

// TestGroupRulesAreRemovedWithLastContainer checks that the rules for a combination of groups are removed with its last
// container, not at the next start.
func TestGroupRulesAreRemovedWithLastContainer(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, severalGroups), NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
	r.must("CreateEndpoint", inGroups(ep1, "10.1.0.2/24", "db"))
	before := r.kernel.text()
	r.must("CreateEndpoint", inGroups(ep2, "10.1.0.3/24", "ops,web"))
	r.must("DeleteEndpoint", ids(net1, ep2))
	if after := r.kernel.text(); after != before {
		t.Errorf("left behind:\n%s\nbefore:\n%s", after, before)
	}
	r.restart()
	for _, e := range r.log.AllEntries() {
		if strings.HasPrefix(e.Message, "restored:") {
			t.Error(e.Message)
		}
	}
}

// TestOnlyOneNetworkOnSharedBridgeHasPolicy checks that two networks on one existing bridge cannot both have a policy.
// Completing the deletion of one does not remove the policy of the next one on that bridge.
func TestOnlyOneNetworkOnSharedBridgeHasPolicy(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.kernel.foreign["br0"] = true
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"bridge":"br0","policy":"closed"}`))
	r.refused("CreateNetwork", createNetwork(net2, "10.1.0.0/24", `{"bridge":"br0","policy":"closed"}`), "br0", "policy")
	r.idle()
	r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", `{"bridge":"br0"}`))
	if err := r.d.SetPolicy(t.Context(), net2, aPolicy(t, "policy=closed"), NetworkDescription{}); err == nil || !strings.Contains(err.Error(), "br0") {
		t.Errorf("set a second policy: %v", err)
	}
	r.idle()
	r.faults.refuse("remove")
	r.refused("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.faults.refuse("")
	if err := r.d.SetPolicy(t.Context(), net2, aPolicy(t, "policy=closed"), NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
	r.reconcile() // This reconciliation completes the failed deletion of net1.
	if !strings.Contains(r.kernel.text(), "policed { br0 }") {
		t.Errorf("the policy of the second network is gone:\n%s", r.kernel.text())
	}
	r.idle()
	if err := r.d.SetPolicy(t.Context(), net2, policy.Policy{}, NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
}

// TestProxyAdmitsClientsAfterRecordLossUnlessPolicy checks that the proxy keeps serving the clients of a container
// whose record is lost, unless a policy protects the container: its rules are no longer known.
func TestProxyAdmitsClientsAfterRecordLossUnlessPolicy(t *testing.T) {
	client := netip.MustParseAddr("2a00::8")
	for option, want := range map[string]bool{"open": true, "closed": false} {
		for what, lose := range map[string]func(*rig){
			"all records":         (*rig).lose,
			"those of networks":   func(r *rig) { r.loseStores(map[string]*records{"weft.db": &r.nets}) },
			"those of containers": func(r *rig) { r.loseStores(map[string]*records{"run.db": &r.eps}) },
		} {
			t.Run(option+", "+what, func(t *testing.T) {
				r := newRig(t)
				r.must("CreateNetwork", createDual(`{"policy":"`+option+`"}`))
				r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
				r.must("Join", joinBody(net1, ep1))
				r.kernel.moveIn(veth1)
				r.must("ProgramExternalConnectivity", program(net1, ep1, binding(6, 80, "", 8080, 8080)))
				lose(r)
				if got := r.d.Admits(client, datapath.TCP, netip.MustParseAddrPort("10.1.0.2:80")); got != want {
					t.Errorf("the client is admitted: %t, want %t", got, want)
				}
				if r.d.Admits(client, datapath.TCP, netip.MustParseAddrPort("10.1.0.9:80")) {
					t.Error("the client is admitted to an address to which no port leads")
				}
			})
		}
	}
}

// TestPolicyTracksGroupsOfRemoteContainers checks that while the network has a policy, the kernel has the groups of
// remote containers, also after single changes, new combinations of groups and restarts.
func TestPolicyTracksGroupsOfRemoteContainers(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	web, db := policy.Party{Member: true, Groups: []string{"web"}}, policy.Party{Member: true, Groups: []string{"db"}}
	at := func(n byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 1, 0, n}) }
	c.others = map[netip.Addr]policy.Party{at(20): web, at(21): db, at(22): {Host: true}}
	known := func(when string, want ...byte) {
		t.Helper()
		r.idle()
		var got []byte
		for _, e := range r.kernel.ownedLocked().Elements {
			if e.Set == datapath.SetFrameRemote {
				got = append(got, e.Net.Addr().As4()[3])
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s: the kernel knows %v, want %v", when, got, want)
		}
	}
	if err := r.d.Follow(t.Context(), 4242); err != nil {
		t.Fatal(err)
	}
	known("without a policy")
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, "policy=closed\nallow web -> db\nallow ops -> db\n"), NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
	known("with one", 20, 21, 22)
	rules := strings.Count(r.kernel.text(), "frame_into")
	both := policy.Party{Member: true, Groups: []string{"ops", "web"}}
	err := r.d.FollowSome(t.Context(), 4242, datapath.State{}, datapath.State{}, map[netip.Addr]policy.Party{at(20): {}, at(23): both, at(24): web})
	if err != nil {
		t.Fatal(err)
	}
	known("after single changes", 21, 22, 23, 24)
	c.others = map[netip.Addr]policy.Party{at(21): db, at(22): {Host: true}, at(23): both, at(24): web}
	if n := strings.Count(r.kernel.text(), "frame_into"); n < rules {
		t.Errorf("a new combination of groups took rules away: %d of %d are left", n, rules)
	}
	r.restart()
	known("after a restart", 21, 22, 23, 24)
	if err := r.d.SetPolicy(t.Context(), net1, policy.Policy{}, NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
	known("without one again")
	if text := r.kernel.text(); strings.Contains(text, "frame_") {
		t.Errorf("left behind:\n%s", text)
	}
}
