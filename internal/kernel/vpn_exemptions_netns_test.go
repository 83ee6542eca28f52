package kernel

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func bridgeAt(name, gateway string) datapath.State {
	return datapath.State{Bridges: []datapath.Bridge{{Name: name, MAC: mac(1), MTU: 1500, Addrs: []netip.Prefix{prefix(gateway)}}}}
}

// followVPN updates the exemptions as a repair does.
func followVPN(t *testing.T, k *Kernel) {
	t.Helper()
	owned(t, k)
	k.FollowPolicyRouting(t.Context())
}

// exemptionPriorities returns the priorities of all instances' exemptions, in both IP families.
func exemptionPriorities(host *netnstest.NS) string {
	var list []string
	for rule := range strings.Lines(host.Exec("sh", "-ec", "ip rule; ip -6 rule")) {
		if strings.Contains(rule, "fwmark 0x77") {
			priority, _, _ := strings.Cut(rule, ":")
			list = append(list, priority)
		}
	}
	return strings.Join(list, " ")
}

func TestExemptionsOfTwoInstancesFollowPolicyRouting(t *testing.T) {
	k, host := newKernel(t)
	other, network := second(t, "other"), bridgeAt("wfb2", "10.2.0.1/24")
	ensure(t, k, bridgeAt("wfb1", "10.1.0.1/24"))
	ensure(t, other, network)
	expect := func(when, want string) {
		t.Helper()
		if got := exemptionPriorities(host); got != want {
			t.Errorf("%s: priorities %q, want %q", when, got, want)
		}
	}
	for _, step := range []struct{ change, want string }{
		{"ip rule add pref 40000 table 7; ip rule add pref 6000 fwmark 1 table 8", ""},
		{"ip rule add pref 7000 from 10.1.0.0/24 table 9; ip -6 rule add pref 100 from 2001:db8::2 table 9", ""},
		{"ip rule add pref 5270 table 52", "5269 5269 5269 5269"},
		{"ip rule add not fwmark 51820 table 51820", "5267 5267 5267 5267"},
		{"ip rule del table 51820", "5269 5269 5269 5269"},
		{"ip rule del pref 5269", "5269 5269 5269 5269"},
		{"ip rule del table 52", ""},
		{"ip -6 rule add pref 5270 table 52", "5269 5269"},
		{"ip rule add pref 220 table 220", "219 219 219 219 5269 5269"},
	} {
		host.Exec("sh", "-ec", step.change)
		for range 2 {
			followVPN(t, k)
			followVPN(t, other)
			expect(step.change, step.want)
		}
	}
	host.Exec("ip", "rule", "add", "pref", "150", "table", "15")
	remove(t, other, network)
	ensure(t, other, network)
	expect("Ensure and Remove dump no rules", "219 219 219 219 5269 5269")
	owned(t, k)
	expect("Owned writes no rules", "219 219 219 219 5269 5269")
	host.Exec("ip", "rule", "del", "pref", "150")
	remove(t, other, network)
	expect("without one network", "219 219 5269")
	restarted := second(t, datapath.DefaultInstance)
	followVPN(t, restarted)
	expect("after a restart", "219 219 5269")
	if _, err := restarted.Uninstall(t.Context()); err != nil {
		t.Fatal(err)
	}
	expect("after Uninstall", "")
}

func TestExemptionsCoverDrainedContainersAndProxiedUDPPorts(t *testing.T) {
	k, host := newKernel(t)
	host.Exec("sh", "-ec", `ip link add lan0 up type veth peer name vpn0; ip link set vpn0 up
		ip route add 10.1.0.0/24 dev lan0; ip -6 route add default dev lan0
		for f in -4 -6; do ip $f route add default dev vpn0 table 52; ip $f rule add pref 5270 table 52; done`)
	followVPN(t, k)
	s := bridgeAt("wfb1", "10.1.0.1/32")
	s.Rules = []datapath.Rule{{Table: 7000}}
	s.TableRoutes = []datapath.TableRoute{{Table: 7000, To: prefix("10.1.0.2/32"), Link: "wfb1"}}
	s.Elements = []datapath.Element{
		{Set: datapath.SetRoutedNets, Net: prefix("10.1.0.0/24"), Link: "wfb1"},
		{Set: datapath.SetProxied, Net: prefix("::/0"), Proto: datapath.UDP, Port: 65530, More: 5},
	}
	ensure(t, k, s)
	for range 2 {
		for packet, link := range map[string]string{
			"10.1.0.2 mark 0x10000000": "wfb1",
			"10.1.0.3":                 "lan0",
			"2001:db8::9 mark 0x10000000 ipproto udp sport 65531": "lan0",
			"2001:db8::9 mark 0x10000000 ipproto udp sport 4789":  "vpn0",
		} {
			if route := host.Exec("sh", "-ec", "ip route get "+packet); !strings.Contains(route, "dev "+link) {
				t.Errorf("%s: %s, want %s", packet, route, link)
			}
		}
		followVPN(t, k)
	}
	remove(t, k, s)
	if left := exemptionPriorities(host); left != "" {
		t.Errorf("left without the network: %s", left)
	}
}

