package driver

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestForwardChainDecidesWithHostFirewall(t *testing.T) {
	t.Parallel()
	w := newFirewalledHost(t)
	w.hostFirewall = true
	w.host.Exec("nft", dropPolicies)
	w.networks(t)
	w.documented("before your chain drops packets:")
	w.wantReached("egress", true, w.out...)
	w.wantReached("from this host", true, connection{w.host, "10.9.0.10:8080"}, connection{w.routed, "10.9.0.10:8080"})
	incoming := slices.Concat(w.published, w.in)
	w.wantReached("no rule", false, incoming...)
	w.documented("**nftables.**")
	w.wantReached("allowed", true, incoming...)
	w.idle("the host's rules have changed")
}

// firewalld accepts translated connections before its zones and policies. Its direct rules see them.
func TestFirewalldDecidesWithHostFirewall(t *testing.T) {
	t.Parallel()
	tiertest.OnlyAll(t, "firewalld takes seconds to start and to reload")
	netnstest.Program(t, "firewalld")
	netnstest.Program(t, "dbus-daemon")
	w := newFirewalledHost(t)
	w.hostFirewall = true
	f := newFirewalld(t, w.host)
	w.networks(t)
	f.setUpAsDocumented(w)
	f.run(w.host, "--policy=weft", "--add-rich-rule=rule port port=80 protocol=tcp reject")
	w.wantReached("the policy rejects, routed", false, w.in...)
	w.wantReached("the policy rejects, translated", true, w.published...)

	w.host.Exec("env", f.env, "sh", "-ec", w.commandsAfter("firewall.md", "**firewalld**"))
	w.d.ensureHook(t.Context())
	w.wantReached("a direct rule accepts", true, slices.Concat(w.published, w.in)...)
	for _, family := range []string{"ipv4", "ipv6"} {
		f.run(w.host, "--direct", "--remove-rule", family, "filter", "FORWARD", "0", "-o", "wfb+", "-p", "tcp", "--dport", "80", "-j", "ACCEPT")
	}
	w.wantReached("egress", true, w.out...)
	w.wantReached("no direct rule accepts", false, w.published...)
	w.idle("firewalld was reloaded")
}

// firewalledHost is a host on a LAN with another program's firewall, and a container on each of two networks: one with NAT, one
// routed.
type firewalledHost struct {
	*machine
	host, bridged, routed, client *netnstest.NS
	published, out, in            []connection
	hostFirewall                  bool // the option host_firewall of both networks
}

func newFirewalledHost(t *testing.T) *firewalledHost {
	t.Helper()
	w := &firewalledHost{host: netnstest.Enter(t), bridged: netnstest.New(t), routed: netnstest.New(t), client: netnstest.New(t)}
	runIP(t, "link", "set", "lo", "up")
	runIP(t, "link", "add", "lan0", "type", "veth", "peer", "name", "lan1")
	runIP(t, "addr", "add", "10.9.0.10/24", "dev", "lan0")
	runIP(t, "addr", "add", "fd00:9::10/64", "dev", "lan0", "nodad")
	runIP(t, "link", "set", "lan0", "up")
	w.client.Take("lan1", "eth0", netip.MustParsePrefix("10.9.0.50/24"), netip.MustParsePrefix("fd00:9::50/64"))
	w.client.Gateway(netip.MustParseAddr("10.9.0.10"))
	w.client.Gateway(netip.MustParseAddr("fd00:9::10"))
	w.published = []connection{{w.client, "10.9.0.10:8080"}, {w.client, "[fd00:9::10]:8080"}}
	w.out = []connection{{w.bridged, "10.9.0.50:80"}, {w.bridged, "[fd00:9::50]:80"}, {w.routed, "10.9.0.50:80"}}
	w.in = []connection{{w.client, "10.2.0.2:80"}, {w.client, "[fd00:2::2]:80"}}
	return w
}

