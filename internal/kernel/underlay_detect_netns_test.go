package kernel

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

func TestUnderlayFollowsSettingPeersOrDefaultRoute(t *testing.T) {
	k, host := newKernel(t)
	check := func(want string, addr, link string, mtu int) {
		t.Helper()
		got, err := k.Underlay(t.Context(), want)
		if !got.Net.Contains(got.Addr) || got.Net.IsSingleIP() || got.Dead {
			t.Errorf("underlay %q: subnet %s, dead %v", want, got.Net, got.Dead)
		}
		got.Net = netip.Prefix{}
		if err != nil || got != (datapath.Underlay{Addr: lanAddr(addr), Link: link, MTU: mtu}) {
			t.Errorf("underlay %q: %v, %v, want %s on %s, MTU %d", want, got, err, addr, link, mtu)
		}
	}
	refuse := func(want string, words ...string) {
		t.Helper()
		_, err := k.Underlay(t.Context(), want)
		wantError(t, err, words...)
	}
	refuse("", "no default route", "start the VPN", "none with an address")
	host.Exec("sh", "-ec", `
		ip link set lo up
		for i in 1 2 3 4; do ip link add l$i type veth peer name p$i; ip link set p$i up; ip link set l$i up; done
		ip link set l1 mtu 1400; ip link set l2 mtu 9000
		ip addr add 192.0.1.5/24 dev l1; ip addr add 192.0.1.6/24 dev l1; ip addr add 198.51.100.6/24 dev l1
		ip addr add 192.0.2.5/24 dev l2; ip addr add 2001:db8:2::5/64 dev l2 nodad
		ip addr add 2001:db8:3::9/64 dev l3 nodad preferred_lft 0; ip addr add 2001:db8:3::5/64 dev l3 nodad
		ip link set p4 down
		ip -6 route add default via 2001:db8:2::1 metric 1`)
	for _, link := range []string{"l1", "l2", "l3"} {
		awaitCarrier(t, k, link, true)
	}
	check("", "2001:db8:2::5", "l2", 9000)
	host.Exec("ip", "route", "add", "default", "via", "192.0.1.1", "metric", "200")
	check("", "192.0.1.5", "l1", 1400)
	host.Exec("ip", "route", "replace", "default", "via", "192.0.1.1", "metric", "200", "src", "198.51.100.6")
	check("", "198.51.100.6", "l1", 1400)
	host.Exec("ip", "route", "add", "default", "via", "192.0.2.1", "metric", "100")
	check("", "192.0.2.5", "l2", 9000)
	host.Exec("sh", "-ec", "ip route flush default; ip route add default nexthop via 192.0.1.1 nexthop via 192.0.2.1")
	check("", "192.0.1.5", "l1", 1400)
	check("l2", "192.0.2.5", "l2", 9000)
	check("l3", "2001:db8:3::5", "l3", 1500)
	check("192.0.1.6", "192.0.1.6", "l1", 1400)
	check("::ffff:192.0.1.6", "192.0.1.6", "l1", 1400)
	check("2001:db8:3::9", "2001:db8:3::9", "l3", 1500)
	toward := func(peer, addr, link string, mtu int) {
		t.Helper()
		got, err := k.Underlay(t.Context(), "", lanAddr("203.0.113.77"), lanAddr("192.0.2.5"), lanAddr(peer))
		if !got.Net.Contains(got.Addr) {
			t.Errorf("underlay toward %s: subnet %s", peer, got.Net)
		}
		got.Net = netip.Prefix{}
		if err != nil || got != (datapath.Underlay{Addr: lanAddr(addr), Link: link, MTU: mtu}) {
			t.Errorf("underlay toward %s: %v, %v, want %s on %s", peer, got, err, addr, link)
		}
	}
	host.Exec("sh", "-ec", "ip route flush default; ip -6 route flush default")
	toward("192.0.2.9", "192.0.2.5", "l2", 9000)
	toward("198.51.100.9", "198.51.100.6", "l1", 1400)
	toward("2001:db8:3::1", "2001:db8:3::5", "l3", 1500)
	host.Exec("ip", "route", "add", "203.0.113.128/25", "via", "192.0.1.1")
	toward("203.0.113.200", "192.0.1.5", "l1", 1400)
	host.Exec("ip", "route", "add", "default", "via", "192.0.1.1")
	if got, err := k.Underlay(t.Context(), "", lanAddr("192.0.2.9")); err != nil || got.Link != "l2" {
		t.Errorf("a peer beside the default route: %v, %v", got, err)
	}
	host.Exec("ip", "link", "set", "p3", "down")
	awaitCarrier(t, k, "l3", false)
	for _, want := range []string{"l3", "2001:db8:3::9"} {
		if got, err := k.Underlay(t.Context(), want); err != nil || !got.Dead {
			t.Errorf("underlay %s without a carrier: %+v, %v", want, got, err)
		}
	}
	refuse("l9", "l9", "no such interface", "start the VPN", "l1 (192.0.1.5)", "l3 (2001:db8:3::5)", "encryption")
	refuse("l4", "l4", "no address", "start the VPN", "l1 (192.0.1.5)", "encryption")
	refuse("192.0.2.99", "192.0.2.99", "does not have", "start the VPN", "l2 (192.0.2.5)", "encryption")
	for _, a := range []string{"127.0.0.1", "::1", "0.0.0.0", "239.1.1.1", "fe80::1", "fe80::1%l1"} {
		refuse(a, a, "reach")
	}
	host.Exec("ip", "link", "set", "l1", "down")
	refuse("l1", "l1", "down", "ip link set l1 up")
	refuse("192.0.1.6", "l1", "down")
	ensure(t, k, datapath.State{Bridges: []datapath.Bridge{{Name: "wfb0", MTU: 1500, Addrs: []netip.Prefix{prefix("10.7.0.1/24")}}}})
	refuse("wfb0", "wfb0", "this plugin", "l2 (192.0.2.5)")
}

