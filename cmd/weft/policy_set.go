package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/internal/terminal"
)

// maxPolicyFileSize limits a policy file, in bytes, including comments.
const maxPolicyFileSize = 1 << 20

// mostChangedLines limits the lines that a command shows of a change that it has made.
const mostChangedLines = 20

// policyChange is what `weft policy set` does to a network.
type policyChange struct {
	network matrix.Network // the network before the change
	before  policy.Policy
	written policy.Policy // the policy of the file
	after   policy.Policy // the policy that takes effect
	// containerNotes say what the change means for the containers that run now.
	containerNotes string
}

// policySetOptions holds the flags of `weft policy set`.
type policySetOptions struct{ dryRun, create bool }

func (p program) setPolicy(ctx context.Context, find func() (string, error), word, file string, o policySetOptions) error {
	written, err := p.readPolicy(ctx, file)
	if err != nil {
		return err
	}
	target, err := p.findPolicy(ctx, find, word, !o.create)
	switch {
	case err != nil:
		return err
	case target.network != nil:
		return p.setNetworkPolicy(ctx, find, *target.network, written, o.dryRun)
	case target.stored != nil:
		return p.storePolicy(ctx, find, *target.stored, written, o.dryRun)
	case !o.create:
		return fmt.Errorf("%w; to store a policy for a network that does not exist yet, add --create", target.unknown)
	}
	if _, err := record.ParsePolicyName(word); err != nil {
		return usageError{err}
	}
	return p.storePolicy(ctx, find, status.StoredPolicy{Name: word}, written, o.dryRun)
}

// storePolicy replaces a policy that no network of this host has.
func (p program) storePolicy(ctx context.Context, find func() (string, error), stored status.StoredPolicy, written policy.Policy, dryRun bool) error {
	before, _ := policy.Parse(stored.Policy) // A new policy has no text.
	c := policyChange{before: before, written: written, after: written.KeepingEgressLimit(before)}
	outcome := "would be stored"
	if !dryRun {
		outcome = "stored"
		req := daemon.StoredPolicyRequest{Action: daemon.PutPolicy, Name: stored.Name, Policy: c.after.String()}
		if _, err := p.storedPolicies(context.WithoutCancel(ctx), find, req); err != nil { // An interrupt must not hide the change.
			return err
		}
	}
	_, err := fmt.Fprintf(terminal.Writer{Writer: p.out}, "policy %s: %s\n%s%s# it applies nowhere until this host has a network with policy_name=%[1]s\n",
		stored.Name, outcome, c.changedLines(mostChangedLines), c.egressPolicyNote())
	return err
}

func (p program) setNetworkPolicy(ctx context.Context, find func() (string, error), n matrix.Network, written policy.Policy, dryRun bool) (err error) {
	before, _ := policy.Parse(n.Policy) // The plugin has already parsed the policy.
	change := policyChange{network: n, before: before, written: written, after: written.KeepingEgressLimit(before)}
	if change.containerNotes, err = p.checkServiceNames(ctx, n, change.after); err != nil {
		return err
	}
	paths, err := p.policyPaths(ctx, find)
	if err != nil {
		return err
	}
	if err := checkOpenedPorts(paths, n, change.after); err != nil {
		return err
	}
	then := paths.WithPolicy(n.ID, change.after)
	change.containerNotes += then.OtherNetworks(n.ID) + then.DNSLeaks(n.ID)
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
		n.Title(), c.outcome("would be updated"), c.changedLines(math.MaxInt), c.notes(n, "would be"))
	return err
}

// applyPolicy sends a policy to the plugin. It does so even if nothing changes here, because the new timestamp makes
// hosts follow that are out of reach.
func (p program) applyPolicy(ctx context.Context, find func() (string, error), c policyChange) error {
	n := c.network
	req := daemon.PolicyRequest{Network: n.ID, Policy: c.written.String(), NetworkDescription: p.describeNetwork(ctx, n.ID)}
	if ctx.Err() != nil {
		return steps.Interrupted(ctx)
	}
	ctx = context.WithoutCancel(ctx) // An interrupt must not hide that the policy has changed.
	n, err := p.policyOf(ctx, find, req, n.ID)
	if err != nil {
		return err
	}
	h := p.statusAfterChange(ctx, find)
	notes := c.notes(n, "is now") + closedPortsNote(h.RemovedNetworkPorts, n.ID) + c.restartNotes(n, h) + lifetimeNote(n, h, c.after)
	_, err = fmt.Fprintf(terminal.Writer{Writer: p.out}, "network %s: policy %s\n%s%s", n.Title(), c.outcome("updated"), c.changedLines(mostChangedLines), notes)
	return err
}

