package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/daemon/restore"
	"github.com/weftnet/weft/cmd/weft/internal/doctor"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/terminal"
)

// restore implements `weft network restore`.
func (p program) restore(find func() (string, error)) *cobra.Command {
	return &cobra.Command{
		Use: "restore", Short: "Restore the networks that Docker has and the plugin has lost", Args: argCount(0, 0),
		Long: `Restore the networks that Docker has and the plugin has lost, because it was removed and installed again, or its
state was deleted. Running containers keep their traffic and their addresses. It leaves the other networks alone.

A network returns with the options that it was created with. Repeat later changes, such as weft policy set.

The exit code is 1 if something could not be restored.`,
		RunE: func(c *cobra.Command, _ []string) error {
			socket, err := find()
			if err != nil {
				return err
			}
			return p.restoreAll(c.Context(), socket)
		},
	}
}

func (p program) restoreAll(ctx context.Context, socket string) error {
	x := doctor.Plugin{Socket: socket}
	if err := admin.Post(ctx, socket, admin.PathSettings, struct{}{}, &x.Settings); err != nil {
		return err
	}
	e, err := p.queryEngine(ctx)
	if err != nil {
		return err
	}
	managed, err := e.Drivers(ctx)
	if err != nil {
		return err
	}
	name, _ := doctor.DriverOf(x, managed)
	if name == "" {
		return fmt.Errorf("the plugin at %s belongs to another Docker; set DOCKER_HOST to its socket", socket)
	}
	list, err := restore.Lost(ctx, e, name)
	if err != nil {
		return err
	}
	quiet, failed, created := true, false, false
	for _, n := range list {
		var res restore.Result
		err := p.restoreOne(ctx, socket, n, &res)
		for _, line := range daemon.DescribeRestore(n, res, err) {
			quiet = false
			_, _ = fmt.Fprintln(p.out, terminal.Printable(line))
		}
		failed = failed || err != nil || len(res.Failed) > 0
		created = created || res.Created
	}
	if created {
		_, _ = fmt.Fprintln(p.out, daemon.NotRestored)
	}
	if quiet {
		_, err = fmt.Fprintf(p.out, "the plugin knows all networks that Docker has with driver %s\n", name)
		return err
	}
	if failed {
		return errReported
	}
	return nil
}

// restoreBatchSize limits the containers in one request, so that it does not time out.
const restoreBatchSize = 50

// restoreOne has the plugin restore one network, and sends its containers in batches.
func (p program) restoreOne(ctx context.Context, socket string, n restore.Network, all *restore.Result) error {
	for rest := n.Containers; ; {
		n.Containers = rest[:min(len(rest), restoreBatchSize)]
		rest = rest[len(n.Containers):]
		n.More = len(rest) > 0
		var res restore.Result
		if err := admin.Post(ctx, socket, admin.PathRestore, n, &res); err != nil {
			return err
		}
		all.Add(res)
		n.Pools = all.Pools
		if len(rest) == 0 {
			return nil
		}
	}
}
