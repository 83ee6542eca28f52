package datapath

import (
	"errors"
	"net/netip"
	"time"
)

// ErrNotConnected means that a link is down, has no carrier or does not use ARP, so that a probe proves nothing.
var ErrNotConnected = errors.New("the link is not connected")

// Probe describes the check that no device on a LAN uses an address.
type Probe struct {
	Link string // a bridge, or the parent of macvlan or ipvlan networks
	Addr netip.Addr
	// Due is the probe's place in the queue: the deadline of the call that first needed it. The earliest goes first.
	Due time.Time
	// Known selects one frame and a short wait, for an address that returns to its container.
	Known bool
	// Part selects the frames of a split probe. It is ignored for a known address.
	Part ProbePart
	// Start describes the start that follows if the address is free.
	Start Start
	// OwnersOnly is for an address that is in use, as by a router or a running container: other devices' probes for it do
	// not count. Nor do the frames of the MAC addresses in Ignore.
	OwnersOnly bool
	Ignore     []MAC
	// Only, if set, is the one MAC address whose frames count. With Twice, it must answer one frame twice, because a
	// container of this host answers too.
	Only  MAC
	Twice bool
	// Leaseholder is the container's MAC address, if that has leased Addr. A router may answer ARP for its clients, so a
	// reply in that name counts only if the frame comes from there too.
	Leaseholder MAC
	// Background makes the probe wait for all containers that are starting.
	Background bool
	// LateReply, if set, is called for each reply that comes after the address was found free. The container's own frames
	// can be among them.
	LateReply func(from MAC)
}

// ProbePart selects frames of a whole probe.
type ProbePart int

// A split probe has its first frame before the container's start, and the rest after it.
const (
	WholeProbe ProbePart = iota
	FirstFrame
	RemainingFrames
)

// Start describes the frames that a container's start adds to its probe.
type Start struct {
	// EngineSilent means that the network's options turn the engine's announcements off.
	EngineSilent bool
	// Announce is the time of weft's first announcement.
	Announce AnnounceTime
}

// AnnounceTime says when a container's address is first announced.
type AnnounceTime int

// These are the values of AnnounceTime.
const (
	// AnnounceAtStart is for an address that neighbors have probably cached with another MAC address.
	AnnounceAtStart AnnounceTime = iota
	// AnnounceUnlessBusy announces at the start too, unless that would delay the probes of other containers.
	AnnounceUnlessBusy
	// AnnounceLater waits until no container is starting.
	AnnounceLater
)

// Announcement describes one gratuitous ARP or unsolicited neighbor advertisement for each address of a container on a
// LAN.
type Announcement struct {
	Link  string // a bridge, or the parent of macvlan or ipvlan networks
	Addrs []netip.Prefix
	MAC   MAC // the zero MAC means that of the link
	// Unchecked tells other hosts that no probe has found the addresses free, so that their copies do not give way.
	Unchecked bool
	// Urgent puts the announcement before all other frames. The rate limit must have been told of it in a [Start].
	Urgent bool
	// Macvlan, if set, is the container's interface, which must stay on the host during the call. Frames that are sent
	// through it also reach the other macvlans of the parent.
	Macvlan string
	// Obsolete, if set, reports whether the container has stopped, or a device has claimed its address, while the
	// announcement waited for its turn.
	Obsolete func() bool
}