func TestSourceMarksAreSetOnlyForStrictFilterWithoutTPROXY(t *testing.T) {
	k, host := newKernel(t)
	ensure(t, k, bridgeAt("wfb1", "10.1.0.1/24"))
	host.Exec("sysctl", "-w", "net.ipv4.conf.all.src_valid_mark=0")
	for _, step := range []struct{ change, want string }{
		{"sysctl -w net.ipv4.conf.all.rp_filter=2; ip rule add table 52", "0"},
		{"sysctl -w net.ipv4.conf.all.rp_filter=1; ip rule add fwmark 1 table 100", "0"},
		{"ip rule del table 100", "1"},
	} {
		host.Exec("sh", "-ec", step.change)
		followVPN(t, k)
		if got := strings.TrimSpace(host.Exec("sysctl", "-n", "net.ipv4.conf.all.src_valid_mark")); got != step.want {
			t.Errorf("%s: src_valid_mark is %s, want %s", step.change, got, step.want)
		}
	}
}

func TestDefaultRouteHasLinkOfMainTableAndMTUOfVPN(t *testing.T) {
	k, host := newKernel(t)
	host.Exec("sh", "-ec", `ip link add lan0 up type veth peer name vpn0; ip link set vpn0 mtu 1300 up
		ip addr add 192.0.2.2/24 dev lan0; ip route add default via 192.0.2.1`)
	for _, vpn := range []string{"ip route $0 default dev vpn0 table 52; ip rule $0 table 52", "ip route $0 128.0.0.0/1 dev vpn0"} {
		host.Exec("sh", "-ec", vpn, "add")
		if link, mtu, err := k.DefaultRoute(t.Context()); link != "lan0" || mtu != 1300 || err != nil {
			t.Errorf("%s: %s, MTU %d, %v", vpn, link, mtu, err)
		}
		host.Exec("sh", "-ec", vpn, "del")
	}
}

func TestCopyOfDefaultRouteFollowsRouterAndEndsWithVPN(t *testing.T) {
	k, host := newKernel(t)
	ensure(t, k, bridgeAt("wfb1", "10.1.0.1/24"))
	host.Exec("sh", "-ec", `ip link add lan0 up type veth peer name vpn0; ip link set vpn0 up
		ip addr add 192.0.2.2/24 dev lan0; ip route add 128.0.0.0/1 dev vpn0
		ip route add default via fe80::1 dev lan0; ip route add ::/1 dev vpn0`)
	for _, router := range []string{"192.0.2.1", "192.0.2.9"} {
		host.Exec("ip", "route", "replace", "default", "via", router)
		ensure(t, k, bridgeAt("wfb1", "10.1.0.1/24"))
		if copies := host.Exec("ip", "route", "show", "table", "all", "proto", "119"); strings.Contains(copies, "via "+router) {
			t.Errorf("Ensure has read the main table: %s", copies)
		}
		followVPN(t, k)
		routes := host.Exec("sh", "-ec", "ip route get 203.0.113.9 from 10.1.0.1 mark $0; ip route get 2001:db8::9 ipproto tcp mark $0", "0x10000000")
		if !strings.Contains(routes, "via "+router) || !strings.Contains(routes, "via fe80::1") {
			t.Errorf("replies do not take the default routes: %s", routes)
		}
	}
	host.Exec("ip", "link", "set", "vpn0", "down")
	followVPN(t, k)
	if left := host.Exec("ip", "route", "show", "table", "all", "proto", "119") + exemptionPriorities(host); left != "" {
		t.Errorf("left without the VPN: %s", left)
	}
}
