package datapath

import "net/netip"

// WatchedLink has the addresses of the running containers on a LAN.
type WatchedLink struct {
	Addrs []netip.Addr // A frame that claims one of them is reported.
	Asked []netip.Addr // A request for one of them is reported too.
}

// Claim is an ARP or neighbor discovery frame about a watched address. Anybody on the LAN can send one.
type Claim struct {
	Link string
	Addr netip.Addr
	// MAC says that it has Addr. It is zero if the frame only asks for Addr.
	MAC MAC
	// Host is set for an announcement of weft. It is the MAC address of the link that has sent it.
	Host MAC
	// Unchecked is that of the [Announcement].
	Unchecked bool
	// Reflected is set if this host has sent the frame.
	Reflected bool
}

// Mute keeps the frames of a container off its LAN.
type Mute struct {
	Name   string // the name that the container's link has, or had, on the host
	Parent string // the parent of its macvlan, or "" if the link is a port of a bridge
	MAC    MAC
}
