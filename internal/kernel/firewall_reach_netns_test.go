package kernel

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// reach has the probes whose results are the same on every host, whatever other programs filter.
var reach = []probe{
	{"out", "host:80", "a1:8080 out"},
	{"out", "host:81", "a1:8081 out"},
	{"out", "host:90", "b1:8080 out"},
	{"out", "host:92", "c1:8080 out"},
	{"out", "host:93", ""}, // port 93 leads to an internal network
	{"out", "host:82", ""},
	{"host", "host:80", "a1:8080 gw200"},
	{"host", "host:81", "a1:8081 gw200"},
	{"host", "a1:8080", "a1:8080 gw1"},
	{"host", "i1:8080", "i1:8080 gw3"},
	{"a1", "host:80", "a1:8080 gw1"}, // a container reaches its own published port
	{"a2", "host:80", "a1:8080 gw1"},
	{"b1", "host:80", "a1:8080 b1"},
	{"c1", "host:80", "host:80 c1"}, // with ICC off, the userland proxy serves the port
	{"c1", "host:92", "host:92 c1"},
	{"c2", "host:92", "host:92 c2"},
	{"r1", "host:80", "a1:8080 r1"},
	{"e1", "host:80", "a1:8080"},
	{"i1", "host:80", ""},
	{"a1", "host:93", ""},

	{"a1", "a2:8080", "a2:8080 a1"},
	{"a1", "b1:8080", ""},
	{"b1", "a1:8080", ""},
	{"a1", "o1:8080", "o1:8080 a1"}, // o1's network is open to the outside, including other networks
	{"a1", "r1:8080", "r1:8080 a1"},
	{"a1", "r1:8081", ""},
	{"i1", "o1:8080", ""},
	{"c1", "o1:8080", ""}, // a network with ICC off is isolated
	{"e1", "a1:8080", ""},
	{"e1", "o1:8080", "o1:8080"},
	{"c1", "c2:8080", ""},
	{"i1", "i2:8080", "i2:8080 i1"},
	{"i1", "a1:8080", ""},
	{"a1", "i1:8080", ""},

	{"a1", "out:8080", "out:8080 gw200"},
	{"c1", "out:8080", "out:8080 gw200"},
	{"o1", "out:8080", "out:8080 gw200"},
	{"s1", "out:8080", "out:8080 gw200.5"},
	{"r1", "out:8080", "out:8080 r1"},
	{"i1", "out:8080", ""},

	{"out", "a1:8080", ""},
	{"out", "b1:8080", ""},
	{"out", "i1:8080", ""},
	{"out", "s1:8080", ""},
	{"out", "s1:8081", "s1:8081 out"}, // eth0 is a trusted interface for this port
	{"far", "s1:8081", ""},
	{"out", "o1:8080", "o1:8080 out"},
	{"out", "o1:8081", "o1:8081 out"},
	{"out", "r1:8080", "r1:8080 out"},
	{"out", "r1:8081", ""},
}

// reachEngine has the probes for a host on which the engine filters too.
var reachEngine = []probe{
	{"e1", "out:8080", "out:8080 gw200"},
	{"out", "host:94", "e1:8080 out"},
	{"a1", "host:94", "e1:8080"},
	{"a1", "e1:8081", ""},
	{"n1", "host:80", ""}, // n1 is on the engine's internal network
	{"n1", "out:8080", ""},
	{"n1", "o1:8080", ""},
	{"out", "far:8080", ""},
}

func TestFirewallAllowsOnlyIntendedConnections(t *testing.T) {
	t.Parallel()
	for _, variant := range tiertest.Size(t, []string{"", "nft", "legacy"}, []string{"nft"}) {
		for _, bridgeNF := range bridgeFilters(t) {
			t.Run(fmt.Sprintf("engine=%s,brnf=%t", variant, bridgeNF), func(t *testing.T) {
				t.Parallel()
				w := newWorld(t, bridgeNF)
				w.groupBridges()
				w.serve("host", 80)
				w.serve("host", 92)
				if variant != "" {
					w.engine(variant)
				}
				if _, err := w.fw.Add(t.Context(), w.elements()); err != nil {
					t.Fatal(err)
				}
				if _, err := w.hook.Ensure(t.Context()); err != nil {
					t.Fatal(err)
				}
				for family := range 2 {
					w.run(family, reach)
					if variant != "" {
						w.run(family, reachEngine)
					} else {
						w.run(family, []probe{{"out", "far:8080", "far:8080 out"}})
					}
				}
				w.run(0, []probe{{"host", "local:80", "a1:8080 gw1"}, {"host", "local:81", ""}})
				w.run(1, []probe{{"host", "local:80", "host:80"}}) // the userland proxy serves [::1]
				w.ping(map[[2]string]bool{
					{"out", "r1"}: true,
					{"out", "o1"}: true,
					{"out", "a1"}: false,
					{"a1", "out"}: true,
					{"a1", "b1"}:  false,
					{"e1", "r1"}:  true,
					{"a1", "r1"}:  true,
				})
			})
		}
	}
}

