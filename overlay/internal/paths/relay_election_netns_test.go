package paths

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// udpHost is a host with a plain UDP socket on WireGuard's port.
type udpHost struct {
	t    *testing.T
	ns   *netnstest.NS
	at   netip.AddrPort
	conn *net.UDPConn
}

// newUDPHosts returns hosts on one LAN, with addresses from prefix.
func newUDPHosts(t *testing.T, count int, prefix netip.Prefix) (all []udpHost) {
	t.Helper()
	lan := netnstest.Enter(t)
	lan.Exec("sh", "-ec", "ip link add lan type bridge mcast_snooping 0; ip link set lan up")
	a := prefix.Addr()
	for n := range count {
		a = a.Next()
		x := udpHost{t: t, ns: netnstest.New(t), at: netip.AddrPortFrom(a, 7957)}
		lan.Exec("sh", "-ec", fmt.Sprintf("ip link add p%d type veth peer name q%[1]d; ip link set p%[1]d master lan up", n))
		x.ns.Take(fmt.Sprint("q", n), "eth0", netip.PrefixFrom(a, prefix.Bits()))
		x.listen()
		all = append(all, x)
	}
	return all
}

func (x *udpHost) listen() {
	x.t.Helper()
	x.ns.Do(func() {
		waittest.Until(x.t, "an address to listen at", func() (ok bool) { // an IPv6 address is tentative at first
			var err error
			x.conn, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(x.at))
			return err == nil
		})
	})
	x.t.Cleanup(func() { _ = x.conn.Close() })
}

// send sends a datagram of a given size, and returns its source address if it arrives.
func (x *udpHost) send(to netip.AddrPort, size int, other *udpHost) (from netip.AddrPort, arrives bool) {
	x.t.Helper()
	said := []byte(strings.Repeat("x", size))
	if _, err := x.conn.WriteToUDPAddrPort(said, to); err != nil {
		x.t.Logf("send to %s: %v", to, err)
	}
	if err := other.conn.SetReadDeadline(time.Now().Add(300 * time.Millisecond)); err != nil {
		x.t.Fatal(err)
	}
	for b := make([]byte, 2000); ; {
		n, from, err := other.conn.ReadFromUDPAddrPort(b)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return from, false
		}
		if err == nil && n == size {
			return netip.AddrPortFrom(from.Addr().Unmap(), from.Port()), true
		}
	}
}

// reach repeats a datagram until it arrives, and returns its source address. A link that has just come up drops the
// first datagrams.
func (x *udpHost) reach(what string, to netip.AddrPort, size int, other *udpHost) (from netip.AddrPort) {
	x.t.Helper()
	waittest.Until(x.t, what, func() (arrives bool) {
		from, arrives = x.send(to, size, other)
		return arrives
	})
	return from
}

func (x *udpHost) kernel() (k *kernel.Kernel) {
	x.t.Helper()
	var err error
	x.ns.Do(func() {
		log := logrus.New()
		log.SetOutput(waittest.Output(x.t))
		k, err = kernel.New(kernel.Config{Log: log})
	})
	if err != nil {
		x.t.Fatal(err)
	}
	x.t.Cleanup(k.Close)
	return k
}

// ensure applies the rules to a host's kernel.
func (x *udpHost) ensure(k *kernel.Kernel, s datapath.State) {
	x.t.Helper()
	var err error
	x.ns.Do(func() { _, err = k.Ensure(x.t.Context(), s) })
	if err != nil {
		x.t.Fatal(err)
	}
}

