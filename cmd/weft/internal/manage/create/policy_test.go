package create

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
)

// withPolicy returns c for a plugin on which the network blue has a policy.
func withPolicy(c Command, n matrix.Network) Command {
	n.ID = "n1"
	c.Policies = func(context.Context) ([]matrix.Network, error) {
		return []matrix.Network{{ID: "other", Policy: "deny x -> y"}, n}, nil
	}
	return c
}

// withBlue returns c for an engine that has the network blue.
func withBlue(c Command, options map[string]string) Command {
	n := engine.Network{ID: "n1", Name: "blue", Driver: c.Driver, Options: options}
	n.IPAM.Options = map[string]string{"space": "blue"}
	c.Networks = []engine.Network{n}
	return c
}

func TestRepeatedCommandComparesPolicyInEffect(t *testing.T) {
	const (
		created = "policy=closed\nallow web -> db tcp 5432\n"
		same    = "^Network blue exists already; nothing was changed."
		other   = "^error: network blue: exists already, with another policy; to change it: printf '%s\\n' "
	)
	asCreated := []string{"policy=closed", "allow=web -> db tcp 5432"}
	for name, tc := range map[string]struct {
		inEffect string
		options  []string
		want     string
	}{
		"as created":         {created, asCreated, same},
		"spelt otherwise":    {created, []string{"policy=Closed", "allow=web->db tcp 5432 # the app", "egress_policy=any"}, same},
		"set to the request": {"deny a -> b", []string{"deny=a -> b"}, same},
		"not asked about":    {created, nil, same},
		"opened since":       {"policy=open", asCreated, other + "'policy=closed' 'allow web -> db tcp 5432' | sudo weft policy set blue -"},
		"a changed rule":     {created, []string{"policy=closed", "allow=web -> db tcp 80"}, other + "'policy=closed' 'allow web -> db tcp 80' |"},
		"a dropped option":   {created, []string{"policy=closed"}, other + "'policy=closed' |"},
		"limited since":      {"egress_policy=none", []string{"policy=open"}, other + "'policy=open' 'egress_policy=any' |"},
		"an invalid rule":    {created, []string{"allow=web -> db"}, "has no effect, because the policy is open"},
		"a further option": {
			created, []string{"policy=closed", "mtu=1400"},
			"to change it: sudo weft network update blue -o mtu=1400 && printf '%s\\n' 'policy=closed' | sudo weft policy set blue -",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := withBlue(testCommand(), map[string]string{"policy": "closed", "allow": "web -> db tcp 5432"})
			c.Sudo = "sudo "
			expect(t, withPolicy(c, matrix.Network{Policy: tc.inEffect}), Flags{Options: tc.options}, tc.want)
		})
	}
}

func TestRepeatedCommandFailsIfPolicyIsUnknown(t *testing.T) {
	closed := Flags{Options: []string{"policy=closed"}}
	c := withBlue(testCommand(), map[string]string{"policy": "closed"})
	c.Policies = func(context.Context) ([]matrix.Network, error) { return nil, errors.New("no answer") }
	expect(t, c, closed, "^error: network blue: exists already, but its policy is unknown: no answer")
	c.Policies = func(context.Context) ([]matrix.Network, error) { return nil, nil }
	expect(t, c, closed, "^error: network blue: Docker has it, but the plugin does not")
	c.Networks[0].Scope = "swarm"
	expect(t, c, closed, "error: <nil>")
}

func TestFirstPolicyOfExistingOverlayNeedsDriverEgress(t *testing.T) {
	s := cluster.Survey{Own: &cluster.Settings{}}
	c := withBlue(clustered(s), map[string]string{"mode": "overlay"})
	c = withPolicy(c, matrix.Network{Policy: "policy=open", EngineEgress: true})
	expect(t, c, Flags{Overlay: true, Options: []string{"policy=closed"}}, "weft network update blue -o egress=driver && printf")
	expect(t, c, Flags{Overlay: true, Options: []string{"deny=a -> b"}}, "to change it on all hosts: printf")
}

func TestNewOverlayNamesHostsWithAnotherPolicy(t *testing.T) {
	s := advertised("10.44.0.0/16", "blue/A")
	s.OtherPolicy = []string{"one"}
	c := withPolicy(clustered(s), matrix.Network{Policy: "policy=closed"})
	expect(t, c, Flags{Overlay: true, Options: []string{"policy=closed"}}, "It has another policy on one.", "error: <nil>")
}

func TestUserWithoutRootLearnsThatPredecessorIsUnchecked(t *testing.T) {
	c := testCommand()
	c.StoredPolicies = func(context.Context) ([]status.StoredPolicy, error) { return nil, os.ErrPermission }
	var warnings string
	c.Warn = func(line string) { warnings += line }
	expect(t, c, Flags{Options: []string{"policy_name=blue"}}, "error: <nil>")
	if warnings != "" {
		t.Errorf("with policy_name: got the warning %q", warnings)
	}
	expect(t, c, Flags{}, "error: <nil>")
	if !strings.Contains(warnings, "only root can check") {
		t.Errorf("got the warnings %q", warnings)
	}
}
