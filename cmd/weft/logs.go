package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/logs"
	"github.com/weftnet/weft/internal/loops"
	"github.com/weftnet/weft/internal/terminal"
)

// logQuery requests the lines after line number After, at most the last Most.
type logQuery struct {
	After uint64
	Most  int
}

// logAnswer is the reply to a logQuery. Started identifies the process, because line numbers restart with it.
type logAnswer struct {
	Started time.Time
	Newest  uint64 // number of the newest line
	Lines   []logs.Line
}

// logs implements `weft logs`.
func (p program) logs() *cobra.Command {
	c := &cobra.Command{Use: "logs", Short: "Show the last lines of the plugin's log", Args: argCount(0, 0)}
	most := c.Flags().UintP("lines", "n", 100, "number of lines, at most 1000")
	follow := c.Flags().BoolP("follow", "f", false, "wait for new lines")
	find := p.socketFlags(c.Flags())
	c.RunE = func(c *cobra.Command, _ []string) error {
		socket, err := find()
		if err != nil {
			return err
		}
		return p.showLogs(c.Context(), socket, int(min(*most, 1000)), *follow)
	}
	return c
}

// showLogs prints the last lines of the plugin's log.
func (p program) showLogs(ctx context.Context, socket string, most int, follow bool) error {
	var last logAnswer
	for q := (logQuery{Most: most}); ; q.Most = 1000 {
		var a logAnswer
		switch err := admin.Post(ctx, socket, admin.PathLogs, q, &a); {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the user ended it
		case err != nil && last.Started.IsZero():
			return err
		case err != nil: // the plugin may be restarting
		case !a.Started.Equal(last.Started) && q.After > 0: // the plugin restarted: all its lines are new
			last.Started, q.After = a.Started, 0
			continue
		default:
			last.Started, q.After = a.Started, a.Newest
			for _, l := range a.Lines {
				if _, err := fmt.Fprintf(p.out, "%s %s\n", l.Time.Local().Format(timeLayout), terminal.Printable(l.Text)); err != nil {
					return err
				}
			}
		}
		if !follow || !loops.Sleep(ctx, time.Second) {
			return nil
		}
	}
}

// logLines answers `weft logs`.
func (d *daemon) logLines(_ context.Context, body []byte) (any, error) {
	var q logQuery
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, fmt.Errorf("decode: %w", err)
	}
	lines, newest := d.lines.Since(q.After, max(q.Most, 0))
	return logAnswer{Started: d.started, Newest: newest, Lines: lines}, nil
}
