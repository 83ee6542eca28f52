package driver

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/datapath"
)

// TestPolicyChangeWaitsForPacketsAfterEachStep checks that no packet can see more than one transaction between two of
// its lookups, also while a refused change is undone.
func TestPolicyChangeWaitsForPacketsAfterEachStep(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateEndpoint", inGroups(ep1, "10.1.0.2/24", "db"))
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, "deny host -> db tcp 80-90"), NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
	var events string
	r.kernel.onExchange = func() { events += "commit " }
	r.kernel.onAwait = func() { events += "wait " }
	next := aPolicy(t, "policy=closed\nallow host -> db tcp 22,85-95")
	for refused := 1; ; refused++ {
		events = ""
		r.faults.arm(refused, false)
		err := r.d.SetPolicy(t.Context(), net1, next, NetworkDescription{})
		r.faults.disarm()
		commits := strings.Count(events, "commit")
		if events != strings.Repeat("commit wait ", commits) {
			t.Errorf("with call %d refused, a commit lacks its wait: %s", refused, events)
		}
		if err == nil {
			if commits < 2 {
				t.Errorf("the change took %d transactions, want several", commits)
			}
			return
		}
	}
}

// elementsAfterEachStep restarts the plugin, and returns the kernel's elements after each step of a policy change.
func (r *rig) elementsAfterEachStep() (moments [][]datapath.Element) {
	r.t.Helper()
	r.kernel.onAwait = func() { moments = append(moments, r.kernel.ownedLocked().Elements) }
	r.restart()
	r.kernel.onAwait = nil
	r.idle()
	if len(moments) == 0 {
		r.t.Fatal("repair took no steps")
	}
	return moments
}

// TestRepairAddsDeniedPortsBeforeAllowingAllOthers has a crash between recording a policy and applying it. The new
// policy only adds elements, so the kernel has none that are outdated.
func TestRepairAddsDeniedPortsBeforeAllowingAllOthers(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateEndpoint", inGroups(ep1, "10.1.0.2/24", "db"))
	const old = "policy=closed\nallow db -> db icmp\n"
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, old), NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
	n := r.d.networks[net1]
	rec := n.rec
	rec.Options.Policy = aPolicy(t, old+"allow host -> db\ndeny host -> db udp 96-111")
	if err := r.d.saveNetworkLocked(t.Context(), n, rec); err != nil {
		t.Fatal(err)
	}

	fromHost := func(e datapath.Element) bool { return e.Set == datapath.SetInto && e.Class == datapath.ClassHost }
	first := filter(r.elementsAfterEachStep()[0], fromHost)
	if len(first) != 1 || !first[0].Deny {
		t.Errorf("after the first step, the rules from the host are %v, want only the denied range", first)
	}
}

// TestRepairRemovesRemoteContainerBeforeRulesThatDenyIt has a remote container leave while the plugin is stopped. It is
// the last one, and the only one with its combination of groups, so the rules for its class go too.
func TestRepairRemovesRemoteContainerBeforeRulesThatDenyIt(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	r.must("CreateEndpoint", inGroups(ep1, "10.1.0.2/24", "db"))
	c.others = map[netip.Addr]policy.Party{netip.MustParseAddr("10.1.0.20"): {Member: true, Groups: []string{"ops", "web"}}}
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, severalGroups), NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
	isRemote := func(e datapath.Element) bool { return e.Set == datapath.SetFrameRemote }
	remote := filter(r.kernel.ownedLocked().Elements, isRemote)
	if len(remote) != 1 {
		t.Fatalf("the kernel has the remote containers %v, want one", remote)
	}
	deniesRemote := func(e datapath.Element) bool {
		return e.Set == datapath.SetFrameInto && e.Class == remote[0].Class && e.Deny
	}

	c.others = nil
	for i, elements := range r.elementsAfterEachStep() {
		if slices.ContainsFunc(elements, isRemote) && !slices.ContainsFunc(elements, deniesRemote) {
			t.Errorf("after step %d, the remote container is known, but no rule denies it", i+1)
		}
	}
}
