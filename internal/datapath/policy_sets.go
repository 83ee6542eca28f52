package datapath

import "fmt"

// The sets by which policies are kept, with the fields of Element that they use. Each element of rules is about
// one container: what may come into it, or out of it, from or to a class.
//
// Release 7c6e892 has other subnets in sets named outside and frame_station. Both releases keep what they find in sets that
// they know when they replace the tables, so the same names would put overlapping subnets into one set.
const (
	// Those of the table inet weft, for packets that the host routes, sends or receives.
	SetPoliced Set = "policed"  // Link: a bridge whose network has a policy
	SetMember  Set = "member"   // Net (host), Class: a container's address, and its class
	SetOutside Set = "zone"     // Net, Link, Class: addresses elsewhere, and their class on a bridge's network
	SetInto    Set = "into"     // Class, Net (host), Proto, Port, Deny: who may reach a container's address; without Proto, at all ports
	SetOutOf   Set = "out_of"   // the same: whom it may reach
	SetShutIn  Set = "shut_in"  // Net (host): a container's address, which nobody reaches but as SetInto says
	SetShutOut Set = "shut_out" // Class, Net (host): whom a container reaches only as SetOutOf says

	// Those of the table bridge weft, for frames between the ports of a bridge.
	SetFramePort    Set = "frame_port"     // Link, Class: a container's port, and its class
	SetFrameRemote  Set = "frame_remote"   // Link, Net (host), Class: a tunnel, and a container's address behind it
	SetFrameStation Set = "frame_zone"     // Net, Link, Class: addresses of other stations, and their class for a container's port
	SetFrameInto    Set = "frame_into"     // Class, Link, Proto, Port, Deny: as SetInto, for a container's port
	SetFrameOutOf   Set = "frame_out_of"   // the same: whom it may reach
	SetFrameShutIn  Set = "frame_shut_in"  // Link: as SetShutIn, for a container's port
	SetFrameShutOut Set = "frame_shut_out" // Class, Link: as SetShutOut
)

// Policed reports whether the set belongs to policies.
func (s Set) Policed() bool {
	switch s {
	case SetPoliced, SetMember, SetOutside, SetInto, SetOutOf, SetShutIn, SetShutOut:
		return true
	default:
		return s.framePoliced()
	}
}

// Policed reports whether the element belongs to a policy.
func (e Element) Policed() bool { return e.Set.Policed() }

func (s Set) framePoliced() bool {
	switch s {
	case SetFramePort, SetFrameRemote, SetFrameStation, SetFrameInto, SetFrameOutOf, SetFrameShutIn, SetFrameShutOut:
		return true
	default:
		return false
	}
}

// Class stands for those that the policy of a network treats alike: containers with the same groups, this host, or
// some addresses elsewhere. Another network may use the same number for others.
type Class uint16

// ClassHost stands for this host, on all networks.
const ClassHost Class = 1

// Bytes returns the class as the kernel has it. It is the same in both directions: nft reads what a map leads to in
// the other one, and would save and load another class.
func (c Class) Bytes() []byte { return []byte{byte(c >> 8), byte(c), byte(c), byte(c >> 8)} }

// String returns the class as nft prints it.
func (c Class) String() string { return fmt.Sprintf("%x:%x", uint16(c), uint16(c<<8|c>>8)) }
