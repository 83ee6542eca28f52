package datapath

import (
	"fmt"
	"math"
)

// The sets that enforce policies, with the fields of Element that they use. Each rule element concerns one
// container: it allows or denies traffic from or to a class.
const (
	// Sets of the table inet weft, for packets that the host routes, sends or receives.
	SetPoliced Set = "policed"     // Link is a bridge whose network has a policy
	SetMember  Set = "member"      // Net is a container's address, and Class its policy class
	SetOutside Set = "zone_listed" // Net has external addresses, and Class is their policy class on the network of the bridge Link
	SetInto    Set = "into"        // Class may reach the container address Net at Proto and Port (all ports without Proto), or with Deny may not
	SetOutOf   Set = "out_of"      // the container address Net may reach Class; Proto, Port and Deny are as in SetInto
	SetShutIn  Set = "shut_in"     // Net is a container's address to which only SetInto allows traffic
	SetShutOut Set = "shut_out"    // the container address Net reaches Class only if SetOutOf allows it

	// SetOutsideLeaving has the subnets that a change removes from SetOutside, with their old classes, until it has ended.
	SetOutsideLeaving Set = "zone_leaving"
	// SetOutsideLAN and SetOutsideDefault have Link, Net (0.0.0.0/0 or ::/0, for the family) and Class: the class of the
	// external addresses that SetOutside lacks for the bridge. The first is for those in LANRanges, the second for all others.
	SetOutsideLAN     Set = "zone_lan"
	SetOutsideDefault Set = "zone_default"
	// SetRoutedMember has Link (the bridge of a routed network), Net (a container's address on another host) and Class.
	SetRoutedMember Set = "routed_member"

	// SetNoGatewayDNS (Net) has the addresses of the containers whose policy also decides about port 53 of the gateway.
	SetNoGatewayDNS Set = "no_gateway_dns"

	// These sets have the ports of a container that the policy of another of its networks names. Proto, Port and More are
	// the ports, and Deny is the verdict.
	SetPortRuleClients Set = "port_rule_clients" // for the clients in Net, at the container's address To
	SetPortRuleDefault Set = "port_rule_default" // for all other clients, at the container's address Net
	SetPortRuleHost    Set = "port_rule_host"    // for this host, at the container's address Net

	// Sets of the table bridge weft, for frames between the ports of a bridge.
	SetFramePort    Set = "frame_port"        // Link is a container's bridge port, and Class its policy class
	SetFrameRemote  Set = "frame_remote"      // Net is a container's address behind the tunnel Link, and Class its policy class
	SetFrameZone    Set = "frame_zone_listed" // Net has addresses of other devices, and Class is their policy class for the container's port Link
	SetFrameInto    Set = "frame_into"        // Class may reach the container at the bridge port Link; Proto, Port and Deny are as in SetInto
	SetFrameOutOf   Set = "frame_out_of"      // the container at the bridge port Link may reach Class; Proto, Port and Deny are as in SetInto
	SetFrameShutIn  Set = "frame_shut_in"     // Link is a container's bridge port to which only SetFrameInto allows traffic
	SetFrameShutOut Set = "frame_shut_out"    // the container at the bridge port Link reaches Class only if SetFrameOutOf allows it

	// These are the counterparts of SetOutsideLeaving, SetOutsideLAN and SetOutsideDefault for a container's port.
	SetFrameZoneLeaving Set = "frame_zone_leaving"
	SetFrameZoneLAN     Set = "frame_zone_lan"
	SetFrameZoneDefault Set = "frame_zone_default"
	// SetFrameTwins (Link) has the bridge ports, including the tunnel, of overlapping networks: their addresses are in
	// use on another bridge too.
	SetFrameTwins Set = "frame_twins"
)

// Policed reports whether the set belongs to policies.
func (s Set) Policed() bool {
	switch s {
	case SetPoliced, SetMember, SetMemberAlias, SetRoutedMember, SetInto, SetOutOf, SetShutIn, SetShutOut, SetNoGatewayDNS:
		return true
	default:
		return s.framePoliced() || BridgeZones.Has(s)
	}
}

// Policed reports whether the element belongs to a policy.
func (e Element) Policed() bool { return e.Set.Policed() }

// PortBlocks has the values of More that the elements of policy rules can have, from the most specific. Port is a multiple
// of More+1. Each size has a hash table of its own. An interval set would take any range, but the kernel's time to delete
// from one grows with its size, and a rule between all groups has an element for each pair.
var PortBlocks = []uint16{0, 0xf, 0xff, 0xfff, math.MaxUint16}

// InPortBlocks divides the ports of an element into the fewest PortBlocks.
func (e Element) InPortBlocks() (blocks []Element) {
	for next, last := int(e.Port), int(e.Port)+int(e.More); next <= last; next += int(e.More) + 1 {
		e.Port = uint16(next)
		for _, more := range PortBlocks {
			if e.Port&more == 0 && next+int(more) <= last {
				e.More = more
			}
		}
		blocks = append(blocks, e)
	}
	return blocks
}

// HasPortRules reports whether the set applies a policy to a container's address on another network.
func (s Set) HasPortRules() bool {
	return s == SetPortRuleClients || s == SetPortRuleDefault || s == SetPortRuleHost
}

func (s Set) framePoliced() bool {
	switch s {
	case SetFramePort, SetFrameRemote, SetFrameInto, SetFrameOutOf, SetFrameShutIn, SetFrameShutOut, SetFrameTwins:
		return true
	default:
		return PortZones.Has(s)
	}
}

// Class identifies peers that a network's policy treats alike: containers with the same groups, this host, or a set
// of external addresses. Class numbers are local to a network.
type Class uint16

// ClassHost stands for this host, on all networks.
const ClassHost Class = 1

// ClassUnadvertised stands for the addresses of a routed network that no host advertises, as servers. nft prints it as
// "root".
const ClassUnadvertised Class = 0xffff

// Bytes returns the class as the kernel stores it. The bytes are a palindrome: nft reads map values in the opposite
// byte order, and would otherwise save and restore a different class.
func (c Class) Bytes() []byte { return []byte{byte(c >> 8), byte(c), byte(c), byte(c >> 8)} }

// String returns the class as nft prints it.
func (c Class) String() string { return fmt.Sprintf("%x:%x", uint16(c), uint16(c<<8|c>>8)) }

// UnrecordedFlows is the reason under which the firewall counts, beside the frames that anti-spoofing has dropped, the
// requests of a bridge port beyond its limit of new flows.
const UnrecordedFlows = "flows"
