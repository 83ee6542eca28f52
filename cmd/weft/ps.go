package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/doctor"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/cmd/weft/internal/report/layout"
	"github.com/weftnet/weft/cmd/weft/internal/report/ps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
)

// ps implements `weft ps`.
func (p program) ps() *cobra.Command {
	c := &cobra.Command{
		Use: "ps", Short: "List containers with their addresses and ports", Args: argCount(0, 0),
		Long: `List the containers of docker ps with their networks, addresses and ports. That includes the ports
that weft publishes and the IPv6 addresses from a router's advertisements, which Docker does not
show. If the plugin does not answer, the list has only what Docker knows, and the exit code is 1.

Before Docker 29, a note on standard error names the containers that can lose their LAN addresses.`,
	}
	all := c.Flags().BoolP("all", "a", false, "also list stopped containers")
	asJSON := c.Flags().Bool("json", false, "print JSON")
	output := c.Flags().StringP("output", "o", "", "wide (all columns, as in a pipe) or json")
	find := p.socketsFlags(c, c.Flags())
	c.RunE = func(c *cobra.Command, _ []string) error {
		width := layout.Width(p.out)
		switch input.Keyword(*output) {
		case "":
		case "wide":
			width = 0
		case "json":
			*asJSON = true
		default:
			return usageErrorf("--output %s: unknown; choose from wide, json", *output)
		}
		plugins, incomplete := p.fetchNetworks(c.Context(), find)
		if errors.As(incomplete, new(usageError)) {
			return incomplete
		}
		client, err := p.dockerClient()
		if err != nil {
			return err
		}
		containers, err := client.Summaries(c.Context(), *all, nil)
		if errors.Is(err, engine.ErrNotPermitted) && !p.superuser {
			return errors.New("only root sees the containers; type sudo weft ps")
		}
		if err != nil {
			return err
		}
		addSLAACAddresses(c.Context(), client, containers, plugins.Networks, plugins.Endpoints)
		list := ps.Merge(containers, plugins.Endpoints)
		ps.AddErrors(list, containers, plugins.Findings())
		if *asJSON {
			err = p.printDocument(list, false)
		} else {
			err = ps.Print(p.dataOut(), list, width)
			p.notePins(c.Context(), client, plugins.Networks)
		}
		switch {
		case err != nil || incomplete == nil:
			return err
		case errors.Is(incomplete, errNeedsRoot):
			return errors.New("only root sees the ports that weft publishes; type sudo weft ps")
		}
		return fmt.Errorf("the list may lack ports that weft publishes: %w", incomplete)
	}
	return c
}

// notePins names the containers that can lose their LAN addresses. The note is only advice, so errors are left to
// `weft doctor`.
func (p program) notePins(ctx context.Context, client docker.Client, networks []status.Network) {
	mayNeedPins := func(n status.Network) bool { return isOnLAN(n) || n.Options["parent"] != "" }
	if !slices.ContainsFunc(networks, mayNeedPins) {
		return
	}
	e, err := client.QueryVersion(ctx)
	if err != nil || e.MajorVersion() >= 29 {
		return
	}
	if e, err = client.Query(ctx); err != nil {
		return
	}
	names, err := doctor.UnpinnedContainers(ctx, e, networks)
	if err != nil || len(names) == 0 {
		return
	}
	note := "note: before Docker 29, LAN addresses can change at a restart; to keep them, type: "
	_, _ = fmt.Fprintf(p.err, "%s%sweft address pin %s\n", note, p.sudo(), strings.Join(names, " "))
}

// fetchNetworks returns the networks, endpoints and pools of all plugins that serve, and the errors of the others.
func (p program) fetchNetworks(ctx context.Context, find func() ([]string, error)) (all hoststatus.Host, err error) {
	sockets, err := find()
	if err != nil {
		return all, err
	}
	var failures []error
	for _, s := range sockets {
		h, err := p.fetchRecoveredStatus(ctx, s)
		if err == nil && h.Phase != hoststatus.Serving {
			err = errors.New("the plugin does not serve; `weft status` says why")
		}
		failures = append(failures, err)
		all.Networks = append(all.Networks, h.Networks...)
		all.Endpoints = append(all.Endpoints, h.Endpoints...)
		all.Pools = append(all.Pools, h.Pools...)
	}
	return all, errors.Join(failures...)
}
