package rtnl

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestVethHostEndGetsNoLinkLocalAddress(t *testing.T) {
	l, host := openLinks(t)
	ensureLinks(t, l, datapath.State{
		Bridges: []datapath.Bridge{{Name: "wfb1"}},
		Veths: []datapath.Veth{
			{Name: "wfv1", Peer: "wfc1", Master: "wfb1"},
			{Name: "wfv2", Peer: "wfc2", Master: "wfb1", MTU: 1200}, // too small for IPv6
		},
		Shapers: []datapath.Shaper{{Link: "wfv1", From: true, Rate: 1 << 20, Burst: 1 << 16}},
	})
	host.Exec("ip", "link", "set", "wfc1", "up")
	waittest.Until(t, "the container's end has its link-local address", func() bool {
		return strings.Contains(host.Exec("ip", "-6", "address", "show", "dev", "wfc1", "-tentative"), "fe80::")
	})
	for _, link := range []string{"wfv1", "wfq1", "wfr1"} {
		if got := host.Exec("ip", "address", "show", "dev", link); strings.Contains(got, "inet") {
			t.Errorf("%s has an address:\n%s", link, got)
		}
	}
}
