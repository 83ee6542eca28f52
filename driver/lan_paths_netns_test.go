package driver

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// vlanHost is a host whose network net2 is on lan0, where the host has no address, as on a VLAN. Its own LAN is on up0.
// The router connects both, and drops packets that fit no connection.
type vlanHost struct {
	changingHost
	onBridge   *netnstest.NS // a container on docker0
	behindCard *netnstest.NS // a device that routes through the host's card eth1
}

func newVLANHost(t *testing.T, kind, hostAccess string) vlanHost {
	t.Helper()
	if kind == "ipvlan" {
		netnstest.Needs(t, kind)
	}
	h := vlanHost{changingHost: newChangingHost(t, kind), behindCard: netnstest.New(t)}
	_, err := h.d.handleDeleteNetwork(t.Context(), wire.DeleteNetworkRequest{NetworkID: net1})
	h.ok("DeleteNetwork", err)
	h.onBridge = h.behindBridge(t, "docker0", "8")
	h.sh(`sysctl -qw net.ipv6.conf.default.accept_dad=0
		ip link add up0 up type veth peer name up1; ip addr add 10.6.0.10/24 dev up0; ip addr add fd00:6::10/64 dev up0 nodad
		ip link add eth1 up type veth peer name far; ip addr add 10.5.0.1/24 dev eth1; ip addr add fd00:5::1/64 dev eth1 nodad`)
	h.router.Take("up1", "eth1", netip.MustParsePrefix("10.6.0.1/24"), netip.MustParsePrefix("fd00:6::1/64"))
	h.behindCard.Take("far", "eth0", netip.MustParsePrefix("10.5.0.2/24"), netip.MustParsePrefix("fd00:5::2/64"))
	h.behindCard.Gateway(netip.MustParseAddr("10.5.0.1"))
	h.behindCard.Gateway(netip.MustParseAddr("fd00:5::1"))
	h.router.Exec("sh", "-ec", `sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
		nft 'table inet router { chain forward { type filter hook forward priority 0; ct state invalid drop; }; }'`)
	h.sh("ip route add default via 10.6.0.1; ip route add default via fd00:6::1")
	h.iptables("-P FORWARD DROP", "-A FORWARD -i docker0 -j ACCEPT", "-A FORWARD -o docker0 -j ACCEPT",
		"-t nat -A POSTROUTING -o up0 -j MASQUERADE")
	h.network(net2, kind, hostAccess)
	return h
}

// iptables runs commands for both IP families, and then a repair.
func (h vlanHost) iptables(commands ...string) {
	h.t.Helper()
	var script []string
	for _, c := range commands {
		script = append(script, "iptables-nft "+c, "ip6tables-nft "+c)
	}
	h.change(strings.Join(script, "\n"))
}

// runPublisher starts a container at the addresses that end in 20, whose port 80 is the host's 8080.
func (h vlanHost) runPublisher(t *testing.T) *netnstest.NS {
	t.Helper()
	box, _ := h.run(t, net2, ep1, "20")
	greetAt80(t, box)
	h.publish80(net2)
	rec := h.d.networks[net2].rec
	box.Exec("ip", "route", "replace", rec.Hop4.String(), "dev", "eth0") // as weft publish does
	box.Exec("ip", "route", "replace", rec.Hop6.String(), "dev", "eth0")
	return box
}

// toLANContainer returns the connections of clients to port 80 of the container whose addresses end in number.
func toLANContainer(number string, clients ...*netnstest.NS) (list []connection) {
	for _, c := range clients {
		list = append(list, connection{c, "10.9.0." + number + ":80"}, connection{c, "[fd00:9::" + number + "]:80"})
	}
	return list
}

// toHostLAN returns the connections of clients to a port at the host's own LAN addresses.
func toHostLAN(port string, clients ...*netnstest.NS) (list []connection) {
	for _, c := range clients {
		list = append(list, connection{c, "10.6.0.10:" + port}, connection{c, "[fd00:6::10]:" + port})
	}
	return list
}

// greetAt80 sends a byte to each client of port 80.
func greetAt80(t *testing.T, ns *netnstest.NS) {
	t.Helper()
	l := listenAt80(t, ns)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = c.Write([]byte{1}) // The client may have gone.
			_ = c.Close()
		}
	}()
}

// wantGreeted checks that the server accepts each connection. A client's connect succeeds even if a router drops its ACK.
func wantGreeted(t *testing.T, when string, tries ...connection) {
	t.Helper()
	for _, x := range tries {
		var c net.Conn
		var err error
		x.from.Do(func() { c, err = (&net.Dialer{Timeout: waittest.Timeout}).DialContext(t.Context(), "tcp", x.to) })
		if err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		_ = c.SetDeadline(time.Now().Add(waittest.Timeout))
		_, err = c.Read(make([]byte, 1))
		_ = c.Close()
		if err != nil {
			t.Fatalf("%s: %v", when, err)
		}
	}
}

