package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"github.com/vishvananda/netlink"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	leased "github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/poolstatus"
)

const (
	netA = "aaaaaaaaaaaaaaaa"
	netB = "bbbbbbbbbbbbbbbb"
	netC = "cccccccccccccccc"
)

// host is a healthy host with a bridge network, a macvlan network on a VLAN, and an overlay network.
type host struct {
	*netnstest.NS
	t      *testing.T
	root   string
	plugin Plugin
	engine engine.Engine
	free   bool // whether the host's clock is reported as unsynchronized
	// resources enables the checks of free disk space and open files, which measure the test's own process.
	resources bool
}

// shortTempDir is like t.TempDir, but leaves the test's name out of the path, so that a Unix socket fits below it.
func shortTempDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "doctor") //nolint:usetesting // t.TempDir is too long for the path of a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func newHost(t *testing.T) *host {
	t.Helper()
	h := &host{NS: netnstest.Enter(t), t: t, root: t.TempDir()}
	h.Exec("sh", "-ec", `sysctl -qw net.ipv4.ip_forward=1
		ip link add wfbone group 0x77656674 type bridge; ip addr add 10.7.0.1/24 dev wfbone; ip link set wfbone up
		ip link add lan0 type veth peer name wire; ip addr add 192.0.2.1/24 dev lan0; ip link set lan0 up; ip link set wire up
		ip route add default via 192.0.2.254
		iptables-nft -P FORWARD DROP
		iptables-nft -A FORWARD -m mark --mark 0x10000000/0x10000000 -m comment --comment weft -j ACCEPT`)
	awaitUp(t, h.NS, "lan0")
	dir := filepath.Join(shortTempDir(t), "id1", "propagated-mount") // the path has the layout of a managed plugin's directory
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	h.plugin = Plugin{Host: hoststatus.Empty(), Socket: l.Addr().String()}
	h.plugin.Version, h.plugin.Phase = "1.0", hoststatus.Serving
	h.plugin.Networks = []status.Network{
		{ID: netA, Mode: "bridge", Link: "wfbone", Egress: "driver", Endpoints: 1, Subnets: []status.Subnet{{Pool: netip.MustParsePrefix("10.7.0.0/24")}}},
		{ID: netB, Mode: "macvlan", Link: "lan0.10", Egress: "driver"},
		{ID: netC, Mode: "overlay", VNI: 7, MTU: 1450, Underlay: netip.MustParseAddr("192.0.2.1")},
	}
	h.plugin.Endpoints = []status.Endpoint{{ID: "e1", Network: netA, State: "up", Addrs: []netip.Prefix{netip.MustParsePrefix("10.7.0.2/24")}}}
	h.engine = engine.Engine{Version: "28.5.2", Networks: []engine.Network{
		{ID: netA, Name: "blue", Driver: "weft:latest", Scope: "local"}, {ID: netB, Name: "lan", Driver: "weft:latest", Scope: "local"},
		{ID: netC, Name: "far", Driver: "weft:latest", Scope: "local"}, {ID: "x", Name: "bridge", Driver: "bridge", Scope: "local"},
	}}
	return h
}

// findings runs all checks on the host. It ignores missing kernel features, which the tests of package hostinfo cover.
func (h *host) findings() []health.Finding {
	h.t.Helper()
	log := logrus.New()
	log.SetOutput(io.Discard)
	f := Facts{Version: "1.0", Now: time.Now(), Plugins: []Plugin{h.plugin}, Engine: &h.engine, Drivers: map[string]string{"id1": "weft:latest"}}
	f.Read(h.t.Context(), log, h.root)
	inThisNamespace := func(probe func()) { probe() }
	f.AddProbes(h.t.Context(), StartProbes(h.t.Context(), f.Plugins, inThisNamespace))
	f.Host.Lacks, f.Host.ClockFree = nil, h.free
	f.Host.BridgeFilter = false // ignore whether the test machine has loaded br_netfilter
	if !h.resources {
		f.Plugins[0].Files = hostinfo.Files{} // a zero value skips the resource checks
	}
	return f.Findings()
}

