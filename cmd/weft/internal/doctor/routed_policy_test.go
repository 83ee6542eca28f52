package doctor

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
)

func TestHostLocalRulesAreReportedInModeRouted(t *testing.T) {
	for _, x := range []struct{ mode, policy, want string }{
		{"routed", "allow web -> db", "same host"},
		{"routed", "allow lan -> db", "lan includes"},
		{"routed", "egress_policy=internet", "also applies"},
		{"routed", "allow 10.44.0.8/29 -> db", ""},
		{"routed", "deny web -> db", "as clients"},
		{"overlay", "allow web -> db", ""},
	} {
		p := Plugin{Host: hoststatus.Empty(), Policies: map[string]string{"site": "policy=closed\n" + x.policy}}
		p.Networks = []status.Network{{ID: "site", Mode: x.mode}}
		found := checkPolicyRules(Facts{Plugins: []Plugin{p}})
		if (len(found) == 0) != (x.want == "") || len(found) > 0 && !strings.Contains(found[0].Detail, x.want) {
			t.Errorf("%v: found %v", x, found)
		}
		p.Networks[0].SharedGroups = true
		if found := checkPolicyRules(Facts{Plugins: []Plugin{p}}); len(found) > 0 {
			t.Errorf("%v in a cluster: found %v", x, found)
		}
	}
}
