package datapath

import (
	"fmt"
	"maps"
	"slices"
)

// OVS starts the name of an existing Bridge that is Open vSwitch's; no link's name has a colon. Alone, it is the Master
// of a Veth that an OVSPort puts into its bridge.
const OVS = "ovs:"

// OVSPort makes the host's end of a veth pair a port in a bridge of Open vSwitch.
type OVSPort struct {
	Name, Bridge string
	Tag          int               // the VLAN of untagged frames; 0 leaves it to the switch's controller
	Trunks       []int             // the VLANs of tagged frames, sorted
	IDs          map[string]string // the interface's external_ids; other programs may add their own
	Shaped       bool              // the link has a Shaper's queue, which Open vSwitch must not reset
	Marked       bool              // the link has a Marker; not compared
}

func (p OVSPort) String() string {
	t := fmt.Sprintf("ovs-vsctl add-port %s %s", p.Bridge, p.Name)
	if p.Tag != 0 {
		t += fmt.Sprintf(" tag=%d", p.Tag)
	}
	if len(p.Trunks) > 0 {
		t += fmt.Sprintf(" trunks=%v", p.Trunks)
	}
	if p.Shaped {
		t += " qos=linux-noop"
	}
	for _, key := range slices.Sorted(maps.Keys(p.IDs)) {
		t += fmt.Sprintf(" %s=%q", key, p.IDs[key])
	}
	return t
}