func (h *host) write(path, text string) {
	h.t.Helper()
	path = filepath.Join(h.root, path)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		h.t.Fatal(err)
	}
}

// engineFirewall adds the engine's chain DOCKER-USER, which weft's rule must follow.
func (h *host) engineFirewall() {
	h.Exec("sh", "-ec", "iptables-nft -N DOCKER-USER; iptables-nft -I FORWARD -j DOCKER-USER")
}

// exitNode routes everything into a VPN, even the LAN, and sets rp_filter.
func (h *host) exitNode(filter string) {
	h.Exec("sh", "-ec", `ip link add vpn0 up type veth peer name vpn1; ip route add default dev vpn0 table 52
		ip rule add pref 5270 lookup 52; sysctl -qw net.ipv4.conf.all.rp_filter=$0`, filter)
}

// awaitUp waits until a link passes frames. A work queue of the kernel reports the carrier, some time after the link is
// set up.
func awaitUp(t *testing.T, ns *netnstest.NS, link string) {
	t.Helper()
	ns.Do(func() {
		waittest.Until(t, link+" is up", func() bool { return attrsOf(t, link).OperState == netlink.OperUp })
	})
}

// attrsOf reads a link of the calling goroutine's namespace.
func attrsOf(t *testing.T, link string) *netlink.LinkAttrs {
	t.Helper()
	l, err := netlink.LinkByName(link)
	if err != nil {
		t.Fatal(err)
	}
	return l.Attrs()
}

// addPeer adds a peer host on the other end of lan0, with the given MTU on the peer's interface.
func (h *host) addPeer(mtu string) *netnstest.NS {
	other := netnstest.New(h.t)
	other.Take("wire", "eth0", netip.MustParsePrefix("192.0.2.2/24"))
	other.Exec("ip", "link", "set", "eth0", "mtu", mtu)
	awaitUp(h.t, other, "eth0")
	awaitUp(h.t, h.NS, "lan0")
	h.plugin.Cluster.Peers = []cluster.Peer{{Name: "host2", VTEP: netip.MustParseAddr("192.0.2.2"), Networks: []uint32{7}}}
	return other
}

