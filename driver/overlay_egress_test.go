package driver

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/handover"
)

// spanningWithEngineEgress has the default egress of mode overlay, and its bridge.
type spanningWithEngineEgress struct{ spanning }

func (b spanningWithEngineEgress) Validate(n *record.Network) error {
	if n.Options.Egress == "" && !n.Internal {
		n.Options.Egress = record.EgressEngine
	}
	return b.spanning.Validate(n)
}

func (b spanningWithEngineEgress) Network(n record.Network) datapath.State {
	s := b.spanning.Network(n)
	if mode.Switched(n) {
		s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetSwitched, Link: s.Bridges[0].Name})
	}
	return s
}

func newOverlayEgressRig(t *testing.T, changes ...func(*testConfig)) *rig {
	t.Helper()
	c := newFakeCluster()
	r := newMemoryRig(t, func(conf *testConfig) {
		c.configure(conf)
		conf.Backends[record.ModeOverlay] = spanningWithEngineEgress{}
		for _, change := range changes {
			change(conf)
		}
	})
	r.cluster = c
	return r
}

func overlayWith(id, options string) string {
	return createNetwork(id, "10.1.0.0/24", `{"mode":"overlay","vni":"4242",`+options+`}`)
}

func withoutGateway(body string) string { return strings.Replace(body, `"10.1.0.1/24"`, `""`, 1) }

func (r *rig) wantEgress(id string, want record.Egress) {
	r.t.Helper()
	if rec, _ := r.d.networkRecord(id); rec.Options.Egress != want {
		r.t.Errorf("the network has egress=%s, want %s", rec.Options.Egress, want)
	}
}

// followClosedPolicy gives the overlay a closed policy, as if another host had set it.
func (r *rig) followClosedPolicy() {
	r.t.Helper()
	if _, err := r.d.FollowPolicy(r.t.Context(), 4242, record.PolicyChange{Policy: policy.Policy{Closed: true}, Set: r.cluster.Timestamp()}); err != nil {
		r.t.Fatal(err)
	}
}

func TestNewOverlayWithAPolicyGetsDriverEgress(t *testing.T) {
	for options, want := range map[string]record.Egress{
		`"policy":"closed"`:                                      record.EgressDriver,
		`"deny":"web -> db"`:                                     record.EgressDriver,
		`"policy":"open"`:                                        record.EgressEngine,
		`"deny":"web -> db","egress":"engine"`:                   record.EgressEngine,
		`"policy":"closed","egress":"none"`:                      record.EgressNone,
		`"policy":"closed","com.docker.network.internal":"true"`: record.EgressNone,
	} {
		t.Run(options, func(t *testing.T) {
			r := newOverlayEgressRig(t)
			check := r.must("GwAllocCheck", `{"Options":{"com.docker.network.generic":{"mode":"overlay",`+options+`}}}`)
			if reserves := !strings.Contains(check, `"SkipIPv4":true`); reserves != (want == record.EgressDriver) {
				t.Errorf("GwAllocCheck answers %s", check)
			}
			for range 2 { // A swarm repeats the call.
				r.must("CreateNetwork", overlayWith(net1, options))
				r.wantEgress(net1, want)
			}
		})
	}
}

func TestOverlayThatAdoptsAPolicyGetsDriverEgressAndTheHostsFirewall(t *testing.T) {
	r := newOverlayEgressRig(t, func(c *testConfig) { c.HostFirewall = true })
	r.cluster.policy = policy.Policy{Closed: true}
	check := r.must("GwAllocCheck", `{"Options":{"com.docker.network.generic":`+overlayOptions+`}}`)
	if strings.Contains(check, `"SkipIPv4":true`) {
		t.Errorf("GwAllocCheck answers %s", check)
	}
	r.refused("CreateNetwork", overlayWith(net1, `"egress":"engine"`), "policy=closed", "egress=driver")
	r.must("CreateNetwork", overlayWith(net1, `"policy":"open"`))
	r.wantEgress(net1, record.EgressDriver)
	r.wantHostFirewall(net1, true)
}

