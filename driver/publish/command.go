package publish

import "net/netip"

// Request is the request of `weft publish` and `weft unpublish`.
type Request struct {
	Container string   // the container's name
	Endpoints []Place  `json:",omitempty"` // all endpoints that the engine lists for the container; none if it does not run
	Ports     []string // the port arguments, as the user typed them
	// AutomaticPools has the ranges in which another IPAM than weft's may have chosen a subnet, besides Docker's built-in pools.
	AutomaticPools []netip.Prefix `json:",omitempty"`
}

// Place is an endpoint of a container.
type Place struct {
	Network, Endpoint string // the network ID and the endpoint ID
	// Named is set if the engine sends the container's name with each request for an address on this network.
	Named bool `json:",omitempty"`
}

// Answer is the plugin's response to a [Request].
type Answer struct {
	// Ports are the mappings that were added or removed. For gateway mode routed, they are the container's address
	// and port.
	Ports []string
	// SavedPorts is set if the ports are saved: they are published again when a container with the same name starts.
	SavedPorts bool `json:"Remembered,omitempty"`
	// NeedsSubnet is the network's subnet, unless the user is known to have set it. The ports then end with the network.
	NeedsSubnet netip.Prefix `json:",omitzero"`
	// Missing lists the addresses at which the container has ports, and which the host does not have.
	Missing []netip.Addr `json:",omitempty"`
	// Given lists the arguments of `weft unpublish` whose ports stay open, because -p published these ports too.
	Given []string `json:",omitempty"`
	// Renamed lists the addresses of containers that had the requested name earlier, and on which the unpublished ports
	// are still open.
	Renamed []string `json:",omitempty"`
	// LacksRoute is set if the container cannot answer other machines before its next start.
	LacksRoute bool `json:",omitempty"`
	// Routes are the routes that the container needs for its replies. The command adds them.
	Routes []Route `json:",omitempty"`
}

// Route is a connected route in a container, through the interface that has the address From.
type Route struct{ From, To netip.Addr }
