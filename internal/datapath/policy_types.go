package datapath

import "fmt"

// The sets that enforce policies, with the fields of Element that they use. Each rule element concerns one
// container: it allows or denies traffic from or to a class.
//
// Release 7c6e892 keeps different subnets in sets named outside and frame_station. When a release replaces the
// tables, it keeps the elements of the sets that it knows. Reusing those names would put overlapping subnets into
// one set.
const (
	// Sets of the table inet weft, for packets that the host routes, sends or receives.
	SetPoliced Set = "policed"  // Link: a bridge whose network has a policy
	SetMember  Set = "member"   // Net (host), Class: a container's address, and its class
	SetOutside Set = "zone"     // Net, Link, Class: external addresses, and their class on a bridge's network
	SetInto    Set = "into"     // Class, Net (host), Proto, Port, Deny: who may reach a container's address; without Proto, at all ports
	SetOutOf   Set = "out_of"   // the same: whom it may reach
	SetShutIn  Set = "shut_in"  // Net (host): a container's address; only SetInto allows traffic to it
	SetShutOut Set = "shut_out" // Class, Net (host): a class that a container reaches only if SetOutOf allows it

	// Sets of the table bridge weft, for frames between the ports of a bridge.
	SetFramePort    Set = "frame_port"     // Link, Class: a container's port, and its class
	SetFrameRemote  Set = "frame_remote"   // Link, Net (host), Class: a tunnel, and a container's address behind it
	SetFrameStation Set = "frame_zone"     // Net, Link, Class: addresses of other devices, and their class for a container's port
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

// Class identifies peers that a network's policy treats alike: containers with the same groups, this host, or a set
// of external addresses. Class numbers are local to a network.
type Class uint16

// ClassHost stands for this host, on all networks.
const ClassHost Class = 1

// Bytes returns the class as the kernel stores it. The bytes are a palindrome: nft reads map values in the opposite
// byte order, and would otherwise save and restore a different class.
func (c Class) Bytes() []byte { return []byte{byte(c >> 8), byte(c), byte(c), byte(c >> 8)} }

// String returns the class as nft prints it.
func (c Class) String() string { return fmt.Sprintf("%x:%x", uint16(c), uint16(c<<8|c>>8)) }
