package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/policy/suggest"
	"github.com/weftnet/weft/internal/terminal"
)

// policyTry implements `weft policy try`.
func (p program) policyTry(find func() (string, error)) *cobra.Command {
	return &cobra.Command{
		Use: "try NETWORK FILE [LIST…]", Short: "List the recorded connections that a policy would refuse", Args: argCount(2, math.MaxInt),
		Long: `List the recorded connections that the policy in FILE would refuse. It changes nothing. The exit code is 1 if one
of them works now.

` + otherListsHelp,
		Example: "  weft policy try shop shop.policy\n  weft policy try shop shop.policy host2.json",
		RunE: func(c *cobra.Command, words []string) error {
			return p.tryPolicy(c.Context(), find, words[0], words[1], words[2:])
		},
	}
}

func (p program) tryPolicy(ctx context.Context, find func() (string, error), word, file string, lists []string) error {
	written, err := p.readPolicy(ctx, file)
	if err != nil {
		return err
	}
	n, traffic, err := p.recordedTraffic(ctx, find, word, lists)
	if err != nil {
		return err
	}
	present, _ := policy.Parse(n.Policy) // The plugin has already parsed the policy.
	tried := written.KeepingEgressLimit(present)
	refusals := traffic.Refusals(tried)
	cuts := len(working(refusals))
	out := terminal.Writer{Writer: p.out}
	if _, err := fmt.Fprintf(out, "network %s: the policy would cut %s\n", n.Title(), countWorking(cuts)); err != nil {
		return err
	}
	if err := p.printRefusals(refusals); err != nil {
		return err
	}
	var warnings strings.Builder
	for _, warning := range traffic.Gaps() {
		fmt.Fprintf(&warnings, "# warning: %s\n", warning)
	}
	namesNote := p.mistakenNamesNote(p.mistakenNames(ctx, n, tried))
	n.Policy = tried.String()
	empty, _ := n.Empty() // The policy has been parsed, so Empty cannot fail.
	paths, err := p.policyPaths(ctx, find)
	if err != nil {
		return err
	}
	then := paths.WithPolicy(n.ID, tried)
	pathNotes := then.LostRoutes(n.ID) + then.Notes(n.ID) + openedPortsNote(paths, n, tried)
	_, err = fmt.Fprint(out, coverageNotes(traffic), warnings.String(), emptyGroupsNote(empty), namesNote, pathNotes)
	if err == nil && cuts > 0 {
		return errReported
	}
	return err
}

func (p program) printRefusals(refusals []suggest.Refusal) error {
	if len(refusals) == 0 {
		return nil
	}
	rows := [][]string{{"FROM", "TO", "PORT", "NOW", "LAST SEEN", "WOULD BE REFUSED BY"}}
	for _, r := range refusals {
		rows = append(rows, []string{r.From, r.To, r.Service, r.Effect.String(), r.Last.Local().Format(time.DateTime), r.By})
	}
	return p.printTable(rows)
}

// working returns those of the refusals whose connections work now.
func working(refusals []suggest.Refusal) []suggest.Refusal {
	return slices.DeleteFunc(slices.Clone(refusals), func(r suggest.Refusal) bool { return !r.Effect.Works() })
}

func countWorking(count int) string {
	switch count {
	case 0:
		return "no recorded connection"
	case 1:
		return "1 recorded connection"
	}
	return fmt.Sprintf("%d recorded connections", count)
}

// cutConnectionsNote names the recorded connections of this host that a network's next policy cuts. verb is "cuts" or
// "would cut". If the plugin has no list, the note is empty: that must not keep a policy from being set.
func (p program) cutConnectionsNote(ctx context.Context, find func() (string, error), n matrix.Network, next policy.Policy, verb string) string {
	const most = 10
	local, err := p.localList(ctx, find, n)
	if err != nil {
		return ""
	}
	cuts := working(suggest.NewTraffic(n, local).Refusals(next))
	if len(cuts) == 0 {
		return ""
	}
	var note strings.Builder
	fmt.Fprintf(&note, "# the policy %s %s of this host:\n", verb, countWorking(len(cuts)))
	for _, r := range cuts[:min(len(cuts), most)] {
		fmt.Fprintf(&note, "#   %s -> %s %s, last seen %s\n", r.From, r.To, r.Service, r.Last.Local().Format(time.DateTime))
	}
	if len(cuts) > most {
		fmt.Fprintf(&note, "#   and %d more, which `weft policy try %s FILE` lists\n", len(cuts)-most, n.Title())
	}
	return note.String()
}
