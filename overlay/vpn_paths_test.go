package overlay

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

// vpnStep is one state of a host whose links wg0 and tun0 belong to VPNs.
type vpnStep struct {
	setting  string // UNDERLAY
	detected string // the underlay that the routes lead to, if there is no setting
	route    string // the links of the route to the member; "default" before them marks a default route
	want     string // the address of plain tunnels, and the links to which those to the member are confined
	advice   string // the setting that the warning offers
}

var vpnUnderlays = map[string]datapath.Underlay{
	"eth0": {Link: "eth0", MTU: 1500, Addr: netip.MustParseAddr("192.0.2.1"), Net: netip.MustParsePrefix("192.0.2.0/24")},
	"eth1": {Link: "eth1", MTU: 1500, Addr: netip.MustParseAddr("198.51.100.1"), Net: netip.MustParsePrefix("198.51.100.0/24")},
	"eth2": {Link: "eth2", MTU: 1500, Addr: netip.MustParseAddr("10.0.0.1"), Net: netip.MustParsePrefix("10.0.0.0/8")},
	"wg0":  {Link: "wg0", MTU: 1500, Addr: netip.MustParseAddr("10.9.0.1"), Net: netip.MustParsePrefix("10.9.0.0/24")},
	"tun0": {Link: "tun0", MTU: 1500, Addr: netip.MustParseAddr("10.8.0.1"), Net: netip.MustParsePrefix("10.8.0.0/24")},
}

