package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/report/layout"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/internal/terminal"
)

// followInterval is the time between two queries of `weft connections --follow`.
const followInterval = 2 * time.Second

// connectionsView holds the arguments of `weft connections`.
type connectionsView struct {
	networkID     string // networkID is "" for all networks that have a list.
	refused, json bool
}

// recordingTime is the value of --record.
type recordingTime struct{ durationValue }

func (r *recordingTime) Set(text string) error {
	if err := r.durationValue.Set(text); err != nil {
		return err
	}
	return connections.CheckDuration(time.Duration(r.durationValue))
}

// connections implements `weft connections`.
func (p program) connections() *cobra.Command {
	c := &cobra.Command{
		Use: "connections [NETWORK]", Short: "Show who connects to whom, and what a policy refuses", Args: argCount(0, 1),
		Long: `Show who connects to whom, and whether the policy allows it. A network with a policy always records its
connections. Any other does so for the time of --record, which turns its fast path off meanwhile.

Each host records the connections of its own containers, and keeps them in memory until the plugin stops. PORT is the
container's port, not the published one. COUNT is a lower bound of the attempts, and "open" for a connection that is
older than the recording. In a narrow terminal, the table omits groups and deciding rules; a pipe gets them.

The verdict is that of the policy: anti-spoofing, isolation or another firewall may drop what it allows. A "probe" is from
weft explain, ping or test. Broadcasts, multicasts and connections without a packet since the start are not listed.`,
		Example: "  weft connections shop --record 1h\n  weft connections shop --refused --follow",
	}
	var v connectionsView
	var recordFor recordingTime
	c.Flags().Var(&recordFor, "record", "record the network's connections for this time, at most 8d; 0 stops")
	c.Flags().BoolVar(&v.refused, "refused", false, "only the connections that the policy refuses")
	c.Flags().BoolVar(&v.json, "json", false, "print JSON; with --follow, one line for each connection")
	follow := c.Flags().BoolP("follow", "f", false, "go on printing connections as they come")
	find := p.socketFlags(c, c.Flags())
	c.RunE = func(c *cobra.Command, words []string) (err error) {
		ctx, record := c.Context(), c.Flags().Changed("record")
		if record && len(words) == 0 {
			return usageErrorf("--record needs a network, as in `weft connections NETWORK --record 1h`")
		}
		if len(words) > 0 {
			if v.networkID, err = p.recordingNetworkID(ctx, find, words[0]); err != nil {
				return err
			}
		}
		var list []connections.Network
		if record { // An interrupt must not hide that the recording has begun or ended.
			req := daemon.ConnectionsRequest{Network: v.networkID, RecordFor: time.Duration(recordFor.durationValue)}
			list, err = p.recordedConnections(context.WithoutCancel(ctx), find, req)
		} else {
			list, err = p.recordedConnections(ctx, find, daemon.ConnectionsRequest{})
		}
		if err != nil {
			return err
		}
		if *follow {
			return p.followConnections(ctx, find, v, v.filter(list))
		}
		return p.printConnections(v, v.filter(list))
	}
	return c
}

// filter returns the networks and connections that the view shows.
func (v connectionsView) filter(list []connections.Network) []connections.Network {
	shown := []connections.Network{}
	for _, n := range list {
		if n.ID != v.networkID && (v.networkID != "" || n.Since.IsZero()) {
			continue
		}
		if v.refused {
			n.OnlyRefused = true
			n.Connections = slices.DeleteFunc(n.Connections, func(c connections.Connection) bool { return c.Allowed })
		}
		shown = append(shown, n)
	}
	return shown
}

func (p program) printConnections(v connectionsView, list []connections.Network) error {
	if v.json {
		return p.printDocument(list, false)
	}
	out := terminal.Writer{Writer: p.out}
	if len(list) == 0 {
		_, err := fmt.Fprintf(out, "no network records its connections; to begin, run `%sweft connections NETWORK --record 1h`\n", p.sudo())
		return err
	}
	for i, n := range list {
		heading := strings.Repeat("\n", min(i, 1)) + "network " + n.Title() + " " + n.Period()
		switch {
		case n.Since.IsZero():
			heading += fmt.Sprintf("; to begin, run `%sweft connections %s --record 1h`", p.sudo(), n.Title())
		case len(n.Connections) == 0 && v.refused:
			heading += "\nno refused connections"
		case len(n.Connections) == 0:
			heading += "\nno connections"
		}
		if _, err := fmt.Fprintln(out, heading); err != nil {
			return err
		}
		if err := p.printConnectionTable(n); err != nil {
			return err
		}
		for _, note := range n.Notes() {
			if _, err := fmt.Fprintln(out, "#", note); err != nil {
				return err
			}
		}
	}
	return nil
}

