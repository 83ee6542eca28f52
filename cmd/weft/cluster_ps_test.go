package main

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/weftnet/weft/driver/policy/matrix"
)

func TestClusterPSListsContainersOfAllHostsByName(t *testing.T) {
	at := func(addr string) []netip.Addr { return []netip.Addr{netip.MustParseAddr(addr)} }
	rows, unnamed := clusterRows(onlyOverlays([]matrix.Network{
		{Name: "bridge", Members: []matrix.Member{{Endpoint: "e0", Addrs: at("10.0.0.2")}}},
		{Name: "blue", VNI: 9, Members: []matrix.Member{
			{Endpoint: "e1", Names: []string{"web"}, Addrs: at("10.1.0.2")},
			{Host: "two\n\x1b[2J", Names: []string{"db", "alias"}, Addrs: at("fd00::3%\n")},
			{Host: "three", Unreachable: true, Addrs: at("10.1.0.4")},
			{Host: "three", IsHost: true, Addrs: at("10.1.0.5")},
		}},
	}))
	want := [][]string{
		{"NAME", "HOST", "NETWORK", "ADDRESS"},
		{"-", "three (unreachable)", "blue", "10.1.0.4"},
		{"db", "two??[2J", "blue", "fd00::3"},
		{"web", "this host", "blue", "10.1.0.2"},
	}
	if !slices.EqualFunc(rows, want, slices.Equal) || !slices.Equal(unnamed, []string{"blue"}) {
		t.Errorf("rows %q, unnamed %q", rows, unnamed)
	}
}
