package ipam

import (
	"context"
	"net/netip"
)

// Driver is the IPAM's view of weft's network driver. A pool may serve a network of another driver, so each method has
// a result for an unknown subnet. A method with a tenant and a subnet covers that tenant's networks with exactly that
// subnet; the tenant "" stands for the networks without one.
type Driver interface {
	networks
	addressUses
	lanNetworks
	lateChanges
}

// networks describes the networks with a subnet.
type networks interface {
	// NetworksWith returns the IDs of the networks, in ascending order.
	NetworksWith(tenant string, subnet netip.Prefix) (ids []string)
	// Auxiliary returns the --aux-address values of the networks, and Gateways their gateways.
	Auxiliary(tenant string, subnet netip.Prefix) map[netip.Addr]bool
	Gateways(tenant string, subnet netip.Prefix) map[netip.Addr]bool
	// OnlyOverlays reports whether the subnet is on an overlay, and its addresses appear nowhere else. A host may then
	// assign from unconfirmed blocks, so the driver has to follow [IPAM.Ownership].
	OnlyOverlays(tenant string, subnet netip.Prefix) bool
}

// addressUses says who has the addresses of a subnet.
type addressUses interface {
	// Used returns a function that names the use of an address: an endpoint, a setting of the network, or "" for none. ok
	// is false if the uses are unknown. The text is for messages only.
	Used(tenant string, subnet netip.Prefix) (by func(netip.Addr) string, ok bool)
	// Holds reports whether an endpoint has an address, and the engine has not begun to delete that endpoint.
	Holds(ctx context.Context, tenant string, subnet netip.Prefix, a netip.Addr) bool
	// Lost returns the addresses of endpoints that have lost their link.
	Lost(tenant string, subnet netip.Prefix) map[netip.Addr]bool
	// Elsewhere returns a function that names the other host whose container has an address, or nil if no other host can
	// have one. The function is called for many addresses with a pool locked, so it must not wait.
	Elsewhere(tenant string, subnet netip.Prefix) func(netip.Addr) (host string, ok bool)
	// CheckFree probes the network's LAN, and returns an error that names the user of the address, if any.
	CheckFree(ctx context.Context, tenant string, subnet netip.Prefix, a netip.Addr) error
}

// lanNetworks describes the networks that are on a LAN.
type lanNetworks interface {
	// LinksWith returns the LAN interfaces of the networks, and "" for a network that is on no LAN.
	LinksWith(tenant string, subnet netip.Prefix) []string
	// LinkToLAN returns the present name of a network's link, or "" while it is missing. in is an address of its LAN.
	LinkToLAN(ctx context.Context, link string, in netip.Addr) string
	// PoolUsers counts the networks that are known to have the subnet from this IPAM, and whose driver checks
	// [IPAM.LeasePending] for each new endpoint.
	//
	// A swarm's networks do not count, because they can outlive their pools.
	PoolUsers(tenant string, subnet netip.Prefix) int
	// AcceptsPlaceholder reports whether the networks with an IPv6 subnet accept an address outside it for a container
	// without a DHCPv6 lease.
	AcceptsPlaceholder(subnet netip.Prefix) bool
}

// lateChanges receives what the IPAM learns after an endpoint was created.
type lateChanges interface {
	// SetLabels passes on the labels that an address server sent.
	SetLabels(ctx context.Context, subnet netip.Prefix, a netip.Addr, endpointID string, labels map[string]string) error
	// OwnershipChanged says that [IPAM.Ownership] may have other results. It must not block.
	OwnershipChanged()
}
