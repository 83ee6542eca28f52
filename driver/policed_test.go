package driver

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/store"
)

// TestAdmitsWithoutRecords: the proxy goes on to serve the clients of a container whose record is lost, unless a policy
// protects it. Nobody knows its rules any more.
func TestAdmitsWithoutRecords(t *testing.T) {
	client := netip.MustParseAddr("2a00::8")
	for policy, want := range map[string]bool{"open": true, "closed": false} {
		for what, lose := range map[string]func(*rig){
			"all records":         (*rig).lose,
			"those of networks":   func(r *rig) { r.loseOf(map[string]**store.Bolt{"weft.db": &r.nets}) },
			"those of containers": func(r *rig) { r.loseOf(map[string]**store.Bolt{"run.db": &r.eps}) },
		} {
			t.Run(policy+", "+what, func(t *testing.T) {
				r := newRig(t)
				r.must("CreateNetwork", createDual(`{"policy":"`+policy+`"}`))
				r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
				r.must("Join", joinBody(net1, ep1))
				r.kernel.moveIn(veth1)
				r.must("ProgramExternalConnectivity", program(net1, ep1, binding(6, 80, "", 8080, 8080)))
				lose(r)
				if got := r.d.Admits(client, datapath.TCP, netip.MustParseAddrPort("10.1.0.2:80")); got != want {
					t.Errorf("the client is admitted: %t, want %t", got, want)
				}
				if r.d.Admits(client, datapath.TCP, netip.MustParseAddrPort("10.1.0.9:80")) {
					t.Error("the client is admitted to an address to which no port leads")
				}
			})
		}
	}
}