// A relay forwards the packets between the two hosts of a pair and nothing else, although its own firewall blocks
// forwarding.
func TestRelayForwardsOnlyBetweenItsPair(t *testing.T) {
	t.Parallel()
	for _, lan := range []string{"192.0.2.0/24", "2001:db8::/64"} {
		t.Run(lan, func(t *testing.T) {
			t.Parallel()
			prefix := netip.MustParsePrefix(lan)
			all := newUDPHosts(t, 4, prefix)
			a, b, relay, foreign := &all[0], &all[1], &all[2], &all[3]
			relay.ns.Exec("sh", "-ec", "iptables-nft -P FORWARD DROP; ip6tables-nft -P FORWARD DROP")
			relay.ns.Exec("sysctl", "-qw", "net.ipv4.ip_forward=0", "net.ipv6.conf.all.forwarding=0")
			k := relay.kernel()
			r := rules{seen: map[datapath.Element]bool{}}
			port := func(n uint16) netip.AddrPort { return netip.AddrPortFrom(relay.at.Addr(), 21504+n) }
			r.relay(cluster.Relay{Port: 21504}, a.at, b.at, func(netip.Addr) netip.Addr { return relay.at.Addr() })
			r.state.Hook = true
			if _, arrives := a.send(port(0), 100, b); arrives { // this datagram leaves a conntrack entry that is addressed to the relay itself
				t.Fatal("relayed without rules")
			}
			relay.ensure(k, r.state)
			relay.ns.Do(func() {
				if k.Forwards(prefix.Addr().Is6()) {
					t.Error("other hosts have made this one a router")
				}
			})
			containers := r.state.Clip() // enable IP forwarding, which weft does only if containers need it
			containers.Forward4, containers.Forward6 = true, true
			relay.ensure(k, containers)
			// Test the container before host a has a conntrack entry, which a container's packets could not replace.
			relay.ns.Exec("sh", "-ec", "ip link add br0 type bridge; ip link set br0 up; ip link add pc type veth peer name qc; ip link set pc master br0 up")
			gateway, own, everywhere := "172.18.0.1", "172.18.0.2", "0.0.0.0/0"
			if prefix.Addr().Is6() {
				gateway, own, everywhere = "fd18::1", "fd18::2", "::/0"
			}
			relay.ns.Exec("sh", "-ec", "ip addr add "+gateway+"/24 dev br0; for f in all br0 eth0; do sysctl -qw net.ipv4.conf.$f.rp_filter=0; done")
			c := udpHost{t: t, ns: netnstest.New(t), at: netip.AddrPortFrom(netip.MustParseAddr(own), 7957)}
			relay.ns.Do(func() { c.ns.Take("qc", "eth0", netip.PrefixFrom(c.at.Addr(), 24)) })
			c.ns.Exec("ip", "route", "add", everywhere, "via", gateway)
			c.listen()
			if _, arrives := c.send(port(0), 400, b); arrives {
				t.Error("a container's packet is relayed")
			}
			c.ns.Exec("ip", "addr", "add", a.at.Addr().String(), "dev", "lo")
			c.at = netip.AddrPortFrom(a.at.Addr(), 7958)
			c.listen()
			if _, arrives := c.send(port(0), 500, b); arrives {
				t.Error("a container is taken for a host")
			}

			waittest.Until(t, "a's packets arrive", func() bool {
				from, arrives := a.send(port(0), 100, b)
				return arrives && from == port(1)
			})
			if from := b.reach("b's answer arrives", port(1), 200, a); from != port(0) {
				t.Errorf("b's answer arrives from %s", from)
			}
			tables, other := "iptables-nft", udpHost{t: t, ns: b.ns, at: netip.AddrPortFrom(b.at.Addr(), 6000)}
			if prefix.Addr().Is6() {
				tables = "ip6tables-nft"
			}
			other.listen()
			relay.ns.Exec(tables, "-t", "nat", "-A", "PREROUTING", "-p", "udp", "--dport", "9999", "-j", "DNAT", "--to-destination", other.at.String())
			for what, from := range map[string]*udpHost{"a stranger": foreign, "a host of the pair": a} {
				if _, arrives := from.send(netip.AddrPortFrom(relay.at.Addr(), 9999), 250, &other); arrives {
					t.Errorf("what another program translates for %s gets past the firewall", what)
				}
			}
			for what, try := range map[string]struct {
				from, to *udpHost
				port     uint16
			}{"a stranger to b": {foreign, b, 0}, "a stranger to a": {foreign, a, 1}, "another port": {a, b, 2}, "the wrong port of the pair": {b, a, 0}} {
				if _, arrives := try.from.send(port(try.port), 300, try.to); arrives {
					t.Errorf("%s: relayed", what)
				}
			}

			saved := relay.ns.Exec("nft", "list", "chain", "inet", "weft", "relay")
			if !strings.Contains(saved, "counter packets") || strings.Contains(saved, "counter packets 0") {
				t.Errorf("what is relayed is not counted:\n%s", saved)
			}
			if err := k.Remove(t.Context(), datapath.State{Elements: r.state.Elements}); err != nil {
				t.Fatal(err)
			}
			if _, arrives := a.send(port(0), 600, b); arrives {
				t.Error("relayed after the end")
			}
		})
	}
}

// A pair's conntrack entry is removed when one host's port changes, as after its router restarts. Otherwise the other
// host's packets would keep the entry alive.
func TestRelayFollowsChangedSourcePort(t *testing.T) {
	t.Parallel()
	all := newUDPHosts(t, 3, netip.MustParsePrefix("192.0.2.0/24"))
	a, b, relay := &all[0], &all[1], &all[2]
	relay.ns.Exec("sysctl", "-qw", "net.ipv4.ip_forward=1")
	k := relay.kernel()
	moved := udpHost{t: t, ns: a.ns, at: netip.AddrPortFrom(a.at.Addr(), 9999)}
	moved.listen()
	for _, a := range []*udpHost{a, &moved} {
		r := rules{seen: map[datapath.Element]bool{}}
		r.relay(cluster.Relay{Port: 21504}, a.at, b.at, func(netip.Addr) netip.Addr { return relay.at.Addr() })
		relay.ensure(k, r.state)
		waittest.Until(t, "both reach each other", func() bool {
			_, there := a.send(netip.AddrPortFrom(relay.at.Addr(), 21504), 200, b)
			_, back := b.send(netip.AddrPortFrom(relay.at.Addr(), 21505), 300, a)
			return there && back
		})
	}
}

// Of the packets that a host sends to a relay, only empty packets are redirected to the other host.
func TestOnlyProbesBypassTheRelay(t *testing.T) {
	t.Parallel()
	for _, lan := range []string{"192.0.2.0/24", "2001:db8::/64"} {
		t.Run(lan, func(t *testing.T) {
			t.Parallel()
			all := newUDPHosts(t, 3, netip.MustParsePrefix(lan))
			a, b, relay := &all[0], &all[1], &all[2]
			r := rules{seen: map[datapath.Element]bool{}}
			relay.at = netip.AddrPortFrom(relay.at.Addr(), 21504)
			relay.listen()
			r.direct(relay.at, b.at)
			a.ensure(a.kernel(), r.state)
			if from := a.reach("an empty packet arrives directly", relay.at, emptyPacket, b); from != a.at {
				t.Errorf("an empty packet arrives from %s", from)
			}
			a.reach("the relay gets a packet with content", relay.at, emptyPacket+16, relay)
			if !slices.Contains(strings.Fields(a.ns.Exec("nft", "list", "chain", "inet", "weft", "direct")), "length") {
				t.Error("nft does not show the rule")
			}
		})
	}
}
