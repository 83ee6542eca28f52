package publish

import "net/netip"

// Request is the request of `weft publish` and `weft unpublish`.
type Request struct {
	Container string   // its name
	Endpoints []Place  `json:",omitempty"` // all that the engine lists for it; none if it does not run
	Ports     []string // as typed
}

// Place is an endpoint of a container.
type Place struct {
	Network, Endpoint string // IDs
	// Named is set if the engine sends the container's name with each request for an address on this network.
	Named bool `json:",omitempty"`
}

// Answer is the plugin's answer to a [Request].
type Answer struct {
	// Ports are the mappings that were added or removed. For gateway mode routed, they are the container's address
	// and port.
	Ports []string
	// Remembered is set if the ports come back when a container with the name starts.
	Remembered bool `json:",omitempty"`
	// Given has the arguments of `weft unpublish` that stay open, because -p published them too.
	Given []string `json:",omitempty"`
	// Renamed has the addresses of containers that had the name earlier, and keep unpublished ports open.
	Renamed []string `json:",omitempty"`
	// Routes are those that the container needs for its replies. The command adds them.
	Routes []Route `json:",omitempty"`
}

// Route is a connected route in a container, through the interface that has the address From.
type Route struct{ From, To netip.Addr }
