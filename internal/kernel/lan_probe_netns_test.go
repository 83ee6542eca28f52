package kernel

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/netnstest"
)

// The LAN of the tests has the host's lan0 and one other device.
var (
	hostCard    = mac(1)
	stationCard = mac(2)
	occupied    = []netip.Addr{netip.MustParseAddr("10.9.0.2"), netip.MustParseAddr("fd09::2")}
	vacant      = []netip.Addr{netip.MustParseAddr("10.9.0.99"), netip.MustParseAddr("fd09::99")}
)

// newLAN returns a host with the interface lan0, and a device at the other end of the link. The device has two
// addresses and those in more.
func newLAN(t *testing.T, more ...netip.Prefix) (k *Kernel, host, station *netnstest.NS) {
	t.Helper()
	k, host = newKernel(t)
	station = netnstest.New(t)
	host.Exec("ip", "link", "add", "lan0", "address", hostCard.String(), "type", "veth", "peer", "name", "lan1", "address", stationCard.String())
	host.Exec("ip", "link", "set", "lan0", "up")
	station.Take("lan1", "eth0", append(more, prefix("10.9.0.2/24"), prefix("fd09::2/64"))...)
	awaitCarrier(t, k, "lan0", true)
	station.Do(func() {
		awaitLocal(t, occupied[1])
		for _, p := range more {
			awaitLocal(t, p.Addr())
		}
	})
	return k, host, station
}

// awaitLocal waits until this namespace answers at a new address. The kernel completes an IPv6
// address in a work queue, even without duplicate address detection.
func awaitLocal(t *testing.T, a netip.Addr) {
	t.Helper()
	for stop := time.Now().Add(patience); ; time.Sleep(time.Millisecond) {
		routes, err := netlink.RouteGet(a.AsSlice())
		if err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL {
			return
		}
		if time.Now().After(stop) {
			t.Fatalf("%s is not local: %v, %v", a, routes, err)
		}
	}
}

