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

	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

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

// commandsAfter returns the block of commands that follows the given text in docs/firewall.md.
func (w *firewalledHost) commandsAfter(after string) string {
	w.t.Helper()
	page, err := os.ReadFile("../docs/firewall.md")
	if err != nil {
		w.t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(page), after)
	_, rest, begins := strings.Cut(rest, "```\n")
	block, _, ends := strings.Cut(rest, "```")
	if !found || !begins || !ends {
		w.t.Fatalf("docs/firewall.md has no commands after %q", after)
	}
	return block
}

// documented runs, line by line, the block of commands that follows the given text in docs/firewall.md.
func (w *firewalledHost) documented(after string, prefix ...string) {
	w.t.Helper()
	for line := range strings.Lines(w.commandsAfter(after)) {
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
	w.documented("are the host's own; for port 8080:")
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
