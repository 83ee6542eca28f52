package driver

import (
	"context"
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/ipamapi"
)

// IPAM is the driver's view of weft's address management. A network may have another IPAM, so each method has a result
// for an unknown subnet. Networks on different LANs, or of different tenants, may have the same subnet: the argument
// scope tells them apart. See [allocation.Scope].
type IPAM interface {
	pools
	assignedAddresses
	dhcpClients
	addressServer
	swarmPools
}

// SetIPAM gives the driver its IPAM. Call it once, before [Driver.Recover]. The IPAM cannot be in [Config], because it
// is created with the driver as an argument.
func (d *Driver) SetIPAM(i IPAM) { d.ipam = i }

// pools describes the pools of networks.
type pools interface {
	// LocalSpace returns the address space by which CreateNetwork shows that a node's pool is from this IPAM.
	LocalSpace() string
	// TenantOfNewNetwork returns the tenant for which the engine has just requested a subnet, or "".
	TenantOfNewNetwork(ctx context.Context, addressSpace string, subnet netip.Prefix) (string, error)
	// CheckNewNetwork returns an error if the IPAM options of a new network do not mean what they seem to, or do not
	// suit its LAN.
	CheckNewNetwork(addressSpace, lan string, subnet netip.Prefix) error
	// Chosen reports whether the subnet and the gateway of a network were chosen automatically. ours is false if another
	// IPAM assigned them.
	Chosen(tenant string, pool netip.Prefix, gateway netip.Addr) (subnet, address, ours bool)
	// Source returns the range of a pool from which only this host assigns addresses, and the pool's address space. The
	// range is zero if another IPAM assigns them, or if other hosts share the pool.
	Source(tenant string, pool netip.Prefix) (alone netip.Prefix, space string)
	// KeepTime returns the IPAM option keep of a subnet, if it is set.
	KeepTime(scope string, subnet netip.Prefix) (time.Duration, bool)
	// SolePool returns the pool ID of a subnet, and PoolOfAddress that of a new endpoint's address. Both return "" unless
	// the ID is certain.
	SolePool(scope string, subnet netip.Prefix) string
	PoolOfAddress(scope string, subnet netip.Prefix, a netip.Addr) string
}

// assignedAddresses connects the addresses that the IPAM has assigned with their endpoints.
type assignedAddresses interface {
	// MACOf returns the MAC address that belongs to an address of a subnet, if any.
	MACOf(scope string, subnet netip.Prefix, a netip.Addr) ([6]byte, bool)
	// RequestedBy returns the name of the container for which the engine has just requested an address, or "" if the
	// engine did not say.
	RequestedBy(scope string, subnet netip.Prefix, a netip.Addr) string
	// NameOf returns the name of the container that has an address, or "".
	NameOf(scope string, subnet netip.Prefix, a netip.Addr) string
	// Assigned passes on which endpoint has an address, and its MAC address unless that is zero. It does not block.
	Assigned(scope string, subnet netip.Prefix, a netip.Addr, endpointID string, mac [6]byte)
	// Ownership returns the name of the other host that has come to own an assigned address, or "". unconfirmed means
	// that the owner is not known yet.
	Ownership(scope string, subnet netip.Prefix, a netip.Addr) (newOwner string, unconfirmed bool)
}

// dhcpClients leases the addresses of containers from the DHCP servers of LANs.
type dhcpClients interface {
	// SetDHCPClient passes on the MAC address that the user chose for an IP address, zero if none, and the options that
	// the DHCP server is to receive.
	SetDHCPClient(ctx context.Context, scope string, subnet netip.Prefix, a netip.Addr, mac [6]byte, dhcpOptions map[string]string) error
	// LeasePending reports whether an endpoint may have an address only after SetDHCPClient has succeeded.
	LeasePending(scope string, subnet netip.Prefix, a netip.Addr) bool
	// SetContainerName passes on the name of the container that has an address, for the DHCP server. It does not wait
	// for the server.
	SetContainerName(ctx context.Context, scope string, subnet netip.Prefix, a netip.Addr, name string) error
	// DHCPSettings returns the settings that a server sent with an address of a subnet.
	DHCPSettings(scope string, subnet netip.Prefix, a netip.Addr) (allocation.DHCPSettings, bool)
	// LeaseState describes the lease of an address.
	LeaseState(scope string, subnet netip.Prefix, a netip.Addr) allocation.LeaseState
}

// addressServer reaches the servers of --ipam-opt server=.
type addressServer interface {
	// Served reports whether an address server grants the addresses of a subnet. It does not block.
	Served(subnet netip.Prefix) bool
	// ServerGateway returns the gateway that the address server of a subnet names, or the zero Addr.
	ServerGateway(subnet netip.Prefix) netip.Addr
	// Bind tells the address server, if there is one, which endpoint has an address of a subnet, and returns the
	// server's labels. chosenMAC means that the user gave the MAC address.
	Bind(ctx context.Context, q ipamapi.Request, chosenMAC bool) (labels map[string]string, err error)
}

// swarmPools releases the pools of a swarm's networks that the engine has forgotten; see swarm_engine_restart.go.
type swarmPools interface {
	// ReleaseStalePool releases a pool and its addresses in place of the engine, unless another network may have the
	// pool.
	ReleaseStalePool(ctx context.Context, poolID string, auxiliary []netip.Addr) (reservations []string, released bool)
	// EndingReservations returns the reservations that ReleaseStalePool would return.
	EndingReservations(poolID string) []string
	// RestoreReservation adds one of those reservations to a pool, if that has its address.
	RestoreReservation(ctx context.Context, poolID, reservation string)
}
