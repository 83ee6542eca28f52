package doctor

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestPolicyByCommandGetsComposeLines(t *testing.T) {
	const policy = "policy=closed\nallow lan -> * tcp 80\n"
	p := Plugin{Policies: map[string]string{"set": policy, "options": policy, "opened": "policy=open\n"},
		Networks: []status.Network{{ID: "set", PolicyByCommand: true}, {ID: "options"}, {ID: "opened", PolicyByCommand: true}}}
	list := checkPoliciesByCommand(Facts{Plugins: []Plugin{p}})
	if len(list) != 1 || list[0].ID != "set" {
		t.Fatalf("findings: %v", list)
	}
	var out strings.Builder
	if err := (Document{Findings: list}).Print(&out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"returns only if it opens nothing", "\n    driver_opts:\n      policy: closed\n      allow: |\n        lan -> * tcp 80\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("doctor does not print %q:\n%s", want, &out)
		}
	}
}

func TestOverlayWhoseOptionsLostAgainstSetPolicyIsReported(t *testing.T) {
	closed := map[string]string{"policy": "closed", "allow": "web->db"}
	for name, c := range map[string]struct {
		inEffect string
		options  map[string]string
		adopted  bool
		want     health.Code
		do       string
	}{
		"opened earlier":  {"policy=open", closed, true, health.PolicyOverridden, `printf '%s\n' 'policy=closed' 'allow web -> db' | weft policy set blue -`},
		"limited earlier": {"egress_policy=none", closed, true, health.PolicyOverridden, "'policy=closed' 'egress_policy=any' "},
		"the same":        {"policy=closed\nallow web -> db", closed, true, "", ""},
		"no options":      {"policy=closed", nil, true, health.PolicyTemporary, ""},
		"set afterwards":  {"policy=closed", closed, false, health.PolicyTemporary, ""},
	} {
		p := Plugin{
			Policies: map[string]string{"n1": c.inEffect},
			Networks: []status.Network{{ID: "n1", Mode: "overlay", PolicyByCommand: true, PolicyAdopted: c.adopted}},
		}
		n := engine.Network{ID: "n1", Name: "blue", Options: c.options}
		list := checkPoliciesByCommand(Facts{Plugins: []Plugin{p}, Engine: &engine.Engine{Networks: []engine.Network{n}}})
		var got health.Finding
		if len(list) > 0 {
			got = list[0]
		}
		if got.Code != c.want || !strings.Contains(got.Do, c.do) {
			t.Errorf("%s: %q with the remedy %q", name, got.Code, got.Do)
		}
	}
}
