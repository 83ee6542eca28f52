package main

import (
	"context"
	"fmt"
	"math"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/policy/suggest"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/terminal"
)

// otherListsHelp describes the argument LIST of `weft policy suggest` and `weft policy try`.
const otherListsHelp = `Each host records only the connections of its own containers. A LIST is a file with the output of
weft connections --json, from another host or from an earlier recording; - is the standard input.`

// policySuggest implements `weft policy suggest`.
func (p program) policySuggest(find func() (string, error)) *cobra.Command {
	c := &cobra.Command{
		Use: "suggest NETWORK [LIST…]", Short: "Print a closed policy that allows the recorded connections", Args: argCount(1, math.MaxInt),
		Long: `Print a closed policy that allows the connections that the network has recorded, as a file for weft policy set.
It changes nothing. Connections that were refused, that no server has accepted, or that look like a port scan get no
rules, and are listed in comments.

` + otherListsHelp,
		Example: "  weft policy suggest shop > shop.policy\n  weft policy suggest shop host2.json --compose",
	}
	forCompose := c.Flags().Bool("compose", false, "print the lines for the network in a Compose file")
	c.RunE = func(c *cobra.Command, words []string) error {
		n, traffic, err := p.recordedTraffic(c.Context(), find, words[0], words[1:])
		if err != nil {
			return err
		}
		if *forCompose && n.PolicyName != "" {
			return fmt.Errorf("network %s: has policy_name=%s, so its rules are not in the Compose file; save the output without --compose, "+
				"and run `%sweft policy set %[1]s FILE`", n.Title(), n.PolicyName, p.sudo())
		}
		s, err := traffic.Suggest()
		if err != nil {
			return fmt.Errorf("network %s: %w", n.Title(), err)
		}
		text := s.Policy.String()
		if *forCompose {
			text = compose.PolicyOptions(s.Policy)
		}
		if !p.onTerminal() { // The user does not see the comments.
			for _, warning := range s.Warnings {
				_, _ = fmt.Fprintln(p.err, "warning:", warning)
			}
		}
		_, err = fmt.Fprint(terminal.Writer{Writer: p.dataOut()}, coverageNotes(traffic), s.Comments(), text)
		return err
	}
	return c
}

// coverageNotes says what the hosts have recorded, and what they cannot see.
func coverageNotes(t suggest.Traffic) string {
	notes := "# " + strings.Join(t.Sources(), "\n# ") + "\n"
	if unseen := t.Unseen(); len(unseen) > 0 {
		notes += "# not seen: " + strings.Join(unseen, "; ") + "\n"
	}
	return notes
}

// recordedTraffic returns a network, and what this host has recorded on it together with the lists in some files.
func (p program) recordedTraffic(ctx context.Context, find func() (string, error), word string, files []string) (n matrix.Network, t suggest.Traffic, err error) {
	if n, err = p.policyOf(ctx, find, daemon.PolicyRequest{}, word); err != nil {
		return n, t, err
	}
	local, err := p.localList(ctx, find, n)
	if err != nil {
		return n, t, err
	}
	if local.Since.IsZero() && len(files) == 0 {
		return n, t, fmt.Errorf("network %s: has recorded no connections; run `%sweft connections %[1]s --record 1h`, use the app, and repeat this command",
			n.Title(), p.sudo())
	}
	var others []connections.Network
	for _, file := range files {
		data, name, err := p.readInput(ctx, file, suggest.MaxListSize)
		if err != nil {
			return n, t, err
		}
		list, err := suggest.ParseList(data, local)
		if err != nil {
			return n, t, usageErrorf("%s: %v", name, err)
		}
		others = append(others, list)
	}
	return n, suggest.NewTraffic(n, local, others...), nil
}

// localList returns what this host has recorded on a network. It does not ask Docker, since n has the names already.
func (p program) localList(ctx context.Context, find func() (string, error), n matrix.Network) (connections.Network, error) {
	var lists []connections.Network
	if err := p.post(ctx, find, admin.PathConnections, daemon.ConnectionsRequest{}, &lists); err != nil {
		return connections.Network{}, err
	}
	list, err := onlyNetwork(lists, n.ID, connections.Network.Is)
	list.Name = n.Name
	return list, err
}
