package driver

import (
	"context"
	"maps"
	"slices"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/request"
	"github.com/weftnet/weft/internal/plugin"
)

// Capabilities answers plugin.PathNetworkCapabilities, for networks of this host or of the whole
// swarm. It is needed before there is a Driver. ConnectivityScope equals Scope: otherwise the
// engine would resolve names on other nodes to addresses that cannot be reached from there, or not
// resolve the names of containers on other nodes.
func Capabilities(global bool) plugin.NetworkCapabilities {
	scope := wire.LocalScope
	if global {
		scope = wire.GlobalScope
	}
	return plugin.NetworkCapabilities{
		CapabilitiesResponse: wire.CapabilitiesResponse{Scope: scope, ConnectivityScope: scope},
		GwAllocChecker:       true,
	}
}

// Register makes m answer the calls of a network driver, except the one for its capabilities.
func (d *Driver) Register(m *plugin.Mux) {
	plugin.Handle(m, plugin.PathGwAllocCheck, d.gwAllocCheck)
	plugin.Handle(m, plugin.PathAllocateNetwork, d.allocateNetwork)
	plugin.Handle(m, plugin.PathFreeNetwork, d.freeNetwork)
	plugin.Handle(m, plugin.PathCreateNetwork, d.handleCreateNetwork)
	plugin.Handle(m, plugin.PathDeleteNetwork, d.handleDeleteNetwork)
	plugin.Handle(m, plugin.PathCreateEndpoint, d.handleCreateEndpoint)
	plugin.Handle(m, plugin.PathDeleteEndpoint, d.handleDeleteEndpoint)
	plugin.Handle(m, plugin.PathEndpointOperInfo, d.endpointInfo)
	plugin.Handle(m, plugin.PathJoin, d.handleJoin)
	plugin.Handle(m, plugin.PathLeave, d.handleLeave)
	plugin.Handle(m, plugin.PathProgramExternal, d.handleProgram)
	plugin.Handle(m, plugin.PathRevokeExternal, d.handleRevoke)
	plugin.Handle(m, plugin.PathDiscoverNew, d.discoverNew)
	plugin.Handle(m, plugin.PathDiscoverDelete, accept[plugin.DiscoveryNotification])
}

// accept answers calls that need no work.
func accept[Req any](context.Context, Req) (plugin.Empty, error) { return plugin.Empty{}, nil }

func (d *Driver) modes() []string { return slices.Collect(maps.Keys(d.backends)) }

// endpointInfo answers without any work: the engine asks once for every endpoint of a starting
// container, and ignores the answer.
func (d *Driver) endpointInfo(_ context.Context, req wire.InfoRequest) (plugin.EndpointInfoResponse, error) {
	return plugin.EndpointInfoResponse{Value: map[string]any{}}, request.CheckIDs(req.NetworkID, req.EndpointID)
}