// Each case breaks one thing on a host with real links and firewalls. Doctor must find that fault and no other.
func TestDoctorReportsExactlyTheInjectedFault(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		code  health.Code // the expected finding, or "" for a healthy host
		says  string
		fault func(h *host)
	}{
		{"", "", func(*host) {}},
		{"", "", func(h *host) { h.addPeer("1500") }},
		{"", "", func(h *host) { // healthy: the peer does not have the network that has the larger MTU
			h.addPeer("1500")
			h.plugin.Networks = append(h.plugin.Networks, status.Network{
				ID: "dddddddddddd", Mode: "overlay", VNI: 8, MTU: 8950, Underlay: netip.MustParseAddr("192.0.2.1"),
			})
			h.engine.Networks = append(h.engine.Networks, engine.Network{ID: "dddddddddddd", Driver: "weft:latest", Scope: "local"})
		}},
		{"", "", func(h *host) { // healthy: a VPN takes all traffic, with the routes that OpenVPN adds
			h.Exec("sh", "-ec", "ip tuntap add tun0 mode tun; ip link set tun0 up; ip route add 0.0.0.0/1 dev tun0; ip route add 128.0.0.0/1 dev tun0")
		}},
		{"", "", func(h *host) { // the network uses a preexisting bridge
			h.Exec("sh", "-ec", "sysctl -qw net.ipv4.ip_forward=0; ip link add br0 type bridge")
			h.plugin.Networks[0].Link = "br0"
		}},
		{health.PathNarrow, "host host2: full-size packets do not reach another host: tunnels send packets of 1500 bytes, and at most 14",
			func(h *host) { h.addPeer("1400") }},
		{health.ForwardClosed, "; wait 30 seconds", func(h *host) { h.Exec("iptables-nft", "-F", "FORWARD") }},
		{health.ForwardClosed, "iptables-nft: ", func(h *host) { h.Exec("iptables-nft", "-I", "FORWARD", "-j", "REJECT") }},
		{health.ForwardDrops, "iptables-nft: a rule in FORWARD drops packets before weft can allow them: -i lan0 -j DROP; " +
			"unless it is meant for containers too, limit it to the traffic that it is for; " +
			"or delete it, which may open that interface for all forwarded traffic: iptables-nft -D FORWARD -i lan0 -j DROP",
			func(h *host) {
				h.engineFirewall()
				h.Exec("iptables-nft", "-I", "FORWARD", "-i", "lan0", "-j", "DROP")
			}},
		{health.ForwardDrops, `: -o lan0 -m comment --comment "no way" -j REJECT`, func(h *host) {
			h.engineFirewall()
			h.Exec("iptables-nft", "-I", "FORWARD", "-o", "lan0", "-m", "comment", "--comment", "no way", "-j", "REJECT")
		}},
		{"", "", func(h *host) { // healthy: the drop rules match only some packets, or the interfaces of other programs
			h.engineFirewall()
			h.Exec("sh", "-ec", `iptables-nft -I FORWARD -i lan0 -p tcp --dport 22 -j DROP; iptables-nft -I FORWARD -o virbr0 -j REJECT
				iptables-nft -A FORWARD -i lan0 -j DROP`)
		}},
		{health.FirewallCloses, ": nft insert rule inet filter forward meta mark and 0x10000000 != 0 accept", func(h *host) {
			h.Exec("nft", "add table inet filter; add chain inet filter forward { type filter hook forward priority 0; policy drop; }")
		}},
		{health.ForwardOpen, "relied on it, behind lan0; ip6tables-nft -D FORWARD -m comment --comment weft_lab -j ACCEPT, then save", func(h *host) {
			h.Exec("ip6tables-nft", "-A", "FORWARD", "-m", "comment", "--comment", "weft_lab", "-j", "ACCEPT")
		}},
		{health.ForwardOpen, "/etc/iptables/rules.v4: ", func(h *host) {
			h.write("etc/iptables/rules.v4", "*filter\r\n[3:180] -A FORWARD  -m comment --comment \"weft\" -j ACCEPT \r\nCOMMIT\r\n")
		}},
		{"", "", func(h *host) { // healthy: the saved rule is intact, and the damaged one is commented out
			h.write("etc/iptables/rules.v4", h.Exec("iptables-nft-save")+"# -A FORWARD -m comment --comment weft -j ACCEPT\n")
		}},
		{health.FirewallSaved, " && nft -c -f /etc/nftables.conf", func(h *host) {
			h.write("etc/nftables.conf", "table netdev weft {\n chain c { fwd to wfbone; }\n}\n") // the link exists now, but not at boot
		}},
		{"", "", func(h *host) { // healthy: the saved chain is on a card
			h.write("etc/nftables.conf", "table netdev weft {\n chain c { type filter hook ingress device \"lan0\" priority 0; }\n}\n")
		}},
		{health.ForwardOpen, " && nft -c -f /etc/nftables.conf", func(h *host) {
			h.write("etc/nftables.conf", "table ip filter {\n chain FORWARD {\n  counter packets 0 bytes 0 accept comment \"weft\"\n }\n}\n")
		}},
		{health.ForwardWasOpen, "save the firewall again", func(h *host) { h.plugin.ReplacedForwardRules = []string{"iptables-nft"} }},
		{health.FirewallFlushes, "/etc/nftables.conf: ", func(h *host) {
			h.write("etc/systemd/system/sysinit.target.wants/nftables.service", "")
			h.write("etc/nftables.conf", "#!/usr/sbin/nft -f\n\nflush ruleset\n")
		}},
		{health.ForwardingOff, "ip_forward is 0; wait 30 seconds: if the plugin runs, it switches it on again",
			func(h *host) { h.Exec("sysctl", "-qw", "net.ipv4.ip_forward=0") }},
		{health.ForwardingOff, "IPv6: ", func(h *host) { // host access to LAN containers needs forwarding
			h.Exec("sysctl", "-qw", "net.ipv6.conf.all.forwarding=0")
			h.plugin.Networks[1].Options = map[string]string{"host_access": "true"}
			h.plugin.Endpoints = []status.Endpoint{{ID: "e1", Network: netB, Addrs: []netip.Prefix{netip.MustParsePrefix("fd00::2/64")}}}
		}},
		{"", "", func(h *host) { // weft has turned IPv6 forwarding on
			h.Exec("sysctl", "-qw", "net.ipv6.conf.all.forwarding=2")
			h.plugin.Guard = []string{"ipv6"}
			h.plugin.Endpoints[0].Addrs = []netip.Prefix{netip.MustParsePrefix("fd00::2/64")}
		}},
		{health.ForwardingGuarded, "FORWARD_GUARD=off", func(h *host) {
			h.Exec("sysctl", "-qw", "net.ipv6.conf.all.forwarding=1")
			h.plugin.Guard = []string{"ipv6"}
		}},
		{health.ForwardingLeftOn, "forwarding is 2", func(h *host) { // with weft's signature
			h.Exec("sysctl", "-qw", "net.ipv6.conf.all.forwarding=2", "net.ipv6.conf.lo.forwarding=7")
		}},
		{"", "", func(h *host) { h.Exec("sysctl", "-qw", "net.ipv6.conf.all.forwarding=2") }}, // a router's
		{health.RouteMissing, "restart the host's networking", func(h *host) { // taking a link down and up deletes its IPv4 default route
			h.Exec("sh", "-ec", "ip -6 route add default dev lan0; ip link set lan0 down; ip link set lan0 up; ip -6 route add default dev lan0")
			awaitUp(h.t, h.NS, "lan0")
		}},
		{"", "", func(h *host) { // no container needs the default route
			h.Exec("ip", "route", "del", "default")
			h.plugin.Networks[0].Endpoints = 0
		}},
		{health.SubnetFiltered, "leads away from lan0 (table 52)", func(h *host) { h.exitNode("1") }},
		{health.SubnetFiltered, "sysctl -w net.ipv4.conf.lan0.rp_filter=2 net.ipv4.conf.lan1/10.rp_filter=2,", func(h *host) {
			h.exitNode("1")
			h.Exec("sh", "-ec", "ip link add lan1.10 up type veth; ip link set veth0 up; ip addr add 198.51.100.1/24 dev lan1.10")
			awaitUp(h.t, h.NS, "lan1.10")
		}},
		{"", "", func(h *host) { h.exitNode("2") }},
		{health.ARPIgnored, "applies to wfbone", func(h *host) {
			h.Exec("sh", "-ec", "ip addr add 169.254.1.1/32 dev wfbone; sysctl -qw net.ipv4.conf.all.arp_ignore=2")
		}},
		{"", "", func(h *host) { // healthy: the VPN allows LAN access
			h.exitNode("1")
			h.Exec("ip", "route", "add", "throw", "192.0.2.0/24", "table", "52")
		}},
		{health.SubnetOverlaps, "network blue: the subnet overlaps a route of the host: 10.7.0.0/24 overlaps 10.0.0.0/8, which leads to tun0", func(h *host) {
			h.Exec("sh", "-ec", "ip tuntap add tun0 mode tun; ip link set tun0 up; ip route add 10.0.0.0/8 dev tun0")
		}},
		{"", "", func(h *host) { // healthy: an exit node's table has a copy of each of the host's subnets
			h.exitNode("2")
			h.Exec("ip", "route", "add", "10.7.0.0/24", "dev", "vpn0", "table", "52")
		}},
		{health.SubnetOverlaps, "overlaps 10.7.0.0/16, which leads to vpn0", func(h *host) { // a subnet router beside the exit node
			h.exitNode("2")
			h.Exec("ip", "route", "add", "10.7.0.0/16", "dev", "vpn0", "table", "52")
		}},
		{health.SubnetOverlaps, "overlaps 10.7.0.0/24, which leads to lan0", func(h *host) { // the same subnet, and no exit node
			h.Exec("ip", "route", "add", "10.7.0.0/24", "dev", "lan0", "table", "52")
		}},
		{health.SubnetOverlaps, "overlaps 10.7.0.0/24, which leads to lan0", func(h *host) { // the same subnet behind the router
			h.Exec("ip", "route", "add", "10.7.0.0/24", "via", "192.0.2.254", "metric", "5")
		}},
		{health.SubnetElsewhere, "network lan: this host has no address in the subnet of a LAN network: " +
			"192.168.0.0/24, and lan0 is in 192.0.2.0/24", func(h *host) {
			h.plugin.Networks[1].Link, h.plugin.Networks[1].Subnets = "lan0", []status.Subnet{{Pool: netip.MustParsePrefix("192.168.0.0/24")}}
		}},
		{health.ParentWireless, "network lan: ", func(h *host) { h.write("sys/class/net/lan0/phy80211/index", "0") }},
		{health.ParentFiltered, "promiscuous mode and forged transmits", func(h *host) { h.write("sys/class/dmi/id/sys_vendor", "VMware, Inc.\n") }},
		{health.ParentUnplugged, "network lan: the parent has no carrier: lan0", func(h *host) {
			h.Exec("ip", "link", "set", "wire", "down")
			waittest.Until(h.t, "lan0 loses its carrier", func() bool { return attrsOf(h.t, "lan0").OperState != netlink.OperUp })
		}},
		{health.NetworkUnknown, "network old: Docker has a network that weft does not know: dddd; weft network restore", func(h *host) {
			h.engine.Networks = append(h.engine.Networks, engine.Network{ID: "dddd", Name: "old", Driver: "weft:latest", Scope: "local"})
		}},
		{health.NetworkUnknownToEngine, "; weft network forget aaaaaaaaaaaa", func(h *host) { h.engine.Networks = h.engine.Networks[1:] }},
		{health.EngineOld, "19.03.15", func(h *host) { h.engine.Version = "19.03.15" }},
		{health.VersionDiffers, "command 1.0, plugin 0.9", func(h *host) { h.plugin.Version = "0.9" }},
		{health.ClockFree, "timedatectl", func(h *host) { h.addPeer("1500"); h.free = true }},
		{health.SpareKeys, "weft secret prune", func(h *host) { h.plugin.Cluster.SpareKeys = 1 }},
		{health.HostIndirect, "host host2: ", func(h *host) { h.addPeer("1500"); h.plugin.Cluster.Peers[0].Indirect = time.Now() }},
		{health.Unchecked, "not a directory", func(h *host) { h.plugin.Socket += "/none" }},
	} {
		name := string(c.code)
		if name == "" {
			name = "healthy"
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHost(t)
			c.fault(h)
			list := h.findings()
			otherCode := slices.ContainsFunc(list, func(f health.Finding) bool { return f.Code != c.code })
			if c.code == "" && len(list) > 0 || c.code != "" && (len(list) == 0 || otherCode) {
				t.Fatalf("found %v", list)
			}
			if c.code != "" && !strings.Contains(list[0].String(), c.says) {
				t.Errorf("found %s\nwant %s", list[0], c.says)
			}
		})
	}
}

