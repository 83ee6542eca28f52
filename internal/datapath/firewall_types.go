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
	SetBridges    Set = "bridges"    // Link is a bridge whose containers are isolated from all other networks
	SetPass       Set = "pass"       // forwarding from Link to Out is allowed; for ICC, both are the same bridge
	SetInternal   Set = "internal"   // nothing is forwarded to or from the bridge Link
	SetOpen       Set = "open"       // the bridge Link is reachable from outside without a published port; Net (0.0.0.0/0 or ::/0) is the family
	SetRouted     Set = "routed"     // the bridge Link accepts echo requests from outside; Net (0.0.0.0/0 or ::/0) is the family
	SetExposed    Set = "exposed"    // the port (Proto, Port) of the single address in Net is reachable from outside without translation
	SetTrusted    Set = "trusted"    // packets that arrive on Link reach the port (Proto, Port) of the single address in Net without translation
	SetMasquerade Set = "masquerade" // Net is a source subnet that is masqueraded
	SetSNAT       Set = "snat"       // the source subnet Net is translated to the fixed address To
	// SetHairpin (Net, Link) has subnets and their bridges. DNATed packets from a subnet back into its bridge get the
	// bridge's source address.
	SetHairpin Set = "hairpin"
	// SetHairpinAs (Link, Net 0.0.0.0/0, To) maps a bridge to an IPv4 address of the host, which hairpin NAT uses
	// instead of the bridge's.
	SetHairpinAs Set = "hairpin_as"
	// SetOtherSubnets (Net, To) has the subnets of other networks to which the container with the address To is attached.
	// The container would reply to those subnets directly, so DNATed packets from them get the bridge's source address.
	SetOtherSubnets Set = "beside"
	// SetNoDefaultRoute (Net) has the addresses of containers without a default route, and SetHasRoute (Net, To) the
	// subnets to which the container with the address To has a route. Other clients get the bridge's source address.
	SetNoDefaultRoute Set = "no_default_route"
	SetHasRoute       Set = "has_route"
	// SetHome (Net, Link) has subnets and their existing bridges. Packets that leave through their subnet's bridge keep
	// their source address.
	SetHome Set = "home"
	// SetReply (Link, Net as in SetOpen) has bridges on which packets from outside SetHome get the bridge's source
	// address.
	SetReply Set = "reply"
	// SetPublished (Net, Proto, Port, To, ToPort) maps published ports to containers. Net is a host address, or
	// 0.0.0.0/0 or ::/0 for all. A port range has no ToPort.
	SetPublished Set = "published"
	// SetRemotePorts (Net 0.0.0.0/0, Proto, Port, Slot, To, ToPort) has the ports that containers on other hosts publish.
	// Each of a port's RemotePortSlots slots maps to one of those containers.
	SetRemotePorts Set = "elsewhere"
	// SetProxied (Net, Proto, Port) has the ports that the userland proxy serves instead of DNAT; they are closed to
	// internal networks. Net is an IPv6 host address, or ::/0 for all.
	SetProxied Set = "proxied"

	SetAttached  Set = "attached"  // the address in Net is an endpoint on Link, which is an existing bridge or the host sub-interface
	SetSwitched  Set = "switched"  // Link is a bridge without host address or routing; its frames are not tracked, and none is for the host
	SetResolver  Set = "resolver"  // Link is a bridge on which the host serves only DNS and ICMP
	SetTunnels   Set = "tunnels"   // Port is the UDP port of tunnels; the host accepts packets to it only from hosts in SetMembers
	SetMembers   Set = "members"   // Net is another host that shares a network, and Port the UDP port of its tunnels; their packets are not tracked
	SetEncrypted Set = "encrypted" // Port is the UDP port of encrypted tunnels; it is open only through weft's WireGuard device or XFRM interface

	SetVPNMembers Set = "vpn_members" // Net and Port are as in SetMembers; tunnel packets to them leave only by a link in SetVPNLinks
	SetVPNLinks   Set = "vpn_links"   // Link belongs to a VPN between hosts, or is an underlay beside one

	// SetRelay (Net host, Port, To, ToPort) maps a sending host and a UDP port of this host to the destination to which
	// this host relays the encrypted packets.
	SetRelay Set = "relay"

	SetRelayed    Set = "relayed"    // Net and To are two hosts, and Port is the UDP port at which one receives the other's relayed packets
	SetRelayAs    Set = "relayas"    // Net is a host that uses this relay, and To is the relay's address as that host sees it
	SetDirect     Set = "direct"     // empty UDP packets for Port of the relay Net go directly to To, the host behind the relay
	SetDirectPort Set = "directport" // direct packets to Net, a host behind the relay's port Port, go to the UDP port ToPort
	SetPriority   Set = "priority"   // Net is an endpoint's address, and ToPort the priority of its packets (SO_PRIORITY in socket(7))
	SetOwn        Set = "own"        // Link is the host sub-interface
	SetNear       Set = "near"       // packets from the host's address Net to the endpoint To, which has a route back, keep their source address
	SetConfined   Set = "confined"   // Link is a bridge whose containers reach only the destinations of an egress allowlist

	// SetConfinedAt (Link, Net 0.0.0.0/0 or ::/0, To) maps a bridge in SetConfined to the host address at which weft
	// serves the bridge's containers; see NamesPort.
	SetConfinedAt Set = "confined_at"

	SetConfinedNet Set = "confined_net" // Net is the subnet of a bridge in SetConfined
	SetReach       Set = "reach"        // containers on Link, a bridge in SetConfined, reach the subnet Net directly, except addresses of the host
	SetReachHost   Set = "reach_host"   // containers on Link, a bridge in SetConfined, reach the single address in Net, even if it is the host's
)