// ping sends echo requests between containers and checks which ones get a reply.
func (w *world) ping(want map[[2]string]bool) {
	w.t.Helper()
	var wg sync.WaitGroup
	for p, want := range want {
		for _, a := range w.addr[p[1]] {
			wg.Go(func() {
				ping := func() error { return pingOnce(w.ns[p[0]], a.String()) }
				if want {
					if err := waittest.Poll(ping); err != nil {
						w.t.Errorf("from %s to %s: %v", p[0], p[1], err)
					}
				} else if ping() == nil {
					w.t.Errorf("%s (%s) answers a ping from %s", p[1], a, p[0])
				}
			})
		}
	}
	wg.Wait()
}

// weft's bridges route 127.0.0.0/8, and a port published at the host's loopback address is translated before the kernel
// checks for martians. Devices on the host's links must reach neither the host's loopback services nor such ports.
func TestFirewallKeepsNeighborsOffHostLoopback(t *testing.T) {
	t.Parallel()
	w := newWorld(t, true)
	w.serve("host", 7000)
	w.neighbor("l1", "wfs1", 152) // l1 is a LAN device behind the host sub-interface
	w.sysctl("ipv4/conf/wfs1/route_localnet", "1")
	loopback := [2]netip.Prefix{netip.MustParsePrefix("127.0.0.1/32"), netip.MustParsePrefix("::1/128")}
	els := append(w.elements(), datapath.Element{Set: datapath.SetOwn, Link: "wfs1"})
	els = append(els, w.published(loopback, 83, "b1", 8080)...)
	from := map[string]string{"a1": "10.1.0.1", "e1": "10.8.0.1", "out": "10.200.0.1", "l1": "10.152.0.1"}
	for name, gw := range from {
		w.ns[name].Exec("sh", "-ec", "ip route del local 127.0.0.0/8 dev lo table local; ip route del local 127.0.0.1 dev lo table local; "+
			"ip addr del 127.0.0.1/8 dev lo; ip route add 127.0.0.1 via "+gw+"; echo 1 > /proc/sys/net/ipv4/conf/all/route_localnet")
	}
	// Without the firewall, the connections must succeed, or the test would prove nothing.
	w.run(0, []probe{{"a1", "local:7000", "host:7000 a1"}, {"l1", "local:7000", "host:7000 l1"}})
	if _, err := w.fw.Add(t.Context(), els); err != nil {
		t.Fatal(err)
	}
	probes := []probe{{"a1", "host:7000", "host:7000 a1"}, {"host", "local:80", "a1:8080 gw1"}, {"host", "local:83", "b1:8080 gw2"}}
	for name := range from {
		for _, port := range []string{"80", "83", "7000"} {
			probes = append(probes, probe{name, "local:" + port, ""})
		}
	}
	w.run(0, probes)
	// The kernel accepts no IPv6 packet for [::1] from outside.
	for name, gw := range from {
		w.ns[name].Exec("sh", "-ec", "ip -6 addr del ::1/128 dev lo; ip -6 route add ::1 via fd00:"+strings.Split(gw, ".")[1]+"::1")
	}
	probes = nil
	for name := range from {
		for _, port := range []string{"80", "83", "7000"} {
			probes = append(probes, probe{name, "local:" + port, ""})
		}
	}
	w.run(1, probes)

	// No device may use a source address of the host. (For 127.0.0.1 and addresses of the link, the kernel prevents
	// this; for the others, rp_filter does.)
	w.sysctl("ipv4/conf/all/rp_filter", "0")
	w.sysctl("ipv4/conf/wfa/rp_filter", "0")
	send := func() {
		w.ns["a2"].Do(func() {
			w.sysctl("ipv4/conf/all/route_localnet", "1")
			d := net.Dialer{LocalAddr: &net.UDPAddr{IP: net.IPv4(127, 0, 0, 2)}}
			c, err := d.Dial("udp", "10.200.0.1:7000")
			if err != nil {
				t.Fatal(err)
			}
			_, _ = c.Write([]byte("?"))
			_ = c.Close()
		})
	}
	send()
	time.Sleep(silence)
	if w.hasHeard("host", "127.0.0.2", "?") {
		t.Error("the host heard a container as 127.0.0.2")
	}
	w.host.Exec("nft", "delete table inet weft")
	// Without the table, the packet must arrive, or the test would prove nothing.
	waittest.Until(t, "without the rule, the host hears it", func() bool {
		send()
		return w.hasHeard("host", "127.0.0.2", "?")
	})
}