// networks creates both networks, each with a container and a published port, and makes the containers and the client
// listen on port 80.
func (w *firewalledHost) networks(t *testing.T) {
	t.Helper()
	w.machine = newHost(t)
	ctx := t.Context()
	for n, x := range []struct {
		network, ep, mode string
		container         *netnstest.NS
	}{{net1, ep1, "nat", w.bridged}, {net2, ep2, "routed", w.routed}} {
		v4, v6 := fmt.Sprintf("10.%d.0.", n+1), fmt.Sprintf("fd00:%d::", n+1)
		_, err := w.d.handleCreateNetwork(ctx, wire.CreateNetworkRequest{NetworkID: x.network,
			Options: map[string]any{"com.docker.network.generic": map[string]any{
				"com.docker.network.bridge.gateway_mode_ipv4": x.mode, "com.docker.network.bridge.gateway_mode_ipv6": x.mode,
				"host_firewall": w.hostFirewall,
			}},
			IPv4Data: []*wire.IPAMData{{Pool: v4 + "0/24", Gateway: v4 + "1/24"}}, IPv6Data: []*wire.IPAMData{{Pool: v6 + "/64", Gateway: v6 + "1/64"}}})
		w.ok("CreateNetwork", err)
		_, err = w.d.handleCreateEndpoint(ctx, plugin.CreateEndpointRequest{NetworkID: x.network, EndpointID: x.ep,
			Interface: &wire.EndpointInterface{Address: v4 + "2/24", AddressIPv6: v6 + "2/64"}})
		w.ok("CreateEndpoint", err)
		joined, err := w.d.handleJoin(ctx, plugin.JoinRequest{NetworkID: x.network, EndpointID: x.ep, SandboxKey: sandboxKey + x.mode})
		w.ok("Join", err)
		x.container.Take(joined.InterfaceName.SrcName, "eth0", netip.MustParsePrefix(v4+"2/24"), netip.MustParsePrefix(v6+"2/64"))
		x.container.Gateway(netip.MustParseAddr(v4 + "1"))
		x.container.Gateway(netip.MustParseAddr(v6 + "1"))
		ports := map[string]any{"com.docker.network.portmap": []any{map[string]any{"Proto": 6,
			"Port": 80, "HostIP": "", "HostPort": 8080 + n, "HostPortEnd": 8080 + n}}}
		_, err = w.d.handleProgram(ctx, plugin.ProgramExternalRequest{NetworkID: x.network, EndpointID: x.ep, Options: ports})
		w.ok("Program", err)
	}
	for _, ns := range []*netnstest.NS{w.bridged, w.routed, w.client} {
		acceptAtPort80(t, ns)
	}
}

func acceptAtPort80(t *testing.T, ns *netnstest.NS) {
	t.Helper()
	ns.Do(func() {
		l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "[::]:80")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				_ = c.Close()
			}
		}()
	})
}

// wantReached tries connections in parallel and checks which ones succeed.
func (w *firewalledHost) wantReached(when string, reached bool, tries ...connection) {
	w.t.Helper()
	wantReached(w.t, when, reached, tries...)
}

// commandsAfter returns the block of commands that follows the given text in a page of the manual.
func (w *firewalledHost) commandsAfter(name, after string) string {
	w.t.Helper()
	page, err := os.ReadFile("../docs/" + name)
	if err != nil {
		w.t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(page), after)
	_, rest, begins := strings.Cut(rest, "```\n")
	block, _, ends := strings.Cut(rest, "```")
	if !found || !begins || !ends {
		w.t.Fatalf("docs/%s has no commands after %q", name, after)
	}
	return block
}

// documented runs, line by line, the block of commands that follows the given text in docs/firewall.md.
func (w *firewalledHost) documented(after string, prefix ...string) {
	w.t.Helper()
	for line := range strings.Lines(w.commandsAfter("firewall.md", after)) {
		words := append(slices.Clone(prefix), strings.Fields(line)...)
		w.host.Exec(words[0], words[1:]...)
	}
}

// dropPolicies is an /etc/nftables.conf as on hardened servers: it accepts replies to the host, and
// forwards nothing.
const dropPolicies = `table inet filter {
	chain input {
		type filter hook input priority 0; policy drop;
		ct state established,related accept
		iif lo accept
		icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert, nd-router-advert } accept
	}
	chain forward {
		type filter hook forward priority 0; policy drop;
	}
	chain output {
		type filter hook output priority 0; policy accept;
	}
}
`

