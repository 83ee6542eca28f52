package main

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon/selftest"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
)

// test implements `weft test`.
func (p program) test() *cobra.Command {
	c := &cobra.Command{
		Use: "test [NETWORK]...", Short: "Test networks with a temporary endpoint",
		Long: `Test networks with a temporary endpoint on each: an address, an interface in its own namespace, and
pings to the gateway, to a container of this host, and to one of every other host, small and as large as the
network allows. Without NETWORK, all are tested. The endpoints are removed afterwards.

To try each pair of hosts, run it on all of them at once with --wait: the endpoints then find each other.

The exit code is 0 if everything answers that the policy allows, 1 if not, and 2 if the arguments are wrong.`,
		Example: "  weft test\n  weft test blue --wait 20s",
	}
	wait := waitFlag(c.Flags(), 0, "how long to wait for the endpoints of other hosts before pinging, at most 1m")
	find := p.socketFlags(c, c.Flags())
	c.RunE = func(c *cobra.Command, words []string) error {
		if *wait < 0 || *wait > time.Minute {
			return usageErrorf("--wait %v: write 0s to 1m", *wait)
		}
		socket, h, err := p.fetchNamedStatus(c.Context(), find, words...)
		if err != nil {
			return err
		}
		for _, w := range words {
			if !slices.ContainsFunc(h.Networks, func(n status.Network) bool { return networkMatches(n, w) }) {
				return usageErrorf("%s: no such network; see weft status networks", w)
			}
		}
		p.allowUndo()
		ask := func(req selftest.Request, into any) error {
			return admin.Post(context.WithoutCancel(c.Context()), socket, admin.PathTrial, req, into) // The cleanup must run after an interrupt too.
		}
		var ids, titles []string
		for _, n := range h.Networks {
			if len(words) == 0 || slices.ContainsFunc(words, func(w string) bool { return networkMatches(n, w) }) {
				ids, titles = append(ids, n.ID), append(titles, hoststatus.Title(n))
			}
		}
		policies := func(ctx context.Context) ([]matrix.Network, error) { return fetchPolicies(ctx, socket) }
		plugin := explain.TrialPlugin{Call: ask, Policies: policies, ProbeTunnel: tunnelProber(socket)}
		tried, ok := explain.Try(c.Context(), plugin, ids, *wait)
		if c.Context().Err() != nil {
			return steps.Interrupted(c.Context())
		}
		rows := [][]string{{"NETWORK", "TO", "ADDRESS", "SIZE", "ANSWER"}}
		for i, list := range tried {
			for _, r := range list {
				rows = append(rows, append([]string{titles[i]}, r...))
			}
		}
		if err := p.printTable(rows); err != nil {
			return err
		}
		if !ok {
			return errReported
		}
		return nil
	}
	return c
}
