package cluster

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

// TestFormerID: advertisements under this host's previous ID create neither forwarding entries nor conflicts.
func TestFormerID(t *testing.T) {
	for _, former := range []string{"0", "z"} { // an equal timestamp goes to the higher ID
		c := newClock()
		table := tableAt("a", c)
		e := Endpoint{MAC: mac(1), Addrs: []netip.Addr{addr(1)}, Timestamp: 5}
		table.Set(advertise(0, 1, e))
		old := later(advertise(0, 1, e), 1)
		old.Host = former
		table.Heard(former, "host-0")
		merge(t, table, old, 0)
		if v := table.View(1); fmt.Sprint(v.VTEPs, v.Forwards, v.Conflicts) != fmt.Sprint([]netip.Addr(nil), map[datapath.MAC]netip.Addr{}, []string(nil)) {
			t.Errorf("former ID %s: %+v", former, v)
		}
		// The same on a third host.
		third := tableAt("m", c)
		third.Set(advertise(12, 1))
		third.Heard(former, "host-0")
		third.Heard("a", "host-0")
		merge(t, third, old, 0)
		merge(t, third, later(advertise(0, 1, e), 1), 0)
		if v := third.View(1); len(v.Conflicts) != 0 || v.Forwards[mac(1)] != vtep(0) {
			t.Errorf("former ID %s on a third host: %+v", former, v)
		}
	}
}
