package overlay

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

// Frames may bypass the bridge only if the host does nothing but forward them.
func TestFastPathIsUsedOnlyForPlainSwitching(t *testing.T) {
	t.Parallel()
	here, away := datapath.MAC{2, 0, 0, 0, 0, 1}, datapath.MAC{2, 0, 0, 0, 0, 2}
	for name, c := range map[string]struct {
		egress record.Egress
		apart  bool
		want   bool
	}{
		"the engine's way out":    {egress: "engine", want: true},
		"no way out":              {egress: "none", want: true},
		"the host is the gateway": {egress: "driver"},
		"kept apart":              {egress: "engine", apart: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := record.Network{ID: strings.Repeat("0a", 32), VNI: 7, Internal: c.egress == "none"}
			n.Options.Egress, n.Options.ICC = c.egress, !c.apart
			var b Backend
			s := b.Network(n)
			e := b.Endpoint(n, record.Endpoint{ID: strings.Repeat("0b", 32), MAC: here})
			vx, port := s.VXLANs[0].Name, e.Veths[0].Name
			got := [][]datapath.FastPath{s.FastPaths, e.FastPaths,
				b.remote(n, cluster.View{Forwards: map[datapath.MAC]netip.Addr{away: netip.MustParseAddr("192.0.2.2")}}).FastPaths}
			want := [][]datapath.FastPath{nil, nil, nil}
			if c.want {
				want = [][]datapath.FastPath{
					{{Tunnel: vx, Link: vx}},
					{{Tunnel: vx, Link: port, Own: datapath.InterfaceAddrs{MAC: here}}, {Tunnel: vx, Link: port, MAC: here}},
					{{Tunnel: vx, Link: vx, MAC: away}},
				}
			}
			if d := cmp.Diff(want, got, cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); d != "" {
				t.Errorf("(-want +got):\n%s", d)
			}
		})
	}
}

// Tunnel packets are accepted from hosts that have the network, and the host accepts nothing from a bridge that only
// switches.
func TestTunnelPortIsOpenOnlyToMemberHosts(t *testing.T) {
	t.Parallel()
	n := record.Network{ID: strings.Repeat("0a", 32), VNI: 7, Port: 4793}
	n.Options.Egress = "engine"
	var b Backend
	s := b.Network(n)
	for _, want := range []datapath.Element{{Set: datapath.SetSwitched, Link: s.Bridges[0].Name}, {Set: datapath.SetTunnels, Port: 4793}} {
		if !slices.Contains(s.Elements, want) {
			t.Errorf("not wanted: %s", want)
		}
	}
	host := netip.MustParseAddr("2001:db8::2")
	want := []datapath.Element{{Set: datapath.SetMembers, Net: netip.PrefixFrom(host, 128), Port: 4793}}
	got := b.remote(n, cluster.View{VTEPs: []netip.Addr{host}}).Elements
	if d := cmp.Diff(want, got, cmp.Comparer(func(a, b datapath.Element) bool { return a == b })); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

// A host with its own address on the network accepts packets from the network, but still routes none. The host's MAC
// address differs from the gateway MAC address that all hosts share.
func TestHostAddressOnOverlayDoesNotEnableRouting(t *testing.T) {
	t.Parallel()
	for _, egress := range []record.Egress{record.EgressEngine, record.EgressNone} {
		n := record.Network{ID: strings.Repeat("0a", 32), VNI: 7, Port: 4793}
		n.Options.Egress = egress
		var b Backend
		before := b.Network(n)
		n.Host = record.Endpoint{ID: "host", MAC: record.BridgeMAC(n.ID), Addrs: []netip.Prefix{netip.MustParsePrefix("10.1.0.9/24")}}
		s := b.Network(n)
		br := s.Bridges[0]
		if !slices.Equal(br.Addrs, n.Host.Addrs) || br.MAC != n.Host.MAC || br.MAC == before.Bridges[0].MAC {
			t.Errorf("egress %s: bridge %s", egress, br)
		}
		for set, want := range map[datapath.Set]bool{datapath.SetSwitched: false, datapath.SetInternal: true} {
			if slices.Contains(s.Elements, datapath.Element{Set: set, Link: br.Name}) != want {
				t.Errorf("egress %s: element of %s: %t", egress, set, !want)
			}
		}
	}
}

// The host has the gateway's address only for DNS, with the MAC address that all hosts share.
func TestDNSOptionGivesBridgeTheGatewayAddress(t *testing.T) {
	t.Parallel()
	for _, egress := range []record.Egress{record.EgressEngine, record.EgressNone} {
		gateway := netip.MustParsePrefix("10.1.0.1/24")
		n := record.Network{
			ID: strings.Repeat("0a", 32), VNI: 7, Port: 4793, Internal: egress == record.EgressNone,
			Subnets: []record.Subnet{{Pool: gateway.Masked(), Gateway: gateway}},
		}
		n.MTU, n.Options.Egress, n.Options.ICC = 1450, egress, true
		var b Backend
		plain := b.Network(n).Bridges[0]
		n.Options.DNS = true
		if err := b.Validate(&n); err != nil {
			t.Fatal(err)
		}
		s := b.Network(n)
		if br := s.Bridges[0]; !slices.Equal(br.Addrs, []netip.Prefix{gateway}) || len(plain.Addrs) > 0 || br.MAC != plain.MAC {
			t.Errorf("egress %s: bridge %s, and without DNS %s", egress, br, plain)
		}
		for set, want := range map[datapath.Set]bool{datapath.SetSwitched: false, datapath.SetInternal: true, datapath.SetResolver: true} {
			if slices.Contains(s.Elements, datapath.Element{Set: set, Link: plain.Name}) != want {
				t.Errorf("egress %s: element of %s: %t", egress, set, !want)
			}
		}
		if at := b.Attach(n, record.Endpoint{Addrs: []netip.Prefix{netip.MustParsePrefix("10.1.0.2/24")}}); len(at.Gateways) > 0 {
			t.Errorf("egress %s: containers would leave through %s", egress, at.Gateways)
		}
	}
}
