package main

import (
	"context"
	"net/netip"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/doctor"
	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/progress"
)

// followRouter implements `weft network follow-router`.
func (p program) followRouter(find func() (string, error)) *cobra.Command {
	return p.toggleCommand(find, networkToggle{
		name:    "follow-router",
		short:   "Let containers start with the LAN's present router, or not",
		path:    admin.PathFollowRouter,
		request: func(id string, on bool) any { return daemon.FollowRouterRequest{Network: id, On: on} },
		whenOn:  "start with the LAN's present router",
		whenOff: "start with the gateway with which it was created",
	})
}

// findNewRouters lets a plugin look for new routers on its LANs.
func findNewRouters(ctx context.Context, x *doctor.Plugin) error {
	defer progress.Begin(ctx, "looking for new routers on the LANs").End()
	return x.FindNewRouters(func(network string, offered netip.Addr) (found driver.RouterReport, err error) {
		err = admin.Post(ctx, x.Socket, admin.PathCheckRouter, daemon.CheckRouterRequest{Network: network, Offered: offered}, &found)
		return found, err
	})
}
