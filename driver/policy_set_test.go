package driver

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
)

func aPolicy(t *testing.T, text string) policy.Policy {
	t.Helper()
	p, err := policy.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// TestSetPolicySurvivesRestartAndRepeatedCreate checks that a policy that was set survives restarts, and a repeated
// CreateNetwork with the original options.
func TestSetPolicySurvivesRestartAndRepeatedCreate(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.must("CreateNetwork", createDual(overlayOptions))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
	is := func(what, want string) {
		t.Helper()
		rec, _ := r.d.networkRecord(net1)
		if got := rec.Options.Policy.String(); got != want {
			t.Errorf("%s: the policy is\n%swant\n%s", what, got, want)
		}
	}
	first := "policy=closed\nallow web -> db tcp 5432\n"
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, first), NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
	is("set", first)
	r.idle()
	r.restart()
	r.idle()
	is("after a restart", first)
	r.must("CreateNetwork", createDual(overlayOptions))
	is("created again", first)
	rec, _ := r.d.networkRecord(net1)
	follow := func(set uint64, text string, want bool) {
		t.Helper()
		if later, err := r.d.FollowPolicy(t.Context(), rec.VNI, record.PolicyChange{Policy: aPolicy(t, text), Set: set}); err != nil || later != want {
			t.Errorf("follow: %t, %v", later, err)
		}
	}
	follow(rec.PolicySet-1, "policy=open", false)
	is("an earlier one elsewhere", first)
	follow(rec.PolicySet+1, "policy=open", true)
	is("a later one elsewhere", "policy=open\n")
	r.cluster.mu.Lock()
	r.cluster.clock = 1 // Setting the cluster's clock back simulates a clock that was ahead before.
	r.cluster.mu.Unlock()
	follow(2, "policy=closed", true)
	is("set while the clock was ahead", "policy=closed\n")
	if err := r.d.SetPolicy(t.Context(), "no", policy.Policy{}, NetworkDescription{}); err == nil || !strings.Contains(err.Error(), "not on this host") {
		t.Error(err)
	}
}

// TestSetPolicyKeepsPreviousEgressLimit checks that a new policy that does not mention egress keeps the previous limit
// on egress.
func TestSetPolicyKeepsPreviousEgressLimit(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.must("CreateNetwork", createDual(overlayOptions))
	for _, x := range []struct{ set, want string }{
		{"policy=closed", "policy=closed\n"},
		{"allow web -> internet", "policy=open\nallow web -> internet\n"},
		{"policy=open", "policy=open\negress_policy=none\n"},
		{"policy=closed", "policy=closed\negress_policy=none\n"},
		{"egress_policy=lan", "policy=open\negress_policy=lan\n"},
		{"deny a -> b", "policy=open\negress_policy=lan\ndeny a -> b\n"},
		{"allow web -> internet", "policy=open\nallow web -> internet\n"},
		{"egress_policy=any", "policy=open\negress_policy=any\n"},
		{"policy=closed", "policy=closed\n"},
	} {
		if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, x.set), NetworkDescription{}); err != nil {
			t.Fatal(err)
		}
		if rec, _ := r.d.networkRecord(net1); rec.Options.Policy.String() != x.want {
			t.Errorf("after %q, the policy is\n%swant\n%s", x.set, rec.Options.Policy, x.want)
		}
	}
	r.idle()
}

// TestFailedSetPolicyIsNotAdvertised checks that a policy is advertised once this host has applied it, and never if
// that fails.
func TestFailedSetPolicyIsNotAdvertised(t *testing.T) {
	for k, hit := 1, "first"; hit != ""; k++ {
		r, c := newSpanningRig(t)
		r.must("CreateNetwork", createDual(overlayOptions))
		r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
		c.policies = nil
		r.faults.arm(k, false)
		err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, "policy=closed"), NetworkDescription{})
		hit = r.faults.hit
		r.faults.disarm()
		if (err == nil) != (hit == "") {
			t.Errorf("%s fails: %v", hit, err)
		}
		if told := slices.Max(c.policies) > 0; told != (err == nil) {
			t.Errorf("%s fails: other hosts are told of the policies %v", hit, c.policies)
		}
		r.idle()
	}
}