// statusAfterChange returns the plugin's status, or an empty one: the policy has changed, so a failure only costs notes.
func (p program) statusAfterChange(ctx context.Context, find func() (string, error)) hoststatus.Host {
	socket, err := find()
	if err != nil {
		return hoststatus.Empty()
	}
	h, _ := p.fetchStatus(ctx, socket)
	return h
}

// lifetimeNote says what becomes of a policy that the network does not name, and how to make it last.
func lifetimeNote(n matrix.Network, h hoststatus.Host, p policy.Policy) string {
	at := slices.IndexFunc(h.Networks, func(s status.Network) bool { return s.ID == n.ID })
	switch {
	case swarm.IsNetwork(n.ID):
		return "# this policy lasts until you remove the network from the swarm\n"
	case n.PolicyName != "", at < 0, h.Networks[at].PolicyStoredAs == "":
		return ""
	}
	ofCompose := h.Networks[at].PolicyOverridesCompose
	lifetime := "this policy ends with the network"
	switch {
	case p.Zero():
	case ofCompose:
		lifetime = "after `docker compose down`, `up` stops because the file lacks this policy"
	case n.VNI != 0:
		lifetime = "once no host has the network, a new one with its VNI refuses containers"
	}
	return fmt.Sprintf("# %s; to make it last, %s\n", lifetime, remedy.NamePolicy(n.Title(), h.Networks[at].PolicyStoredAs, ofCompose))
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
func (c policyChange) changedLines(most int) string {
	var lines []string
	removed, added := c.before.Diff(c.after)
	for _, line := range removed {
		lines = append(lines, "- "+line+"\n")
	}
	for _, line := range added {
		lines = append(lines, "+ "+line+"\n")
	}
	if len(lines) > most {
		lines = append(lines[:most], fmt.Sprintf("# and %d more lines\n", len(lines)-most))
	}
	return strings.Join(lines, "")
}

// notes returns what the user may not expect of the new policy. n is the network with that policy, and verb is "is now"
// or "would be".
func (c policyChange) notes(n matrix.Network, verb string) string {
	empty, _ := n.Empty() // The plugin has already parsed the policy, so Empty cannot fail.
	return emptyGroupsNote(empty) + c.containerNotes + c.openedNote(verb) + c.egressPolicyNote() + engineEgressNote(n) + ingressNote(n)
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

// restartNotes say whose default route does not suit the network's new policy.
func (c policyChange) restartNotes(n matrix.Network, h hoststatus.Host) string {
	const stillLeave = "the DNS queries of these containers still leave until they restart"
	const getRoute = "these containers get a default route when they restart, and their DNS queries can then leave too"
	return restartNote(n, h.Endpoints, status.DNSCloses, stillLeave) + restartNote(n, h.Endpoints, status.DNSOpens, getRoute) + c.otherHostsNote(n)
}

// restartNote names the containers of this host on which a restart has an effect, which is a value of DNSAfterRestart.
func restartNote(n matrix.Network, endpoints []status.Endpoint, effect, reason string) string {
	var containers []remedy.Container
	for _, e := range endpoints {
		at := slices.IndexFunc(n.Members, func(m matrix.Member) bool { return m.Endpoint == e.ID })
		if e.DNSAfterRestart != effect || at < 0 {
			continue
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
	if n.VNI == 0 {
		return ""
	}
	var hosts []string
	for _, m := range n.Members {
		if m.Host != "" && !m.IsHost && c.before.ClosesDNS(m.Groups) != c.after.ClosesDNS(m.Groups) {
			hosts = append(hosts, m.Host)
		}
	}
	if len(hosts) == 0 {
		return ""
	}
	slices.Sort(hosts)
	return fmt.Sprintf("# on %s, `weft doctor` names the containers whose DNS changes only at a restart\n", strings.Join(slices.Compact(hosts), ", "))
}

// egressPolicyNote returns a note if the previous egress_policy still applies. A new host would not get it from the file.
func (c policyChange) egressPolicyNote() string {
	if c.written.Leaving() == c.after.Leaving() {
		return ""
	}
	return fmt.Sprintf("# egress_policy is still %s; write that into the file, or egress_policy=any to open the network\n", c.after.Leaving())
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