// A packet passes only if no nftables chain drops it. So a forward chain with policy drop stops all forwarded packets
// until it has the rule from the documentation. Published ports need no rule in the input chain, except those that pass
// through the plugin's proxy.
func TestDocumentedRulesOpenNftablesDropPolicy(t *testing.T) {
	t.Parallel()
	w := newFirewalledHost(t)
	rules := filepath.Join(t.TempDir(), "nftables.conf")
	if err := os.WriteFile(rules, []byte(dropPolicies), 0o600); err != nil {
		t.Fatal(err)
	}
	w.host.Exec("nft", "-f", rules)
	w.networks(t)
	own := []connection{{w.host, "10.9.0.10:8080"}, {w.host, "[fd00:9::10]:8080"}, {w.host, "10.1.0.2:80"}}
	forwarded := slices.Concat(w.published, w.out, w.in)
	w.wantReached("dropped", false, forwarded...)
	w.wantReached("the host itself", true, own...)
	w.documented("before your chain drops packets:")
	w.idle("a rule was inserted beside ours")
	w.wantReached("documented", true, slices.Concat(forwarded, own)...)
	proxied := w.proxied()
	w.wantReached("input, through the plugin", false, proxied)
	w.documented("For port 8080, type:")
	w.wantReached("input as documented, through the plugin", true, proxied)
}

// proxied returns a connection to a port published at a link-local address of the host, which
// passes through the plugin.
func (w *firewalledHost) proxied() connection {
	awaitLinkLocal(w.t, w.host) // The host replies to no neighbor solicitation for a tentative address.
	words := strings.Fields(w.host.Exec("ip", "-o", "-6", "addr", "show", "dev", "lan0", "scope", "link"))
	linkLocal, _, _ := strings.Cut(words[slices.Index(words, "inet6")+1], "/")
	// The IPv6 zone is given as the interface's index, because the net package caches interface names from other tests'
	// namespaces.
	index, _, _ := strings.Cut(w.client.Exec("ip", "-o", "link", "show", "dev", "eth0"), ":")
	return connection{w.client, "[" + linkLocal + "%" + index + "]:8080"}
}

// firewallBus is a D-Bus configuration that allows everything to everyone: only this test can reach the bus.
const firewallBus = `<busconfig><type>session</type><listen>unix:path=%s</listen><policy context="default">
<allow user="*"/><allow own="*"/><allow send_destination="*" eavesdrop="true"/><allow receive_sender="*"/></policy></busconfig>`

// firewalld is a real firewalld in a namespace, with its own bus.
type firewalld struct {
	env string
}

func newFirewalld(t *testing.T, host *netnstest.NS) *firewalld {
	t.Helper()
	dir := t.TempDir()
	bus, conf := filepath.Join(dir, "bus"), filepath.Join(dir, "bus.conf")
	if err := os.WriteFile(conf, fmt.Appendf(nil, firewallBus, bus), 0o600); err != nil {
		t.Fatal(err)
	}
	f := &firewalld{env: "DBUS_SYSTEM_BUS_ADDRESS=unix:path=" + bus}
	host.Start("dbus-daemon", "--config-file="+conf, "--nofork", "--nopidfile")
	waittest.For(t, "the bus starts", func() error {
		_, err := os.Stat(bus)
		return err
	})
	host.Start("env", f.env, "firewalld", "--nofork", "--nopid", "--system-config", filepath.Join(dir, "config"), "--log-file", filepath.Join(dir, "log"))
	waittest.Until(t, "firewalld starts", func() bool {
		out, err := host.Output("env", f.env, "firewall-cmd", "--state")
		return err == nil && strings.HasPrefix(out, "running")
	})
	return f
}

func (f *firewalld) run(host *netnstest.NS, args ...string) {
	host.Exec("env", append([]string{f.env, "firewall-cmd"}, args...)...)
}

