package main

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/doctor"
	"github.com/weftnet/weft/internal/restore"
	"github.com/weftnet/weft/internal/terminal"
	"github.com/weftnet/weft/ipam"
)

// restore implements `weft network restore`.
func (p program) restore(find func() (string, error)) *cobra.Command {
	return &cobra.Command{
		Use: "restore", Short: "Restore the networks that Docker has and the plugin has lost", Args: argCount(0, 0),
		Long: `Restore the networks that Docker has and the plugin has lost, because it was removed and installed again, or its
state was deleted. Running containers keep their traffic and their addresses. It leaves the other networks alone.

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
	e, err := p.askEngine(ctx)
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
	quiet, failed := true, false
	for _, n := range list {
		var res restore.Result
		err := p.restoreOne(ctx, socket, n, &res)
		for _, line := range restoredLines(n, res, err) {
			quiet = false
			_, _ = fmt.Fprintln(p.out, terminal.Printable(line))
		}
		failed = failed || err != nil || len(res.Failed) > 0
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

// restoreOne asks the plugin to restore one network, with its containers in batches.
func (p program) restoreOne(ctx context.Context, socket string, n restore.Network, all *restore.Result) error {
	for rest := n.Containers; ; {
		n.Containers = rest[:min(len(rest), restoreBatchSize)]
		rest = rest[len(n.Containers):]
		var res restore.Result
		if err := admin.Post(ctx, socket, admin.PathRestore, n, &res); err != nil {
			return err
		}
		all.Add(res)
		if n.Pools = all.Pools; len(rest) == 0 {
			return nil
		}
	}
}

// restoredLines describes the result for a network, with a remedy for each failure.
func restoredLines(n restore.Network, res restore.Result, err error) (lines []string) {
	if err != nil {
		return []string{fmt.Sprintf("network %s: not restored: %v; then repeat this command, or stop its containers, type docker network rm %s, and create it again", n.Name, err, n.Name)}
	}
	if res.Created || res.Running > 0 {
		line := fmt.Sprintf("network %s: restored, with %d running containers", n.Name, res.Running)
		if res.Created && n.Scope == "swarm" {
			line += "; if this host leads the swarm, restart Docker: it then repeats which addresses the tasks on all nodes have"
		}
		lines = append(lines, line)
	}
	for _, l := range slices.Concat(res.Changed, res.Failed) {
		lines = append(lines, fmt.Sprintf("network %s: %s", n.Name, l))
	}
	return lines
}

// newRestorer returns the Restorer, which recreates networks that the plugin has lost.
func (d *daemon) newRestorer() *restore.Restorer {
	return &restore.Restorer{Call: d.mux.Call, Driver: func() (restore.Driver, error) {
		p, err := d.recoveredComponents()
		if err != nil {
			return nil, err
		}
		return restoreDriver{p.driver, p.ipam}, nil
	}}
}

// restoreDriver implements restore.Driver with the driver and the IPAM.
type restoreDriver struct {
	*driver.Driver
	*ipam.IPAM
}

// HasPool implements restore.Driver.
func (r restoreDriver) HasPool(subnet netip.Prefix) bool {
	_, _, ours := r.Chosen(subnet, netip.Addr{})
	return ours
}
