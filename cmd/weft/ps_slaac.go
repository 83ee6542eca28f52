package main

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/listing"
)

// addSLAACAddresses adds the addresses that LAN containers have derived from router advertisements to their endpoints.
// Neither Docker nor the plugin knows these. It skips a container that it cannot enter, which may just have ended.
func addSLAACAddresses(ctx context.Context, client docker.Client, containers []listing.Summary, networks []status.Network, endpoints []status.Endpoint) {
	onLAN := lanEndpoints(networks, endpoints)
	if len(onLAN) == 0 {
		return
	}
	e, err := client.QueryVersion(ctx)
	if err != nil {
		return
	}
	for _, c := range containers {
		for _, attachment := range c.Networks {
			endpoint := onLAN[attachment.Endpoint]
			if endpoint == nil {
				continue
			}
			addrs, err := readSLAACAddresses(ctx, e, c.ID, endpoint.Addrs[0].Addr())
			if err != nil {
				continue
			}
			for _, a := range addrs {
				endpoint.Addrs = append(endpoint.Addrs, netip.PrefixFrom(a, a.BitLen()))
			}
		}
	}
}

// lanEndpoints returns the endpoints that have an address on a parent or an existing bridge, by ID.
func lanEndpoints(networks []status.Network, endpoints []status.Endpoint) map[string]*status.Endpoint {
	isLAN := map[string]bool{}
	for _, n := range networks {
		isLAN[n.ID] = isOnLAN(n)
	}
	byID := map[string]*status.Endpoint{}
	for i, e := range endpoints {
		if isLAN[e.Network] && len(e.Addrs) > 0 {
			byID[e.ID] = &endpoints[i]
		}
	}
	return byID
}

func isOnLAN(n status.Network) bool {
	return n.Mode == record.ModeMacvlan || n.Mode == record.ModeIPvlan || n.Options["bridge"] != ""
}

func readSLAACAddresses(ctx context.Context, e *engine.Engine, container string, assigned netip.Addr) ([]netip.Addr, error) {
	pid, err := e.Process(ctx, container)
	if err != nil {
		return nil, err
	}
	ns, err := nettrace.Of(pid)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	return ns.SLAACAddresses(ctx, assigned)
}