func TestPublishedPortOfLANContainerOpensNoOtherPath(t *testing.T) {
	for _, kind := range []string{"macvlan", "ipvlan"} {
		t.Run(kind, func(t *testing.T) {
			h := newVLANHost(t, kind, "false")
			harden(h.ns, "ipv4.rp_filter=1")
			h.sh(`nft 'table inet like_firewalld { chain rpfilter { type filter hook prerouting priority 10
				meta l4proto tcp meta nfproto ipv6 fib saddr . mark . iif oif missing drop; }; }'`)
			greetAt80(t, h.ns)
			box := h.runPublisher(t)
			later, _ := h.run(t, net2, ep2, "21")
			greetAt80(t, later)
			published := append(toHostLAN("8080", h.ns, h.onBridge, h.behindCard, h.router), connection{h.ns, "127.0.0.1:8080"})
			wantGreeted(t, "the published port", published...)
			wantGreeted(t, "the published port, through the router", toHostLAN("8080", box, later)...)
			wantGreeted(t, "the host, through the router", toHostLAN("80", box, later)...)
			wantGreeted(t, "a container, through the router", toLANContainer("21", h.ns, h.onBridge)...)

			h.router.Exec("nft", "add rule inet router forward ct state new drop")
			clients := []*netnstest.NS{h.ns, h.onBridge, h.behindCard}
			closed := slices.Concat(toLANContainer("20", clients...), toLANContainer("21", clients...), toHostLAN("80", box, later))
			wantReached(t, "the router forbids it", false, closed...)
			if dialTCP(t.Context(), h.d.networks[net2].rec.Hop4.String(), "10.9.0.21:80", false) == nil {
				t.Error("a socket with the address of the host sub-interface reaches an unpublished port")
			}

			h.sh("ip route del default; ip -6 route del default; sysctl -qw net.ipv4.conf." + record.OwnLink(net2) + ".rp_filter=1")
			box.Exec("ip", "neigh", "flush", "all")
			wantGreeted(t, "without a default route, and after udev has set rp_filter", published...)
			h.restart()
			h.idle("restart")
		})
	}
}

func TestRepairKeepsRoutesToPortsOnlyContainersOutOfMainTable(t *testing.T) {
	h := newVLANHost(t, "macvlan", "false")
	h.runPublisher(t)
	const show = "ip rule; ip -6 rule; ip route show table all proto 119"
	want := h.sh(show)
	link, table := record.OwnLink(net2), fmt.Sprint(record.RoutingTable(net2))
	for _, damage := range []string{
		"ip route add 10.9.0.20 dev " + link + " proto 119; ip route add fd00:9::20 dev " + link + " proto 119", // copies in the main table
		"ip route flush table " + table,
		"ip rule del lookup " + table,
		"ip rule del from 169.254.0.0/16",
		"ip -6 rule del lookup " + table,
	} {
		h.change(damage)
		if got := h.sh(show); got != want {
			t.Errorf("after %s:\n%s\nwant:\n%s", damage, got, want)
		}
		h.idle(damage)
	}
}

func TestRestoreKeepsPublishedPortOfLANContainerWithoutHostAccess(t *testing.T) {
	h := newVLANHost(t, "macvlan", "false")
	h.runPublisher(t)
	h.ok("lose the endpoint's record", h.d.eps.Delete(t.Context(), record.EndpointKey(net2, ep1)))
	h.ok("lose the network's record", h.d.nets.Delete(t.Context(), record.NetworkPrefix+net2))
	h.restart()
	wantGreeted(t, "without records", toHostLAN("8080", h.router)...)

	h.d.BeginRestore()
	h.network(net2, "macvlan", "false")
	running := plugin.CreateEndpointRequest{NetworkID: net2, EndpointID: ep1,
		Interface: &wire.EndpointInterface{Address: "10.9.0.20/24", AddressIPv6: "fd00:9::20/64"}}
	h.ok("Adopt", h.d.Adopt(t.Context(), running, sandboxKey+ep1, true))
	h.d.EndRestore()
	h.idle("restore")
	wantGreeted(t, "restored", toHostLAN("8080", h.router)...)
}