// VPN interfaces like those of Tailscale, NetBird and wg-quick become underlays only if the user names them, or if the
// route to the peers uses them.
func TestUnderlayUsesVPNOnlyIfNamedOrRouted(t *testing.T) {
	k, host := newKernel(t)
	host.Exec("sh", "-ec", `
		ip link add eth0 type veth peer name far; ip link set far up; ip link set eth0 up
		ip addr add 192.0.2.5/24 dev eth0; ip route add default via 192.0.2.1
		for i in tailscale0 wt0 wg0; do ip tuntap add $i mode tun; ip link set $i mtu 1280 up; done
		ip addr add 100.100.1.5/32 dev tailscale0; ip addr add fd7a:115c:a1e0::5/128 dev tailscale0 nodad
		ip route add 100.100.1.6 dev tailscale0 table 52; ip rule add pref 5270 table 52
		ip addr add 100.90.0.5/16 dev wt0
		ip addr add 10.200.0.5/24 dev wg0; ip route add default dev wg0 table 51820
		ip rule add pref 32765 not fwmark 51820 table 51820; ip rule add pref 32764 table main suppress_prefixlength 0`)
	for _, c := range []struct{ want, peer, link, addr string }{
		{"", "", "eth0", "192.0.2.5"},
		{"", "192.0.2.6", "eth0", "192.0.2.5"},
		{"", "100.100.1.6", "tailscale0", "100.100.1.5"},
		{"", "100.90.0.6", "wt0", "100.90.0.5"},
		{"", "10.200.0.6", "wg0", "10.200.0.5"},
		{"tailscale0", "192.0.2.6", "tailscale0", "100.100.1.5"},
		{"wt0", "", "wt0", "100.90.0.5"},
	} {
		var peers []netip.Addr
		if c.peer != "" {
			peers = append(peers, lanAddr(c.peer))
		}
		if got, err := k.Underlay(t.Context(), c.want, peers...); err != nil || got.Link != c.link || got.Addr != lanAddr(c.addr) {
			t.Errorf("UNDERLAY=%s PEERS=%s: %+v, %v, want %s at %s", c.want, c.peer, got, err, c.addr, c.link)
		}
	}
}
