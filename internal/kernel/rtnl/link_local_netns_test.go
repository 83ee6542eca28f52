package rtnl

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// ConnMan turns IPv6 on for all links when it restarts.
func TestLinksWithoutIPv6GetNoLinkLocalAddressWhenHostEnablesIt(t *testing.T) {
	l, host := openLinks(t)
	host.Exec("ip", "link", "add", "card", "up", "type", "veth", "peer", "name", "port")
	host.Exec("ip", "link", "set", "port", "up")
	ensureLinks(t, l, datapath.State{
		Bridges: []datapath.Bridge{{Name: "wfb1"}},
		VXLANs:  []datapath.VXLAN{{Name: "wfx1", Master: "wfb1", VNI: 9, Port: 4793, Local: netip.MustParseAddr("127.0.0.1"), MTU: 1450}},
		Children: []datapath.Child{{Name: "wfs1", Parent: "card", Kind: "macvlan", Mode: "bridge", Stays: true,
			Addrs: []netip.Prefix{netip.MustParsePrefix("169.254.7.7/32")}}},
	})
	waittest.Until(t, "the host sub-interface has a carrier", func() bool {
		return strings.Contains(host.Exec("ip", "link", "show", "dev", "wfs1"), "LOWER_UP")
	})
	host.Exec("sysctl", "-qw", "net.ipv6.conf.all.disable_ipv6=0")
	for _, link := range []string{"wfs1", "wfx1"} {
		if got := host.Exec("ip", "address", "show", "dev", link); strings.Contains(got, "inet6") {
			t.Errorf("%s has an IPv6 address:\n%s", link, got)
		}
	}
}