// The forwarding guard drops packets that are forwarded between two outside links. It passes packets from or to a
// bridge, unless that bridge leads to the LAN.
func TestForwardingGuardDropsTransitTraffic(t *testing.T) {
	t.Parallel()
	for _, bridgeNF := range bridgeFilters(t) {
		t.Run(fmt.Sprintf("brnf=%t", bridgeNF), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, bridgeNF)
			w.bridge("br0", 150)
			w.container("u1", "br0", 150, 2)
			w.container("u2", "br0", 150, 3)
			others := []probe{
				{"e1", "out:8080", "out:8080 e1"}, {"out", "e1:8080", "e1:8080 out"},
				{"a1", "out:8080", "out:8080"}, {"u1", "u2:8080", "u2:8080 u1"},
			}
			open := append([]probe{{"out", "far:8080", "far:8080 out"}, {"u1", "out:8080", "out:8080 u1"}}, others...)
			closed := append([]probe{{"out", "far:8080", ""}, {"u1", "out:8080", "out:8080 u1"}}, others...)
			uplink := append([]probe{{"out", "far:8080", ""}, {"u1", "out:8080", ""}, {"out", "u1:8080", ""}}, others...)
			steps := []struct {
				v4, v6 bool
				lifted bool // whether the IPv6 guard is lifted
				links  []string
				want   [2][]probe
			}{
				{false, false, false, nil, [2][]probe{open, open}},
				{true, false, false, nil, [2][]probe{closed, open}},
				{true, true, false, []string{"br0"}, [2][]probe{uplink, uplink}},
				{false, true, false, nil, [2][]probe{open, closed}},
				{true, true, true, nil, [2][]probe{closed, open}},
			}
			if _, err := w.fw.Add(t.Context(), w.elements()); err != nil {
				t.Fatal(err)
			}
			for i, s := range steps {
				guardErr := w.fw.SetFamilies(t.Context(), ruleset.SetGuard, s.v4, s.v6)
				liftErr := w.fw.SetFamilies(t.Context(), ruleset.SetLifted, false, s.lifted)
				if err := errors.Join(guardErr, liftErr); err != nil {
					t.Fatal(err)
				}
				if err := w.fw.SetUplinks(t.Context(), s.links); err != nil {
					t.Fatal(err)
				}
				for family, want := range s.want {
					w.run(family, want)
				}
				if t.Failed() {
					t.Fatalf("in step %d", i)
				}
			}
		})
	}
}

// An endpoint on an existing bridge works while the host's FORWARD chain drops by default.
func TestEndpointOnExistingBridgePassesForwardDrop(t *testing.T) {
	t.Parallel()
	for _, bridgeNF := range bridgeFilters(t) {
		t.Run(fmt.Sprintf("brnf=%t", bridgeNF), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, bridgeNF)
			w.engine("nft")
			w.bridge("br0", 150)
			w.container("u1", "br0", 150, 2) // u1 is weft's endpoint; u2 and u3 are foreign
			w.container("u2", "br0", 150, 3)
			w.container("u3", "br0", 150, 4)
			w.bridge("br1", 151)
			w.container("x1", "br1", 151, 2)
			els := append(w.elements(), w.published(anyHost, 150, "u1", 8080)...)
			for i, p := range subnet(150, 0) {
				els = append(els,
					datapath.Element{Set: datapath.SetAttached, Link: "br0", Net: hostPrefix(w.addr["u1"][i])},
					datapath.Element{Set: datapath.SetMasquerade, Net: p.Masked()},
					datapath.Element{Set: datapath.SetHome, Net: p.Masked(), Link: "br0"})
			}
			if _, err := w.fw.Add(t.Context(), els); err != nil {
				t.Fatal(err)
			}
			if err := w.fw.SetUplinks(t.Context(), []string{"br0", "wfb"}); err != nil {
				t.Fatal(err)
			}
			if _, err := w.hook.Ensure(t.Context()); err != nil {
				t.Fatal(err)
			}
			for family := range 2 {
				between := "u3:8080 u2"
				if bridgeNF {
					between = "" // FORWARD drops packets between foreign endpoints, and weft must not accept them
				}
				w.run(family, []probe{
					{"u1", "u2:8080", "u2:8080 u1"},
					{"u2", "u1:8080", "u1:8080 u2"},
					{"u2", "u3:8080", between},
					{"u1", "out:8080", "out:8080 gw200"},
					{"out", "u1:8080", "u1:8080 out"},
					{"out", "u2:8080", ""},
					{"out", "host:150", "u1:8080 gw150"},
					{"a1", "u2:8080", "u2:8080 gw150"}, // a1 stands for any other network of weft
					{"a1", "host:150", "u1:8080 gw150"},
					{"u2", "host:150", "u1:8080 gw150"},
					{"u1", "host:80", ""}, // without SetPass, the port's listening socket handles the connection
					{"u1", "a1:8080", ""},
					{"x1", "host:80", "a1:8080 x1"}, // only weft's rules accept the replies to x1
					{"b1", "o1:8080", "o1:8080 b1"}, // o1's network is open to everyone
					{"host", "host:150", "u1:8080 gw150"},
				})
			}
		})
	}
}

