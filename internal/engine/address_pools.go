package engine

import (
	"context"
	"net/netip"
)

// Pool is an entry of the engine's setting default-address-pools. Base is split into subnets of prefix length Size.
type Pool struct {
	Base netip.Prefix
	Size int
}

// Pools returns the engine's setting default-address-pools. It is empty unless the administrator has set it.
func (e *Engine) Pools(ctx context.Context) ([]Pool, error) {
	defer e.client.CloseIdleConnections()
	var info struct{ DefaultAddressPools []Pool }
	err := e.get(ctx, "/info", &info)
	return info.DefaultAddressPools, err
}

// AddressPools returns the ranges of [Engine.Pools].
func (e *Engine) AddressPools(ctx context.Context) (ranges []netip.Prefix, err error) {
	pools, err := e.Pools(ctx)
	for _, p := range pools {
		ranges = append(ranges, p.Base)
	}
	return ranges, err
}