func TestNewOverlayWithAPolicyDoesNotTakeTheHostsSubnet(t *testing.T) {
	r := newOverlayEgressRig(t)
	r.host.addressed = map[string][]netip.Prefix{"eth0": prefixes("10.1.7.2/16")}
	r.refused("CreateNetwork", overlayWith(net1, `"policy":"closed"`), "overlaps with that of eth0", "another --subnet")
	r.must("CreateNetwork", overlayWith(net1, `"deny":"web -> db"`))
	r.wantEgress(net1, record.EgressEngine)
}

func TestEngineEgressRefusesLimitsOnTheOutsideOnlyForNewNetworks(t *testing.T) {
	for options, limit := range map[string]string{
		`"policy":"closed"`:      "policy=closed",
		`"egress_policy":"none"`: "egress_policy=none",
		`"deny":"db -> any"`:     "deny db -> any",
	} {
		for _, inMode := range []string{"bridge", "overlay"} {
			r := newOverlayEgressRig(t)
			body := createNetwork(net1, "10.1.0.0/24", `{"mode":"`+inMode+`","egress":"engine",`+options+`}`)
			r.refused("CreateNetwork", body, limit, "-o egress=driver")
			r.must("CreateNetwork", asRestored(body))
			r.deleteNetwork(net1)
			r.must("CreateNetwork", strings.Replace(body, net1, swm1, 1))
		}
	}
	r := newOverlayEgressRig(t)
	const withoutNAT = `{"egress":"engine","com.docker.network.bridge.enable_ip_masquerade":"false"}`
	r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", withoutNAT), "enable_ip_masquerade=false", "remove that option")
	r.must("CreateNetwork", overlayWith(net1, `"egress":"engine","policy":"closed","allow":"`+policy.OpenToOutside+`"`))
}

func TestSwarmLeaderRefusesEngineEgressWithLimitsOnlyForNewNetworks(t *testing.T) {
	r, _ := newSwarmRig(t)
	const body = `{"NetworkID":%q,"Options":{"egress":"engine","policy":"closed"%s}}`
	r.refused("AllocateNetwork", fmt.Sprintf(body, swm1, ""), "policy=closed", "egress=driver")
	r.must("AllocateNetwork", fmt.Sprintf(body, swm1, `,"vni":"7","weft.join":"aa@192.0.2.1"`))
}

func TestPolicySetAddsNoLimitThatEngineEgressBypasses(t *testing.T) {
	r := newOverlayEgressRig(t)
	r.must("CreateNetwork", asRestored(overlayWith(net1, `"egress":"engine","egress_policy":"lan"`)))
	for _, c := range []struct{ text, want string }{
		{"policy=closed", "weft network update " + record.Short(net1) + " -o egress=driver"},
		{"deny web -> host", "deny web -> host"},
		{"deny web -> db", "<nil>"},
		{"egress_policy=any\npolicy=closed\nallow " + policy.OpenToOutside, "<nil>"},
		{"egress_policy=lan", "egress_policy=lan"},
	} {
		p, err := policy.Parse(c.text)
		if err != nil {
			t.Fatal(err)
		}
		if err := r.d.SetPolicy(t.Context(), net1, p, NetworkDescription{}); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%q: got %v", c.text, err)
		}
	}
}

func TestExistingOverlaySwitchesToDriverEgressWhenAContainerStarts(t *testing.T) {
	r := newOverlayEgressRig(t)
	request := overlayWith(swm1, `"policy":"open"`)
	r.must("CreateNetwork", request)
	r.must("CreateEndpoint", createEndpoint(swm1, ep1, "10.1.0.2/24", ""))
	r.followClosedPolicy()
	r.restart()
	r.wantEgress(swm1, record.EgressEngine)
	if n := r.report().Networks[0]; !slices.Equal(n.BypassedLimits, []string{"policy=closed"}) || n.EngineEgressReason != "" {
		t.Errorf("before the switch, the status is %+v", n)
	}

	r.must("CreateEndpoint", createEndpoint(swm1, ep2, "10.1.0.3/24", ""))
	if answer := r.must("Join", joinAlone(swm1, ep2)); !strings.Contains(answer, `"Gateway":"10.1.0.1"`) {
		t.Errorf("Join answers %s", answer)
	}
	r.idle()
	r.restart()
	r.wantEgress(swm1, record.EgressDriver)
	for _, e := range r.report().Endpoints {
		if e.EngineEgress != (e.ID == ep1) {
			t.Errorf("the status has %+v", e)
		}
	}
	for _, m := range r.d.Policies()[0].Members {
		if m.EngineEgress != (m.Endpoint == ep1) {
			t.Errorf("the policy has %+v", m)
		}
	}

	r.must("CreateNetwork", request)
	r.wantEgress(swm1, record.EgressDriver)
	r.deleteNetwork(swm1)
	r.drain()
	r.empty()
}

