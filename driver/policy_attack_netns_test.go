package driver

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/frametest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func tcp(from, to uint16, flags byte, text string) []byte {
	h := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, from), to)
	return append(append(h, 0, 0, 0, 1, 0, 0, 0, 1, 0x50, flags, 1, 0, 0, 0, 0, 0), text...)
}

// TestCraftedFramesCannotBypassPolicy checks that a container with all capabilities in its namespace cannot craft a
// frame that the policy misclassifies.
func TestCraftedFramesCannotBypassPolicy(t *testing.T) {
	t.Parallel()
	const syn, ack, fin = 2, 16, 1
	const mine4, yours4, mine6, yours6 = "10.1.0.2", "10.1.0.3", "fd00:1::2", "fd00:1::3"
	me, you := datapath.MAC{2, 0x42, 10, 1, 0, 2}, datapath.MAC{2, 0x42, 10, 1, 0, 3}
	const own6 = "fe80::42:aff:fe01:2"
	v4 := func(proto byte, offset uint16, data ...[]byte) []byte {
		return frametest.Ether(you, me, 0x0800, frametest.IPv4(mine4, yours4, proto, offset, data...))
	}
	v6 := func(next byte, data ...[]byte) []byte {
		return frametest.Ether(you, me, 0x86dd, frametest.IPv6(mine6, yours6, next, data...))
	}
	tagged := func(frame []byte, tags ...byte) []byte { return slices.Concat(frame[:12], tags, frame[12:]) }
	fragment := func(next byte, offset uint16, more byte) []byte {
		return []byte{next, 0, byte(offset >> 8), byte(offset)&0xf8 | more, 0, 0, 0, 9}
	}
	frames := []struct {
		name   string
		passes bool
		frame  func(text string) []byte
	}{
		{"a connection", true, func(s string) []byte { return v4(6, 0, tcp(40000, 80, syn, s)) }},
		{"an answer", true, func(s string) []byte { return v4(6, 0, tcp(81, 40000, syn|ack, s)) }},
		{"a later fragment", true, func(s string) []byte { return v4(17, 100, []byte(s)) }},
		{"a later fragment over IPv6", true, func(s string) []byte { return v6(44, fragment(17, 800, 0), []byte(s)) }},
		{"a connection to another port", false, func(s string) []byte { return v4(6, 0, tcp(40000, 22, syn, s)) }},
		{"a connection from an open port", false, func(s string) []byte { return v4(6, 0, tcp(81, 22, syn, s)) }},
		{"SYN and FIN", false, func(s string) []byte { return v4(6, 0, tcp(81, 22, syn|fin, s)) }},
		{"an answer from another port", false, func(s string) []byte { return v4(6, 0, tcp(82, 40000, syn|ack, s)) }},
		{"no flags", false, func(s string) []byte { return v4(6, 0, tcp(40000, 22, 0, s)) }},
		{"FIN", false, func(s string) []byte { return v4(6, 0, tcp(40000, 22, fin, s)) }},
		{"data without a connection", false, func(s string) []byte { return v4(6, 0, tcp(40000, 22, ack, s)) }},
		{"an answer over UDP that nobody asked for", false, func(s string) []byte { return v4(17, 0, frametest.UDP(81, 40000, s)) }},
		{"an echo reply that nobody asked for", false, func(s string) []byte { return v4(1, 0, make([]byte, 8), []byte(s)) }},
		{"GRE", false, func(s string) []byte { return v4(47, 0, make([]byte, 8), []byte(s)) }},
		{"the flags in a later fragment", false, func(s string) []byte { return v4(6, 1, tcp(81, 22, syn, s)[8:]) }},
		{"the flags in a later fragment over IPv6", false, func(s string) []byte { return v6(44, fragment(6, 8, 0), tcp(81, 22, syn, s)[8:]) }},
		{"the flags in a later fragment behind options", false, func(s string) []byte {
			return v6(44, fragment(60, 16, 0), tcp(81, 22, syn, s)[8:])
		}},
		{"a connection behind options", false, func(s string) []byte { return v6(60, []byte{6, 0, 1, 4, 0, 0, 0, 0}, tcp(81, 22, syn, s)) }},
		{"a connection in one fragment", false, func(s string) []byte { return v6(44, fragment(6, 0, 0), tcp(81, 22, syn, s)) }},
		{"a connection by link-local addresses", false, func(s string) []byte {
			return frametest.Ether(you, me, 0x86dd, frametest.IPv6(own6, yours6, 6, tcp(81, 22, syn, s)))
		}},
		{"a connection to all", false, func(s string) []byte {
			return frametest.Ether(frametest.Broadcast, me, 0x0800, frametest.IPv4(mine4, yours4, 6, 0, tcp(81, 22, syn, s)))
		}},
		{"a connection behind a VLAN tag", false, func(s string) []byte { return tagged(v4(6, 0, tcp(81, 22, syn, s)), 0x81, 0, 0, 0) }},
		{"a connection behind two", false, func(s string) []byte {
			return tagged(v4(6, 0, tcp(81, 22, syn, s)), 0x81, 0, 0, 0, 0x81, 0, 0, 0)
		}},
		{"another protocol", false, func(s string) []byte { return frametest.Ether(you, me, 0x88b5, []byte(s)) }},
	}
	for name, policy := range map[string]map[string]any{
		"closed": {"policy": "closed", "allow": "web -> api tcp 9,80; api -> web tcp 81"},
		// Under an open policy, the default verdict is to accept.
		"open": {"deny": "web -> api tcp 22,40000,81-82 udp icmp"},
	} {
		for _, antispoof := range tiertest.Size(t, []string{"true", "false"}, []string{"false"}) {
			t.Run(name+", antispoof="+antispoof, func(t *testing.T) {
				t.Parallel()
				netnstest.Enter(t)
				netnstest.FilterBridges(t, false) // With br_netfilter, a packet's first fragment has to come first.
				h := newHost(t)
				_, err := h.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{NetworkID: net1,
					Options:  map[string]any{"com.docker.network.generic": policy},
					IPv4Data: []*wire.IPAMData{{Pool: "10.1.0.0/24", Gateway: "10.1.0.1/24"}},
					IPv6Data: []*wire.IPAMData{{Pool: "fd00:1::/64", Gateway: "fd00:1::1/64"}}})
				h.ok("CreateNetwork", err)
				a := h.frameSocket(ep1, mine4+"/24", mine6+"/64", map[string]any{"group": "web", "antispoof": antispoof})
				b := h.frameSocket(ep2, yours4+"/24", yours6+"/64", map[string]any{"group": "api"})
				a.reaches(yours4)
				for i, f := range frames {
					if name == "open" && (strings.HasPrefix(f.name, "an answer") || f.name == "GRE" ||
						!f.passes && !strings.Contains(f.name, "connection") && !strings.Contains(f.name, "flags in")) {
						continue // An open policy may pass this frame.
					}
					text, end := fmt.Sprintf("text%02d", i), fmt.Sprintf("end%02d", i)
					a.send(f.frame(text))
					a.send(v4(6, 0, tcp(40000, 80, syn, end)))
					if got := b.receives(text, end); got != f.passes {
						t.Errorf("%s arrives: %t", f.name, got)
					}
				}
			})
		}
	}
}