// The sets for bridges whose traffic leaves through an egress gateway, which is one of their containers.
const (
	SetDiverted    Set = "diverted"     // Link is a bridge with an egress gateway
	SetDivertedNet Set = "diverted_net" // Net is the subnet of a bridge with an egress gateway
	// SetDivertedPorts (Link) has the bridge ports of the containers behind such a gateway. No rule consults it: the kernel
	// layer derives SetForeignPorts from it.
	SetDivertedPorts Set = "diverted_ports"
	// SetForeignPorts (Link) has the ports of the same containers on the bridges of other programs. It is in no State.
	SetForeignPorts Set = "foreign_ports"
)

// The sets for the further networks of containers behind an egress gateway. Through these, they reach only PrivateNets.
const (
	SetPrivateOnly   Set = "private_only"    // Net is an address of such a container, and Link the bridge of a further network
	SetPrivateOnlyAt Set = "private_only_at" // Net is such a container's IPv4 address on a further network that the host routes
)

// PrivateNets are the private address ranges (RFC 1918, RFC 4193), and that of carrier-grade NAT (RFC 6598).
var PrivateNets = []netip.Prefix{
	netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("172.16.0.0/12"),
	netip.MustParsePrefix("192.168.0.0/16"), netip.MustParsePrefix("fc00::/7"),
}

// SetLANSource (Link, Net, To) maps a host sub-interface and an endpoint behind it to the host's address in the
// endpoint's subnet. Containers on the host's bridges reach the endpoint from that address.
const SetLANSource Set = "lan_source"

// SetLANEndpoints (Net) has the IPv4 addresses of the macvlan endpoints behind host sub-interfaces.
const SetLANEndpoints Set = "lan_endpoints"

// SetLANParents (Link, Out) has the parent and the host sub-interface of each network with host access.
const SetLANParents Set = "lan_parents"

// SetPortsOnly (Link) has the host sub-interfaces that serve only published ports, because their network has no host
// access. No connection begins there.
const SetPortsOnly Set = "ports_only"

// SetPortsOnlyEndpoints (Net) has the addresses of the endpoints behind the host sub-interfaces in SetPortsOnly.
const SetPortsOnlyEndpoints Set = "ports_only_endpoints"

// SetHostFirewall (Link) has the bridges for which the host's own firewall decides about connections from outside.
const SetHostFirewall Set = "host_firewall"

// SetRoutedNets (Net, Link) has subnets that span hosts by routes, and their bridges. Addresses in such a subnet reach
// all ports of the containers on its bridge.
const SetRoutedNets Set = "routed_nets"

// SetRoutedSubnets (Net) has the subnets of SetRoutedNets, for the rules that older kernels need before routing.
const SetRoutedSubnets Set = "routed_subnets"

// SetDNS (Link, Net) has the bridges of networks with dns=true, and their gateway addresses. Queries that arrive on
// such a bridge for DNSPort of its gateway reach the socket at DNSListenPort.
const SetDNS Set = "dns"

const (
	// DNSPort is the port to which containers send DNS queries.
	DNSPort = 53
	// DNSListenPort is the port that the DNS servers of dns=true bind, so that another program can bind DNSPort on all
	// addresses. It is below 1024, so that no unprivileged user can impersonate a stopped plugin.
	DNSListenPort = 153
)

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
	NamesPort     = 4795 // the port for DNS queries, over UDP and TCP
	ForwarderPort = 4796 // the port for all other TCP connections
)

// RemotePortSlots is the number of map elements for a port that remote containers publish. Each element gets its share
// of new connections.
const RemotePortSlots = 8

// Key returns the fields that identify the element in the kernel: in a map, all but the value.
func (e Element) Key() Element {
	switch e.Set {
	case SetPublished, SetSNAT, SetHairpinAs, SetRemotePorts, SetRelay, SetRelayAs, SetDirect, SetConfinedAt, SetLANSource:
		e.To, e.ToPort = netip.Addr{}, 0
	case SetDirectPort, SetPriority:
		e.ToPort = 0
	case SetMember, SetMemberAlias, SetRoutedMember, SetFramePort, SetFrameRemote,
		SetOutside, SetOutsideLeaving, SetOutsideLAN, SetOutsideDefault, SetFrameZone, SetFrameZoneLeaving, SetFrameZoneLAN, SetFrameZoneDefault:
		e.Class = 0
	case SetInto, SetOutOf, SetFrameInto, SetFrameOutOf, SetPortRuleClients, SetPortRuleDefault, SetPortRuleHost:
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
	if e.Set == SetRemotePorts {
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