func TestOverlayThatCannotSwitchStartsItsContainersAndSaysWhy(t *testing.T) {
	plain := overlayWith(net1, `"policy":"open"`)
	for reason, create := range map[string]func(*testing.T, *rig){
		"no gateway address": func(_ *testing.T, r *rig) {
			r.must("CreateNetwork", withoutGateway(plain))
		},
		"weft expose": func(t *testing.T, r *rig) {
			t.Helper()
			r.must("CreateNetwork", plain)
			if err := r.d.Expose(t.Context(), net1, prefixes("10.1.0.9/24")); err != nil {
				t.Fatal(err)
			}
		},
		"would hide": func(t *testing.T, r *rig) {
			t.Helper()
			r.must("CreateNetwork", plain)
			if err := r.d.KeepEngineEgress(t.Context(), net1); err != nil {
				t.Fatal(err)
			}
		},
		"overlaps with that of eth0": func(_ *testing.T, r *rig) {
			r.must("CreateNetwork", plain)
			r.host.addressed = map[string][]netip.Prefix{"eth0": prefixes("10.1.7.2/16")}
		},
		"in use on host h2": func(_ *testing.T, r *rig) {
			r.must("CreateNetwork", plain)
			r.cluster.elsewhere[netip.MustParseAddr("10.1.0.1")] = "h2"
		},
	} {
		t.Run(reason, func(t *testing.T) {
			r := newOverlayEgressRig(t)
			create(t, r)
			r.followClosedPolicy()
			r.restart()
			r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
			r.wantEgress(net1, record.EgressEngine)
			n := r.report().Networks[0]
			if !strings.Contains(n.EngineEgressReason, reason) || n.SubnetOverlaps != strings.Contains(reason, "overlaps") {
				t.Errorf("the status is %+v", n)
			}
		})
	}
}

func TestUpdateKeepsTheEgressOfAnOverlayWithAPolicy(t *testing.T) {
	r := newOverlayEgressRig(t)
	r.must("CreateNetwork", overlayWith(net1, `"policy":"open"`))
	r.followClosedPolicy()
	if err := r.d.KeepEngineEgress(t.Context(), net1); err != nil {
		t.Fatal(err)
	}
	r.d.ExpectSuccessor(handover.Successor{})
	r.replaceNet1(map[string]string{"mode": "overlay"})
	r.must("CreateEndpoint", createEndpoint(net2, ep1, "10.1.0.2/24", ""))
	r.wantEgress(net2, record.EgressEngine)
}

func TestRestoredOverlayKeepsTheEgressOfItsRunningContainers(t *testing.T) {
	const options = `"deny":"web -> db"`
	for id, want := range map[string]record.Egress{net1: record.EgressDriver, swm1: record.EgressEngine} {
		r := newOverlayEgressRig(t)
		r.must("CreateNetwork", overlayWith(id, options))
		r.lose()
		for _, egress := range []string{"", `,"egress":"engine"`} {
			r.must("CreateNetwork", asRestored(overlayWith(id, options+egress)))
			r.wantEgress(id, want)
			r.lose()
		}
	}
}

func TestOverlayWithNamedPolicyReservesAGateway(t *testing.T) {
	r := newOverlayEgressRig(t, defaultConfig)
	if err := r.d.StoredPolicies().Put(t.Context(), "shop", policy.Policy{Closed: true}, false); err != nil {
		t.Fatal(err)
	}
	for option, want := range map[string]bool{`,"policy_name":"shop"`: true, "": false} {
		check := r.must("GwAllocCheck", `{"Options":{"com.docker.network.generic":{"mode":"overlay","vni":"4242"`+option+`}}}`)
		if reserves := !strings.Contains(check, `"SkipIPv4":true`); reserves != want {
			t.Errorf("%q: GwAllocCheck answers %s", option, check)
		}
	}
}
