package upgradenotes

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// overlayWithEngineEgress returns a host with one overlay. Its options are words such as policy=closed.
func overlayWithEngineEgress(policy, options string) Facts {
	n := engine.Network{ID: "b1", Name: "blue",
		Options: map[string]string{}}
	for word := range strings.FieldsSeq(options) {
		key, value, _ := strings.Cut(word, "=")
		n.Options[key] = value
	}
	f := Facts{Engine: &engine.Engine{Networks: []engine.Network{n}}, Policies: []matrix.Network{{ID: n.ID, Policy: policy}}}
	f.Networks = f.Engine.Networks
	f.Status.Networks = []status.Network{{
		ID: n.ID, Mode: record.ModeOverlay, Egress: record.EgressEngine, Options: map[string]string{},
		Subnets: []status.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24"), Gateway: "10.1.0.1"}},
	}}
	return f
}

func readByTraefik(f *Facts) { f.PortReaders = map[string]string{"b1": "Traefik in proxy"} }

func wantOneNoteWith(t *testing.T, notes, words []string) {
	t.Helper()
	if len(notes) != min(len(words), 1) {
		t.Fatalf("got the notes %q", notes)
	}
	for _, word := range words {
		if !strings.Contains(notes[0], word) {
			t.Errorf("%q lacks %q", notes[0], word)
		}
	}
}

func TestUpgradeSaysWhetherABypassedPolicyWillApply(t *testing.T) {
	const update = "weft network update blue -o egress=driver"
	unchanged := func(*Facts) {}
	for name, c := range map[string]struct {
		policy string
		change func(*Facts)
		want   []string
	}{
		"closed":             {"policy=closed", unchanged, []string{"next start", "lan,internet -> *"}},
		"between containers": {"deny web -> db", unchanged, nil},
		"egress=driver":      {"policy=closed", func(f *Facts) { f.Status.Networks[0].Egress = record.EgressDriver }, nil},
		"Traefik":            {"policy=closed", readByTraefik, []string{"error:", "Traefik in proxy", update}},
		"no gateway":         {"policy=closed", func(f *Facts) { f.Status.Networks[0].Subnets[0].Gateway = "" }, []string{"error:", update}},
		"bridge":             {"egress_policy=lan", func(f *Facts) { f.Status.Networks[0].Mode = record.ModeBridge }, []string{"error:", update}},
		"tenant":             {"policy=closed", func(f *Facts) { f.Status.Networks[0].Options["tenant"] = "red" }, []string{"error:", "--internal"}},
		"exposed": {
			"policy=closed", func(f *Facts) { f.Status.Networks[0].Options["host_address"] = "10.1.0.9/24" },
			[]string{"error:", "weft expose blue --remove", update},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := overlayWithEngineEgress(c.policy, "")
			c.change(&f)
			wantOneNoteWith(t, findBypassedPolicies(f), c.want)
		})
	}
}

func TestUpgradeNamesComposeNetworksThatWouldNotReturnAsTheyAre(t *testing.T) {
	for options, want := range map[string][]string{
		"egress=engine policy=closed": {"Compose project shop", "cannot be created again", "`egress: driver`"},
		"deny=web->db":                {"Traefik in proxy", "`egress: engine`"},
		"policy=closed":               {"Traefik in proxy", "lan,internet -> *"},
		"egress=engine deny=web->db":  nil,
		"mtu=1400":                    nil,
	} {
		t.Run(options, func(t *testing.T) {
			f := overlayWithEngineEgress("", options)
			readByTraefik(&f)
			wantOneNoteWith(t, findEngineEgressInFiles(f), nil)
			f.Networks[0].Labels.ComposeProject = "shop"
			wantOneNoteWith(t, findEngineEgressInFiles(f), want)
		})
	}
}
