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
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/terminal"
)

// maxPolicyFileSize limits a policy file, in bytes, including comments.
const maxPolicyFileSize = 1 << 20

func (p program) setPolicy(ctx context.Context, find func() (string, error), word, file string) error {
	text, err := p.readPolicy(file)
	if err != nil {
		return err
	}
	list, err := p.policies(ctx, find, daemon.PolicyRequest{}, word)
	if err != nil {
		return err
	}
	n, err := onlyNetwork(list, p.networkWord(ctx, word), matrix.Network.Is)
	if err != nil {
		return err
	}
	was := n.Policy
	req := daemon.PolicyRequest{Network: n.ID, Policy: text, Name: n.Name}
	if n.Name == terminal.Short(n.ID) { // The ID stands in for a name that is unsafe in a shell.
		req.Name = p.engineNetwork(ctx, n.Name).DockerName()
	}
	p.describeNetwork(ctx, &req)
	if list, err = p.policies(ctx, find, req); err != nil {
		return err
	}
	if n, err = onlyNetwork(list, n.ID, matrix.Network.Is); err != nil {
		return err
	}
	empty, _ := n.Empty() // The plugin has already parsed the policy, so Empty cannot fail.
	now, _ := policy.Parse(n.Policy)
	notes := emptyGroupsNote(empty) + openedNote(was, n.Policy) + egressPolicyNote(was, text, n.Policy) + engineEgressNote(n) + ingressNote(n)
	if socket, err := find(); err == nil {
		h, _ := p.fetchStatus(ctx, socket) // The policy is already set, so if the status request fails, only the note is omitted.
		notes += closedPortsNote(h.RemovedNetworkPorts, n.ID) + restartNote(n, h.Endpoints) + otherHostsNote(n, was)
	}
	_, err = fmt.Fprintf(terminal.Writer{Writer: p.out}, "network %s: policy updated\n%s\n%s\n%s",
		n.Title(), notes, compose.PolicyReason, compose.PolicyOptions(now))
	return err
}

// openedNote returns a note if the old policy was closed and the new policy is open, because it lacks the line
// policy=closed.
func openedNote(was, now string) string {
	before, _ := policy.Parse(was)
	after, _ := policy.Parse(now)
	if !before.Closed || after.Closed {
		return ""
	}
	return "# policy is now open, and was closed: traffic is allowed unless a rule denies it; to keep it closed, write policy=closed\n"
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
func otherHostsNote(n matrix.Network, was string) string {
	before, _ := policy.Parse(was)
	after, _ := policy.Parse(n.Policy)
	if n.VNI == 0 || before.LetsNothingLeave() == after.LetsNothingLeave() {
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
func egressPolicyNote(was, text, now string) string {
	before, _ := policy.Parse(was)
	written, _ := policy.Parse(text)
	after, _ := policy.Parse(now)
	switch {
	case before.Leaving() != after.Leaving():
		return fmt.Sprintf("# egress_policy is now %s, and was %s\n", after.Leaving(), before.Leaving())
	case written.Leaving() != after.Leaving():
		return fmt.Sprintf("# egress_policy is still %s; to open the network, write egress_policy=any\n", after.Leaving())
	}
	return ""
}

// readPolicy returns the policy in a file without its comments, or an error if it is invalid.
func (p program) readPolicy(file string) (string, error) {
	from := p.in
	if file == "-" {
		file = "standard input"
	} else {
		f, err := os.Open(file)
		if err != nil {
			return "", usageError{err}
		}
		defer func() { _ = f.Close() }()
		from = f
	}
	b, err := input.ReadAll(from, maxPolicyFileSize)
	if errors.Is(err, input.TooLargeError{Limit: maxPolicyFileSize}) {
		return "", usageErrorf("%s: %v", file, err)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	rules, err := policy.ParseFile(b)
	if err != nil {
		return "", usageErrorf("%s: %v", file, err)
	}
	return rules.String(), nil
}