// Packets without a conntrack entry are not translated, so they must not leave with the container's address.
func TestUntrackedPacketsDoNotLeakContainerAddress(t *testing.T) {
	t.Parallel()
	w := newWorld(t, true)
	if _, err := w.fw.Add(t.Context(), w.elements()); err != nil {
		t.Fatal(err)
	}
	for family, network := range []string{"ip4:tcp", "ip6:tcp"} {
		var at *net.IPConn
		w.ns["out"].Do(func() {
			var err error
			if at, err = net.ListenIP(network, nil); err != nil {
				t.Fatal(err)
			}
		})
		for _, from := range []string{"a1", "r1"} { // a1 sends first, so once r1's packet has arrived, a1's would have arrived too
			w.ns[from].Do(func() {
				c, err := net.DialIP(network, nil, &net.IPAddr{IP: w.addr["out"][family].AsSlice()})
				if err != nil {
					t.Fatal(err)
				}
				// Send a TCP header without its checksum.
				_, _ = c.Write([]byte{1, 2, 3, 4, 0, 0, 0, 1, 0, 0, 0, 0, 0x50, 4, 1, 0, 0, 0, 0, 0})
				_ = c.Close()
			})
		}
		_ = at.SetReadDeadline(time.Now().Add(waittest.Timeout))
		_, a, err := at.ReadFrom(make([]byte, 100))
		if err != nil {
			t.Fatal(err)
		}
		if got, want := a.String(), w.addr["r1"][family].String(); got != want {
			t.Errorf("a packet came from %s, want the first one from %s", got, want)
		}
		_ = at.Close()
	}
}

// The test has a container on the LAN with host access. Containers on bridges, including the engine's, reach it from
// the address of the host sub-interface, so that the replies pass the rules with which the engine, from version 28 on,
// drops packets before connection tracking. LAN containers reach the published ports of the others.
func TestBridgeContainersReachLANContainers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, true)
	w.engine("nft")
	w.neighbor("l1", "wfs1", 152)
	for i, ipt := range []string{"iptables-nft", "ip6tables-nft"} {
		w.host.Exec(ipt, "-t", "raw", "-A", "PREROUTING", "-d", w.addr["e1"][i].String(), "!", "-i", "docker0", "-j", "DROP")
		w.host.Exec(ipt, "-A", "FORWARD", "-i", "eth0", "-o", "wfs+", "-j", "ACCEPT") // The host decides about other cards.
	}
	els := append(w.elements(), datapath.Element{Set: datapath.SetOwn, Link: "wfs1"})
	for i, p := range subnet(200, 1) { // an address of the host on another interface
		l1 := w.addr["l1"][i]
		els = append(els, datapath.Element{Set: datapath.SetAttached, Link: "wfs1", Net: hostPrefix(l1)},
			datapath.Element{Set: datapath.SetNear, Net: hostPrefix(p.Addr()), To: l1})
		w.host.Exec("ip", "route", "replace", l1.String(), "dev", "wfs1", "src", p.Addr().String())
	}
	if _, err := w.fw.Add(t.Context(), els); err != nil {
		t.Fatal(err)
	}
	if _, err := w.hook.Ensure(t.Context()); err != nil {
		t.Fatal(err)
	}
	probes := []probe{
		{"host", "l1:8080", "l1:8080 gw200"},
		{"e1", "l1:8080", "l1:8080 gw152"},
		{"a1", "l1:8080", "l1:8080 gw152"},
		{"l1", "e1:8081", ""},
		{"l1", "host:94", "e1:8080 l1"},
		{"l1", "a1:8080", ""},
		{"out", "l1:8080", "l1:8080 gw152"},
		{"out", "e1:8080", ""},
		{"n1", "l1:8080", ""},
	}
	for family := range 2 {
		w.run(family, probes)
	}
	// Engines up to version 27 have no rules in the raw table.
	w.host.Exec("sh", "-ec", "iptables-nft -t raw -F PREROUTING; ip6tables-nft -t raw -F PREROUTING")
	for family := range 2 {
		w.run(family, probes[:6])
	}
}

