package datapath

import (
	"fmt"
	"net/netip"
	"strings"
)

// Set names a set or map of the nftables tables. The rules in internal/kernel/nft use it.
type Set string

// The sets of the table inet weft, with the fields of Element that they use. A set whose key has an address exists once
// per family: the address selects the set.
const (
	SetBridges    Set = "bridges"     // Link: bridges whose containers are isolated from all other networks
	SetPass       Set = "pass"        // Link, Out: forwarding from Link to Out is allowed (ICC: the bridge twice)
	SetInternal   Set = "internal"    // Link: nothing is forwarded in or out
	SetOpen       Set = "open"        // Link, Net (0.0.0.0/0 or ::/0, for the family): reachable from outside without a published port
	SetRouted     Set = "routed"      // Link, Net (as SetOpen): accepts echo requests from outside
	SetExposed    Set = "exposed"     // Net (host), Proto, Port: a port reachable from outside without translation
	SetTrusted    Set = "trusted"     // Link, Net (host), Proto, Port: as SetExposed, but only for packets that arrive on Link
	SetMasquerade Set = "masquerade"  // Net: source subnet that is masqueraded
	SetSNAT       Set = "snat"        // Net, To: source subnet that is translated to a fixed address
	SetHairpin    Set = "hairpin"     // Net, Link: subnet and its bridge; translated packets from the subnet into it get the bridge's source address
	SetHairpinAs  Set = "hairpin_as"  // Link, Net (0.0.0.0/0), To: bridge and an IPv4 address of the host, which SetHairpin uses instead of the bridge's
	SetBeside     Set = "beside"      // Net, To: subnet of another network of the container with the address To, which would reply there directly; translated packets from it get the bridge's source address
	SetHome       Set = "home"        // Net, Link: subnet and its existing bridge; packets that leave through it keep their source address
	SetReply      Set = "reply"       // Link, Net (as SetOpen): packets into it from outside SetHome get the bridge's source address
	SetPublished  Set = "published"   // Net (host address, or 0.0.0.0/0, ::/0 for all), Proto, Port, To, ToPort; without ToPort for a range
	SetElsewhere  Set = "elsewhere"   // Net (0.0.0.0/0), Proto, Port, Slot, To, ToPort: a port that remote containers publish; each of its ElsewhereSlots maps to one of them
	SetProxied    Set = "proxied"     // Net (IPv6 host address, or ::/0 for all), Proto, Port: a port served by the proxy instead of translation; closed to internal networks
	SetAttached   Set = "attached"    // Link, Net (host): an endpoint on an existing bridge, or behind the host sub-interface
	SetSwitched   Set = "switched"    // Link: a bridge without host address or routing; its frames are not tracked, and none is for the host
	SetResolver   Set = "resolver"    // Link: a bridge on which the host answers nothing but DNS and ICMP
	SetTunnels    Set = "tunnels"     // Port: UDP port of tunnels; the host accepts packets to it only from members
	SetMembers    Set = "members"     // Net (host), Port: another host that shares a network, and the UDP port of its tunnels; their packets are not tracked
	SetEncrypted  Set = "encrypted"   // Port: UDP port of the tunnels of encrypted networks; allowed only through weft's WireGuard device or XFRM interface
	SetRelay      Set = "relay"       // Net (host), Port, To, ToPort: encrypted packets that another host sends to this UDP port of the host, and their destination
	SetRelayed    Set = "relayed"     // Net (host), To, Port: two hosts, and the UDP port at which one receives the other's relayed packets
	SetRelayAs    Set = "relayas"     // Net (host), To: such a host, and the address of this one that it sees
	SetDirect     Set = "direct"      // Net (host), Port, To: UDP port of a relay, and the host behind it, to which empty packets go directly
	SetDirectPort Set = "directport"  // Net (host), Port, ToPort: that host, the relay's port, and the UDP port to which they go
	SetPriority   Set = "priority"    // Net (host), ToPort: endpoint, and the priority of its packets (SO_PRIORITY in socket(7))
	SetOwn        Set = "own"         // Link: the host sub-interface
	SetNear       Set = "near"        // Net (host), To: address of the host, and an endpoint with a route back to it; the source address is kept
	SetConfined   Set = "confined"    // Link: bridge whose containers reach only what is allowed
	SetConfinedAt Set = "confined_at" // Link, Net (0.0.0.0/0 or ::/0, for the family), To: such a bridge, and the address of the host that answers its containers; see NamesPort
	SetReach      Set = "reach"       // Net, Link: subnet that containers on such a bridge reach directly, except addresses of the host
	SetReachHost  Set = "reach_host"  // Link, Net (host): the same for one address, also of the host
)

