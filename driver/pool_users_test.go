package driver

import (
	"net/netip"
	"testing"
)

func TestOnlyNetworksWithOwnIPAMArePoolUsers(t *testing.T) {
	for space, want := range map[string]int{"local": 1, "other": 0} {
		r := newRigWith(t, func(c *Config) { c.LocalSpace = space })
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