// Doctor probes a LAN with zero, one and two real DHCP servers. Only one server is healthy.
func TestDoctorWantsExactlyOneDHCPServer(t *testing.T) {
	t.Parallel()
	for n, want := range [][]health.Code{{health.DHCPUnavailable}, nil, {health.DHCPSeveral}} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			h := newHost(t)
			h.Exec("sh", "-ec", "ip link add br0 type bridge; ip link set br0 up")
			h.plugin.Pools = []poolstatus.Pool{{Pool: "192.0.2.0/24", DHCP: &leased.Status{Link: "br0"}}}
			for i := range n {
				card, wire := fmt.Sprintf("card%d", i), fmt.Sprintf("wire%d", i)
				h.Exec("sh", "-ec", fmt.Sprintf("ip link add %s type veth peer name %s; ip link set %s master br0 up", card, wire, card))
				router := netnstest.New(t)
				a := netip.AddrFrom4([4]byte{192, 0, 2, byte(10 + i)})
				router.Take(wire, "eth0", netip.PrefixFrom(a, 24))
				dhcptest.Start(t, dhcptest.Dnsmasq, router, dhcptest.Config{
					Link: "eth0", Subnet: netip.MustParsePrefix("192.0.2.0/24"),
					First: netip.MustParseAddr("192.0.2.100"), Last: netip.MustParseAddr("192.0.2.110"), Lease: 2 * time.Minute,
				})
			}
			if n == 0 { // give the bridge a carrier, to avoid an unrelated finding
				h.Exec("sh", "-ec", "ip link add card0 type veth peer name wire0; ip link set wire0 up; ip link set card0 master br0 up")
			}
			awaitUp(t, h.NS, "br0")
			// On a busy machine, an offer may come after doctor has stopped listening.
			waittest.For(t, fmt.Sprintf("the findings %v", want), func() error {
				var got []health.Code
				for _, f := range h.findings() {
					got = append(got, f.Code)
				}
				if !slices.Equal(got, want) {
					return fmt.Errorf("found %v", got)
				}
				return nil
			})
		})
	}
}

