package pin

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/slaac"
)

// fixedAddresses returns the addresses that Docker requests for an endpoint. They may be zero.
func fixedAddresses(e engine.Endpoint) []netip.Addr {
	return []netip.Addr{e.IPAMConfig.IPv4(), e.IPAMConfig.IPv6()}
}

// pinnableAddresses returns an endpoint's present addresses, except a placeholder. They may be zero.
func pinnableAddresses(e engine.Endpoint) []netip.Addr {
	if slaac.IsPlaceholder(e.IPv6) {
		return []netip.Addr{e.IPv4, {}}
	}
	return []netip.Addr{e.IPv4, e.IPv6}
}

// inspect returns containers by name or ID, and the arguments that name none.
func (p *Plan) inspect(ctx context.Context, names ...string) (list []engine.Container, missing []string, err error) {
	missing, err = p.options.Host.Docker.Inspect(ctx, engine.Containers, names, &list)
	slices.SortFunc(list, func(a, b engine.Container) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(list, func(a, b engine.Container) bool { return a.ID == b.ID }), missing, err
}

// listContainers returns all containers of the engine.
func (p *Plan) listContainers(ctx context.Context) ([]engine.Container, error) {
	if err := p.removeTrialContainers(ctx); err != nil {
		return nil, err
	}
	var ids []string
	for _, c := range p.options.Engine.Containers {
		ids = append(ids, c.ID)
	}
	list, _, err := p.inspect(ctx, ids...)
	return list, err
}
