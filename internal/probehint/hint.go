// Package probehint carries what the IPAM knows about an address request to the driver, which probes the address.
package probehint

import "context"

// Hint describes an address request.
type Hint struct {
	PoolID   string
	DHCPLink string // the link on which the address was leased, or ""
	// Container is the container's name. It is "" if the engine has sent none, and for a swarm's task.
	Container string
	// LeaseConfirmed means that the DHCP server has just confirmed this client's previous address. It is never set for a
	// swarm's task.
	LeaseConfirmed bool
	// OwnDriver means that the request is certainly for a network of weft's driver, so that no container gets the
	// address without a call of CreateEndpoint.
	OwnDriver bool
}

type key struct{}

// NewContext returns a context that carries a hint.
func NewContext(ctx context.Context, h Hint) context.Context { return context.WithValue(ctx, key{}, h) }

// FromContext returns the hint of a context, or the zero Hint.
func FromContext(ctx context.Context) Hint {
	h, _ := ctx.Value(key{}).(Hint)
	return h
}
