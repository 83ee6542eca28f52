package request

import (
	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/internal/plugin"
)

// JoinAnswer returns the answer to Join.
func JoinAnswer(at mode.Attachment) plugin.JoinResponse {
	var resp plugin.JoinResponse
	if at.Link != "" {
		resp.InterfaceName = &plugin.InterfaceName{InterfaceName: wire.InterfaceName{SrcName: at.Link, DstPrefix: at.Prefix}, DstName: at.Name}
	}
	for _, g := range at.Gateways {
		if g.Is4() {
			resp.Gateway = g.String()
		} else {
			resp.GatewayIPv6 = g.String()
		}
	}
	for _, r := range at.Routes {
		route := &wire.StaticRoute{Destination: r.Destination.String(), RouteType: plugin.RouteConnected}
		if r.NextHop.IsValid() {
			route.RouteType, route.NextHop = plugin.RouteNextHop, r.NextHop.String()
		}
		resp.StaticRoutes = append(resp.StaticRoutes, route)
	}
	resp.DisableGatewayService = at.NoGateway
	return resp
}
