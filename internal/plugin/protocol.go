package plugin

import (
	"github.com/docker/go-plugins-helpers/network"
)

// PathActivate is sent by the engine only to unmanaged plugins; every Mux handles it.
const PathActivate = "/Plugin.Activate"

// These are the paths of a network driver's calls.
const (
	PathNetworkCapabilities = "/NetworkDriver.GetCapabilities"
	PathGwAllocCheck        = "/NetworkDriver.GwAllocCheck"
	PathAllocateNetwork     = "/NetworkDriver.AllocateNetwork"
	PathFreeNetwork         = "/NetworkDriver.FreeNetwork"
	PathCreateNetwork       = "/NetworkDriver.CreateNetwork"
	PathDeleteNetwork       = "/NetworkDriver.DeleteNetwork"
	PathCreateEndpoint      = "/NetworkDriver.CreateEndpoint"
	PathDeleteEndpoint      = "/NetworkDriver.DeleteEndpoint"
	PathEndpointOperInfo    = "/NetworkDriver.EndpointOperInfo"
	PathJoin                = "/NetworkDriver.Join"
	PathLeave               = "/NetworkDriver.Leave"
	PathProgramExternal     = "/NetworkDriver.ProgramExternalConnectivity"
	PathRevokeExternal      = "/NetworkDriver.RevokeExternalConnectivity"
	PathDiscoverNew         = "/NetworkDriver.DiscoverNew"
	PathDiscoverDelete      = "/NetworkDriver.DiscoverDelete"
)

// These are the paths of an IPAM driver's calls.
const (
	PathIpamCapabilities = "/IpamDriver.GetCapabilities"
	PathAddressSpaces    = "/IpamDriver.GetDefaultAddressSpaces"
	PathRequestPool      = "/IpamDriver.RequestPool"
	PathReleasePool      = "/IpamDriver.ReleasePool"
	PathRequestAddress   = "/IpamDriver.RequestAddress"
	PathReleaseAddress   = "/IpamDriver.ReleaseAddress"
)

// OptionRestored is in the Options of a CreateNetwork that weft makes itself, for a network that the engine has already.
const OptionRestored = "weft.restored"

// The engine uses these keys in Options.
const (
	// OptionGeneric holds the user's -o options, as strings by name.
	OptionGeneric    = "com.docker.network.generic"
	OptionEnableIPv4 = "com.docker.network.enable_ipv4" // Engines send OptionEnableIPv4 since 28.0; absent means true.
	OptionEnableIPv6 = "com.docker.network.enable_ipv6"
	OptionInternal   = "com.docker.network.internal"
	// ParsePortMap reads OptionPortMap; ContainerOptions drops OptionExposedPorts.
	OptionPortMap      = "com.docker.network.portmap"
	OptionExposedPorts = "com.docker.network.endpoint.exposedports"
	// OptionDNSServers has the servers of --dns, in CreateEndpoint on networks that are not internal.
	OptionDNSServers = "com.docker.network.endpoint.dnsservers"
	// OptionMACAddress is base64 in CreateEndpoint, which also has it in Interface.MacAddress.
	// It is text in RequestAddress.
	OptionMACAddress = "com.docker.network.endpoint.macaddress"
	// OptionEndpointName is the container's name, in RequestAddress since 29.0.
	OptionEndpointName = "com.docker.network.endpoint.name"
	// OptionIfName is the interface's name in the container, in CreateEndpoint.
	OptionIfName = "com.docker.network.endpoint.ifname"
	// OptionRequestAddressType with the value RequestAddressGateway marks a request for a
	// network's gateway.
	OptionRequestAddressType = "RequestAddressType"
	RequestAddressGateway    = "com.docker.network.gateway"
	// OptionChosen is set by weft itself. It marks an address that weft's IPAM chose earlier, not an address that a
	// user requested.
	OptionChosen = "weft.chosen"
)

// These are the kinds of StaticRoute in a JoinResponse.
const (
	RouteNextHop   = 0
	RouteConnected = 1
)

// DiscoverNode is the only DiscoveryType that reaches a remote driver.
const DiscoverNode = 1

// Empty is the response to calls without a result.
type Empty struct{}

// Activation is the response to PathActivate.
type Activation struct {
	Implements []string
}

// NetworkCapabilities is the response to PathNetworkCapabilities.
type NetworkCapabilities struct {
	network.CapabilitiesResponse
	// GwAllocChecker makes engines since 28.0 send PathGwAllocCheck.
	GwAllocChecker bool
}

// GwAllocCheckRequest has the Options of the coming CreateNetwork.
type GwAllocCheckRequest struct {
	Options map[string]any
}

// GwAllocCheckResponse names the IP families for which the engine need not reserve a gateway
// address.
type GwAllocCheckResponse struct {
	SkipIPv4, SkipIPv6 bool
}

// CreateEndpointRequest, JoinRequest and ProgramExternalRequest replace the types of docker/go-plugins-helpers, with
// Options that may have very many ports.
type (
	CreateEndpointRequest struct {
		NetworkID, EndpointID string
		Interface             *network.EndpointInterface
		Options               ContainerOptions
	}
	JoinRequest struct {
		NetworkID, EndpointID string
		SandboxKey            string
		Options               ContainerOptions
	}
	ProgramExternalRequest struct {
		NetworkID, EndpointID string
		Options               ContainerOptions
	}
)

// JoinResponse is network.JoinResponse with an optional InterfaceName. Without it, the engine moves
// no interface.
type JoinResponse struct {
	network.JoinResponse
	InterfaceName *InterfaceName `json:",omitempty"`
}

// InterfaceName is network.InterfaceName with the full name in the container. Engines before 29.8
// ignore that, and append the first free number to DstPrefix.
//
// Upstream: Docker 28.0.0, 29.7.2: daemon/libnetwork/drivers/remote/driver.go, Join; fixed by moby/moby#52866.
type InterfaceName struct {
	network.InterfaceName
	DstName string `json:",omitempty"`
}

// EndpointInfoResponse is the response to PathEndpointOperInfo. Its values may have any type.
type EndpointInfoResponse struct {
	Value map[string]any
}

// DiscoveryNotification is network.DiscoveryNotification with the data of
// DiscoverNode.
type DiscoveryNotification struct {
	DiscoveryType int
	DiscoveryData NodeDiscovery
}

// NodeDiscovery is one host of a swarm.
type NodeDiscovery struct {
	Address     string
	BindAddress string
	Self        bool
}
