//go:build e2e

package daemon

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// vpnSite has two hosts with a plain overlay. Their default routes lead to the LAN lan0, and the veth pair vpn0 stands
// in for a VPN between them.
type vpnSite struct {
	t        *testing.T
	underlay string // the setting UNDERLAY
	peers    string // the format of a host's peers, with the other host's number
	hosts    [2]*policyHost
	boxes    [2]policyBox
}

// countLeaks counts the tunnel packets that weft's rules let out to the LAN.
const countLeaks = `nft 'add table inet leaks; add chain inet leaks out { type filter hook postrouting priority 500; };
	add rule inet leaks out oifname lan0 udp dport 4793 counter'`

func newVPNSite(t *testing.T, underlay string) *vpnSite {
	t.Helper()
	s := newVPNHosts(t, underlay)
	s.startOverlay()
	return s
}

// newVPNHosts names the peers in the LAN too, so that they can find each other without the VPN.
func newVPNHosts(t *testing.T, underlay string) *vpnSite {
	t.Helper()
	s := &vpnSite{t: t, underlay: underlay, peers: "10.9.0.%d,192.0.2.%[1]d"}
	for i := range s.hosts {
		s.hosts[i] = &policyHost{t: t, n: i + 1, dir: t.TempDir(), id: strings.Repeat(fmt.Sprint(i+1), 64)}
	}
	s.connectLAN()
	s.startVPN()
	return s
}

func (s *vpnSite) startOverlay() {
	s.t.Helper()
	s.startPlugins()
	for _, h := range s.hosts {
		if status, answer := h.create(""); status != 200 {
			s.t.Fatal(answer)
		}
	}
	s.startContainers(1)
	s.awaitTraffic("at first")
}

// connectLAN gives the hosts new namespaces.
func (s *vpnSite) connectLAN() {
	for _, h := range s.hosts {
		h.ns = netnstest.New(s.t)
	}
	s.addVeth("lan0")
	for _, h := range s.hosts {
		h.ns.Exec("sh", "-ec", fmt.Sprintf("ip addr add 192.0.2.%d/24 dev lan0; ip link set lan0 up; ip route add default via 192.0.2.254", h.n))
		h.ns.Exec("sh", "-ec", countLeaks)
	}
}

func (s *vpnSite) addVeth(name string) {
	peer := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), s.hosts[1].ns.Fd())
	s.hosts[0].ns.Exec("ip", "link", "add", name, "type", "veth", "peer", "name", name, "netns", peer)
}

func (s *vpnSite) startVPN() {
	s.addVeth("vpn0")
	for _, h := range s.hosts {
		h.ns.Exec("sh", "-ec", fmt.Sprintf("ip addr add 10.9.0.%d/24 dev vpn0; ip link set vpn0 up", h.n))
	}
}

func (s *vpnSite) startPlugins() {
	for _, h := range s.hosts {
		token := testToken(fmt.Sprintf(s.peers, 3-h.n))
		h.Plugin = servetest.StartIn(s.t, h.ns, h.dir, token, "UNDERLAY="+s.underlay)
		h.AwaitServing(s.t)
	}
}

func (s *vpnSite) stopPlugins() {
	for _, h := range s.hosts {
		h.Stop(s.t)
	}
}

func (s *vpnSite) startContainers(number int) {
	for i, h := range s.hosts {
		s.boxes[i] = h.run("box", "", number+i)
	}
}

// bootWithoutVPN replaces the kernels of the hosts, and removes the records that end with a boot.
func (s *vpnSite) bootWithoutVPN() {
	s.stopPlugins()
	for _, h := range s.hosts {
		h.ns.Exec("sh", "-ec", `rm "$0"/run-*.db`, h.dir)
	}
	s.connectLAN()
	s.startPlugins()
	s.startContainers(3)
}

func (s *vpnSite) awaitTraffic(when string) {
	s.t.Helper()
	waittest.Until(s.t, when+", the containers reach each other", func() bool { return s.boxes[0].dials(s.boxes[1].addrs[0], 80, window) })
}

