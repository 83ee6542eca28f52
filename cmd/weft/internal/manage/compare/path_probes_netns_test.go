package compare

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// addSibling starts the container web beside vpn, with a link-local gateway for IPv6.
func (h *vpnHost) addSibling(t *testing.T) {
	t.Helper()
	h.host.Exec("sh", "-ec", "ip link add port2 up master $0 type veth peer name inner; ip addr add fe80::1/64 dev $0 nodad", oldBridge)
	e := engine.Endpoint{NetworkName: "shop", IPv4: netip.MustParseAddr("172.30.1.3"), IPv6: netip.MustParseAddr("fd00:1::3")}
	web := netnstest.New(t)
	web.Take("inner", "eth0", netip.PrefixFrom(e.IPv4, 24), netip.PrefixFrom(e.IPv6, 64))
	web.Exec("sh", "-ec", "ip route add default via 172.30.1.1; ip route add default via fe80::1 dev eth0")
	c := engine.Container{Name: "web", Endpoints: []engine.Endpoint{e}}
	c.State.Status = "running"
	c.State.Pid = web.Start("sleep", "infinity").Process.Pid
	h.containers = append(h.containers, c)
	onShop := map[string]Attachment{"shop": {}}
	h.scope.Services = []Service{{Name: "vpn", Attachments: onShop, ManagesRoutes: true}, {Name: "web", Attachments: onShop}}
}

func TestPathProbesFailOnceSiblingOrGatewayIsCutOff(t *testing.T) {
	h := newVPNHost(t)
	h.addSibling(t)
	networks := Networks{"shop": h.network}
	probes := pathProbes(h.scope.members(h.containers), "shop", networks, networks)
	if len(probes) != 6 {
		t.Fatalf("got %+v; want two siblings and the gateway of web, in both IP families", probes)
	}
	round := func() error {
		_, err := h.scope.RunProbes(t.Context(), probes, h.containers, true)
		return err
	}
	for want, rule := range map[string]string{
		"vpn no longer reaches web on shop":         "bridge t { chain c { type filter hook forward priority 0; icmp type echo-request drop; }; }",
		"web no longer reaches its gateway on shop": "inet t { chain c { type filter hook input priority 0; icmpv6 type echo-request drop; }; }",
	} {
		waittest.For(t, "all paths work", round)
		h.host.Exec("nft", "table "+rule)
		waittest.Until(t, want, func() bool { return strings.Contains(fmt.Sprint(round()), want) })
		h.host.Exec("nft", "flush ruleset")
	}
}

func TestPathProbeDoesNotPassAsPartOfAnEarlierOne(t *testing.T) {
	h := newVPNHost(t)
	h.addSibling(t)
	networks := Networks{"shop": h.network}
	probes := pathProbes(h.scope.members(h.containers), "shop", networks, networks)
	round := func() error {
		_, err := h.scope.RunProbes(t.Context(), probes, h.containers, true)
		return err
	}
	h.host.Exec("nft", "table inet t { chain c { type filter hook input priority 0; ct state established accept; }; }")
	waittest.For(t, "all paths work", round)
	h.host.Exec("nft", "add rule inet t c icmp type echo-request drop")
	const want = "web no longer reaches its gateway on shop"
	waittest.Until(t, want, func() bool { return strings.Contains(fmt.Sprint(round()), want) })
}

func TestPathsThatTheUserClosesAreNotProbed(t *testing.T) {
	for option, want := range map[string]bool{
		plugin.OptionICC + "=false": true, plugin.OptionMasquerade + "=false": true, "policy=closed": true, "egress=none": true,
		"egress=engine": false, "masquerade_bridges=true": false, plugin.OptionHostIPv4 + "=192.0.2.2": false,
	} {
		name, value, _ := strings.Cut(option, "=")
		if got := closesOnPurpose(Network{Driver: "bridge"}, Network{Driver: "weft", Options: map[string]string{name: value}}); got != want {
			t.Errorf("%s: got %t", option, got)
		}
	}
}