// Doctor must send a DHCP request on every LAN while it still waits for offers on the first. The test changes a package
// variable, so it is not parallel.
func TestDHCPProbeCoversAllLANsConcurrently(t *testing.T) {
	ns := netnstest.Enter(t)
	usual := dhcpProbeClient.Patience
	defer func() { dhcpProbeClient.Patience = usual }()
	dhcpProbeClient.Patience = time.Hour
	ns.Exec("sysctl", "-qw", "net.ipv6.conf.default.disable_ipv6=1") // without IPv6, the links send no packets of their own
	h := hoststatus.Empty()
	for i := range 5 {
		card := fmt.Sprintf("card%d", i)
		ns.Exec("sh", "-ec", fmt.Sprintf("ip link add %s type veth peer name wire%d; ip link set %[1]s up; ip link set wire%[2]d up", card, i))
		h.Pools = append(h.Pools, poolstatus.Pool{Pool: "192.0.2.0/24", DHCP: &leased.Status{Link: card}})
		awaitUp(t, ns, card)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var search sync.WaitGroup
	search.Go(func() {
		ns.Do(func() { _, _ = findDHCPServers(ctx, h) }) // the error only reports the cancellation
	})
	defer search.Wait()
	defer cancel()
	for _, p := range h.Pools {
		waittest.Until(t, "a DHCP request on "+p.DHCP.Link, func() bool { return attrsOf(t, p.DHCP.Link).Statistics.TxPackets > 0 })
	}
}

// Doctor tells three causes of an unreachable peer apart: its plugin is stopped, a firewall blocks TCP, or a firewall
// blocks only UDP.
func TestDoctorExplainsWhyPeerIsUnreachable(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fault string
		says  string
	}{
		"stopped": {"true", "connection refused; start the plugin there"},
		"closed": {"nft 'add table inet x; add chain inet x i { type filter hook input priority 0; }; add rule inet x i tcp dport 7000 drop'",
			"timeout; check that the host is running, and open TCP and UDP 7000"},
		"UDP": {"", "192.0.2.2:7000 accepts TCP, so UDP is blocked; open UDP 7000"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHost(t)
			h.plugin.Settings = map[string]string{"GOSSIP_PORT": "7000"}
			other := h.addPeer("1500")
			h.plugin.Cluster.Peers[0].Unreachable = time.Now()
			if c.fault != "" {
				other.Exec("sh", "-ec", c.fault)
			} else {
				other.Do(func() {
					l, err := net.Listen("tcp", "192.0.2.2:7000")
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { _ = l.Close() })
				})
			}
			// On a busy machine, doctor's connection may time out although the other host answers.
			waittest.For(t, "the first finding says "+c.says, func() error {
				list := h.findings()
				if len(list) != 2 || list[0].Code != health.PortClosed || list[1].Code != health.HostUnreachable {
					t.Fatalf("found %v, want a closed port and an unreachable host", list)
				}
				if !strings.Contains(list[0].String(), c.says) {
					return fmt.Errorf("found %v", list)
				}
				return nil
			})
		})
	}
}

