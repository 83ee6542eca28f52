package overlay

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Hosts on two LANs use the preferred LAN. When a cable is pulled, they switch to the other LAN, although control
// messages do not arrive then. They switch back without loss.
func TestUnderlayFailsOverWhenCableIsPulled(t *testing.T) {
	tiertest.OnlyAll(t, "waits for the timers of WireGuard")
	netnstest.Needs(t, "wireguard")
	lan, all := newEncryptedHosts(t, 2, 1500)
	lan.Exec("sh", "-ec", "ip link add lan2 type bridge; ip link set lan2 up")
	second := netip.MustParsePrefix("198.51.100.0/24")
	for n, x := range all {
		lan.Exec("sh", "-ec", fmt.Sprintf("ip link add r%d type veth peer name s%[1]d; ip link set r%[1]d master lan2 up", n))
		x.ns.Take(fmt.Sprint("s", n), "eth1", netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 51, 100, byte(n + 1)}), 24))
		x.c.c.Underlay = "eth1,eth0"
	}
	a, b := all[0], all[1]
	wires := []*capture{tap(t, lan, "p0"), tap(t, lan, "r0")}
	quiet := make(chan bool, 1)
	quiet <- false
	runHosts(t, all, func(int) bool {
		now := <-quiet
		quiet <- now
		return now
	})
	on := func(preferred bool) func() bool {
		return func() bool {
			for _, x := range all {
				list, err := x.WireGuardPeers()
				if err != nil || len(list) != 1 || second.Contains(list[0].Endpoint.Addr()) != preferred || x.pathTo(all[1-x.n]) != "direct" {
					return false
				}
			}
			return true
		}
	}
	a.reach(b)
	waittest.Until(t, "the preferred LAN", on(true))
	s, back := a.stream(b), b.stream(a)
	plug := func(up string) {
		lan.Exec("ip", "link", "set", "r1", up)
		b.moved <- struct{}{} // signal the link change, as the kernel would for an interface other than a veth
	}
	time.Sleep(5 * time.Second) // the stream must lose no datagram during this time
	if sent, lost, _ := s.since(); lost > 0 {
		t.Errorf("%d of %d datagrams are lost", lost, sent)
	}

	<-quiet
	quiet <- true
	plug("down")
	waittest.Until(t, "the other LAN", on(false))
	time.Sleep(5 * time.Second) // let traffic flow after the failover
	s.awaitAnswers()
	back.awaitAnswers()
	sent, lost, pause := s.since()
	t.Logf("a cable is pulled: %d of %d datagrams are lost, the longest pause is %v", lost, sent, pause)
	if all := b.c.Status().Warnings; len(all) == 0 || !strings.Contains(all[0].Reason, "interface eth1 has no carrier") {
		t.Errorf("status %+v", all)
	}

	<-quiet
	quiet <- false
	back.since()
	plug("up")
	waittest.Until(t, "the preferred LAN again", on(true))
	time.Sleep(5 * time.Second) // the streams must lose no datagram during this time
	sent, lost, _ = s.since()
	sentBack, lostBack, _ := back.since()
	if lost+lostBack > 0 || !on(true)() {
		t.Errorf("on the way back, %d of %d and %d of %d datagrams are lost", lost, sent, lostBack, sentBack)
	}
	for _, w := range wires {
		if _, _, clear := w.drain(); len(clear) > 0 {
			t.Errorf("in the clear: %v", clear)
		}
	}
}

// In any topology, hosts without a direct path reach each other through a common neighbor, and no frame is in the
// clear. Without such a neighbor they have no path, because relays are not chained.
func TestCommonNeighborRelaysInAnyTopology(t *testing.T) {
	tiertest.OnlyAll(t, "waits for the timers of WireGuard")
	netnstest.Needs(t, "wireguard")
	const hosts = 5
	for name, near := range map[string]func(a, b int) bool{ // each function reports whether hosts a < b have a direct path
		"line":    func(a, b int) bool { return b == a+1 },
		"star":    func(a, _ int) bool { return a == 0 },
		"islands": func(a, b int) bool { return b <= 2 || a >= 2 },
	} {
		t.Run(name, func(t *testing.T) {
			reaches := func(a, b int) bool { return a == b || near(min(a, b), max(a, b)) }
			lan, all := newEncryptedHosts(t, hosts, 1500, func(x *encryptedHost) {
				rules := "add table ip block; add chain ip block in { type filter hook prerouting priority -400; }; "
				for o := range hosts {
					if !reaches(x.n, o) {
						rules += fmt.Sprintf("add rule ip block in ip saddr %s drop; ", vtep(o))
					}
				}
				x.ns.Exec("nft", rules)
			})
			var wires []*capture
			for n := range hosts {
				wires = append(wires, tap(t, lan, fmt.Sprint("p", n)))
			}
			runHosts(t, all, func(int) bool { return false })
			start, apart := time.Now(), 0
			for a, x := range all {
				for b, o := range all {
					common := false
					for r := range hosts {
						common = common || reaches(a, r) && reaches(r, b)
					}
					switch {
					case a == b:
					case common:
						x.reach(o)
					default:
						apart++
					}
				}
			}
			t.Logf("all with a common neighbor reach each other after %v", time.Since(start))
			for a, x := range all {
				for b, o := range all {
					if pathTo := x.pathTo(o); a != b && reaches(a, b) != (pathTo == "direct") {
						t.Errorf("%d to %d: %s", a, b, pathTo)
					}
				}
			}
			if want := map[string]int{"line": 6}[name]; apart != want {
				t.Errorf("%d directions without a common neighbor, want %d", apart, want)
			}
			for n, w := range wires {
				if _, _, clear := w.drain(); len(clear) > 0 {
					t.Errorf("host %d in the clear: %v", n, clear)
				}
			}
		})
	}
}
