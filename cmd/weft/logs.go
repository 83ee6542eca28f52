package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/internal/terminal"
)

// logs implements `weft logs`.
func (p program) logs() *cobra.Command {
	c := &cobra.Command{Use: "logs", Short: "Show the last lines of the plugin's log", Args: argCount(0, 0)}
	most := c.Flags().UintP("lines", "n", 100, "number of lines, at most 1000")
	follow := c.Flags().BoolP("follow", "f", false, "wait for new lines")
	find := p.socketFlags(c, c.Flags())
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
	var last daemon.LogResponse
	for q := (daemon.LogQuery{Most: most}); ; q.Most = 1000 {
		var a daemon.LogResponse
		switch err := admin.Post(ctx, socket, admin.PathLogs, q, &a); {
		case ctx.Err() != nil && follow:
			return nil // That is how the user ends the command.
		case err != nil && last.Started.IsZero():
			return err
		case err != nil: // the plugin may be restarting
		case !a.Started.Equal(last.Started) && q.After > 0: // the plugin restarted: all its lines are new
			last.Started, q.After = a.Started, 0
			continue
		default:
			last.Started, q.After = a.Started, a.Newest
			for _, l := range a.Lines {
				if _, err := fmt.Fprintf(p.dataOut(), "%s %s\n", l.Time.Local().Format(timeLayout), terminal.Printable(l.Text)); err != nil {
					return err
				}
			}
		}
		if !follow {
			return nil
		}
		progress.Stop(ctx)
		if !supervise.Sleep(ctx, time.Second) {
			return nil
		}
	}
}