func TestHostAccessLeavesOtherInterfacesToHostFirewall(t *testing.T) {
	for _, kind := range []string{"macvlan", "ipvlan"} {
		t.Run(kind, func(t *testing.T) {
			h := newVLANHost(t, kind, "true")
			guest := h.behindBridge(t, "virbr0", "7")
			greetAt80(t, h.ns)
			box := h.runPublisher(t)
			wantGreeted(t, "the host's address on its own LAN", toHostLAN("80", box)...)
			wantGreeted(t, "despite the policy", toLANContainer("20", h.ns, h.onBridge)...)
			wantGreeted(t, "the published port", toHostLAN("8080", h.behindCard)...)
			wantReached(t, "another card and a virtual machine, under the policy", false, toLANContainer("20", h.behindCard, guest)...)

			h.iptables("-A FORWARD -i eth1 -j ACCEPT", "-A FORWARD -i virbr0 -j ACCEPT")
			wantGreeted(t, "the same, with rules", toLANContainer("20", h.behindCard, guest)...)

			h.iptables("-D FORWARD -i eth1 -j ACCEPT", "-D FORWARD -i virbr0 -j ACCEPT")
			h.iptables("-A FORWARD -i eth1 -j DROP", "-A FORWARD -i virbr0 -j DROP")
			wantReached(t, "with rules that drop", false, toLANContainer("20", h.behindCard, guest)...)
			h.iptables("-P FORWARD ACCEPT")
			wantReached(t, "with these rules alone", false, toLANContainer("20", h.behindCard, guest)...)
			wantGreeted(t, "containers", toLANContainer("20", h.onBridge)...)
			h.idle("the host's rules")
		})
	}
}

func TestForwardingGuardKeepsOtherCardsFromLANContainers(t *testing.T) {
	h := newVLANHost(t, "macvlan", "true")
	h.sh("sysctl -qw net.ipv6.conf.all.forwarding=0; ip6tables-nft -P FORWARD ACCEPT")
	h.runPublisher(t)
	try := connection{h.behindCard, "[fd00:9::20]:80"}
	wantReached(t, "another card", false, try)
	h.change("ip6tables-nft -A FORWARD -i eth1 -o wfs+ -j ACCEPT; ip6tables-nft -P FORWARD DROP; sysctl -qw net.ipv6.conf.all.forwarding=1")
	wantGreeted(t, "another card, after the steps of the manual", try)
}

// The host has a second uplink, and routes replies by the mark of their connection.
func TestPublishedPortOfLANContainerKeepsRoutingByMark(t *testing.T) {
	h := newVLANHost(t, "macvlan", "false")
	h.runPublisher(t)
	h.behindCard.Exec("ip", "addr", "add", "10.50.0.1/32", "dev", "eth0")
	h.change(`ip route add default via 10.5.0.2 table 2; ip rule add priority 2000 fwmark 2 lookup 2
		nft 'table inet uplinks { chain marks { type filter hook prerouting priority mangle
			iifname eth1 ct mark set 2; ct direction reply meta mark set ct mark; }; }'`)
	h.behindCard.Do(func() {
		if err := dialTCP(t.Context(), "10.50.0.1", "10.5.0.1:8080", true); err != nil {
			t.Error(err)
		}
	})
}

func TestVPNClientReachesLANContainerOnlyIfFirewallAdmitsIt(t *testing.T) {
	tiertest.OnlyAll(t, "needs wireguard-go")
	h := newVLANHost(t, "macvlan", "true")
	h.runPublisher(t)
	client := h.behindCard
	netnstest.WireGuardGo(t, [2]*netnstest.NS{h.ns, client},
		[2]netip.Addr{netip.MustParseAddr("10.5.0.1"), netip.MustParseAddr("10.5.0.2")},
		[2]netip.Addr{netip.MustParseAddr("10.4.0.1"), netip.MustParseAddr("10.4.0.2")})
	client.Exec("ip", "route", "add", "10.9.0.0/24", "via", "10.4.0.1")
	try := connection{client, "10.9.0.20:80"}
	wantReached(t, "under the policy DROP", false, try)
	for _, rule := range []string{"-s 10.4.0.0/24", "-s 10.4.0.2 -d 10.9.0.0/24", "-s 10.4.0.0/24 -o wfs+"} {
		h.change("iptables-nft -A FORWARD " + rule + " -j ACCEPT")
		wantGreeted(t, rule, try)
		h.change("iptables-nft -D FORWARD " + rule + " -j ACCEPT")
	}
	wantReached(t, "without these rules", false, try)
}

func TestForwardRuleForOnLinkDevicesEndsWithHostAccess(t *testing.T) {
	tiertest.OnlyAll(t, "takes seconds")
	h := newVLANHost(t, "macvlan", "true")
	const show, tag = "iptables-nft -S FORWARD; ip6tables-nft -S FORWARD", "0x46000000"
	h.change("iptables-nft-save | iptables-nft-restore")
	if rules := h.sh(show); strings.Count(rules, tag) != 2 {
		t.Errorf("want one rule for on-link devices in each IP family:\n%s", rules)
	}
	_, err := h.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{
		NetworkID: net1, IPv4Data: []*wire.IPAMData{{Pool: "10.3.0.0/24", Gateway: "10.3.0.1/24"}},
	})
	h.ok("CreateNetwork", err)
	_, err = h.d.handleDeleteNetwork(t.Context(), wire.DeleteNetworkRequest{NetworkID: net2})
	h.ok("DeleteNetwork", err)
	if rules := h.sh(show); strings.Contains(rules, tag) {
		t.Errorf("a host with only a bridge network has the rule:\n%s", rules)
	}
}
