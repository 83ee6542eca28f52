package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/terminal"
)

// storedPolicies sends a request about stored policies to the plugin, and returns all of them.
func (p program) storedPolicies(ctx context.Context, find func() (string, error), req daemon.StoredPolicyRequest) (list []status.StoredPolicy, err error) {
	err = p.post(ctx, find, admin.PathStoredPolicies, req, &list)
	return list, err
}

// policyTarget is what the argument of a command names: a network, or else a stored policy that no network has, or nothing.
type policyTarget struct {
	network *matrix.Network
	stored  *status.StoredPolicy
	unknown error // says that there is no such network
}

// findPolicy looks for a network with a name or an ID, then for a policy with that name. A shorter beginning of an ID comes
// last, and counts only if byPrefix is set.
func (p program) findPolicy(ctx context.Context, find func() (string, error), word string, byPrefix bool) (policyTarget, error) {
	n, unknown := p.policyOf(ctx, find, daemon.PolicyRequest{}, word)
	if unknown != nil && !errors.As(unknown, new(usageError)) {
		return policyTarget{}, unknown
	}
	isPrefix := n.Name != word && strings.HasPrefix(n.ID, word) && len(word) < len(terminal.Short(n.ID))
	if unknown == nil && !isPrefix {
		return policyTarget{network: &n}, nil
	}
	list, err := p.storedPolicies(ctx, find, daemon.StoredPolicyRequest{})
	if err != nil {
		return policyTarget{}, cmp.Or(unknown, err)
	}
	if i := slices.IndexFunc(list, func(s status.StoredPolicy) bool { return s.Name == word }); i >= 0 {
		if holder, err := p.policyOf(ctx, find, daemon.PolicyRequest{}, cmp.Or(list[i].Network, word)); err == nil && holder.ID == list[i].Network {
			return policyTarget{network: &holder}, nil
		}
		return policyTarget{stored: &list[i]}, nil
	}
	if unknown == nil && byPrefix {
		return policyTarget{network: &n}, nil
	}
	return policyTarget{unknown: unknown}, nil
}

// describeNetwork asks Docker for what lets the plugin store a network's policy. Without an answer, the result is empty.
func (p program) describeNetwork(ctx context.Context, id string) (d driver.NetworkDescription) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(p.nameTimeout, engineNameTimeout))
	defer cancel()
	e, err := p.queryNetworks(ctx)
	if err != nil {
		return d
	}
	at := slices.IndexFunc(e.Networks, func(n engine.Network) bool { return n.ID == id })
	if at < 0 {
		return d
	}
	name, project := e.Networks[at].DockerName(), e.Networks[at].Labels.ComposeProject
	if project != "" && e.ReadContainers(ctx, engine.Filter{"network": {id, name}}) != nil {
		return d
	}
	d = driver.NetworkDescription{Name: name, Project: project}
	for _, c := range e.Containers {
		if c.Project.Name == project && !strings.HasPrefix(c.Name, project+"-") {
			d.OwnNames = append(d.OwnNames, c.Name)
		}
	}
	return d
}

// checkPeersNamePolicies returns an error if another host of an overlay has a release without named policies.
func (p program) checkPeersNamePolicies(ctx context.Context, find func() (string, error), network string, vni uint32) error {
	if vni == 0 {
		return nil
	}
	var s cluster.Survey
	if err := p.post(ctx, find, admin.PathSurvey, vni, &s); err != nil || len(s.Outdated) == 0 {
		return err
	}
	return fmt.Errorf("network %s: weft on %s is 1.4.0 or older, and would not follow; upgrade weft there, and repeat this command",
		network, strings.Join(s.Outdated, ", "))
}

// showWaitingPolicy prints, as comments, the policy that a removed network with this name has left.
func (p program) showWaitingPolicy(ctx context.Context, find func() (string, error), name string) error {
	list, _ := p.storedPolicies(ctx, find, daemon.StoredPolicyRequest{}) // The plugin may be older than the command.
	at := slices.IndexFunc(list, func(s status.StoredPolicy) bool { return s.Name == name && s.Waits })
	if at < 0 {
		return nil
	}
	lines := strings.ReplaceAll(strings.TrimSpace(list[at].Policy), "\n", "\n# ")
	_, err := fmt.Fprintf(terminal.Writer{Writer: p.dataOut()}, "\n# a removed network of this name has left this policy; see `weft status`\n# %s\n", lines)
	return err
}

// listStoredPolicies implements `weft policy show` without a network.
func (p program) listStoredPolicies(ctx context.Context, find func() (string, error), asJSON bool) error {
	list, err := p.storedPolicies(ctx, find, daemon.StoredPolicyRequest{})
	switch {
	case err != nil:
		return err
	case asJSON:
		return p.printDocument(list, false)
	case len(list) == 0:
		_, err := fmt.Fprintln(p.out, "this host has no stored policy; for the policy of a network, add its name")
		return err
	}
	names, err := p.networkNames(ctx, false)
	if err != nil {
		return err
	}
	rows := [][]string{{"POLICY", "NETWORK"}}
	for _, s := range list {
		network := "none"
		switch {
		case s.InUse:
			network = cmp.Or(names[s.Network], terminal.Short(s.Network))
		case !s.Expires.IsZero():
			network = "removed; kept until " + s.Expires.Local().Format(time.DateOnly)
		}
		rows = append(rows, []string{s.Name, network})
	}
	return p.printTable(rows)
}
