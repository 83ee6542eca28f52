package cluster

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// Peer is another host, for people.
type Peer struct {
	ID          string     `json:"id"`
	Name        string     `json:"name"`
	VTEP        netip.Addr `json:"vtep,omitzero"`
	Unheard     bool       `json:"unheard,omitempty"` // others told of it, and this host never heard it
	Unreachable time.Time  `json:"silent,omitzero"`   // since when; absent while it is heard
	// Indirect is since when no packet of it has answered this host, although other hosts
	// or streams show that it runs.
	Indirect time.Time `json:"indirect,omitzero"`
	// NAT is absent unless a router between the two hosts translates addresses.
	NAT    *NAT    `json:"nat,omitempty"`
	Tunnel *Tunnel `json:"tunnel,omitempty"` // absent while it is unreachable or no network is common
	// Cipher is absent while no network is common that WireGuard encrypts, and IPsec while IPsec encrypts none.
	Cipher *datapath.CipherState `json:"cipher,omitempty"`
	IPsec  *datapath.CipherState `json:"ipsec,omitempty"`
	// Relay is absent while encrypted packets go directly.
	Relay    *Detour  `json:"relay,omitempty"`
	Networks []uint32 `json:"networks"` // VNIs that both hosts have
}

// NAT is where two hosts are seen from the other side of their routers. Each address is absent if that host has none.
type NAT struct {
	Here  netip.Addr `json:"here,omitzero"`
	There netip.Addr `json:"there,omitzero"`
}

// Reach is how messages get to a host that runs.
type Reach struct {
	RoundTrip time.Duration // of a packet and its answer, or 0 if it is not known
	Indirect  time.Time     // see Peer
	NAT       *NAT
}

// Detour is the way of encrypted packets by a third host.
type Detour struct {
	By     string    `json:"by,omitempty"` // the name of that host; empty if none relays
	Since  time.Time `json:"since,omitzero"`
	Reason string    `json:"reason"` // why not directly
}

// Tunnel counts the heartbeats through the tunnels to and from another host.
type Tunnel struct {
	Sent     uint64 `json:"sent"`     // heartbeats
	Received uint64 `json:"received"` // its heartbeats
	Answered uint64 `json:"answered"` // of them those that say that ours arrive there
	// MTU is the size of the largest packet that arrives there, in bytes, if the MTU of this host's interface is higher.
	MTU int `json:"mtu,omitempty"`
}

// Deafness is why this host cannot tell which hosts are reachable, and since when.
type Deafness struct {
	Since time.Time `json:"since,omitzero"` // zero: it is known
	Error string    `json:"error,omitempty"`
}

// Conflict is what two hosts advertise, and cannot both be right.
type Conflict struct {
	// ID is the address that both claim, or the ID of the other host.
	ID     string `json:"id,omitempty"`
	Reason string `json:"reason"`
	Remedy string `json:"remedy,omitempty"`
}

// String returns the conflict in one line.
func (c Conflict) String() string {
	if c.Remedy == "" {
		return c.Reason
	}
	return c.Reason + "; " + c.Remedy
}

// Trouble is why another host cannot take part in the cluster, or only partly.
type Trouble struct {
	Peer   string    `json:"peer"`         // as the settings name it, or its address or ID
	ID     string    `json:"id,omitempty"` // of the host, if it is known
	Reason string    `json:"reason"`
	Remedy string    `json:"remedy,omitempty"`
	Since  time.Time `json:"since"`
	// Duplicate marks a trouble of two hosts with one ID.
	Duplicate bool `json:"twin,omitempty"`
	// Seed marks a trouble of a configured peer.
	Seed bool `json:"-"`
}

// DuplicateTrouble returns the trouble of hosts with one ID: each supersedes the
// advertisements of the other.
func DuplicateTrouble(id string, since time.Time, places []string) Trouble {
	slices.Sort(places)
	return Trouble{
		Peer: "hosts " + strings.Join(places, " and "), ID: id, Since: since.UTC(), Duplicate: true,
		Reason: fmt.Sprintf("they have one ID, %s, as one was copied from the other", id),
		Remedy: "on one of them: remove its networks with space=, then weft cluster new-id, then disable and enable the plugin",
	}
}
