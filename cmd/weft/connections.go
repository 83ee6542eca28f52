package main

import (
	"context"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/internal/admin"
)

// recordedConnections requests the connections of all networks from the plugin, and adds the network and container
// names from Docker. words are what the command will look up.
func (p program) recordedConnections(ctx context.Context, find func() (string, error), req daemon.ConnectionsRequest, words ...string) ([]connections.Network, error) {
	var list []connections.Network
	if err := p.post(ctx, find, admin.PathConnections, req, &list); err != nil {
		return nil, err
	}
	var ids []string
	for _, n := range list {
		ids = append(ids, n.ID)
	}
	networks, containers, err := p.engineNames(ctx, needsNames(words, ids))
	if err != nil {
		return nil, err
	}
	for i := range list {
		list[i].SetNames(networks, containers)
	}
	return list, nil
}
