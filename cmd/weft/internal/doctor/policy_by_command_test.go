package doctor

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/status"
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