// setUpAsDocumented runs the manual's commands for the zone, and for the policy of the routed network.
func (f *firewalld) setUpAsDocumented(w *firewalledHost) {
	w.t.Helper()
	w.documented("## firewalld", "env", f.env)
	subnets := strings.NewReplacer("10.44.0.0/24", "10.2.0.0/24", "fd44::/64", "fd00:2::/64")
	w.host.Exec("env", f.env, "sh", "-ec", subnets.Replace(w.commandsAfter("routed.md", "## A policy for routed networks")))
}

// addVPN gives the host the interface vpn0 with a server behind it, and returns the client's connections to that server.
func (w *firewalledHost) addVPN(t *testing.T) []connection {
	t.Helper()
	runIP(t, "link", "add", "vpn0", "type", "veth", "peer", "name", "vpn1")
	runIP(t, "addr", "add", "10.7.0.1/24", "dev", "vpn0")
	runIP(t, "addr", "add", "fd00:7::1/64", "dev", "vpn0", "nodad")
	runIP(t, "link", "set", "vpn0", "up")
	server := netnstest.New(t)
	server.Take("vpn1", "eth0", netip.MustParsePrefix("10.7.0.2/24"), netip.MustParsePrefix("fd00:7::2/64"))
	server.Gateway(netip.MustParseAddr("10.7.0.1"))
	server.Gateway(netip.MustParseAddr("fd00:7::1"))
	acceptAtPort80(t, server)
	// The VPN has turned forwarding on, so weft adds no guard, and only firewalld protects the server.
	w.host.Exec("sysctl", "-w", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	return []connection{{w.client, "10.7.0.2:80"}, {w.client, "[fd00:7::2]:80"}}
}

// firewalld, the firewall of Fedora and RHEL, rejects traffic that no zone allows. Published ports are accepted,
// because they are translated. Outgoing traffic of containers and connections to routed networks need the commands from
// the documentation, which open no other interface in the zone. Only a weft policy closes a published port.
func TestDocumentedCommandsOpenFirewalld(t *testing.T) {
	t.Parallel()
	netnstest.Program(t, "firewalld")
	netnstest.Program(t, "dbus-daemon")
	w := newFirewalledHost(t)
	toVPN := w.addVPN(t)
	f := newFirewalld(t, w.host)
	f.run(w.host, "--permanent", "--zone=trusted", "--add-interface=vpn0")
	w.networks(t)
	proxied := w.proxied()
	w.wantReached("default zone, published", true, w.published...)
	w.wantReached("default zone, through the plugin", false, proxied)
	w.wantReached("default zone, egress", false, w.out...)
	w.wantReached("default zone, routed", false, w.in...)
	f.setUpAsDocumented(w)
	w.idle("firewalld was reloaded")
	w.wantReached("documented, published", true, w.published...)
	w.wantReached("documented, egress", true, w.out...)
	w.wantReached("documented, routed", true, w.in...)
	w.wantReached("documented, VPN", false, toVPN...)
	f.run(w.host, "--add-port=8080/tcp")
	w.wantReached("open to the host, through the plugin", true, proxied)

	f.run(w.host, "--add-rich-rule=rule port port=8080 protocol=tcp reject")
	w.wantReached("rejected, through the plugin", false, proxied)
	w.wantReached("rejected, published", true, w.published...)
	for lan, reached := range map[string]bool{"10.9.0.0/24,fd00:9::/64": true, "10.8.0.0/24,fd00:8::/64": false} {
		p, err := policy.Parse("policy=closed\nallow *,host," + lan + " -> *")
		w.ok("Parse", err)
		w.ok("setPolicy", w.d.setPolicyLocked(t.Context(), w.d.networks[net1], record.PolicyChange{Policy: p}, NetworkDescription{}))
		w.wantReached("a policy for "+lan, reached, w.published...)
	}

	f.run(w.host, "--permanent", "--policy=weft", "--set-target=ACCEPT")
	f.run(w.host, "--reload")
	w.wantReached("target ACCEPT, VPN", true, toVPN...)
	f.run(w.host, "--permanent", "--delete-policy=weft")
	f.run(w.host, "--reload")
	w.wantReached("the policy is deleted, VPN", false, toVPN...)
}
