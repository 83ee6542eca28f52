package doctor

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestPolicyThatEndsWithItsNetworkGetsTheStepThatKeepsIt(t *testing.T) {
	const closed = "policy=closed\nallow lan -> * tcp 80\n"
	inSwarm := strings.Repeat("s", 25)
	for name, c := range map[string]struct {
		network  status.Network
		inEffect string
		options  map[string]string
		want     string
	}{
		"made by hand":      {status.Network{ID: "n1", PolicyStoredAs: "lab"}, closed, nil, "`weft network update n1 -o policy_name=lab`"},
		"of a swarm":        {status.Network{ID: inSwarm}, closed, nil, "\n    driver_opts:\n      policy: closed\n      allow: |\n        lan -> * tcp 80\n"},
		"of Compose":        {status.Network{ID: "n1", PolicyOverridesCompose: true}, closed, nil, ""},
		"named":             {status.Network{ID: "n1", Options: map[string]string{"policy_name": "lab"}}, closed, nil, ""},
		"open":              {status.Network{ID: "n1"}, "policy=open", nil, ""},
		"as in the options": {status.Network{ID: "n1"}, "policy=closed", map[string]string{"policy": "closed"}, ""},
	} {
		c.network.PolicyByCommand = true
		p := Plugin{Policies: map[string]string{c.network.ID: c.inEffect}, Networks: []status.Network{c.network}}
		inDocker := &engine.Engine{Networks: []engine.Network{{ID: c.network.ID, Options: c.options}}}
		list := checkPoliciesByCommand(Facts{Plugins: []Plugin{p}, Engine: inDocker})
		var out strings.Builder
		if err := (Document{Findings: list}).Print(&out); err != nil {
			t.Fatal(err)
		}
		if (len(list) == 0) != (c.want == "") || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: want %q in\n%s", name, c.want, &out)
		}
	}
}