// awaitAdvice waits until the first host has noticed that its VPN has failed.
func (s *vpnSite) awaitAdvice() {
	s.t.Helper()
	waittest.Until(s.t, "the advice to start the VPN or its link", func() bool {
		for _, trouble := range statusOf(s.t, s.hosts[0].Plugin).Cluster.Warnings {
			if strings.HasPrefix(trouble.Remedy, "start the VPN") || strings.Contains(trouble.Remedy, "ip link set vpn0 up") {
				return true
			}
		}
		return false
	})
}

var leakCounter = regexp.MustCompile(`packets (\d+)`)

// wantNoLeak lets both containers send for a while, and checks that no tunnel packet has ever left by the LAN.
func (s *vpnSite) wantNoLeak(when string) {
	s.t.Helper()
	for i, box := range s.boxes {
		box.Do(func() {
			c, err := net.Dial("udp", netip.AddrPortFrom(s.boxes[1-i].addrs[0], 9).String())
			if err != nil {
				s.t.Fatal(err)
			}
			defer func() { _ = c.Close() }()
			for range 10 {
				_, _ = c.Write([]byte("secret")) // The host may report that the datagram before was lost.
				time.Sleep(window / 20)
			}
		})
	}
	for _, h := range s.hosts {
		if count := leakCounter.FindStringSubmatch(h.ns.Exec("nft", "list", "table", "inet", "leaks"))[1]; count != "0" {
			s.t.Fatalf("%s, host %d has sent %s tunnel packets to the LAN", when, h.n, count)
		}
	}
}

func TestPlainOverlayStaysInsideItsVPN(t *testing.T) {
	t.Parallel()
	for name, underlay := range map[string]string{"with UNDERLAY": "vpn0", "without UNDERLAY": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newVPNSite(t, underlay)
			first := s.hosts[0].ns

			first.Exec("ip", "route", "del", "10.9.0.0/24")
			s.wantNoLeak("without the route")
			first.Exec("ip", "route", "add", "10.9.0.0/24", "dev", "vpn0")
			s.awaitTraffic("with the route")

			first.Exec("ip", "link", "set", "vpn0", "down")
			s.awaitAdvice()
			s.wantNoLeak("while the link is down")
			s.stopPlugins()
			s.wantNoLeak("without the plugins")
			s.startPlugins()
			s.awaitAdvice()
			s.wantNoLeak("after a restart")
			first.Exec("ip", "link", "set", "vpn0", "up")
			s.awaitTraffic("once the link is up")

			first.Exec("ip", "link", "del", "vpn0")
			s.awaitAdvice()
			s.wantNoLeak("without the link")

			s.bootWithoutVPN()
			s.awaitAdvice()
			s.wantNoLeak("after a boot")
			s.startVPN()
			s.awaitTraffic("once the VPN has started")
			s.wantNoLeak("in the end")
		})
	}
}

// The advice for a host whose VPN has gone for good is to name another underlay.
func TestPlainOverlayLeavesItsVPNForNamedUnderlay(t *testing.T) {
	t.Parallel()
	s := newVPNSite(t, "")
	s.hosts[0].ns.Exec("ip", "link", "del", "vpn0")
	waittest.Until(t, "the advice names lan0", func() bool {
		troubles := statusOf(t, s.hosts[0].Plugin).Cluster.Warnings
		return len(troubles) > 0 && strings.Contains(troubles[0].Remedy, "`weft set UNDERLAY=lan0`")
	})
	s.stopPlugins()
	s.underlay = "lan0"
	s.startPlugins()
	s.awaitTraffic("on the LAN")
}

func TestPlainOverlayReturnsToLANThatVPNHasRouted(t *testing.T) {
	t.Parallel()
	s := newVPNHosts(t, "")
	s.peers = "192.0.2.%d"
	s.startOverlay()

	s.stopPlugins()
	for _, h := range s.hosts {
		h.ns.Exec("ip", "route", "add", "192.0.2.0/25", "dev", "vpn0")
	}
	s.startPlugins()
	for _, h := range s.hosts {
		waittest.Until(t, "the tunnels move into the VPN", func() bool {
			return statusOf(t, h.Plugin).Networks[0].Underlay.String() == fmt.Sprintf("10.9.0.%d", h.n)
		})
	}

	s.stopPlugins()
	s.hosts[0].ns.Exec("ip", "link", "del", "vpn0")
	s.startPlugins()
	s.awaitTraffic("on the LAN")
}