// The plugin restarts before each step, so the store must have all that matters.
func TestPlainTunnelsAreConfinedToTheirVPN(t *testing.T) {
	const onVPN, onLAN, remote = "10.9.0.2", "192.0.2.2", "203.0.113.2"
	for name, c := range map[string]struct {
		member string
		steps  []vpnStep
	}{
		"named VPN loses its route": {onVPN, []vpnStep{
			{setting: "wg0", route: "wg0", want: "10.9.0.1 [wg0]"},
			{setting: "wg0", route: "default eth0", want: "10.9.0.1 [wg0]", advice: "wg0,eth0"},
			{setting: "wg0", route: "eth0", want: "10.9.0.1 [wg0]", advice: "wg0,eth0"},
			{setting: "wg0", route: "default tun0", want: "10.9.0.1 [wg0]", advice: "wg0,tun0"},
			{setting: "wg0,eth0", route: "default eth0", want: "10.9.0.1 [wg0 eth0]"},
		}},
		"new member without a route through the VPN": {onVPN, []vpnStep{
			{setting: "wg0", route: "default eth0", want: "10.9.0.1 [wg0]", advice: "wg0,eth0"},
		}},
		"detected VPN is deleted": {onVPN, []vpnStep{
			{detected: "wg0", route: "wg0", want: "10.9.0.1 [wg0]"},
			{detected: "eth0", route: "default eth0", want: "10.9.0.1 [wg0]", advice: "eth0"},
			{detected: "tun0", route: "default tun0", want: "10.9.0.1 [wg0]", advice: "tun0"},
			{detected: "wg0", route: "wg0", want: "10.9.0.1 [wg0]"},
			{setting: "eth0", route: "default eth0", want: "192.0.2.1 []"},
		}},
		"detected VPN returns under another name": {onVPN, []vpnStep{
			{detected: "wg0", route: "wg0", want: "10.9.0.1 [wg0]"},
			{detected: "tun0", route: "tun0", want: "10.8.0.1 [wg0 tun0]"},
		}},
		"VPN with the default route": {remote, []vpnStep{
			{detected: "wg0", route: "default wg0", want: "10.9.0.1 [wg0]"},
			{detected: "eth0", route: "default eth0", want: "10.9.0.1 [wg0]", advice: "eth0"},
		}},
		"member behind a VPN, underlay on the LAN": {onVPN, []vpnStep{
			{setting: "eth0", route: "wg0", want: "192.0.2.1 [wg0]"},
			{setting: "eth0", route: "default eth0", want: "192.0.2.1 [wg0]", advice: "192.0.2.1"},
			{setting: "192.0.2.1", route: "default eth0", want: "192.0.2.1 []"},
		}},
		"member on the LAN, underlay in a VPN": {onLAN, []vpnStep{
			{setting: "wg0", route: "eth0", want: "10.9.0.1 []"},
		}},
		"unrelated VPN takes the default route for a while": {onLAN, []vpnStep{
			{detected: "tun0", route: "eth0", want: "10.8.0.1 []"},
			{detected: "eth0", route: "eth0", want: "192.0.2.1 []"},
		}},
		"VPN announces the LAN": {onLAN, []vpnStep{
			{detected: "eth0", route: "wg0", want: "192.0.2.1 []"},
		}},
		"VPN routes the LAN for a while": {onLAN, []vpnStep{
			{detected: "eth0", route: "eth0", want: "192.0.2.1 []"},
			{detected: "wg0", route: "wg0", want: "10.9.0.1 [wg0]"},
			{detected: "eth0", route: "eth0", want: "192.0.2.1 []"},
		}},
		"VPN routes the LAN of a second card for a while": {"198.51.100.2", []vpnStep{
			{detected: "eth0", route: "wg0", want: "192.0.2.1 [wg0]"},
			{detected: "eth0", route: "eth1", want: "192.0.2.1 []"},
		}},
		"a router leads to the subnet of a stopped VPN": {onVPN, []vpnStep{
			{detected: "wg0", route: "wg0", want: "10.9.0.1 [wg0]"},
			{detected: "eth0", route: "eth0", want: "10.9.0.1 [wg0]", advice: "eth0"},
		}},
		"a card's subnet covers that of a stopped VPN": {onVPN, []vpnStep{
			{detected: "wg0", route: "wg0", want: "10.9.0.1 [wg0]"},
			{detected: "eth2", route: "eth2", want: "10.9.0.1 [wg0]", advice: "eth2"},
		}},
		"routes fail over between cards": {remote, []vpnStep{
			{detected: "eth1", route: "eth1", want: "198.51.100.1 []"},
			{detected: "eth0", route: "default eth0", want: "192.0.2.1 []"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newFakeHost(t)
			for i, step := range c.steps {
				got, advice := b.takeVPNStep(step, netip.MustParseAddr(c.member))
				if got != step.want || advice != step.advice {
					t.Errorf("step %d: got %q and the advice %q, want %q and %q", i+1, got, advice, step.want, step.advice)
				}
			}
		})
	}
}

// If the VPN has routed the LAN on both hosts, each has advertised its address in the VPN. One must return first.
func TestHostReturnsToLANOfItsPeerBeforeThatPeer(t *testing.T) {
	b := newFakeHost(t)
	inVPN, peer := netip.MustParseAddr("10.9.0.2"), netip.MustParseAddr("192.0.2.2")
	b.start(JoinConfig{Peers: []string{peer.String()}})
	learn := func(link string, routes map[netip.Addr]datapath.MemberRoute) vpnPaths {
		b.c.c.Routes = func(context.Context, netip.Addr, []netip.Addr) (map[netip.Addr]datapath.MemberRoute, []string, error) {
			return routes, []string{"wg0"}, nil
		}
		if err := b.c.learnVPNPaths(t.Context(), vpnUnderlays[link], nil); err != nil {
			t.Fatal(err)
		}
		return *b.c.vpn.paths.Load()
	}
	learn("wg0", map[netip.Addr]datapath.MemberRoute{peer: {Links: []string{"wg0"}}, inVPN: {Links: []string{"wg0"}}})
	paths := learn("eth0", map[netip.Addr]datapath.MemberRoute{
		peer:  {Links: []string{"eth0"}, Subnet: vpnUnderlays["eth0"].Net},
		inVPN: {Links: []string{"eth0"}, Default: true},
	})
	if paths.Addr.IsValid() || paths.confines(peer) || !paths.confines(inVPN) {
		t.Errorf("got %+v, want only %s confined, and no address in the VPN", paths, inVPN)
	}
}

// takeVPNStep restarts the host in a state, and returns the values for vpnStep.want and vpnStep.advice.
func (b *fakeHost) takeVPNStep(step vpnStep, member netip.Addr) (got, advice string) {
	b.t.Helper()
	b.start(JoinConfig{})
	b.links = map[string]datapath.Underlay{"": vpnUnderlays[step.detected]}
	for name, u := range vpnUnderlays {
		b.links[name], b.links[u.Addr.String()] = u, u
	}
	links, isDefault := strings.CutPrefix(step.route, "default ")
	b.c.c.Underlay = step.setting
	b.c.c.Routes = func(_ context.Context, _ netip.Addr, members []netip.Addr) (map[netip.Addr]datapath.MemberRoute, []string, error) {
		routes := map[netip.Addr]datapath.MemberRoute{}
		for _, a := range members {
			route := datapath.MemberRoute{Links: strings.Fields(links), Default: isDefault}
			if subnet := vpnUnderlays[links].Net; !isDefault && subnet.Contains(a) {
				route.Subnet = subnet
			}
			routes[a] = route
		}
		return routes, []string{"wg0", "tun0"}, nil
	}
	n := testNetwork(42)
	if err := b.c.Admit(b.t.Context(), &n); err != nil {
		b.t.Fatal(err)
	}
	b.c.Publish(n, nil)
	other := b.c.table.Own()[0]
	other.Host, other.Name, other.VTEP = "other", "there", member
	b.c.table.Heard(other.Host, other.Name)
	if _, err := b.c.table.Merge(cluster.Report{Advertisement: other}); err != nil {
		b.t.Fatal(err)
	}
	b.c.checkUnderlay(b.t.Context(), b)

	var confinedTo []string
	for _, e := range b.c.Remote(n).Elements {
		if e.Set == datapath.SetVPNLinks {
			confinedTo = append(confinedTo, e.Link)
		}
	}
	encrypted := n
	encrypted.Options.Encrypted = record.EncryptWireGuard
	if list := b.c.vpnElements(encrypted, []netip.Addr{member}); len(list) > 0 {
		b.t.Errorf("an encrypted network is confined too: %v", list)
	}
	for _, warning := range b.c.Status().Warnings {
		if _, rest, found := strings.Cut(warning.Remedy, "`weft set UNDERLAY="); found {
			advice, _, _ = strings.Cut(rest, "`")
		}
	}
	return fmt.Sprint(b.c.plainAddr, " ", confinedTo), advice
}
