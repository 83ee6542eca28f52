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

// StaysPrefix starts the name of every Child that stays, and of no other. So a Child read from the
// kernel shows which kind it is.
const StaysPrefix = "wfs"

// LinkFacts describes a link of the host, as far as networks need it.
type LinkFacts struct {
	Name, Kind string // Kind is "" for a network card
	Ours, Up   bool
	Other      bool // whether another instance of weft created it
	MTU        int  // bytes
	MAC        MAC
	Master     string // the bridge or bond of which it is a port
	Addrs      []netip.Prefix
	// Strict is set if the kernel drops IPv4 packets that arrive on another link than the one
	// that leads back to their source (rp_filter=1, RFC 3704).
	Strict bool
}

// Underlay is the link and the address that this host's tunnels use.
type Underlay struct {
	Addr netip.Addr
	Link string
	MTU  int          // bytes, that of the link
	Net  netip.Prefix // the address's subnet
	Dead bool         // the link has no carrier; only looked at if the underlay is named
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

// TunnelPath is the way of one network's tunnel packets to another host.
type TunnelPath struct {
	From, To netip.Addr // VTEPs
	Port     uint16
	VNI      uint32
}

// Traffic has the counters of a link since its creation. In is what the host received from it.
type Traffic struct{ In, Out Count }

// Count counts the traffic in one direction. Drops are packets.
type Count struct{ Bytes, Packets, Drops uint64 }
