package driver

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
)

// reaches reports whether the policy of a network lets its containers connect to an address.
func (r *rig) reaches(network, address string) bool {
	rec, _ := r.d.networkRecord(network)
	to := policy.Party{Addr: netip.MustParseAddr(address)}
	return rec.Options.Policy.Decide(policy.Party{Member: true}, to, datapath.TCP, 80).Allowed
}

func (r *rig) wantMisreads(want ...string) {
	r.t.Helper()
	got := r.report().Networks[0].Misreads
	if len(got) != len(want) {
		r.t.Fatalf("status reports the misreads %q, want %q", got, want)
	}
	for i := range want {
		if !strings.Contains(got[i], want[i]) {
			r.t.Errorf("status reports %q, want %q in it", got[i], want[i])
		}
	}
}

func asRestored(body string) string {
	return strings.Replace(body, `"Options":{`, fmt.Sprintf(`"Options":{%q:true,`, plugin.OptionRestored), 1)
}

func TestAddressRangesInRulesHoldAcrossRestarts(t *testing.T) {
	for options, inside := range map[string]bool{
		`{"deny":"* -> 10.99.0.200-10.99.0.254"}`: false,
		`{"deny":"* -> 10.99.0.200 - 254"}`:       false,
		`{"allow":"* -> 10.99.0.200-254"}`:        true,
	} {
		r := newRig(t)
		r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", options))
		r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
		if text := r.kernel.text(); !strings.Contains(text, "10.99.0.200") {
			t.Errorf("%s: the kernel does not have the range:\n%s", options, text)
		}
		r.restart()
		r.idle()
		for address, want := range map[string]bool{"10.99.0.199": !inside, "10.99.0.200": inside, "10.99.0.254": inside, "10.99.0.255": !inside} {
			if got := r.reaches(net1, address); got != want {
				t.Errorf("%s: containers reach %s: %t", options, address, got)
			}
		}
		r.wantMisreads()
		r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", options))
	}
}

// misreadOptions maps options that earlier releases accepted to words of the error that refuses them now.
var misreadOptions = map[string]string{
	`{"deny":"* -> 192.168.1"}`:                                         "192.168.1.0/24",
	`{"deny":"* -> 192.168.1.256"}`:                                     "0 to 255",
	`{"deny":"* -> 192.168.1.220-200"}`:                                 "ends before it begins",
	`{"allow":"* -> 192.168.001.010","policy":"closed"}`:                "write 192.168.1.10",
	`{"deny":"web -> host tcp 22;  # no ssh web -> lan\n"}`:             "| instead of >",
	`{"deny":"10.0.0.1-9 -> 10.9.0.0/16"}`:                              "neither side",
	`{"deny":"* -> 10.0.0.1-9","egress_allow":"pypi.org"}`:              "conflicts with other limits",
	`{"allow":"lan -> dns tcp,udp 53","policy":"closed"}`:               "write tcp 53 udp 53",
	`{"egress_allow":"app -> internet"}`:                                "keyword of policies",
	`{"egress_allow":"pypi.org,lan"}`:                                   "keyword of policies",
	`{"egress_allow":"192.168.1.200-220:443"}`:                          "can have a port",
	`{"egress_allow":"192.168.1.x"}`:                                    "192.168.1.0/24",
	`{"allow":"*->10.0.0.1-9","egress_policy":"any","policy":"closed"}`: "no effect",
}

func TestMisreadOptionsAreRefusedOnlyForNewNetworks(t *testing.T) {
	for options, cause := range misreadOptions {
		t.Run(options, func(t *testing.T) {
			r := newMemoryRig(t, func(*testConfig) {})
			r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", options), cause)
			r.must("CreateNetwork", asRestored(createNetwork(net1, "10.1.0.0/24", options)))
			r.must("CreateNetwork", createNetwork(swm1, "10.2.0.0/24", options))
			r.restart()
			r.idle()
			r.must("CreateNetwork", createNetwork(swm1, "10.2.0.0/24", options))
		})
	}
}