// TestNewNetworkIsCheckedAgainstClusterPolicy checks that a policy that another host has set is checked against the
// options of a new network.
func TestNewNetworkIsCheckedAgainstClusterPolicy(t *testing.T) {
	r, c := newSpanningRig(t)
	c.policy = aPolicy(t, "policy=closed")
	r.refused("CreateNetwork", createDual(`{"mode":"overlay","vni":"4242","com.docker.network.bridge.enable_icc":"false"}`), "enable_icc")
}

// TestDeleteDuringPolicyChangeLeavesNoElements checks that a container that is removed while another one changes the
// elements of all containers leaves no elements behind.
func TestDeleteDuringPolicyChangeLeavesNoElements(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, "policy=closed\nallow a -> *\nallow b -> *"), NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
	went := make(chan error, 1)
	r.kernel.onExchange = func() {
		r.kernel.onExchange = nil
		go func() {
			_, err := r.call("DeleteEndpoint", ids(net1, ep1))
			went <- err
		}()
	}
	r.must("CreateEndpoint", strings.Replace(createEndpoint(net1, ep2, "10.1.0.3/24", ""), `"Options":{`, `"Options":{"group":"a,b",`, 1))
	if r.kernel.onExchange != nil {
		t.Fatal("no element changed")
	}
	if err := <-went; err != nil {
		t.Fatal(err)
	}
	r.idle()
}

// TestRefusedStepOfPolicyChangeLeavesOldPolicy refuses each step in turn. A subnet goes, so the change has
// temporary elements, which must go too.
func TestRefusedStepOfPolicyChangeLeavesOldPolicy(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateEndpoint", inGroups(ep1, "10.1.0.2/24", "db"))
	r.must("CreateEndpoint", inGroups(ep2, "10.1.0.3/24", "web"))
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, "deny web -> db tcp 80-90\ndeny db -> host,8.8.8.8"), NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
	before := r.kernel.text()
	next := aPolicy(t, "policy=closed\nallow web -> db tcp 22,85-95\nallow host -> db")
	for step := 1; ; step++ {
		r.faults.arm(step, false)
		err := r.d.SetPolicy(t.Context(), net1, next, NetworkDescription{})
		steps := strings.Join(r.faults.steps, ", ")
		r.faults.disarm()
		if err == nil {
			if n := strings.Count(steps, "exchange"); n != 7 {
				t.Errorf("the change took %d transactions, want 7: %s", n, steps)
			}
			return
		}
		if after := r.kernel.text(); after != before {
			t.Fatalf("after the steps %s, the kernel has:\n%s\nwant:\n%s", steps, after, before)
		}
		r.idle()
	}
}

// TestRollbackTakesNoStepsAfterPolicyChangeWasUndone checks that the rollback does not plan its steps from the refused
// policy. If one of them failed, undoing the earlier ones would remove elements of the old policy.
func TestRollbackTakesNoStepsAfterPolicyChangeWasUndone(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateEndpoint", inGroups(ep1, "10.1.0.2/24", "db"))
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, "deny host -> db tcp 22,80-90"), NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
	r.faults.refuse("exchange")
	err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, "deny host -> db tcp 20-25,85-95"), NetworkDescription{})
	r.faults.refuse("")
	if n := strings.Count(fmt.Sprint(err), errFault.Error()); n != 1 {
		t.Errorf("the kernel refused %d steps, want only the first of the change: %v", n, err)
	}
	r.idle()
}

// TestSetPolicyKeepsRefusedRemoteEntriesPending checks that entries that the kernel refused before a policy change are
// still added after it.
func TestSetPolicyKeepsRefusedRemoteEntriesPending(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.faults.refuse("ensure")
	if r.follow(true) == nil {
		t.Fatal("nothing was refused")
	}
	r.faults.refuse("")
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, "policy=closed"), NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
	if err := r.d.Follow(t.Context(), 4242); err != nil {
		t.Fatal(err)
	}
	r.idle()
}
