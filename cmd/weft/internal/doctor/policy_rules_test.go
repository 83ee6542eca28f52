package doctor

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestRulesWithoutEffectAreReported(t *testing.T) {
	const folded = "web -> host tcp 22;  # no ssh web -> lan\n"
	for name, x := range map[string]struct {
		network      status.Network
		policy, deny string
		code         health.Code
		detail       string
	}{
		"a deny with an empty group": {
			network: status.Network{EmptyGroups: []string{"all"}}, policy: "deny web -> all",
			code: health.DenyUnmatched, detail: "deny web -> all: no container has group all (did you mean any?)",
		},
		"an allow with an empty group": {
			network: status.Network{EmptyGroups: []string{"bd"}}, policy: "policy=closed\nallow web -> bd",
			code: health.AllowUnmatched, detail: "allow web -> bd: no container has group bd",
		},
		"a rule in a comment":                     {policy: "deny web -> host tcp 22", deny: folded, code: health.MisreadOption, detail: "# no ssh web -> lan"},
		"a rule in a comment, and a later policy": {policy: "deny web -> host tcp 22; web -> lan", deny: folded},
		"a mistyped address": {
			network: status.Network{EmptyGroups: []string{"192.168.1"}, Misreads: []string{"not an IP address"}}, policy: "deny web -> 192.168.1",
			code: health.MisreadOption, detail: "not an IP address",
		},
	} {
		x.network.ID = "shop"
		p := Plugin{Host: hoststatus.Empty(), Policies: map[string]string{"shop": x.policy}}
		p.Networks = []status.Network{x.network}
		e := &engine.Engine{Networks: []engine.Network{{ID: "shop", Options: map[string]string{"deny": x.deny}}}}
		var found []health.Finding
		for _, finding := range (Facts{Engine: e, Plugins: []Plugin{p}}).Findings() {
			if finding.ID == "shop" {
				found = append(found, finding)
			}
		}
		switch {
		case x.code == "" && len(found) == 0:
		case len(found) != 1 || found[0].Code != x.code || !strings.Contains(found[0].Detail, x.detail):
			t.Errorf("%s: found %v", name, found)
		}
	}
}
