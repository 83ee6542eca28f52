package compare

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// vpnHost is a host with one of Docker's bridges, and the container vpn on it.
type vpnHost struct {
	host, vpn  *netnstest.NS
	scope      Scope
	network    Network
	containers []engine.Container
}

const (
	oldBridge = "br-0123456789ab"
	newBridge = "wfbfedcba987654"
)

func addBridge(host *netnstest.NS, name string) {
	host.Exec("sh", "-ec", `ip link add $0 up type bridge
		ip addr add 172.30.1.1/24 dev $0
		ip addr add fd00:1::1/64 dev $0 nodad`, name)
}

func newVPNHost(t *testing.T) vpnHost {
	t.Helper()
	h := vpnHost{host: netnstest.Enter(t), vpn: netnstest.New(t)}
	h.scope = Scope{Networks: []string{"shop"}, Services: []Service{{Name: "vpn"}}, Superuser: true}
	h.network = Network{ID: "0123456789abcdef", Driver: "bridge"}
	h.network.IPAM.Config = []Pool{{Subnet: "172.30.1.0/24"}, {Subnet: "fd00:1::/64"}}
	addBridge(h.host, oldBridge)
	h.host.Exec("sh", "-ec", `ip link add port up master $0 type veth peer name inner
		ip link add lan0 up type bridge
		ip addr add 192.0.2.2/24 dev lan0`, oldBridge)
	e := engine.Endpoint{Network: h.network.ID, NetworkName: "shop", IPv4: netip.MustParseAddr("172.30.1.2"), IPv6: netip.MustParseAddr("fd00:1::2")}
	h.vpn.Take("inner", "eth0", netip.PrefixFrom(e.IPv4, 24), netip.PrefixFrom(e.IPv6, 64))
	h.vpn.Exec("sh", "-ec", `ip addr add 172.30.1.66/32 dev eth0
		ip addr add fd00:1::66/128 dev eth0
		ip addr add fe80::2/64 dev eth0
		ip addr add fd00:2::5/64 dev eth0 valid_lft 86400 preferred_lft 86400
		ip link add tun0 up type bridge
		ip addr add 10.99.0.1/24 dev tun0`)
	c := engine.Container{Name: "vpn", Endpoints: []engine.Endpoint{e}}
	c.State.Status = "running"
	c.State.Pid = h.vpn.Start("sleep", "infinity").Process.Pid
	h.containers = []engine.Container{c}
	return h
}

func (h vpnHost) addRoutes(routes ...string) {
	for _, r := range routes {
		h.host.Exec("sh", "-c", "ip route add "+r)
	}
}

func TestSendersHaveOnlyAddedAddressesAndRoutesThroughThem(t *testing.T) {
	h := newVPNHost(t)
	h.addRoutes("10.8.0.0/24 via 172.30.1.2", "10.9.0.0/24 via 172.30.1.66 table 100 proto bird", "fd00:8::/64 via fe80::2 dev "+oldBridge,
		"10.10.0.0/24 via 172.30.1.77", "10.11.0.0/24 via 192.0.2.1",
		"10.12.0.0/24 nexthop via 172.30.1.77 nexthop via 172.30.1.2 dev lan0 onlink", "10.13.0.0/24 via 172.30.1.2 proto 119")
	got, err := h.scope.Senders(t.Context(), h.containers, "shop", h.network)
	want := "[{vpn shop [172.30.1.66/32 fd00:1::66/128] [10.8.0.0/24 10.9.0.0/24 fd00:8::/64]}]"
	if fmt.Sprint(got) != want || err != nil {
		t.Errorf("got %v, %v; want %s", got, err, want)
	}
}

// fakeDocker answers the lookups in a printed command as after the move.
const fakeDocker = `docker() {
	case "$*" in
	*GlobalIPv6Address*vpn) echo fd00:1::9 ;;
	*IPAddress*vpn) echo 172.30.1.9 ;;
	"network inspect"*shop) echo fedcba987654 ;;
	esac
}
`

func TestPrintedCommandsRestoreTheHostsRoutes(t *testing.T) {
	h := newVPNHost(t)
	h.addRoutes("10.8.0.0/24 via 172.30.1.2", "default via 172.30.1.66 table 100 metric 7", "10.9.0.5 dev "+oldBridge+" src 192.0.2.2",
		"10.10.0.0/24 via 10.9.0.6 dev "+oldBridge+" onlink", "10.11.0.0/24 nexthop via 172.30.1.2 weight 2 nexthop via 192.0.2.1",
		"10.12.0.0/24 via inet6 fd00:1::66", "fd00:8::/64 via fd00:1::2")
	routes := func() string {
		all := h.host.Exec("sh", "-c", "ip -4 route show table all proto boot; ip -6 route show table all proto boot")
		return strings.Join(strings.Fields(strings.ReplaceAll(all, "linkdown", "")), " ")
	}
	want := strings.NewReplacer(oldBridge, newBridge, "172.30.1.2", "172.30.1.9", "fd00:1::2", "fd00:1::9").Replace(routes())
	h.addRoutes("10.13.0.0/24 via 172.30.1.2 proto bird", "10.14.0.0/24 dev "+oldBridge+" proto 119", "fd00:1::/64 dev "+oldBridge)
	onWeft := Network{Driver: "weft", IPAM: h.network.IPAM}
	before, after := Networks{"shop": h.network}, Networks{"shop": onWeft}
	var first, repeated Baseline
	h.scope.hostRouteChanges(t.Context(), &first, h.containers, before, after)

	h.host.Exec("ip", "link", "del", oldBridge)
	addBridge(h.host, newBridge)
	journal, _ := json.Marshal(first)
	if err := json.Unmarshal(journal, &repeated); err != nil {
		t.Fatal(err)
	}
	for _, c := range h.scope.hostRouteChanges(t.Context(), &repeated, nil, before, after) {
		_, command, _ := strings.Cut(c.Text, "type as root: ")
		h.host.Exec("sh", "-ec", fakeDocker+command)
	}
	if diff := cmp.Diff(want, routes()); diff != "" {
		t.Error(diff)
	}
}
