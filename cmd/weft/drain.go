package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/internal/terminal"
)

// drain implements `weft drain`.
func (p program) drain() *cobra.Command {
	c := &cobra.Command{
		Use: "drain CONTAINER...", Short: "Withdraw the routes to containers before you stop them",
		Long: `Withdraw the routes to containers on networks with mode=routed, and wait for the routers to follow. The
containers keep running, and still get what arrives. A container's drain ends with its next start, or with --undo.

--all drains the containers that run on this host now. Those that start later are announced.`,
		Example: "  weft drain web && docker stop web\n  weft drain --all",
	}
	find := p.socketFlags(c, c.Flags())
	all := c.Flags().Bool("all", false, "drain all containers of this host")
	undo := c.Flags().Bool("undo", false, "announce the containers again")
	wait := waitFlag(c.Flags(), 5*time.Second, "time for the routers to follow")
	c.RunE = func(c *cobra.Command, words []string) error {
		ctx := c.Context()
		switch {
		case *all == (len(words) > 0):
			return usageErrorf("drain: write either the names of containers or --all")
		case *wait < 0:
			return usageErrorf("--wait %s: is negative; write it as 5s", *wait)
		case *undo && c.Flags().Changed("wait"):
			return usageErrorf("--wait: has no effect with --undo; remove it")
		}
		socket, err := find()
		if err != nil {
			return err
		}
		h, err := p.fetchRecoveredStatus(ctx, socket)
		if err != nil {
			return err
		}
		if *all {
			if err := p.addContainerNames(ctx, &h); err != nil {
				return err
			}
		}
		list, err := p.routedEndpoints(ctx, h.Endpoints, words)
		if err != nil {
			return err
		}
		var text strings.Builder
		for _, e := range list {
			req := daemon.DrainRequest{Network: e.Network, Endpoint: e.ID, Undo: *undo}
			if err := admin.Post(ctx, socket, admin.PathDrain, req, new(struct{})); err != nil {
				return p.adviseFor(socket, err)
			}
			done := map[bool]string{false: "drained", true: "no longer drained"}[*undo]
			fmt.Fprintf(&text, "%s: %s on network %s\n", cmp.Or(e.Container, terminal.Short(e.ID)), done, terminal.Short(e.Network))
		}
		if len(list) == 0 {
			text.WriteString("no container runs on a network with mode=routed\n")
		} else if !*undo {
			defer progress.Begin(ctx, "waiting %v for the routers to follow", *wait).End()
			if !supervise.Sleep(ctx, *wait) {
				return errors.New("the routes are withdrawn, but routers may not have followed yet; repeat the command")
			}
		}
		_, err = fmt.Fprint(terminal.Writer{Writer: p.out}, p.withNames(ctx, text.String()))
		return err
	}
	return c
}

// routedEndpoints returns the endpoints that the named containers have on routed networks. Without names, it returns
// those of all containers.
func (p program) routedEndpoints(ctx context.Context, all []status.Endpoint, names []string) (list []status.Endpoint, err error) {
	all = slices.DeleteFunc(all, func(e status.Endpoint) bool { return e.Announcement == "" || e.State != "up" })
	if len(names) == 0 {
		return all, nil
	}
	e, err := p.queryEngine(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		c, err := findContainer(e, name)
		if err != nil {
			return nil, err
		}
		before := len(list)
		for _, ep := range c.Endpoints {
			if i := slices.IndexFunc(all, func(x status.Endpoint) bool { return x.ID == ep.ID }); i >= 0 {
				all[i].Container = c.Name
				list = append(list, all[i])
			}
		}
		switch {
		case c.ID == "":
			return nil, fmt.Errorf("container %s: no such container; see docker ps", name)
		case len(list) == before:
			return nil, fmt.Errorf("container %s: does not run on a network with mode=routed, so it has no route to withdraw; see weft status", c.Name)
		}
	}
	return list, nil
}
