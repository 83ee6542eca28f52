package allocation

import "context"

// ProbeHint tells the driver, which probes an address, what the IPAM knows about its request.
type ProbeHint struct {
	PoolID   string
	DHCPLink string // the link on which the address was leased, or ""
	// Container is the container's name. It is "" if the engine has sent none, and for a swarm's task.
	Container string
	// LeaseConfirmed means that the DHCP server has just confirmed this client's previous address. It is never set for a
	// swarm's task.
	LeaseConfirmed bool
	// HeldAtShutdown means that the container's name had the address until the host or the plugin went down, and that the
	// plugin has only just started. It is never set for a lease or a swarm's task.
	HeldAtShutdown bool
	// Fixed means that the user has chosen the address, with --ip or a reservation. Such an address may come from another
	// host, or from a container of another driver.
	Fixed bool
	// OwnDriver means that the request is certainly for a network of weft's driver, so that no container gets the
	// address without a call of CreateEndpoint.
	OwnDriver bool
}

type probeHintKey struct{}

// WithProbeHint returns a context that carries a hint.
func WithProbeHint(ctx context.Context, h ProbeHint) context.Context {
	return context.WithValue(ctx, probeHintKey{}, h)
}

// ProbeHintFrom returns the hint of a context, or the zero ProbeHint.
func ProbeHintFrom(ctx context.Context) ProbeHint {
	h, _ := ctx.Value(probeHintKey{}).(ProbeHint)
	return h
}
