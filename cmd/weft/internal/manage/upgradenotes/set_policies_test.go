package upgradenotes

import (
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestNetworksWhosePolicyNoLongerReturnsAreNamed(t *testing.T) {
	set := time.Unix(7, 0)
	for name, c := range map[string]struct {
		policy  matrix.Network
		project string
		options map[string]string
		want    string
	}{
		"of Compose":   {matrix.Network{Policy: "policy=closed", Set: set}, "shop", nil, "do not start without that policy. After you have upgraded all its hosts, run `weft policy init`"},
		"made by hand": {matrix.Network{Policy: "policy=closed", Set: set}, "", nil, "no longer gets that policy back. After you have upgraded all its hosts, run `weft network update shop -o policy_name=shop`"},
		"never set":    {matrix.Network{Policy: "policy=closed"}, "shop", nil, ""},
		"open":         {matrix.Network{Policy: "policy=open", Set: set}, "shop", nil, ""},
		"copied":       {matrix.Network{Policy: "policy=closed", Set: set}, "shop", map[string]string{"policy": "closed"}, ""},
		"named":        {matrix.Network{Policy: "policy=closed", Set: set, PolicyName: "shop"}, "shop", nil, ""},
	} {
		n := engine.Network{Name: "shop", Options: c.options}
		n.Labels.ComposeProject = c.project
		got := strings.Join(findPoliciesWithoutName(Facts{Networks: []engine.Network{n}, Policies: []matrix.Network{c.policy}}), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSavedPoliciesAreNamedUntilTheyAreConverted(t *testing.T) {
	f := Facts{Networks: []engine.Network{{ID: "n1", Name: "returned"}}}
	f.Status.RemovedPolicies = []status.RemovedPolicy{
		{Name: "shop_default", InEffectOn: []string{"n1"}}, {Name: "returned", InEffectOn: []string{"n1"}}, {Name: "converted", Expires: time.Unix(7, 0)},
	}
	if notes := findSavedPolicies(f); len(notes) != 1 || !strings.Contains(notes[0], "`policy_name: shop_default`") {
		t.Errorf("notes: %q", notes)
	}
}