// printConnectionTable prints a line for each row, with as much as the terminal has room for.
func (p program) printConnectionTable(n connections.Network) error {
	if len(n.Connections) == 0 {
		return nil
	}
	rows := slices.Insert(n.Rows(), 0, connections.Header)
	if width := layout.Width(p.out); width > 0 && !layout.FitsWhole(rows, width) {
		rows = slices.Insert(n.NarrowRows(), 0, connections.Header)
		for _, heading := range []string{"LAST", "COUNT"} {
			if !layout.FitsWhole(rows, width) {
				rows = layout.Without(rows, heading)
			}
		}
	}
	return p.printTable(rows)
}

// followConnections prints a list, and then each connection that is new or has had further attempts, until ctx ends.
func (p program) followConnections(ctx context.Context, find func() (string, error), v connectionsView, list []connections.Network) error {
	progress.Stop(ctx)
	var before []connections.Network
	if !v.json {
		if err := p.printConnections(v, list); err != nil {
			return err
		}
		before = list
	}
	for {
		for _, n := range list {
			if err := p.printChanges(v, n, before); err != nil {
				return err
			}
		}
		if !supervise.Sleep(ctx, followInterval) {
			return nil
		}
		next, err := p.recordedConnections(ctx, find, daemon.ConnectionsRequest{})
		if ctx.Err() != nil {
			return nil //nolint:nilerr // The user has interrupted the query.
		}
		if err != nil {
			return err
		}
		before, list = list, v.filter(next)
		if v.networkID != "" && len(list) == 0 { // A new network of that name has another ID, and its own list.
			return fmt.Errorf("network %s has been removed", before[0].Title())
		}
	}
}

// followedConnection is a line of `weft connections --follow --json`.
type followedConnection struct {
	Network string `json:"network"`
	connections.Connection
}

// printChanges prints a line for each connection of a network that has changed since an earlier list.
func (p program) printChanges(v connectionsView, n connections.Network, before []connections.Network) error {
	var was connections.Network
	if i := slices.IndexFunc(before, func(b connections.Network) bool { return b.ID == n.ID }); i >= 0 {
		was = before[i]
	}
	var text strings.Builder
	if !v.json && n.Recording != was.Recording {
		fmt.Fprintf(&text, "network %s %s\n", n.Title(), n.Period())
	}
	for _, c := range n.ChangedSince(was) {
		if !v.json {
			fmt.Fprintf(&text, "%s %s: %s -> %s %s %s\n",
				c.Last.Local().Format(time.TimeOnly), n.Title(), c.From.Label(), c.To.Label(), c.Service(), c.Verdict())
			continue
		}
		line, err := json.Marshal(followedConnection{n.Title(), c})
		if err != nil {
			return err
		}
		fmt.Fprintf(&text, "%s\n", escapeJSON(line))
	}
	_, err := fmt.Fprint(terminal.Writer{Writer: p.dataOut()}, text.String())
	return err
}

// recordingNetworkID returns the ID of the only network that has word as its name or ID prefix.
func (p program) recordingNetworkID(ctx context.Context, find func() (string, error), word string) (string, error) {
	var list []connections.Network
	if err := p.post(ctx, find, admin.PathConnections, daemon.ConnectionsRequest{}, &list); err != nil {
		return "", err
	}
	var ids []string
	for _, n := range list {
		ids = append(ids, n.ID)
	}
	networks, err := p.networkNames(ctx, needsNames([]string{word}, ids))
	if err != nil {
		return "", err
	}
	for i := range list {
		list[i].SetNames(networks, nil)
	}
	n, err := onlyNetwork(list, p.networkWord(ctx, word), connections.Network.Is)
	return n.ID, err
}

// recordedConnections requests the connections of all networks from the plugin, and adds the network and container
// names from Docker.
func (p program) recordedConnections(ctx context.Context, find func() (string, error), req daemon.ConnectionsRequest) ([]connections.Network, error) {
	var list []connections.Network
	if err := p.post(ctx, find, admin.PathConnections, req, &list); err != nil {
		return nil, err
	}
	networks, containers, err := p.engineNames(ctx, false)
	if err != nil {
		return nil, err
	}
	for i := range list {
		list[i].SetNames(networks, containers)
	}
	return list, nil
}
