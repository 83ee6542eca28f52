package driver

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
)

func (r *rig) wantHostFirewall(id string, want bool) {
	r.t.Helper()
	if got := r.d.networks[id].rec.Options.HostFirewall; got != want {
		r.t.Errorf("host_firewall is %t, want %t", got, want)
	}
}

func TestHostFirewallSettingAppliesOnlyWhereItHasAnEffect(t *testing.T) {
	for options, want := range map[string]bool{
		`{}`:                                     true,
		`{"egress":"group:vpn"}`:                 true,
		`{"host_firewall":"false"}`:              false,
		`{"egress":"engine"}`:                    false,
		`{"com.docker.network.internal":"true"}`: false,
		`{"mode":"macvlan","parent":"eth0"}`:     false,
		`{"mode":"ipvlan","parent":"eth0","ipvlan_mode":"l3"}`: false,
	} {
		t.Run(options, func(t *testing.T) {
			r := newMemoryRig(t, func(c *testConfig) { c.HostFirewall = true })
			r.must("CreateNetwork", createNetwork(net1, "10.2.0.0/24", options))
			r.wantHostFirewall(net1, want)
		})
	}
}

// underRootlessDocker is the kernel in the namespaces of rootless Docker.
type underRootlessDocker struct{ kernel }

func (underRootlessDocker) Rootless() bool { return true }

func TestHostFirewallSettingSkipsDefaultNetworksOfRootlessDocker(t *testing.T) {
	r := newMemoryRig(t, func(c *testConfig) { c.HostFirewall = true })
	r.d.kernel = underRootlessDocker{r.d.kernel}
	r.must("CreateNetwork", createNetwork(net1, "10.2.0.0/24", ""))
	r.wantHostFirewall(net1, false)
}

func TestHostFirewallIsRefusedOnLANNetworks(t *testing.T) {
	const options = `{"mode":"macvlan","parent":"eth0","host_firewall":"true"}`
	newRig(t).refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", options), "host_firewall=true", "mode=macvlan")
}

func TestNetworkKeepsHostFirewallWhenSettingChanges(t *testing.T) {
	restored := func(body string) string {
		return strings.Replace(body, `"Options":{`, fmt.Sprintf(`"Options":{%q:true,`, plugin.OptionRestored), 1)
	}
	for _, first := range []bool{false, true} {
		setting := first
		r := newMemoryRig(t, func(c *testConfig) { c.HostFirewall = setting })
		create := createNetwork(net1, "10.2.0.0/24", "")
		r.must("CreateNetwork", create)
		setting = !first
		r.restart()
		r.must("CreateNetwork", create) // A swarm repeats the call after a crash.
		r.wantHostFirewall(net1, first)

		if err := r.nets.Delete(t.Context(), record.NetworkKey(net1)); err != nil {
			t.Fatal(err)
		}
		r.restart()
		r.must("CreateNetwork", restored(create))
		r.wantHostFirewall(net1, first)

		r.must("CreateNetwork", restored(createNetwork(net2, "10.3.0.0/24", ""))) // The kernel has no trace of it.
		r.wantHostFirewall(net2, setting)
	}
}

func TestSwarmLeaderAppliesHostFirewallSettingOnce(t *testing.T) {
	const allocated = `{"mode":"overlay","egress":"driver","vni":"4242","weft.join":"x"}`
	r, _ := newSwarmRig(t)
	r.d.hostFirewall = true
	for options, want := range map[string]bool{
		`{"egress":"driver"}`:                         true,
		`{"egress":"driver","host_firewall":"false"}`: false,
		`{}`:      false,
		allocated: false,
	} {
		got := r.must("AllocateNetwork", fmt.Sprintf(`{"NetworkID":%q,"Options":%s}`, swm1, options))
		if strings.Contains(got, `"host_firewall":"true"`) != want {
			t.Errorf("%s: the nodes get %s", options, got)
		}
	}
	r.must("CreateNetwork", createNetwork(swm1, "10.1.0.0/24", allocated))
	r.wantHostFirewall(swm1, false)
}

func TestForwardRuleFollowsStartingFirewallWithoutBackOff(t *testing.T) {
	r := newRig(t)
	if r.d.ensureHook(t.Context()) {
		t.Error("a host without networks got the rule")
	}
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		due := make(chan struct{})
		r.d.hookDue = due
		go func() { _ = r.d.FollowForwardChains(ctx) }() // It only returns nil.
		for round := range 10 {
			if err := r.kernel.Remove(ctx, datapath.State{Hook: true}); err != nil {
				t.Fatal(err)
			}
			due <- struct{}{}
			time.Sleep(minWait)
			synctest.Wait()
			if have, err := r.kernel.Owned(ctx); err != nil || !have.Hook {
				t.Fatalf("change %d: no rule after %s: %v", round, minWait, err)
			}
		}
	})
}

func TestFailedPublishKeepsForwardHookOfOtherNetworks(t *testing.T) {
	for _, step := range []string{"ensure", "make rules", "make child", "ensured"} {
		r := newRig(t)
		r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
		r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0"}`))
		r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
		r.faults.refuse(step)
		r.refused("Join", program(net1, ep1, binding(6, 80, "", 8080, 8080)))
		r.faults.refuse("")
		if !r.kernel.hook {
			t.Errorf("%s refused: the hook is gone for all networks", step)
		}
		r.reconcile()
	}
}
