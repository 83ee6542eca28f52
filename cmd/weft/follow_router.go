package main

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/doctor"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/hoststatus"
	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/input"
)

// followRouter implements `weft network follow-router`.
func (p program) followRouter(find func() (string, error)) *cobra.Command {
	return &cobra.Command{
		Use: "follow-router NETWORK on|off", Short: "Let containers start with the LAN's present router, or not", Args: argCount(2, 2),
		RunE: func(c *cobra.Command, words []string) error {
			on, ok := input.Bool(words[1])
			if !ok {
				return usageErrorf("%s: write on or off", words[1])
			}
			socket, n, err := p.findNetwork(c.Context(), find, words[0])
			if err != nil {
				return err
			}
			req := daemon.FollowRouterRequest{Network: n.ID, On: on}
			if err := admin.Post(c.Context(), socket, admin.PathFollowRouter, req, new(struct{})); err != nil {
				return err
			}
			gateway := "the gateway with which it was created"
			if on {
				gateway = "the LAN's present router"
			}
			_, err = fmt.Fprintf(p.out, "containers on %s start with %s\n", hoststatus.Title(n), gateway)
			return err
		},
	}
}

// findNewRouters lets a plugin look for new routers on its LANs.
func findNewRouters(ctx context.Context, x *doctor.Plugin) error {
	return x.FindNewRouters(func(network string, offered netip.Addr) (found driver.RouterReport, err error) {
		err = admin.Post(ctx, x.Socket, admin.PathCheckRouter, daemon.CheckRouterRequest{Network: network, Offered: offered}, &found)
		return found, err
	})
}
