package datapath

import "net/netip"

// A first IPv6 fragment without the port or type is dropped, as RFC 7112 allows.
//
// The set bindings repeats each container's own MAC and IP address, so that one lookup passes its ordinary frames.
// Without the element, the other rules reach the same verdict.
//
// weft rewrites the source address of a neighbor advertisement to its target, and checks that. nft 1.0.6 cannot write a
// rule about the target itself, and a host must be able to load its saved rules.
//
// DHCP replies are dropped by the client's port, because clients ignore the server's.

// The anti-spoofing sets of the table bridge weft, which checks frames from containers before their bridge sees
// them. A port is the host's end of a container's veth pair.
const (
	SetPorts      Set = "ports"       // Link is a port whose frames are checked
	SetSenders    Set = "senders"     // the port Link may use MAC as its source address
	SetSources    Set = "sources"     // the port Link may use the single address in Net as its source
	SetSourceNets Set = "source_nets" // the port Link may use any address of the subnet Net as its source
	// SetBindings (Link, MAC, Net) repeats a container's own MAC address and IP address from the sets above, so that
	// one lookup passes its ordinary frames.
	SetBindings Set = "bindings"
)

// Switched reports whether the set is in the table bridge weft rather than in inet weft.
func (s Set) Switched() bool {
	switch s {
	case SetPorts, SetSenders, SetSources, SetSourceNets, SetBindings, SetFrameRecorded, SetForeignPorts:
		return true
	default:
		return s.framePoliced()
	}
}

// family returns the family of the set's table, as nft writes it.
func (s Set) family() string {
	if s.Switched() {
		return "bridge"
	}
	return "inet"
}

// InterfaceAddrs holds the MAC address and the IP addresses of one interface.
type InterfaceAddrs struct {
	MAC          MAC
	Addr4, Addr6 netip.Addr // the zero Addr means no address of that family
}
