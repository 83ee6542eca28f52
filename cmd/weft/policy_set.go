package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/internal/terminal"
)

// maxPolicyFileSize limits a policy file, in bytes, including comments.
const maxPolicyFileSize = 1 << 20

// policyChange is what `weft policy set` does to a network.
type policyChange struct {
	network matrix.Network // the network before the change
	before  policy.Policy
	written policy.Policy // the policy of the file
	after   policy.Policy // the policy that takes effect
	// containerNotes say what the change means for the containers that run now.
	containerNotes string
}

func (p program) setPolicy(ctx context.Context, find func() (string, error), word, file string, dryRun bool) error {
	written, err := p.readPolicy(ctx, file)
	if err != nil {
		return err
	}
	n, err := p.policyOf(ctx, find, daemon.PolicyRequest{}, word)
	if err != nil {
		return err
	}
	before, _ := policy.Parse(n.Policy) // The plugin has already parsed the policy.
	change := policyChange{network: n, before: before, written: written, after: written.KeepingEgressLimit(before)}
	if change.containerNotes, err = p.checkServiceNames(ctx, n, change.after); err != nil {
		return err
	}
	if dryRun {
		change.containerNotes += p.cutConnectionsNote(ctx, find, n, change.after, "would cut")
		return p.previewPolicy(ctx, find, change)
	}
	change.containerNotes += p.cutConnectionsNote(ctx, find, n, change.after, "cuts")
	return p.applyPolicy(ctx, find, change)
}

// previewPolicy implements `weft policy set --dry-run`.
func (p program) previewPolicy(ctx context.Context, find func() (string, error), c policyChange) error {
	n := c.network
	req := daemon.PolicyRequest{Check: n.ID, Policy: c.written.String()}
	if err := p.post(ctx, find, admin.PathPolicy, req, new([]matrix.Network)); err != nil {
		return fmt.Errorf("this would fail: %w", err)
	}
	n.Policy = c.after.String()
	_, err := fmt.Fprintf(terminal.Writer{Writer: p.dataOut()}, "network %s: policy %s\n%s%s",
		n.Title(), c.outcome("would be updated"), c.changedLines(), c.notes(n, "would be"))
	return err
}

// applyPolicy sends a policy to the plugin. It does so even if nothing changes here, because the new timestamp makes
// hosts follow that are out of reach.
func (p program) applyPolicy(ctx context.Context, find func() (string, error), c policyChange) error {
	n := c.network
	req := daemon.PolicyRequest{Network: n.ID, Policy: c.written.String(), Name: n.Name}
	if n.Name == terminal.Short(n.ID) { // The ID stands in for a name that is unsafe in a shell.
		req.Name = p.engineNetwork(ctx, n.Name).DockerName()
	}
	p.describeNetwork(ctx, &req)
	if ctx.Err() != nil {
		return steps.Interrupted(ctx)
	}
	ctx = context.WithoutCancel(ctx) // An interrupt must not hide that the policy has changed.
	n, err := p.policyOf(ctx, find, req, n.ID)
	if err != nil {
		return err
	}
	notes := c.notes(n, "is now")
	if socket, err := find(); err == nil {
		h, _ := p.fetchStatus(ctx, socket) // The policy is already set, so if the status request fails, only the note is omitted.
		notes += closedPortsNote(h.RemovedNetworkPorts, n.ID) + restartNote(n, h.Endpoints) + c.otherHostsNote(n)
	}
	_, err = fmt.Fprintf(terminal.Writer{Writer: p.out}, "network %s: policy %s\n%s\n%s",
		n.Title(), c.outcome("updated"), notes, c.lifetimeNote(req))
	return err
}

// lifetimeNote says how long the new policy lasts, and how to keep it in a Compose file. req has what Docker knows of
// the network.
func (c policyChange) lifetimeNote(req daemon.PolicyRequest) string {
	if swarm.IsNetwork(req.Network) {
		return "This policy stays until you remove the network from the swarm.\n" + c.composeLines()
	}
	note, where := "", ""
	if c.network.VNI != 0 {
		note = "While any host has this network, this policy stays, even if you create the network with other options.\n"
		where = " from all hosts"
	}
	dockerAnswered := req.Containers != nil
	if dockerAnswered && req.Project == "" {
		return note + "If you remove the network" + where + " and create it again, this policy may not return:\n" +
			"see `weft policy set --help`.\n"
	}
	return note + "Once `docker compose down` has removed the network" + where + ", this policy returns only if it opens nothing\n" +
		"that the Compose file closes, and weft recognizes the network: see `weft policy set --help`.\n" + c.composeLines()
}

func (c policyChange) composeLines() string {
	return compose.PolicyAdvice + "\n" + compose.PolicyOptions(c.after)
}

// outcome returns "unchanged" if all hosts had the policy already, and otherwise the word for an update.
func (c policyChange) outcome(updated string) string {
	hosts := c.network.HostsWithOtherPolicy()
	switch {
	case !c.after.Equal(c.before):
		return updated
	case len(hosts) > 0:
		return updated + " on " + strings.Join(hosts, ", ")
	}
	return "unchanged"
}

// changedLines returns the lines that this host's policy loses after a minus, and those that it gains after a plus.
func (c policyChange) changedLines() string {
	var text strings.Builder
	removed, added := c.before.Diff(c.after)
	for _, line := range removed {
		fmt.Fprintln(&text, "-", line)
	}
	for _, line := range added {
		fmt.Fprintln(&text, "+", line)
	}
	return text.String()
}

