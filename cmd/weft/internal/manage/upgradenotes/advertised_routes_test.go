package upgradenotes

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestNoteNamesClosedLANNetworkWithIPv6(t *testing.T) {
	var f Facts
	add := func(name string, hasIPv6 bool, egress record.Egress, options map[string]string) {
		f.Networks = append(f.Networks, engine.Network{ID: name, Name: name, EnableIPv6: hasIPv6, Options: options})
		f.Status.Networks = append(f.Status.Networks, status.Network{ID: name, Egress: egress})
	}
	onLAN := map[string]string{"parent": "eth0"}
	add("cameras", true, record.EgressNone, onLAN)
	add("open", true, record.EgressDriver, onLAN)
	add("ipv4", false, record.EgressNone, onLAN)
	add("bridge", true, record.EgressNone, nil)
	add("layer3", true, record.EgressNone, map[string]string{"parent": "eth0", "ipvlan_mode": "l3s"})
	notes := findClosedLANNetworksWithIPv6(f)
	if len(notes) != 1 || !strings.Contains(notes[0], "network cameras") || !strings.Contains(notes[0], "enable_ipv6") {
		t.Errorf("got %q", notes)
	}
}