// TestPolicyKeepsOldUDPFlowsWhenSetsOverflow checks that a container that sends more UDP requests than the sets can
// track still gets replies on its earlier flows. It does not run beside other tests, because the kernel forgets a flow
// after a minute.
func TestPolicyKeepsOldUDPFlowsWhenSetsOverflow(t *testing.T) {
	tiertest.OnlyNightly(t, "sends and lists 20,000 flows")
	netnstest.Enter(t)
	h := newHost(t)
	_, err := h.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{NetworkID: net1,
		Options:  map[string]any{"com.docker.network.generic": map[string]any{"policy": "closed", "allow": "web -> api udp; web -> api tcp 9"}},
		IPv4Data: []*wire.IPAMData{{Pool: "10.1.0.0/24", Gateway: "10.1.0.1/24"}}, IPv6Data: []*wire.IPAMData{{Pool: "fd00:1::/64", Gateway: "fd00:1::1/64"}}})
	h.ok("CreateNetwork", err)
	a := h.frameSocket(ep1, "10.1.0.2/24", "fd00:1::2/64", map[string]any{"group": "web"})
	h.frameSocket(ep2, "10.1.0.3/24", "fd00:1::3/64", map[string]any{"group": "api"})
	a.reaches("10.1.0.3") // The bridge begins to use a port some time after its link is up.
	me, you := datapath.MAC{2, 0x42, 10, 1, 0, 2}, datapath.MAC{2, 0x42, 10, 1, 0, 3}
	query4 := func(from int) {
		a.send(frametest.Ether(you, me, 0x0800, frametest.IPv4("10.1.0.2", "10.1.0.3", 17, 0, frametest.UDP(uint16(from), 53, "question"))))
	}
	query6 := func(from int) {
		a.send(frametest.Ether(you, me, 0x86dd, frametest.IPv6("fd00:1::2", "fd00:1::3", 17, frametest.UDP(uint16(from), 53, "question"))))
	}
	const known = 50
	countTracked := func(set string) int { // countTracked counts the entries that a set has for the first requests.
		t.Helper()
		out, err := commandOutput(t, "nft", "list", "set", "bridge", "weft", set)
		if err != nil {
			t.Fatal(err)
		}
		return len(regexp.MustCompile(`[:.]2 \. \S+[:.]3 \. 5\d\d \. 53 `).FindAllString(out, -1))
	}
	for i := range known {
		query4(500 + i)
		query6(500 + i)
	}
	sets := []string{"asked_lately4", "asked_lately6"}
	for _, set := range sets {
		if n := countTracked(set); n != known {
			t.Fatalf("%s has %d of %d questions", set, n, known)
		}
		// Flushing the sets simulates that their entries have expired after a minute.
		if _, err := commandOutput(t, "nft", "flush", "set", "bridge", "weft", set); err != nil {
			t.Fatal(err)
		}
	}
	next := 1000
	for i := range known {
		for range 400 { // The loop opens 20,000 new flows in all.
			query4(next)
			next++
		}
		query4(500 + i)
		query6(500 + i)
	}
	for _, set := range sets {
		if n := countTracked(set); n != known {
			t.Errorf("%s has %d of %d old questions again", set, n, known)
		}
	}
}

