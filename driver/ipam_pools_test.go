package driver

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/allocation"
)

func TestNetworksWithOneSubnetProbeByTheirOwnOptions(t *testing.T) {
	for _, c := range []struct{ name, second, want, afterRestart string }{
		{"same options", `"parent":"eth0"`, "eth0 10.1.0.2", "eth0 10.1.0.4"},
		{"no probe", `"parent":"eth0","probe":"false"`, "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			sole := "first"
			r := newRigWith(t, func(c *testConfig) {
				c.SolePool = func(string, netip.Prefix) string { return sole }
				c.PoolOfAddress = func(string, netip.Prefix, netip.Addr) string { return "second" }
			})
			r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0"}`))
			sole = ""
			r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", `{"mode":"macvlan",`+c.second+`}`))
			probesFor := func(address string) string {
				r.host.probes = nil
				ctx := allocation.WithProbeHint(t.Context(), allocation.ProbeHint{PoolID: "second"})
				if err := r.d.CheckFree(ctx, "", netip.MustParsePrefix("10.1.0.0/24"), netip.MustParseAddr(address)); err != nil {
					t.Fatal(err)
				}
				r.must("CreateEndpoint", createEndpoint(net2, ep1, address+"/24", ""))
				r.must("DeleteEndpoint", ids(net2, ep1))
				return strings.Join(r.host.probes, ", ")
			}
			if got := probesFor("10.1.0.2"); got != c.want {
				t.Errorf("probes %q, want %q", got, c.want)
			}
			r.restart()
			if got := probesFor("10.1.0.3"); strings.Count(got, "eth0") > 1 {
				t.Errorf("probes one link twice: %s", got)
			}
			if got := probesFor("10.1.0.4"); got != c.afterRestart {
				t.Errorf("after a restart: probes %q, want %q", got, c.afterRestart)
			}
		})
	}
}

func TestOnlyNetworksWithOwnIPAMArePoolUsers(t *testing.T) {
	for space, want := range map[string]int{"local": 1, "other": 0} {
		r := newRigWith(t, func(c *testConfig) { c.LocalSpace = space })
		r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0"}`))
		for restarts := range 2 {
			if got := r.d.PoolUsers("", netip.MustParsePrefix("10.1.0.0/24")); got != want {
				t.Errorf("space %s, %d restarts: %d networks, want %d", space, restarts, got, want)
			}
			r.restart()
		}
		r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
		r.empty()
	}
}
