// Package ipamapi has the messages between weft and an address server: a service of the site that assigns subnets
// and addresses. docs/address-server.yaml is the contract, and says what each field means.
package ipamapi

import "net/netip"

// These are the names of the calls; Take allocates an address, and GiveBack releases it. Each call is a POST of a
// [Request] to the server's URL plus the name, and is safe to repeat.
const (
	Network        = "network"
	Take           = "take"
	Bind           = "bind"
	GiveBack       = "give-back"
	List           = "list"
	Wanted         = "wanted"
	ReleaseNetwork = "release-network"
)

// Request is the body of every call.
type Request struct {
	Host     string `json:"host"` // Host is the ID of the host, which never changes.
	HostName string `json:"hostName,omitempty"`
	// Network is the ID that the server returned for the call "network".
	Network string `json:"network,omitempty"`
	// Key is a random idempotency key, by which the server recognizes a repeated "network" or "take" call.
	Key string `json:"key,omitempty"`
	// Options are those of the network or the endpoint that begin with "server.", without that prefix.
	Options map[string]string `json:"options,omitempty"`

	// These fields select or create a network.
	Subnet       netip.Prefix `json:"subnet,omitzero"`
	PrefixLength int          `json:"prefixLength,omitempty"`
	NetworkName  string       `json:"networkName,omitempty"`
	IPv6         bool         `json:"ipv6,omitempty"`

	Address netip.Addr `json:"address,omitzero"`
	// These fields describe the user of an address. A "bind" call without an endpoint says that the address is spare.
	Endpoint string `json:"endpoint,omitempty"`
	MAC      string `json:"mac,omitempty"`
	Name     string `json:"name,omitempty"`
	// OVSBridge is the Open vSwitch bridge that has the endpoint's port, if any.
	OVSBridge string `json:"ovsBridge,omitempty"`
}

// Answer is the body of every response.
type Answer struct {
	Error string `json:"error,omitempty"`
	// Pending means that the server is asking the host that has the refused address.
	Pending bool `json:"pending,omitempty"`

	Network string       `json:"network,omitempty"`
	Subnet  netip.Prefix `json:"subnet,omitzero"`
	Gateway netip.Addr   `json:"gateway,omitzero"`
	MTU     int          `json:"mtu,omitempty"`
	Routes  []Route      `json:"routes,omitempty"`

	Address netip.Addr        `json:"address,omitzero"`
	MAC     string            `json:"mac,omitempty"`
	Labels  map[string]string `json:"labels,omitempty"` // Labels are set on the container's switch port.

	Addresses []netip.Addr `json:"addresses,omitempty"`
	Handover  bool         `json:"handover,omitempty"` // Handover means that the server has the call "wanted".
}

// Route is a route for the containers of a network.
type Route struct {
	Destination netip.Prefix `json:"destination"`
	NextHop     netip.Addr   `json:"nextHop"`
}
