package driver

import (
	"context"
	"maps"
	"slices"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/internal/request"
	"github.com/weftnet/weft/internal/plugin"
)

// Capabilities returns the response to plugin.PathNetworkCapabilities, for networks of this host or of the whole swarm.
// The response is needed before there is a Driver. ConnectivityScope equals Scope: otherwise the engine would resolve
// names on other nodes to addresses that cannot be reached from there, or not resolve the names of containers on other
// nodes.
func Capabilities(global bool) plugin.NetworkCapabilities {
	scope := wire.LocalScope
	if global {
		scope = wire.GlobalScope
	}
	return plugin.NetworkCapabilities{
		Scope: scope, ConnectivityScope: scope,
		GwAllocChecker: true,
	}
}

// Register makes m handle the calls of a network driver, except GetCapabilities.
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

// accept handles calls that need no work.
func accept[Req any](context.Context, Req) (plugin.Empty, error) { return plugin.Empty{}, nil }

func (d *Driver) modes() []string { return slices.Collect(maps.Keys(d.backends)) }

// endpointInfo handles EndpointOperInfo. The engine ignores the response, but the call is the only sign that the
// container joins or leaves a network of another driver.
func (d *Driver) endpointInfo(ctx context.Context, req wire.InfoRequest) (plugin.EndpointInfoResponse, error) {
	resp := plugin.EndpointInfoResponse{Value: map[string]any{}}
	if err := request.CheckIDs(req.NetworkID, req.EndpointID); err != nil {
		return resp, err
	}
	d.advancePhase(req.NetworkID, req.EndpointID)
	if err := d.kernel.FollowForeignPorts(ctx); err != nil { // The next reconciliation retries it.
		d.log.WithField("endpoint", req.EndpointID).WithError(err).Warn("could not limit a container behind an egress gateway on Docker's networks")
	}
	d.followDockerNetworks(ctx, req.NetworkID, req.EndpointID)
	d.moveOrClosePorts(ctx, req.NetworkID, req.EndpointID)
	return resp, nil
}
