package engine

import (
	"context"
	"net/netip"
)

// AddressPools returns the ranges of the engine's setting default-address-pools.
func (e *Engine) AddressPools(ctx context.Context) ([]netip.Prefix, error) {
	defer e.client.CloseIdleConnections()
	var info struct{ DefaultAddressPools []struct{ Base netip.Prefix } }
	if err := e.get(ctx, "/info", &info); err != nil {
		return nil, err
	}
	var pools []netip.Prefix
	for _, p := range info.DefaultAddressPools {
		pools = append(pools, p.Base)
	}
	return pools, nil
}