// awaitLinkLocal waits until each namespace has a link-local address, and none that is tentative.
func awaitLinkLocal(tb testing.TB, all ...*netnstest.NS) {
	tb.Helper()
	for _, ns := range all {
		waittest.For(tb, "link-local addresses", func() error {
			out := ns.Exec("ip", "-6", "addr", "show", "scope", "link")
			if !strings.Contains(out, "fe80") || strings.Contains(out, "tentative") {
				return fmt.Errorf("not usable yet:\n%s", out)
			}
			return nil
		})
	}
}

// zone returns the zone of link-local addresses on a link, as a number: package net caches interface names across
// namespaces.
func (s testPeer) zone(link string) string {
	index, _, _ := strings.Cut(s.ns.Exec("ip", "-o", "link", "show", "dev", link), ":")
	return "%" + index
}

// TestLinkLocalAddressesCannotBypassPolicy checks that link-local addresses cannot bypass a policy, whether to the
// host, from it, or through it.
func TestLinkLocalAddressesCannotBypassPolicy(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{"policy": "closed", "egress_policy": "none", "allow": "lan -> api"}, map[string]string{"web": "web", "api": "api"})
	host, web := p.all["host"], p.all["web"]
	local := func(s testPeer, to string) string {
		out := s.ns.Exec("sh", "-c", "ip -6 -o addr show dev $(ip -6 -o addr show to "+to+" | awk '{print $2}') scope link | awk '{print $4}'")
		return netip.MustParsePrefix(strings.TrimSpace(out)).Addr().String()
	}
	awaitLinkLocal(t, host.ns, web.ns)
	bridge := strings.Fields(host.ns.Exec("ip", "-6", "-o", "addr", "show", "to", host.v6))[1]
	gate, mine := local(host, host.v6), local(web, web.v6)
	out, in := web.zone("eth0"), host.zone(bridge)
	web.v6, host.v6 = mine+out, gate+in
	for proto, port := range map[string]string{"tcp": "81", "udp": "54"} {
		if web.reaches(t, proto, net.JoinHostPort(gate+out, port), false) {
			t.Errorf("web reaches the host by %s", proto)
		}
		if host.reaches(t, proto, net.JoinHostPort(mine+in, port), false) {
			t.Errorf("the host reaches web by %s", proto)
		}
	}
}

// TestSecondContainerAddressCannotBypassPolicy checks that a container on two networks may send from both addresses,
// but is not mistaken for a device on the LAN when it uses the second one.
func TestSecondContainerAddressCannotBypassPolicy(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{"policy": "closed", "egress_policy": "none", "allow": "lan -> web",
		"com.docker.network.bridge.gateway_mode_ipv4": "nat-unprotected"}, map[string]string{"web": "web", "x": "x"})
	_, err := p.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{NetworkID: net2, Options: map[string]any{},
		IPv4Data: []*wire.IPAMData{{Pool: "10.2.0.0/24", Gateway: "10.2.0.1/24"}}})
	p.ok("CreateNetwork", err)
	x := p.all["x"]
	_, err = p.d.handleCreateEndpoint(t.Context(), plugin.CreateEndpointRequest{
		NetworkID: net2, EndpointID: ep3, Interface: &wire.EndpointInterface{Address: "10.2.0.2/24"},
	})
	p.ok("CreateEndpoint", err)
	joined, err := p.d.handleJoin(t.Context(), plugin.JoinRequest{NetworkID: net2, EndpointID: ep3, SandboxKey: sandboxKey + strings.Repeat("11", 32)})
	p.ok("Join", err)
	x.ns.Take(joined.InterfaceName.SrcName, "eth1", netip.MustParsePrefix("10.2.0.2/24"))
	// The packets go through the host, which sees the container's second address as their source.
	x.ns.Exec("ip", "route", "add", p.all["web"].v4, "via", "10.1.0.1")
	x.v4 = "10.2.0.2"
	if !p.all["lan"].reaches(t, "tcp", p.all["web"].v4+":80", true) {
		t.Error("the LAN does not reach web")
	}
	for _, at := range []string{p.all["web"].v4, p.all["internet"].v4, p.all["lan"].v4} {
		if x.reaches(t, "udp", at+":54", false) || x.reaches(t, "tcp", at+":80", false) {
			t.Errorf("x reaches %s with its other address", at)
		}
	}
}
