// Package probehint carries what the IPAM knows about an address request to the driver, which probes the address.
package probehint

import (
	"context"
	"net/netip"
)

// NextFree is the number of free addresses that are expected to be requested after one.
const NextFree = 32

// Hint describes an address request.
type Hint struct {
	PoolID   string
	DHCPLink string // the link on which the address was leased, or ""
	// Expected returns the addresses that further containers are likely to get, the likeliest first. The caller holds
	// no lock.
	Expected func() []netip.Addr
}

type key struct{}

// NewContext returns a context that carries a hint.
func NewContext(ctx context.Context, h Hint) context.Context { return context.WithValue(ctx, key{}, h) }

// FromContext returns the hint of a context, or the zero Hint.
func FromContext(ctx context.Context) Hint {
	h, _ := ctx.Value(key{}).(Hint)
	return h
}
