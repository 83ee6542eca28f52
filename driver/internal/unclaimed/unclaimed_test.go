package unclaimed

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

// The objects of a tunnel without a record are kept as long as the tunnel, and removed with it.
func TestObjectsOfUnrecordedTunnelStayWithIt(t *testing.T) {
	tunnelState := func(tunnel string) datapath.State {
		return datapath.State{
			VXLANs:         []datapath.VXLAN{{Name: tunnel}},
			ServicePorts:   []datapath.ServicePort{{Tunnel: tunnel, Link: "wfv" + tunnel}},
			ServiceEntries: []datapath.ServiceEntry{{Tunnel: tunnel}},
			ReturnPaths:    []datapath.ReturnPath{{Tunnel: tunnel, Bridge: "wfb1"}},
		}
	}
	known, lost := tunnelState("wfx1"), tunnelState("wfx2")
	stray := known
	stray.VXLANs = nil // a tunnel with a record is not a stray object
	stray.Add(lost)
	left, rest := Split(stray, []Network{{State: datapath.State{VXLANs: known.VXLANs}}})
	known.VXLANs = nil
	if left.String() != lost.String() || rest.String() != known.String() {
		t.Errorf("unclaimed:\n%s\nthe rest:\n%s", left, rest)
	}
	if got := Of(left, "wfx2"); got.String() != lost.String() {
		t.Errorf("with the tunnel go:\n%s", got)
	}
}

func TestSubnetOfUnrecordedRoutedNetworkGoesWithItsBridge(t *testing.T) {
	subnet := netip.MustParsePrefix("10.1.0.0/24")
	lost := datapath.State{
		Bridges:  []datapath.Bridge{{Name: "wfb1", Addrs: []netip.Prefix{netip.MustParsePrefix("10.1.0.1/32")}}},
		Elements: []datapath.Element{{Set: datapath.SetRoutedNets, Net: subnet, Link: "wfb1"}, {Set: datapath.SetRoutedSubnets, Net: subnet}},
	}
	left, _ := Split(lost, nil)
	if got := Of(left, "wfb1"); got.String() != lost.String() {
		t.Errorf("with the bridge go:\n%s", got)
	}
}
