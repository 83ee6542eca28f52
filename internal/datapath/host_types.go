package datapath

import (
	"errors"
	"net/netip"
	"time"
)

// ErrAbsent is wrapped by the errors about a link that does not exist.
var ErrAbsent = errors.New("does not exist")

// ErrPortTaken is wrapped by the errors about a host port that weft or another program holds.
var ErrPortTaken = errors.New("in use")

// ErrPortInUse is wrapped by the errors about a host port that a program other than weft holds.
var ErrPortInUse = errors.New("in use by another program")

// DefaultMTU is the MTU of Ethernet and of new links in the kernel, and of networks on a host without
// a default route.
const DefaultMTU = 1500

// HostSubInterfacePrefix starts the name of every host sub-interface (see Child.Stays), and of no other Child. So the name of
// a Child read from the kernel shows whether it stays on the host.
const HostSubInterfacePrefix = "wfs"

// BridgePrefix starts the default name of every bridge that weft creates, and the name of no tunnel.
const BridgePrefix = "wfb"

// LinkFacts has the properties of a host link that matter to networks.
type LinkFacts struct {
	Name, Kind string // Kind is "" for a network card
	Ours, Up   bool
	Other      bool // whether another instance of weft created the link
	MTU        int  // the MTU in bytes
	MAC        MAC
	VLAN       int    // the ID of a VLAN interface
	Master     string // the bridge or bond that the link is a port of
	Addrs      []netip.Prefix
	Tentative  int // how many of Addrs have not passed duplicate address detection
	// Strict is set if reverse path filtering is strict (rp_filter=1, RFC 3704).
	Strict bool
}

// Underlay is the link and the address that this host's tunnels use.
type Underlay struct {
	Addr netip.Addr
	Link string
	MTU  int          // the link's MTU in bytes
	Net  netip.Prefix // the address's subnet
	Dead bool         // the link has no carrier; set only if the user named the underlay
}

// MemberRoute is the route that tunnel packets to another host take.
type MemberRoute struct {
	Links   []string // the links of its next hops; none if there is no route
	Default bool     // whether it is a default route, or a VPN's replacement for one
	// Subnet is the subnet of the route's link that has the member, or the zero value if a router lies between.
	Subnet netip.Prefix
}

// Sub is a macvlan or ipvlan interface in any namespace. A container can change every property of its own interface
// except the kind, even the link group.
type Sub struct {
	Name  string // the interface's name on the host; "" in a container, where the engine chose the name
	MAC   MAC
	Addrs []netip.Addr
	Other bool // whether the link group belongs to another instance of weft
}

// Heartbeat describes the messages that hosts send each other through the tunnels themselves, to
// find out whether container traffic gets through.
type Heartbeat struct {
	Every time.Duration
	// Tunnels returns the link names of this instance's tunnels.
	Tunnels func() []string
	// Say returns the message for a tunnel, at most 1200 bytes, or nil for none. All hosts
	// behind the tunnel receive it.
	Say func(tunnel string) []byte
	// Hear receives a message from a tunnel. It may keep the bytes. The sender is not verified.
	Hear func(tunnel string, said []byte)
}

// TunnelPath is the path of one network's tunnel packets to another host.
type TunnelPath struct {
	From, To netip.Addr // the underlay addresses of the two tunnel endpoints (VTEPs)
	Port     uint16
	VNI      uint32
}

// Traffic has the counters of a link since its creation. In counts traffic that the host received on it.
type Traffic struct{ In, Out Count }

// Count counts the traffic in one direction. Drops is the number of dropped packets.
type Count struct{ Bytes, Packets, Drops uint64 }
