package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/manage/project"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/terminal"
)

// policyInit implements `weft policy init`.
func (p program) policyInit(find func() (string, error)) *cobra.Command {
	c := &cobra.Command{
		Use: "init", Short: "Prepare a Compose project, so that its rules change without a restart", Args: argCount(0, 0),
		Long: `Prepare the Compose project in this directory for weft policy set. weft shows a diff, asks, and edits your Compose
file:

  - Each service gets a group, as with weft policy groups.
  - Each network gets the option policy_name, and an overlay also egress: driver.
  - The network's rules move into a file beside it, such as shop_default.policy.

The policy that is in effect stays, and is stored under that name. Recreate the containers once. From then on, edit the
policy file and apply it with weft policy set, which restarts nothing.`,
		Example: "  sudo weft policy init\n  sudo weft policy init -f prod.yaml -p shop --yes",
	}
	return p.editingProject(c, find, projectPolicies{p, find})
}

// projectPolicies implements [project.Policies] with the plugin.
type projectPolicies struct {
	p    program
	find func() (string, error)
}

// InEffect implements [project.Policies].
func (s projectPolicies) InEffect(ctx context.Context, network string, vni uint32, ofFile policy.Policy) (project.KeptPolicy, error) {
	if err := s.p.checkPeersNamePolicies(ctx, s.find, network, vni); err != nil {
		return project.KeptPolicy{}, err
	}
	networks, err := s.p.policies(ctx, s.find, network)
	if err != nil {
		return project.KeptPolicy{}, err
	}
	stored, err := s.p.storedPolicies(ctx, s.find, daemon.StoredPolicyRequest{})
	if err != nil {
		return project.KeptPolicy{}, err
	}
	if i := slices.IndexFunc(stored, func(x status.StoredPolicy) bool { return waitsUnderStandIn(x, vni) }); i >= 0 {
		return project.KeptPolicy{}, fmt.Errorf("network %s: the policy %s of a removed network may be its own; if so, write `policy_name: %[2]s` "+
			"into its driver_opts; if not, run `%sweft policy forget %[2]s`, which deletes it", network, stored[i].Name, s.p.sudo())
	}
	running := slices.IndexFunc(networks, func(n matrix.Network) bool { return n.Name == network })
	kept := slices.IndexFunc(stored, func(x status.StoredPolicy) bool { return x.Name == network })
	if running >= 0 && (kept < 0 || stored[kept].Network == networks[running].ID) {
		return s.ofNetwork(networks[running])
	}
	if kept >= 0 {
		rules, err := policy.Parse(stored[kept].Policy)
		missedRemoval := slices.ContainsFunc(networks, func(n matrix.Network) bool {
			return n.ID == stored[kept].Network && n.Name == "" && n.PolicyName == ""
		})
		if err == nil && !stored[kept].Waits && !missedRemoval && (running >= 0 || !rules.Equal(ofFile)) {
			err = fmt.Errorf("network %s: a stored policy has that name, and is not in effect there; "+
				"if no network needs it, delete it with `%sweft policy forget %[1]s`, and repeat this command", network, s.p.sudo())
		}
		return project.KeptPolicy{Policy: rules}, err
	}
	req := daemon.StoredPolicyRequest{Action: daemon.PutProvisionalPolicy, Name: network, Policy: ofFile.String()}
	store := func(ctx context.Context) error {
		_, err := s.p.storedPolicies(ctx, s.find, req)
		return err
	}
	return project.KeptPolicy{Policy: ofFile, Store: store}, nil
}

// waitsUnderStandIn reports whether a policy waits, and the plugin has not learnt the name of its network.
func waitsUnderStandIn(p status.StoredPolicy, vni uint32) bool {
	return p.RefusesContainers && (p.Name == terminal.Short(p.Network) || p.Name == fmt.Sprint("vni-", vni))
}

func (s projectPolicies) ofNetwork(n matrix.Network) (project.KeptPolicy, error) {
	if hosts := n.HostsWithOtherPolicy(); len(hosts) > 0 {
		return project.KeptPolicy{}, fmt.Errorf("network %s: has another policy on %s; give all hosts one with `%sweft policy set %[1]s FILE`, and repeat this command",
			n.Name, strings.Join(hosts, ", "), s.p.sudo())
	}
	store := func(ctx context.Context) error {
		description := s.p.describeNetwork(ctx, n.ID)
		if description.Name == "" {
			return fmt.Errorf("network %s: Docker does not describe it; repeat this command", n.Name)
		}
		_, err := s.p.storedPolicies(ctx, s.find, daemon.StoredPolicyRequest{Action: daemon.KeepPolicy, Network: n.ID, NetworkDescription: description})
		return err
	}
	rules, err := policy.Parse(n.Policy)
	return project.KeptPolicy{Policy: rules, Store: store}, err
}