// No rule translates a link-local address of the host. The userland proxy serves published ports at such an address.
func TestLinkLocalHostAddressIsNotTranslated(t *testing.T) {
	tiertest.OnlyAll(t, "builds a whole world for three connections")
	t.Parallel()
	w := newWorld(t, true)
	w.serve("host", 80)
	if _, err := w.fw.Add(t.Context(), w.elements()); err != nil {
		t.Fatal(err)
	}
	for from, link := range map[string]string{"out": "eth0", "a2": "wfa", "host": "eth0"} {
		// Use the index: the net package caches interface names from other tests' namespaces.
		zone, _, _ := strings.Cut(w.ns[from].Exec("ip", "-o", "link", "show", "eth0"), ":")
		to := netip.AddrPortFrom(linkLocal(t, link).WithZone(zone), 80)
		if got := w.awaitReply(from, "tcp", to, ""); !strings.HasPrefix(got, "host 80 ") {
			t.Errorf("from %s to %s: %q answers, want the host", from, to, got)
		}
	}
}

// linkLocal waits for the address that the kernel gives to a link of the host.
func linkLocal(t *testing.T, link string) (a netip.Addr) {
	t.Helper()
	i, err := net.InterfaceByName(link)
	if err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, link+" has a link-local address", func() bool {
		list, err := i.Addrs()
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range list {
			if p, err := netip.ParsePrefix(x.String()); err == nil && p.Addr().Is6() && p.Addr().IsLinkLocalUnicast() {
				a = p.Addr()
			}
		}
		return a.IsValid()
	})
	return a
}

// Users' rules in DOCKER-USER apply to weft's containers. A RETURN in that chain does not lead to the engine's DROP.
func TestDockerUserRulesApplyToWeftContainers(t *testing.T) {
	t.Parallel()
	for _, variant := range tiertest.Size(t, []string{"nft", "legacy"}, []string{"legacy"}) {
		t.Run(variant, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, true)
			ipt := "iptables-" + variant
			w.host.Exec(ipt, "-P", "FORWARD", "DROP")
			wantHook(t, w.hook, 1) // the hook is installed before the engine starts
			w.engine(variant)
			if _, err := w.fw.Add(t.Context(), w.elements()); err != nil {
				t.Fatal(err)
			}
			wantHook(t, w.hook, 2) // the IPv4 hook moves behind the engine's jumps, and the IPv6 hook is added
			if got := forwardOf(w.host, ipt); got[1] != "-A FORWARD -j DOCKER-USER" || !strings.Contains(got[2], "ESTABLISHED") || got[4] != hookLine {
				t.Errorf("FORWARD is %q", got)
			}
			open := []probe{{"out", "host:80", "a1:8080 out"}, {"far", "host:80", "a1:8080 far"}, {"a1", "out:8080", "out:8080 gw200"}}
			w.run(0, open)
			w.host.Exec(ipt, "-I", "DOCKER-USER", "-m", "conntrack", "--ctstate", "RELATED,ESTABLISHED", "-j", "RETURN")
			w.host.Exec(ipt, "-I", "DOCKER-USER", "-s", "10.0.0.0/8", "-j", "RETURN")
			w.run(0, open)
			w.host.Exec(ipt, "-I", "DOCKER-USER", "-s", w.addr["out"][0].String(), "-p", "tcp", "-m", "conntrack", "--ctstate", "NEW", "-j", "DROP")
			w.host.Exec(ipt, "-I", "DOCKER-USER", "-s", w.addr["out"][0].String(), "-p", "udp", "-m", "conntrack", "--ctstate", "NEW", "-j", "DROP")
			w.run(0, []probe{{"out", "host:80", ""}, {"far", "host:80", "a1:8080 far"}, {"a1", "out:8080", "out:8080 gw200"}})

			// The engine restarts: its jumps move to the top again.
			for _, chain := range []string{"DOCKER-ISOLATION-STAGE-1", "DOCKER-USER"} {
				w.host.Exec(ipt, "-D", "FORWARD", "-j", chain)
				w.host.Exec(ipt, "-I", "FORWARD", "-j", chain)
			}
			wantHook(t, w.hook, 0)
			w.run(0, open[1:])
		})
	}
}