// The sets for bridges whose traffic leaves through one of their containers.
const (
	SetDiverted    Set = "diverted"     // Link: such a bridge
	SetDivertedNet Set = "diverted_net" // Net: its subnet
)

// SetRoutedNets has Net, Link: a subnet that spans hosts by routes, and its bridge. Its addresses reach all ports there.
const SetRoutedNets Set = "routed_nets"

// Element is one entry of a set of the nftables tables. Only the fields named at its Set are used.
// The others are zero, so that elements compare with ==.
type Element struct {
	Set   Set
	Link  string
	Out   string
	Net   netip.Prefix
	Proto Proto
	Port  uint16
	// More is the number of further consecutive ports after Port: a range in the sets
	// published, proxied, exposed and trusted. Ports that are published as a range keep their
	// numbers.
	More   uint16
	To     netip.Addr
	ToPort uint16
	Slot   uint16
	MAC    MAC
	Class  Class
	Deny   bool
}

// The ports at which the host serves containers on a bridge in SetConfined: one for their DNS queries, one for
// their other TCP connections.
const (
	NamesPort     = 4795 // UDP and TCP
	ForwarderPort = 4796 // TCP
)

// ElsewhereSlots is the number of elements for a port that remote containers publish. Each gets its share of new
// connections.
const ElsewhereSlots = 8

// Key returns the fields that identify the element in the kernel: in a map, all but the value.
func (e Element) Key() Element {
	switch e.Set {
	case SetPublished, SetSNAT, SetHairpinAs, SetElsewhere, SetRelay, SetRelayAs, SetDirect, SetConfinedAt:
		e.To, e.ToPort = netip.Addr{}, 0
	case SetDirectPort, SetPriority:
		e.ToPort = 0
	case SetMember, SetOutside, SetFramePort, SetFrameRemote, SetFrameStation:
		e.Class = 0
	case SetInto, SetOutOf, SetFrameInto, SetFrameOutOf:
		e.Deny = false
	default:
	}
	return e
}

func (e Element) String() string {
	var key []string
	if e.Class != 0 {
		key = append(key, e.Class.String())
	}
	if e.Link != "" {
		key = append(key, e.Link)
	}
	if e.Out != "" {
		key = append(key, e.Out)
	}
	if e.MAC != (MAC{}) {
		key = append(key, e.MAC.String())
	}
	if e.Net.IsValid() {
		key = append(key, e.Net.String())
	}
	switch {
	case e.Proto != 0:
		key = append(key, fmt.Sprintf("%s . %s", e.Proto, portRange(e.Port, e.More)))
	case e.Port != 0:
		key = append(key, fmt.Sprint(e.Port))
	}
	if e.Set == SetElsewhere {
		key = append(key, fmt.Sprint(e.Slot))
	}
	t := fmt.Sprintf("nft add element %s weft %s { %s", e.Set.family(), e.Set, strings.Join(key, " . "))
	if e.To.IsValid() {
		t += " : " + e.To.String()
		if e.ToPort != 0 {
			t += fmt.Sprintf(" . %d", e.ToPort)
		}
	} else if e.ToPort != 0 {
		t += fmt.Sprintf(" : %d", e.ToPort)
	}
	if e.Deny {
		t += " : drop"
	}
	return t + " }"
}