// While no plugin responds, doctor infers from weft's bridges whether the host needs IP forwarding.
func TestForwardingIsCheckedWhilePluginIsDown(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	h.plugin = Plugin{Error: "no plugin found"}
	h.Exec("sh", "-ec", "sysctl -qw net.ipv4.ip_forward=0; iptables-nft -F FORWARD; ip link add port master wfbone type veth peer name inside")
	var got []health.Code
	for _, f := range h.findings() {
		got = append(got, f.Code)
	}
	if want := []health.Code{health.PluginDown, health.ForwardClosed, health.ForwardingOff}; !slices.Equal(got, want) {
		t.Errorf("found %v, want the cause before its consequences: %v", got, want)
	}
}

func TestIPv6ForwardingMayBeOffWithoutContainersWhilePluginIsDown(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	h.plugin = Plugin{Error: "no plugin found"}
	isOff := func(f health.Finding) bool { return f.Code == health.ForwardingOff }
	h.Exec("sh", "-ec", "sysctl -qw net.ipv6.conf.all.forwarding=0; ip addr add fd07::1/64 dev wfbone nodad")
	if list := h.findings(); slices.ContainsFunc(list, isOff) {
		t.Errorf("without a container: found %v", list)
	}
	h.Exec("ip", "link", "add", "port", "master", "wfbone", "type", "veth", "peer", "name", "inside")
	if list := h.findings(); !slices.ContainsFunc(list, isOff) {
		t.Errorf("with a container: found only %v", list)
	}
}

// The plugin's records are on a small disk, and its process has a low limit on open files. The test runs itself again
// in a mount namespace, where its temporary directory is a small tmpfs.
func TestDoctorReportsLowDiskAndFileLimit(t *testing.T) {
	const small = "WEFT_TEST_SMALL"
	if os.Getenv(small) == "" {
		t.Parallel()
		netnstest.NeedRoot(t)
		const script = `mount -n -t tmpfs -o size=1m tmpfs "$TMPDIR"; exec "$0" -test.run "^TestDoctorReportsLowDiskAndFileLimit$"`
		cmd := exec.CommandContext(t.Context(), "unshare", "-m", "sh", "-ec", script, os.Args[0])
		cmd.Env = append(os.Environ(), small+"=1", "TMPDIR="+shortTempDir(t))
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "PASS") {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	h := newHost(t)
	h.resources = true
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	h.Exec("prlimit", "--nofile="+strconv.Itoa(len(open)+10), "--pid", strconv.Itoa(os.Getpid()))
	var got []health.Code
	for _, f := range h.findings() {
		got = append(got, f.Code)
	}
	if want := []health.Code{health.FilesLow, health.SpaceLow}; !slices.Equal(got, want) {
		t.Errorf("found %v, want %v", got, want)
	}
}
