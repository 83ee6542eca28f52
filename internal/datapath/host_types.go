package datapath

import (
	"errors"
	"net/netip"
	"time"
)

// ErrAbsent is wrapped if a link does not exist.
var ErrAbsent = errors.New("does not exist")

// DefaultMTU is the MTU of Ethernet and of new links in the kernel, and of networks on a host without
// a default route.
const DefaultMTU = 1500

// StaysPrefix starts the name of every host sub-interface (see Child.Stays), and of no other Child. So the name of
// a Child read from the kernel shows whether it stays on the host.
const StaysPrefix = "wfs"

// LinkFacts has the properties of a host link that matter to networks.
type LinkFacts struct {
	Name, Kind string // Kind is "" for a network card
	Ours, Up   bool
	Other      bool // whether another instance of weft created it
	MTU        int  // bytes
	MAC        MAC
	Master     string // the bridge or bond of which it is a port
	Addrs      []netip.Prefix
	// Strict is set if reverse path filtering is strict (rp_filter=1, RFC 3704).
	Strict bool
}

// Underlay is the link and the address that this host's tunnels use.
type Underlay struct {
	Addr netip.Addr
	Link string
	MTU  int          // of the link, in bytes
	Net  netip.Prefix // the address's subnet
	Dead bool         // the link has no carrier; set only if the user named the underlay
}

// Sub is a macvlan or ipvlan interface in any namespace. A container can change everything about
// its own except the kind, including the link group.
type Sub struct {
	Name  string // on the host; "" in a container, where the engine chose the name
	MAC   MAC
	Addrs []netip.Addr
	Other bool // whether its group is another instance's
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
	From, To netip.Addr // VTEPs
	Port     uint16
	VNI      uint32
}

// Traffic has the counters of a link since its creation. In counts traffic that the host received on it.
type Traffic struct{ In, Out Count }

// Count counts the traffic in one direction. Drops are packets.
type Count struct{ Bytes, Packets, Drops uint64 }
