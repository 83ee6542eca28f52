package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

func TestPolicySetReadsStandardInput(t *testing.T) {
	var out strings.Builder
	p := testProgram(t, nil)
	p.in, p.out = strings.NewReader("policy=closed\n"), &out
	socket := serveFixedResponse(t, `[{"id":"n1"}]`)
	err := p.setPolicy(t.Context(), func() (string, error) { return socket, nil }, "n1", "-", policySetOptions{})
	if err != nil || !strings.Contains(out.String(), "network n1: policy updated") {
		t.Errorf("%q, %v", out.String(), err)
	}
}

func TestPolicySetSaysWhetherAnyHostChanges(t *testing.T) {
	for networks, want := range map[string]string{
		`[{"id":"n1","policy":"deny c -> d; a -> b"}]`: "unchanged",
		`[{"id":"n1","policy":"deny a -> b"}]`:         "updated",
		`[{"id":"n1","policy":"deny a -> b; c -> d","otherPolicies":[{"hosts":["h3","h2"],"policy":"policy=open"}]}]`: "updated on h2, h3",
	} {
		var out strings.Builder
		p := testProgram(t, nil)
		p.in, p.out = strings.NewReader("deny a -> b; c -> d\n"), &out
		socket := serveFixedResponse(t, networks)
		err := p.setPolicy(t.Context(), func() (string, error) { return socket, nil }, "n1", "-", policySetOptions{})
		if err != nil || !strings.HasPrefix(out.String(), "network n1: policy "+want+"\n") {
			t.Errorf("for %s: %q, %v", networks, out.String(), err)
		}
	}
}

func TestPolicySetDryRunShowsChangesAndRefusals(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	x.Network("shop", 6, `"com.docker.network.generic":{"policy":"closed","allow":"* -> * tcp 80"}`)
	x.Network("sandbox", 7, `"com.docker.network.generic":{"egress_allow":"github.com"}`)
	file := filepath.Join(t.TempDir(), "policy")
	for _, c := range []struct{ network, text, want string }{
		{"shop", "policy=closed\nallow * -> * tcp 81", ": policy would be updated\n- allow * -> * tcp 80\n+ allow * -> * tcp 81\n"},
		{"shop", "policy=open", "+ policy=open\n# policy would be open, and was closed"},
		{"shop", "policy=closed\nallow * -> * tcp 80", ": policy unchanged\n"},
		{"sandbox", "allow * -> lan", "this would fail: "},
	} {
		if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, _ := x.command("policy", "set", "--dry-run", servetest.HexID(c.network), file); !strings.Contains(out, c.want) {
			t.Errorf("%s: %s\nwant %s", c.text, out, c.want)
		}
	}
	if out, _ := x.command("policy", "show", servetest.HexID("shop")); !strings.Contains(out, "# from the options of the network") {
		t.Errorf("after the dry runs: %s", out)
	}
}

func TestPolicySetSaysHowLongThePolicyLasts(t *testing.T) {
	for _, c := range []struct {
		id, policyName string
		ofCompose      bool
		want           string
	}{
		{id: "n1", ofCompose: true, want: "`up` stops because the file lacks this policy; to make it last, run `weft policy init`"},
		{id: "n1", want: "ends with the network; to make it last, run `weft network update shop -o policy_name=shop`"},
		{id: strings.Repeat("s", 25), want: "until you remove the network from the swarm"},
		{id: "n1", policyName: "shop"},
	} {
		h := hoststatus.Empty()
		h.Networks = []status.Network{{ID: c.id, PolicyStoredAs: "shop", PolicyOverridesCompose: c.ofCompose}}
		note := lifetimeNote(matrix.Network{ID: c.id, Name: "shop", PolicyName: c.policyName}, h, policy.Policy{Closed: true})
		if !strings.Contains(note, c.want) || strings.Count(note, "\n") != min(len(c.want), 1) {
			t.Errorf("%+v: %q", c, note)
		}
	}
}

// An overlay of 1.3.0 gets egress=driver at a restart, or by other steps. Only doctor knows which.
func TestBypassedLimitsLeadToDoctor(t *testing.T) {
	for rules, want := range map[string]bool{"policy=closed": true, "deny web -> db": false} {
		note := engineEgressNote(matrix.Network{EngineEgress: true, Policy: rules})
		if strings.Contains(note, "weft doctor") != want {
			t.Errorf("%s: %s", rules, note)
		}
	}
}