func TestSwarmKeepsTheEffectOfStoredOptions(t *testing.T) {
	r := newRig(t)
	options := `{"policy":"closed","allow":"10.0.0.1-9 -> *","deny":"* -> 10.99.0.200-254",` +
		`"com.docker.network.bridge.trusted_host_interfaces":"eth0,lan0"}`
	r.must("CreateNetwork", createNetwork(swm1, "10.1.0.0/24", options))
	rec, _ := r.d.networkRecord(swm1)
	// Hosts of earlier releases advertise the policy's text and compare it, so the text must not change.
	if got, want := rec.Options.Policy.String(), "policy=closed\nallow 10.0.0.1-9 -> *\ndeny * -> 10.99.0.200-254\n"; got != want {
		t.Errorf("the policy is %q, want %q", got, want)
	}
	from := policy.Party{Addr: netip.MustParseAddr("10.0.0.5")}
	if rec.Options.Policy.Decide(from, policy.Party{Member: true}, datapath.TCP, 80).Allowed {
		t.Error("the stored allow rule has begun to open the network")
	}
	if r.reaches(swm1, "10.99.0.210") {
		t.Error("the stored deny rule does not hold")
	}
	r.wantMisreads("write it as 10.0.0.1,10.0.0.2/31,10.0.0.4/30,10.0.0.8/31", "write eth0:lan0")
}

func TestSwarmLeaderRewritesOptionsOfNewNetworksOnly(t *testing.T) {
	r, _ := newSwarmRig(t)
	body := `{"NetworkID":%q,"Options":{%s},"IPv4Data":[{"AddressSpace":"","Pool":"10.1.0.0/24","Gateway":"10.1.0.1/24"}]}`
	const allocated = `,"vni":"7","weft.join":"aa@192.0.2.1"`
	for options, want := range map[string]string{
		`"egress_allow":"10.0.0.8-11"`:             `"egress_allow":"10.0.0.8/30"`,
		`"egress_allow":"10.0.0.8-11"` + allocated: `"egress_allow":"10.0.0.8-11"`,
		`"deny":"* -> 192.168.1"` + allocated:      `192.168.1"`,
	} {
		if got := r.must("AllocateNetwork", fmt.Sprintf(body, swm1, options)); !strings.Contains(got, want) {
			t.Errorf("%s: the answer is %s", options, got)
		}
	}
	r.refused("AllocateNetwork", fmt.Sprintf(body, swm1, `"deny":"* -> 192.168.1"`), "192.168.1.0/24")
}

func TestAllowedAddressWithHostBitsIsRefusedIfNew(t *testing.T) {
	const cause = "192.168.1.50/24 stands for the whole subnet; write 192.168.1.50 for one address, or 192.168.1.0/24 for all"
	allowing := func(value string) string {
		option := fmt.Sprintf(`"Options":{"allowed_addresses":%q,`, value)
		return strings.Replace(createEndpoint(net1, ep1, "10.1.0.2/24", ""), `"Options":{`, option, 1)
	}
	network := createNetwork(net1, "10.1.0.0/24", "{}")

	t.Run("a new network refuses it", func(t *testing.T) {
		r := newRig(t)
		r.must("CreateNetwork", network)
		r.refused("CreateEndpoint", allowing("10.9.0.1, 192.168.1.50/24"), cause)
		r.refused("CreateEndpoint", allowing("fd00::50/64"), "write fd00::50 for one address")
		r.must("CreateEndpoint", allowing("192.168.1.50/32,10.9.0.0/24,00:00:5e:00:01:33"))
	})
	for name, create := range map[string]func(*rig){
		"stored": func(r *rig) {
			r.must("CreateNetwork", network)
			r.restart()
		},
		"restored": func(r *rig) { r.must("CreateNetwork", asRestored(network)) },
	} {
		t.Run("a "+name+" network keeps its effect", func(t *testing.T) {
			r := newRig(t)
			create(r)
			r.must("CreateEndpoint", allowing("192.168.1.50/24"))
			if got := fmt.Sprint(r.report().Endpoints[0].AllowedAddrs); got != "[192.168.1.0/24]" {
				t.Errorf("allowed are %s", got)
			}
			if r.warned(cause) != 1 {
				t.Error("the log has no warning")
			}
		})
	}
}

func TestRoutedNetworkWithoutRangeLogsAnycastWarning(t *testing.T) {
	for _, c := range []struct {
		mode  string
		alone netip.Prefix
		want  bool
	}{
		{"routed", netip.MustParsePrefix("10.1.0.0/24"), true},
		{"routed", netip.MustParsePrefix("10.1.0.0/26"), false},
		{"routed", netip.Prefix{}, false},
		{"bridge", netip.MustParsePrefix("10.1.0.0/24"), false},
	} {
		r := newRigWith(t, func(config *testConfig) {
			config.Backends[record.ModeRouted] = mode.Routed{}
			config.Source = func(netip.Prefix) (netip.Prefix, string) { return c.alone, "/" }
		})
		r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"`+c.mode+`"}`))
		warned := slices.ContainsFunc(r.log.AllEntries(), func(e *logrus.Entry) bool { return strings.Contains(e.Message, "anycast") })
		if warned != c.want {
			t.Errorf("mode %s with range %v: warned: %t", c.mode, c.alone, warned)
		}
	}
}
