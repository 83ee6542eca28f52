package cluster

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// Peer is the status of another host.
type Peer struct {
	ID          string     `json:"id"`
	Name        string     `json:"name"`
	VTEP        netip.Addr `json:"vtep,omitzero"`
	Unheard     bool       `json:"unheard,omitempty"` // whether the host is known only through other hosts
	Unreachable time.Time  `json:"silent,omitzero"`   // when the host became unreachable; absent while it is reachable
	// Indirect is set if the host has stopped replying to packets, although other hosts or TCP streams show that it
	// runs. It is the time of the last direct reply.
	Indirect time.Time `json:"indirect,omitzero"`
	// NoUDPReply is set while no reply to gossip arrives over UDP. It is not set across NAT, where gossip uses TCP.
	NoUDPReply bool `json:"noUDPReply,omitempty"`
	// NAT is absent unless a router between the two hosts translates addresses.
	NAT    *NAT    `json:"nat,omitempty"`
	Tunnel *Tunnel `json:"tunnel,omitempty"` // heartbeat counts; absent while the host is unreachable or shares no network with this host
	// WireGuard is the WireGuard state of the peer, and IPsec its IPsec state. Each is absent unless the two hosts
	// share a network with that encryption.
	WireGuard *datapath.PeerState `json:"cipher,omitempty"`
	IPsec     *datapath.PeerState `json:"ipsec,omitempty"`
	// Relay is absent while encrypted packets go directly.
	Relay    *Detour  `json:"relay,omitempty"`
	Networks []uint32 `json:"networks"` // VNIs that both hosts have
}

// NAT holds the translated addresses of this host (Here) and of the other (There). An address is absent if that host
// is not behind NAT.
type NAT struct {
	Here  netip.Addr `json:"here,omitzero"`
	There netip.Addr `json:"there,omitzero"`
}

// Reach describes how control messages reach a running host.
type Reach struct {
	RoundTrip  time.Duration // the smoothed round-trip time; 0 if unknown
	Indirect   time.Time     // time of the last direct reply, if the host no longer replies; see Peer.Indirect
	NAT        *NAT
	NoUDPReply bool // see Peer.NoUDPReply
}

// Detour describes the relay of encrypted packets through a third host.
type Detour struct {
	By     string    `json:"by,omitempty"` // the name of the relay host; empty if no host relays
	Since  time.Time `json:"since,omitzero"`
	Reason string    `json:"reason"` // why there is no direct path
}

// Tunnel counts the heartbeats through the tunnels to and from another host.
type Tunnel struct {
	Sent     uint64 `json:"sent"`     // heartbeats sent to the other host
	Received uint64 `json:"received"` // heartbeats received from the other host
	Answered uint64 `json:"answered"` // received heartbeats that acknowledge a heartbeat of this host
	// MTU is the path MTU to the host, in bytes, if it is lower than that of this host's interface.
	MTU int `json:"mtu,omitempty"`
}

// TunnelProbe is the result of one probe through the tunnel to another host.
type TunnelProbe struct {
	// Sent is false if there is no result: the host is unreachable, or does not know of this host's network yet.
	Sent      bool
	Answered  bool
	RoundTrip time.Duration
	// Here, There and Port describe the tunnel's UDP packets on the underlay. Port is 0 for IPsec, and if this host is
	// known to send none.
	Here, There netip.Addr
	Port        uint16
	// Reason and Remedy are set if there was no reply.
	Reason, Remedy string
}

// Lost reports whether the probe got no reply.
func (p TunnelProbe) Lost() bool { return p.Sent && !p.Answered }

// Deafness is a transport failure: it says why this host cannot tell which hosts are reachable, and since when.
type Deafness struct {
	Since time.Time `json:"since,omitzero"` // when the transport failed; zero while it works
	Error string    `json:"error,omitempty"`
	// FullAt is etcd's revision while etcd refuses writes for lack of space, and otherwise 0.
	FullAt int64 `json:"fullAt,omitempty"`
}

// Conflict describes advertisements of two hosts that contradict each other.
type Conflict struct {
	// ID is the address that both hosts claim, or the ID of the other host.
	ID     string `json:"id,omitempty"`
	Reason string `json:"reason"`
	Remedy string `json:"remedy,omitempty"`
	// VNI identifies the network, because tenants may have the same addresses. Only the status sets it.
	VNI uint32 `json:"vni,omitempty"`
	// Policy is set if the two hosts apply different policies. They share the network all the same.
	Policy bool `json:"policy,omitempty"`
}

// String returns the conflict in one line.
func (c Conflict) String() string {
	if c.Remedy == "" {
		return c.Reason
	}
	return c.Reason + "; " + c.Remedy
}

// Warning is a warning: it says why a host cannot take part in the cluster, or can do so only partly.
type Warning struct {
	Peer   string    `json:"peer"`         // the peer as configured, or its address or ID
	ID     string    `json:"id,omitempty"` // the peer's host ID, if known
	Reason string    `json:"reason"`
	Remedy string    `json:"remedy,omitempty"`
	Since  time.Time `json:"since"`
	// Duplicate marks a warning about two hosts with the same ID.
	Duplicate bool `json:"twin,omitempty"`
	// Forgotten is set if the peer has forgotten this host, and keeps it out.
	Forgotten bool `json:"forgotten,omitempty"`
	// NoUnderlay is set if this host has no underlay, and so reaches no other host.
	NoUnderlay bool `json:"noUnderlay,omitempty"`
	// Member is the peer's name if it has been a member, and merely does not answer.
	Member string `json:"member,omitempty"`
	// Tunnel is set if containers' packets do not pass a tunnel to the peer. It is that tunnel's encryption, or "none".
	Tunnel string `json:"tunnel,omitempty"`
	// Seed marks a warning about a configured peer.
	Seed bool `json:"-"`
}

// MissingUnderlay returns the warning among warnings that this host has no underlay.
func MissingUnderlay(warnings []Warning) (Warning, bool) {
	for _, t := range warnings {
		if t.NoUnderlay {
			return t, true
		}
	}
	return Warning{}, false
}

// ForgottenRemedy is what to do on a host that others have forgotten.
const ForgottenRemedy = "first remove this host's containers whose services have moved to other hosts; then: weft cluster join --again"

// DuplicateRemedy is what to do if two hosts have one ID. The addresses that a host shares belong to its ID.
const DuplicateRemedy = "on the copy, remove the networks that were created with --overlay, space= or server=, " +
	"then weft cluster new-id, then weft set --restart"

// DuplicateIDWarning returns the warning about hosts with the same ID. Each of them supersedes the advertisements of
// the other.
func DuplicateIDWarning(id string, since time.Time, places []string) Warning {
	slices.Sort(places)
	return Warning{
		Peer: "hosts " + strings.Join(places, " and "), ID: id, Since: since.UTC(), Duplicate: true,
		Reason: fmt.Sprintf("they have one ID, %s, as one was copied from the other", id),
		Remedy: DuplicateRemedy,
	}
}
