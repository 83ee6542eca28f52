package allocation

import "net/netip"

// LeaseState is what the driver needs to know of a lease to decide whether to probe its address or its router.
type LeaseState struct {
	// Leased is false for a static or fallback address.
	Leased bool
	// InDoubt means that no server has confirmed the lease when it was last requested, and Refused that one has said no.
	InDoubt, Refused bool
	// MAC is the address by which the server knows the client.
	MAC [6]byte
	// Router is the router of a lease that is not in doubt.
	Router netip.Addr
	// GatewayFromServer means that the network was created without --gateway.
	GatewayFromServer bool
}