// notes returns what the user may not expect of the new policy. n is the network with that policy, and verb is "is now"
// or "would be".
func (c policyChange) notes(n matrix.Network, verb string) string {
	empty, _ := n.Empty() // The plugin has already parsed the policy, so Empty cannot fail.
	return emptyGroupsNote(empty) + c.containerNotes + c.openedNote(verb) + c.egressPolicyNote(verb) + engineEgressNote(n) + ingressNote(n)
}

// openedNote returns a note if the old policy was closed and the new policy is open, because it lacks the line
// policy=closed.
func (c policyChange) openedNote(verb string) string {
	if !c.before.Closed || c.after.Closed {
		return ""
	}
	return "# policy " + verb + " open, and was closed: traffic is allowed unless a rule denies it; to keep it closed, write policy=closed\n"
}

// closedPortsNote returns a note for each container whose ports from `weft publish` are not yet reopened on a network.
// Ports are reopened by container name, and the plugin is sure of a name only when the container starts.
func closedPortsNote(saved []status.RemovedNetworkPorts, network string) (notes string) {
	for _, k := range saved {
		if k.Network == network && k.LostPolicy == "" {
			restart := remedy.Restart(k.Container)
			notes += fmt.Sprintf("# %s of %s opens at its next start: run `%s`, or `weft publish %[2]s %[1]s`; %[4]s\n",
				strings.Join(k.Ports, " "), k.Container, restart.Command, restart.Caution)
		}
	}
	return notes
}

// restartNote names the containers of this host whose default route does not suit the network's policy.
func restartNote(n matrix.Network, endpoints []status.Endpoint) string {
	var containers []remedy.Container
	reason := "these containers get a default route when they restart, and their DNS queries can then leave too"
	for _, e := range endpoints {
		at := slices.IndexFunc(n.Members, func(m matrix.Member) bool { return m.Endpoint == e.ID })
		if e.DNSAfterRestart == "" || at < 0 {
			continue
		}
		if e.DNSAfterRestart == status.DNSCloses {
			reason = "the DNS queries of these containers still leave until they restart"
		}
		name := "CONTAINER"
		if names := n.Members[at].Names; len(names) > 0 {
			name = names[0]
		}
		containers = append(containers, remedy.Container{Name: name, Uninspected: true})
	}
	if len(containers) == 0 {
		return ""
	}
	slices.SortFunc(containers, func(a, b remedy.Container) int { return strings.Compare(a.Name, b.Name) })
	restart := remedy.RestartAll(slices.Compact(containers)...)
	return fmt.Sprintf("# %s: run `%s`; %s\n", reason, restart.Command, restart.Caution)
}

// otherHostsNote names the other hosts of an overlay, if the change of policy concerns their containers' default routes.
func (c policyChange) otherHostsNote(n matrix.Network) string {
	if n.VNI == 0 || c.before.LetsNothingLeave() == c.after.LetsNothingLeave() {
		return ""
	}
	var hosts []string
	for _, m := range n.Members {
		if m.Host != "" && !m.IsHost {
			hosts = append(hosts, m.Host)
		}
	}
	if len(hosts) == 0 {
		return ""
	}
	slices.Sort(hosts)
	return fmt.Sprintf("# on %s, `weft doctor` names the containers whose DNS changes only at a restart\n", strings.Join(slices.Compact(hosts), ", "))
}

// egressPolicyNote returns a note if the new policy changes egress_policy, or if the previous egress_policy still
// applies.
func (c policyChange) egressPolicyNote(verb string) string {
	switch {
	case c.before.Leaving() != c.after.Leaving():
		return fmt.Sprintf("# egress_policy %s %s, and was %s\n", verb, c.after.Leaving(), c.before.Leaving())
	case c.written.Leaving() != c.after.Leaving():
		return fmt.Sprintf("# egress_policy is still %s; to open the network, write egress_policy=any\n", c.after.Leaving())
	}
	return ""
}

// readPolicy returns the policy in a file, or an error if it is invalid.
func (p program) readPolicy(ctx context.Context, file string) (policy.Policy, error) {
	data, name, err := p.readInput(ctx, file, maxPolicyFileSize)
	if err != nil {
		return policy.Policy{}, err
	}
	rules, err := policy.ParseFile(data)
	if err != nil {
		return policy.Policy{}, usageErrorf("%s: %v", name, err)
	}
	return rules, nil
}

// readInput reads a file, or the standard input for "-", of at most limit bytes. name is what messages call it.
func (p program) readInput(ctx context.Context, file string, limit int64) (data []byte, name string, err error) {
	if file == "-" {
		name = "standard input"
		data, err = p.readStdin(ctx, limit)
	} else {
		name = file
		data, err = readUntilInterrupt(ctx, func() ([]byte, error) { return readFileArgument(file, limit) })
	}
	if errors.As(err, new(usageError)) {
		return nil, name, err
	}
	if errors.Is(err, input.TooLargeError{Limit: limit}) {
		return nil, name, usageErrorf("%s: %v", name, err)
	}
	if err != nil {
		return nil, name, fmt.Errorf("%s: %w", name, err)
	}
	return data, name, nil
}

// readFileArgument reads a file of at most limit bytes. If it cannot be opened, the argument is wrong.
func readFileArgument(file string, limit int64) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, usageError{err}
	}
	defer func() { _ = f.Close() }()
	return input.ReadAll(f, limit)
}
