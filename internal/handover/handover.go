// Package handover has what the plugin knows of a network and Docker does not. `weft network update` reads it before it
// removes a network, and gives it to the successor.
package handover

import (
	"maps"
	"net/netip"
	"slices"
)

// ExportRequest requests the [Export] of a network. The response is null if the plugin does not have the network.
type ExportRequest struct {
	Network string
	// Removing announces the removal. Without it, the request fails if the network could not be created again.
	Removing bool `json:",omitempty"`
	// Changed lists the options that get other values. A fault of their present values is no obstacle.
	Changed []string `json:",omitempty"`
	// VNI stands for an overlay that is removed already. The response has only the policy that other hosts have set.
	VNI uint32 `json:",omitempty"`
}

// Export describes an existing network. An option with the value "" is one to remove.
type Export struct {
	// Defaults has the options that the plugin chose, and might choose differently for the successor.
	Defaults map[string]string
	// Overrides has the policy and antispoof as options, if commands have changed them.
	Overrides map[string]string
	// UnsavedPorts has the open ports of `weft publish` that end when their container stops, by endpoint ID.
	UnsavedPorts map[string][]string
	State        State
}

// State is what no option can express. Journals store it.
type State struct {
	Predecessors []string       // the IDs that the network has had
	Policy       string         `json:",omitempty"` // the policy of `weft policy set`
	PolicySet    uint64         `json:",omitempty"` // its timestamp, by which hosts find the latest policy
	Unchecked    bool           `json:",omitempty"` // whether the network is older than anti-spoofing
	HostAddrs    []netip.Prefix `json:",omitempty"` // the addresses of `weft expose`
	Reservations []Reservation  `json:",omitempty"`
	// KeepsEngineEgress is set if an overlay must not switch to egress=driver by itself.
	KeepsEngineEgress bool `json:",omitempty"`
	// RequiresOwnDNS is set if a container behind the egress gateway needs --dns for a further network.
	RequiresOwnDNS bool `json:",omitempty"`
}

// Reservation is the result of `weft address reserve`.
type Reservation struct {
	Space, Name string
	Pool        netip.Prefix
	Address     netip.Addr
	MAC         string `json:",omitempty"`
}

// ImportRequest gives a network the state of its predecessors. It may be repeated.
type ImportRequest struct {
	Network string
	State   State
}

// CheckRequest asks whether the plugin would accept a network in place of an existing one, which may be of any driver.
type CheckRequest struct {
	Predecessor string // the ID of the network that would be removed first
	Bridge      string // its bridge, if that is Docker's
	// PredecessorOptions has its options in an update, and is nil in a move from another driver.
	PredecessorOptions map[string]string

	Options  map[string]string
	Internal bool
	Subnets  []Subnet
	OwnIPAM  bool   // whether the addresses would come from the plugin's IPAM
	Space    string // the IPAM option space, if that is the plugin's IPAM
	Docker   int    // the engine's major version
}

// Successor announces a network that the engine is about to create in place of one of the plugin's.
type Successor struct {
	Options map[string]string
	Subnets []netip.Prefix
}

// Subnet is a subnet of a network. Gateway is the zero value if it has none.
type Subnet struct {
	Pool    netip.Prefix
	Gateway netip.Addr `json:",omitzero"`
}

// Merge adds the state of a successor, which may have got only a part of s, and later commands.
func (s *State) Merge(later State) {
	s.Predecessors = slices.Compact(slices.Concat(s.Predecessors, later.Predecessors))
	if later.PolicySet != 0 {
		s.Policy, s.PolicySet = later.Policy, later.PolicySet
	}
	if len(later.HostAddrs) > 0 {
		s.HostAddrs = later.HostAddrs
	}
	for _, r := range later.Reservations {
		s.Reservations = slices.DeleteFunc(s.Reservations, r.replaces)
		s.Reservations = append(s.Reservations, r)
	}
}

func (r Reservation) replaces(old Reservation) bool {
	return r.Space == old.Space && r.Pool == old.Pool && (r.Name == old.Name || r.Address == old.Address)
}

// SetOptions changes the options of a network. The value "" removes one.
func SetOptions(options, changes map[string]string) {
	maps.Copy(options, changes)
	for key, value := range changes {
		if value == "" {
			delete(options, key)
		}
	}
}
