package datapath

import "net/netip"

// The anti-spoofing sets of the table bridge weft, which checks frames from containers before their bridge sees
// them. A port is the host's end of a container's veth pair.
const (
	SetPorts      Set = "ports"       // Link: a port whose frames are checked
	SetSenders    Set = "senders"     // Link, MAC: source MAC address that the port may use
	SetSources    Set = "sources"     // Link, Net (host): source address that it may use
	SetSourceNets Set = "source_nets" // Link, Net: subnet whose addresses it may use
)

// Switched reports whether the set is in the table bridge weft rather than in inet weft.
func (s Set) Switched() bool {
	switch s {
	case SetPorts, SetSenders, SetSources, SetSourceNets:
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

// Station has the addresses of one interface.
type Station struct {
	MAC          MAC
	Addr4, Addr6 netip.Addr // the zero Addr: none
}