// awaitCarrier waits for a link's IFF_RUNNING, which a work queue of the kernel changes some time after the carrier.
func awaitCarrier(t *testing.T, k *Kernel, link string, want bool) {
	t.Helper()
	for range 300 {
		up, err := k.links.Connected(link)
		if err != nil {
			t.Fatal(err)
		}
		if up == want {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatalf("%s: carrier is not %t", link, want)
}

// freeTime is the documented duration of a probe for a free address.
const freeTime = 300 * time.Millisecond

// sooner fails if f always takes at least as long as a probe for a free address. A busy machine may
// sometimes delay it.
func sooner(t *testing.T, what string, f func()) {
	t.Helper()
	var took time.Duration
	for range 10 {
		start := time.Now()
		f()
		if took = time.Since(start); took < freeTime {
			return
		}
	}
	t.Errorf("%s took %s, ten times", what, took)
}

func wantHolder(t *testing.T, k *Kernel, link string, a netip.Addr, want datapath.MAC) {
	t.Helper()
	sooner(t, fmt.Sprintf("the answer to probe %s on %s", a, link), func() {
		got, taken, err := k.Probe(t.Context(), link, a)
		if err != nil || !taken || got != want {
			t.Fatalf("probe %s on %s: holder %q, taken %t, %v; want %s", a, link, got, taken, err, want)
		}
	})
}

func wantFree(t *testing.T, k *Kernel, link string, a netip.Addr) {
	t.Helper()
	if got, taken, err := k.Probe(t.Context(), link, a); err != nil || taken || got != (datapath.MAC{}) {
		t.Errorf("probe %s on %s: holder %q, taken %t, %v; want it free", a, link, got, taken, err)
	}
}

// wantSilence expects the result "free" without a probe.
func wantSilence(t *testing.T, k *Kernel, link string, a netip.Addr) {
	t.Helper()
	sooner(t, fmt.Sprintf("probe %s on %s, where nobody is,", a, link), func() { wantFree(t, k, link, a) })
}

// indexIn returns the index of a link in another namespace.
func indexIn(t *testing.T, ns *netnstest.NS, link string) int {
	t.Helper()
	var i *net.Interface
	var err error
	ns.Do(func() { i, err = net.InterfaceByName(link) })
	if err != nil {
		t.Fatal(err)
	}
	return i.Index
}

func ether(dst, src datapath.MAC, proto uint16, payload []byte) []byte {
	b := append(append(dst[:], src[:]...), byte(proto>>8), byte(proto))
	return append(b, payload...)
}

// arpPacket returns a request (1) or a reply (2) as in RFC 826.
func arpPacket(op byte, sender datapath.MAC, from, to string) []byte {
	b := append([]byte{0, 1, 8, 0, 6, 4, 0, op}, sender[:]...)
	b = append(b, netip.MustParseAddr(from).AsSlice()...)
	b = append(b, make([]byte, 6)...)
	return append(b, netip.MustParseAddr(to).AsSlice()...)
}

// discovery returns a neighbor solicitation (135) or advertisement (136) as in RFC 4861, without
// options.
func discovery(kind byte, from, to, target string) []byte {
	b := []byte{0x60, 0, 0, 0, 0, 24, 58, 255}
	b = append(b, netip.MustParseAddr(from).AsSlice()...)
	b = append(b, netip.MustParseAddr(to).AsSlice()...)
	b = append(b, kind, 0, 0, 0, 0, 0, 0, 0)
	b = append(b, netip.MustParseAddr(target).AsSlice()...)
	sum := uint32(24 + 58)
	for i := 8; i < len(b); i += 2 {
		sum += uint32(b[i])<<8 | uint32(b[i+1])
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	b[42], b[43] = ^byte(sum>>8), ^byte(sum)
	return b
}

// advert returns an advertisement to all nodes.
func advert(target string) []byte { return discovery(136, target, "ff02::1", target) }

// solicit returns the probe of a device that is about to take fd09::99.
func solicit() []byte { return discovery(135, "::", "ff02::1:ff00:99", "fd09::99") }

// shout repeatedly sends frames from a device, until stop is called or the test ends.
func shout(t *testing.T, station *netnstest.NS, frames ...[]byte) (stop func()) {
	t.Helper()
	to := &unix.SockaddrLinklayer{Ifindex: indexIn(t, station, "eth0")}
	fd, err := -1, error(nil)
	station.Do(func() { fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0) })
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			for _, f := range frames {
				if err := unix.Sendto(fd, f, 0, to); err != nil {
					t.Errorf("send %x: %v", f, err)
				}
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
	stop = sync.OnceFunc(func() {
		cancel()
		wg.Wait()
		_ = unix.Close(fd)
	})
	t.Cleanup(stop)
	return stop
}

func TestProbeFindsHolder(t *testing.T) {
	k, _, station := newLAN(t)
	for _, a := range occupied {
		wantHolder(t, k, "lan0", a, stationCard)
	}
	wantHolder(t, k, "lan0", netip.MustParseAddr("::ffff:10.9.0.2"), stationCard)
	wantHolder(t, k, "lan0", netip.MustParseAddr("fd09::2%lan0"), stationCard)
	station.Exec("ip", "addr", "add", "fe80::77/64", "dev", "eth0", "nodad")
	station.Do(func() { awaitLocal(t, netip.MustParseAddr("fe80::77")) })
	wantHolder(t, k, "lan0", netip.MustParseAddr("fe80::77"), stationCard)
}

// questions is a tcpdump filter that matches probes.
const questions = "arp or icmp6[icmp6type] == icmp6-neighborsolicit"

// TestProbeFreeAddress: a free address takes three probes and less than half a second.
func TestProbeFreeAddress(t *testing.T) {
	k, _, station := newLAN(t)
	for _, a := range vacant {
		fastest := time.Hour
		for range 3 { // a busy machine may sometimes delay it
			heard := capture(t, station, questions)
			start := time.Now()
			wantFree(t, k, "lan0", a)
			fastest = min(fastest, time.Since(start))
			out := heard(3)
			asked := strings.Count(out, hostCard.String()+" > ff:ff:ff:ff:ff:ff, ethertype ARP")
			if a.Is6() {
				asked = strings.Count(out, "who has "+a.String())
			}
			if asked != 3 {
				t.Errorf("probe %s: %d questions, want 3:\n%s", a, asked, out)
			}
		}
		if fastest < freeTime || fastest > 500*time.Millisecond {
			t.Errorf("probe %s: %s for a free address", a, fastest)
		}
	}
}

// TestProbeOwnAddress: the host's own addresses are taken, on any link and even if the link is
// down.
func TestProbeOwnAddress(t *testing.T) {
	k, host, _ := newLAN(t)
	host.Exec("sh", "-ec", `ip addr add 10.9.0.1/24 dev lan0; ip addr add fd09::1/64 dev lan0; ip addr add fe80::1/64 dev lan0
		ip link add other0 address 02:42:00:00:00:07 type veth peer name other1; ip addr add 10.9.0.8/32 dev other0; ip addr add 10.9.0.9/32 dev lo`)
	for a, want := range map[string]datapath.MAC{
		"10.9.0.1": hostCard, "fd09::1": hostCard, "fe80::1": hostCard, "10.9.0.8": mac(7), "10.9.0.9": {}, "127.0.0.1": {},
	} {
		wantHolder(t, k, "lan0", netip.MustParseAddr(a), want)
	}
	host.Exec("ip", "link", "set", "lan0", "down")
	wantHolder(t, k, "lan0", netip.MustParseAddr("10.9.0.1"), hostCard)
	wantSilence(t, k, "lan0", occupied[0])
}

func TestProbeWhereNobodyCanAnswer(t *testing.T) {
	k, host, station := newLAN(t)
	// A bridge that never had a port reports a carrier.
	host.Exec("sh", "-ec", "ip link add br0 type bridge; ip link set br0 up; ip link add port0 type veth peer name port1; ip link set port0 master br0 up")
	awaitCarrier(t, k, "br0", false)
	for _, a := range occupied {
		wantSilence(t, k, "lo", a)
		wantSilence(t, k, "br0", a)

		host.Exec("ip", "link", "set", "lan0", "arp", "off")
		wantSilence(t, k, "lan0", a)
		host.Exec("ip", "link", "set", "lan0", "arp", "on")
		wantHolder(t, k, "lan0", a, stationCard)

		station.Exec("ip", "link", "set", "eth0", "down")
		awaitCarrier(t, k, "lan0", false)
		wantSilence(t, k, "lan0", a)
		station.Exec("sh", "-ec", "ip link set eth0 up; ip addr replace fd09::2/64 dev eth0 nodad")
		station.Do(func() { awaitLocal(t, occupied[1]) })
		awaitCarrier(t, k, "lan0", true)
		wantHolder(t, k, "lan0", a, stationCard)

		host.Exec("ip", "link", "set", "lan0", "down")
		wantSilence(t, k, "lan0", a)
		host.Exec("ip", "link", "set", "lan0", "up")
		awaitCarrier(t, k, "lan0", true)
	}
}

// TestProbeLinkGoesDown: if the link goes down during a probe, the probe finds no device.
func TestProbeLinkGoesDown(t *testing.T) {
	k, host, _ := newLAN(t)
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, a := range vacant {
		sooner(t, fmt.Sprintf("probe %s on a link that went down", a), func() {
			host.Exec("ip", "link", "set", "lan0", "up")
			awaitCarrier(t, k, "lan0", true)
			wg.Go(func() {
				time.Sleep(50 * time.Millisecond) // the probe takes 300 ms
				host.Exec("ip", "link", "set", "lan0", "down")
			})
			wantFree(t, k, "lan0", a)
			wg.Wait()
		})
	}
}

// TestProbeFullQueue: probes that a full queue drops count as lost on the wire.
func TestProbeFullQueue(t *testing.T) {
	k, host, _ := newLAN(t)
	if out, err := host.Output("tc", "qdisc", "add", "dev", "lan0", "root", "pfifo", "limit", "0"); err != nil {
		netnstest.Lacks(t, "queues of no length (tc, pfifo)", fmt.Errorf("%w: %s", err, out))
	}
	for _, a := range occupied {
		wantFree(t, k, "lan0", a)
	}
	host.Exec("tc", "qdisc", "del", "dev", "lan0", "root")
	for _, a := range occupied {
		wantHolder(t, k, "lan0", a, stationCard)
	}
}

func TestProbeErrors(t *testing.T) {
	k, _, _ := newLAN(t)
	_, _, err := k.Probe(t.Context(), "nope0", occupied[0])
	wantError(t, err, "probe 10.9.0.2 on nope0", "does not exist")
	_, _, err = k.Probe(t.Context(), "longer-than-sixteen", occupied[0])
	wantError(t, err, "longer-than-sixteen")
	_, _, err = k.Probe(t.Context(), "lan0", netip.Addr{})
	wantError(t, err, "lan0", "not an address")
}

func TestProbeGivesUpWithItsContext(t *testing.T) {
	const oneProbe = 100 * time.Millisecond
	k, _, _ := newLAN(t)
	for _, a := range vacant {
		fastest := time.Hour
		// Closing a packet socket takes long while other namespaces delete links.
		for stop := time.Now().Add(patience); fastest >= oneProbe && time.Now().Before(stop); {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			defer cancel()
			start := time.Now()
			_, taken, err := k.Probe(ctx, "lan0", a)
			if !errors.Is(err, context.DeadlineExceeded) || taken {
				t.Errorf("probe %s: taken %t, %v; want a deadline", a, taken, err)
			}
			fastest = min(fastest, time.Since(start))
			if _, _, err := k.Probe(ctx, "lan0", a); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("probe %s with a dead context: %v", a, err)
			}
		}
		if fastest >= oneProbe {
			t.Errorf("probe %s: gave up after %s", a, fastest)
		}
	}
}

func TestProbeThroughBridge(t *testing.T) {
	k, host, _ := newLAN(t)
	host.Exec("sh", "-ec", "ip link add br0 address 02:42:00:00:00:09 type bridge; ip link set br0 up; ip link set lan0 master br0; ip addr add 10.9.0.1/24 dev br0")
	awaitCarrier(t, k, "br0", true)
	for i, a := range occupied {
		wantHolder(t, k, "br0", a, stationCard)
		wantFree(t, k, "br0", vacant[i])
	}
	wantHolder(t, k, "br0", netip.MustParseAddr("10.9.0.1"), mac(9))
}

// TestProbeOnParent: sub-interfaces take frames that arrive on the parent. The answers to probes
// must not be among them.
func TestProbeOnParent(t *testing.T) {
	for _, kind := range []string{"macvlan mode bridge", "macvlan mode private", "ipvlan mode l2"} {
		t.Run(kind, func(t *testing.T) {
			link, _, _ := strings.Cut(kind, " ")
			netnstest.Needs(t, link)
			k, host, _ := newLAN(t)
			host.Exec("sh", "-ec", "ip link add child0 link lan0 type "+kind+"; ip link set child0 up; ip addr add 10.9.0.50/24 dev child0; ip addr add fd09::50/64 dev child0 nodad")
			child, err := net.InterfaceByName("child0")
			if err != nil {
				t.Fatal(err)
			}
			for i, a := range occupied {
				wantHolder(t, k, "lan0", a, stationCard)
				wantFree(t, k, "lan0", vacant[i])
			}
			wantHolder(t, k, "lan0", netip.MustParseAddr("10.9.0.50"), datapath.MAC(child.HardwareAddr))
			wantHolder(t, k, "lan0", netip.MustParseAddr("fd09::50"), datapath.MAC(child.HardwareAddr))
		})
	}
}

// TestProbeSimultaneous: an address counts as taken if another device probes for it at the same time.
func TestProbeSimultaneous(t *testing.T) {
	k, _, station := newLAN(t)
	stop := shout(t, station,
		ether(datapath.MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, stationCard, unix.ETH_P_ARP, arpPacket(1, stationCard, "0.0.0.0", "10.9.0.99")),
		ether(datapath.MAC{0x33, 0x33, 0xff, 0, 0, 0x99}, stationCard, unix.ETH_P_IPV6, solicit()))
	for _, a := range vacant {
		wantHolder(t, k, "lan0", a, stationCard)
	}
	stop()
	// Two hosts probe at once: both may find the address taken, but they must not both find it free.
	var there *Kernel
	var err error
	station.Do(func() { there, err = New(Config{Log: discard()}) })
	if err != nil {
		t.Fatal(err)
	}
	defer there.Close()
	for _, a := range vacant {
		var wg sync.WaitGroup
		var from datapath.MAC
		var lost bool
		wg.Go(func() {
			station.Do(func() { from, lost, err = there.Probe(t.Context(), "eth0", a) })
		})
		holder, taken, e := k.Probe(t.Context(), "lan0", a)
		wg.Wait()
		if err != nil || e != nil {
			t.Fatalf("probe %s: %v, %v", a, e, err)
		}
		if !taken && !lost || taken && holder != stationCard || lost && from != hostCard {
			t.Errorf("probe %s: the host found %q (%t), the station %q (%t)", a, holder, taken, from, lost)
		}
	}
}

// TestProbeIgnores: none of these frames shows that the addresses are taken.
func TestProbeIgnores(t *testing.T) {
	k, _, station := newLAN(t)
	all, nodes, group := datapath.MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, datapath.MAC{0x33, 0x33, 0, 0, 0, 1}, datapath.MAC{0x33, 0x33, 0xff, 0, 0, 0x99}
	truth := arpPacket(2, stationCard, "10.9.0.99", "0.0.0.0")
	forwarded := advert("fd09::99")
	forwarded[7] = 64
	tag := func(proto uint16, b []byte) []byte { return append([]byte{0, 7, byte(proto >> 8), byte(proto)}, b...) }
	for name, frames := range map[string][2][]byte{
		"answers for others": {
			ether(hostCard, stationCard, unix.ETH_P_ARP, arpPacket(2, stationCard, "10.9.0.98", "10.9.0.99")),
			ether(nodes, stationCard, unix.ETH_P_IPV6, advert("fd09::98")),
		},
		"our own questions": {
			ether(all, hostCard, unix.ETH_P_ARP, arpPacket(1, hostCard, "0.0.0.0", "10.9.0.99")),
			ether(group, hostCard, unix.ETH_P_IPV6, solicit()),
		},
		"our own question, repeated by another": {
			ether(all, stationCard, unix.ETH_P_ARP, arpPacket(1, hostCard, "0.0.0.0", "10.9.0.99")),
			ether(nodes, hostCard, unix.ETH_P_IPV6, advert("fd09::99")),
		},
		"answers to others": {
			ether(mac(77), stationCard, unix.ETH_P_ARP, truth),
			ether(mac(77), stationCard, unix.ETH_P_IPV6, advert("fd09::99")),
		},
		"answers of another VLAN": {
			ether(hostCard, stationCard, unix.ETH_P_8021Q, tag(unix.ETH_P_ARP, truth)),
			ether(nodes, stationCard, unix.ETH_P_8021Q, tag(unix.ETH_P_IPV6, advert("fd09::99"))),
		},
		"truncated, forwarded": {
			ether(hostCard, stationCard, unix.ETH_P_ARP, truth[:27]),
			ether(nodes, stationCard, unix.ETH_P_IPV6, forwarded),
		},
	} {
		stop := shout(t, station, frames[:]...)
		for _, a := range vacant {
			if holder, taken, err := k.Probe(t.Context(), "lan0", a); taken || err != nil {
				t.Errorf("%s: probe %s: holder %q, taken %t, %v", name, a, holder, taken, err)
			}
		}
		stop()
	}
	// As a control, valid frames that are sent in the same way show that the addresses are taken.
	defer shout(t, station, ether(hostCard, stationCard, unix.ETH_P_ARP, truth), ether(nodes, stationCard, unix.ETH_P_IPV6, advert("fd09::99")))()
	for _, a := range vacant {
		wantHolder(t, k, "lan0", a, stationCard)
	}
}

func TestProbeConcurrently(t *testing.T) {
	var more []netip.Prefix
	for i := range 8 {
		more = append(more, prefix(fmt.Sprintf("10.9.0.%d/24", 100+i)), prefix(fmt.Sprintf("fd09::%d/64", 100+i)))
	}
	k, host, _ := newLAN(t, more...)
	var wg sync.WaitGroup
	probe := func(a netip.Addr, want datapath.MAC) {
		wg.Go(func() {
			host.Do(func() {
				if got, taken, err := k.Probe(t.Context(), "lan0", a); err != nil || taken != (want != datapath.MAC{}) || got != want {
					t.Errorf("probe %s: holder %q, taken %t, %v; want %q", a, got, taken, err, want)
				}
			})
		})
	}
	var took time.Duration
	for range 10 { // a busy machine may sometimes delay them
		start := time.Now()
		for i, p := range more {
			probe(p.Addr(), stationCard)
			free := netip.MustParseAddr(fmt.Sprintf("10.9.0.%d", 200+i))
			if p.Addr().Is6() {
				free = netip.MustParseAddr(fmt.Sprintf("fd09::%d", 200+i))
			}
			probe(free, datapath.MAC{})
		}
		wg.Wait()
		if took = time.Since(start); took < time.Duration(len(more))*freeTime/2 { // half the time of sequential probes for the free addresses
			return
		}
	}
	t.Errorf("%d probes at once took %s, ten times", 2*len(more), took)
}

func TestProbeLeavesNothing(t *testing.T) {
	k, host, _ := newLAN(t)
	round := func() {
		for i := range occupied {
			wantHolder(t, k, "lan0", occupied[i], stationCard)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Millisecond)
			_, _, _ = k.Probe(ctx, "lan0", vacant[i])
			cancel()
			_, _, _ = k.Probe(t.Context(), "nope0", occupied[i])
		}
		wantFree(t, k, "lan0", vacant[0])
		host.Exec("ip", "link", "set", "lan0", "arp", "off")
		wantFree(t, k, "lan0", occupied[0])
		host.Exec("ip", "link", "set", "lan0", "arp", "on")
	}
	fds := func() int {
		t.Helper()
		list, err := os.ReadDir("/proc/self/fd")
		if err != nil {
			t.Fatal(err)
		}
		return len(list)
	}
	round()
	runtime.GC() // collect what earlier tests left to finalizers
	files, routines := fds(), runtime.NumGoroutine()
	for range 4 {
		round()
	}
	goroutines(t, routines)
	if n := fds(); n > files {
		t.Errorf("%d file descriptors, were %d", n, files)
	}
}
