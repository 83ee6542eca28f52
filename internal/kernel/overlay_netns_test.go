package kernel

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// tunnelEnd is one of two hosts that share an underlay, with a container.
type tunnelEnd struct {
	k         *Kernel
	host      *netnstest.NS
	container *netnstest.NS
	state     datapath.State
}

// vtep returns a host's address on the underlay.
func vtep(n int, v6 bool) netip.Addr {
	if v6 {
		return lanAddr(fmt.Sprintf("2001:db8::%d", n))
	}
	return lanAddr(fmt.Sprintf("192.0.2.%d", n))
}

// overhead returns the bytes that a tunnel adds to a container's packet.
func overhead(v6 bool) int {
	if v6 {
		return 70
	}
	return 50
}

// overlay returns the State of host n (1 or 2) for an overlay network with one container on each of two hosts.
func overlay(n int, v6 bool, mtu int) datapath.State {
	other := 3 - n
	return datapath.State{
		Bridges: []datapath.Bridge{{Name: "wfb0", MAC: datapath.MAC{2, 0, 0, 0, 1, byte(n)}, MTU: mtu, NoSnooping: true}},
		VXLANs: []datapath.VXLAN{{Name: "wfx0", Master: "wfb0", VNI: 4097, Port: 4789, Local: vtep(n, v6), MTU: mtu,
			MAC: datapath.MAC{2, 0, 0, 0, 2, byte(n)}}},
		Veths: []datapath.Veth{{Name: "wfv0", Peer: "wfc0", Master: "wfb0", MTU: mtu, PeerMAC: mac(byte(n))}},
		Forwards: []datapath.Forward{
			{Link: "wfx0", VTEP: vtep(other, v6)},
			{Link: "wfx0", MAC: mac(byte(other)), VTEP: vtep(other, v6)},
		},
		Neighbors: []datapath.Neighbor{
			{Link: "wfb0", Addr: lanAddr(fmt.Sprintf("10.7.0.%d", other)), MAC: mac(byte(other))},
			{Link: "wfb0", Addr: lanAddr(fmt.Sprintf("fd07::%d", other)), MAC: mac(byte(other))},
		},
		FastPaths: []datapath.FastPath{
			{Tunnel: "wfx0", Link: "wfx0"},
			{Tunnel: "wfx0", Link: "wfx0", MAC: mac(byte(other))},
			{Tunnel: "wfx0", Link: "wfv0", Own: datapath.InterfaceAddrs{
				MAC: mac(byte(n)), Addr4: lanAddr(fmt.Sprintf("10.7.0.%d", n)), Addr6: lanAddr(fmt.Sprintf("fd07::%d", n)),
			}},
			{Tunnel: "wfx0", Link: "wfv0", MAC: mac(byte(n))},
		},
	}
}

// tunnelled creates two hosts on an underlay with that MTU, each with a container, and leaves the
// test in the first host.
func tunnelled(t *testing.T, v6 bool, underlay int) (a, b *tunnelEnd) {
	t.Helper()
	a, b = &tunnelEnd{}, &tunnelEnd{}
	b.k, b.host = newKernel(t)
	a.k, a.host = newKernel(t)
	a.host.Exec("sh", "-ec", fmt.Sprintf(`
		ip link add eth0 mtu %d type veth peer name far mtu %[1]d
		ip addr add 192.0.2.1/24 dev eth0; ip addr add 2001:db8::1/64 dev eth0 nodad
		ip link set eth0 up`, underlay))
	b.host.Take("far", "eth0", prefix("192.0.2.2/24"), prefix("2001:db8::2/64"))
	for n, e := range map[int]*tunnelEnd{1: a, 2: b} {
		e.container = netnstest.New(t)
		e.state = overlay(n, v6, underlay-overhead(v6))
		e.host.Do(func() {
			ensure(t, e.k, e.state)
			e.container.Take("wfc0", "eth0", prefix(fmt.Sprintf("10.7.0.%d/24", n)), prefix(fmt.Sprintf("fd07::%d/64", n)))
		})
	}
	for _, e := range []*tunnelEnd{a, b} {
		awaitLinkUp(t, e.host, "eth0")
		awaitLinkUp(t, e.host, "wfv0")
		awaitLinkUp(t, e.container, "eth0")
	}
	// An IPv6 address becomes usable some milliseconds after its interface.
	b.host.Do(func() { awaitLocal(t, vtep(2, true)) })
	awaitLocal(t, vtep(1, true))
	awaitPing(t, a.host, vtep(2, v6).String())
	return a, b
}

func (e *tunnelEnd) wantState(t *testing.T) {
	t.Helper()
	e.host.Do(func() { wantState(t, e.k, e.state) })
}

// ping fails the test unless the container reaches the address.
func (e *tunnelEnd) ping(t *testing.T, to string) {
	t.Helper()
	awaitPing(t, e.container, to)
}

// capture starts tcpdump on a namespace's eth0. The returned function waits for at least the given number of frames
// that contain all the texts. Then it stops the capture and returns all frames.
func capture(t *testing.T, ns *netnstest.NS, filter string) (heard func(least int, texts ...string) string) {
	t.Helper()
	tcpdump := netnstest.Program(t, "tcpdump")
	// The file has text, but AppArmor's profile lets tcpdump write to /dev/shm only with such a suffix.
	file := filepath.Join(t.TempDir(), "heard.pcap")
	cmd := ns.Start("sh", "-c", "exec "+tcpdump+" --immediate-mode -l -n -e -i eth0 '"+filter+"' >"+file+" 2>&1")
	waittest.For(t, "tcpdump listens", func() error {
		if out := read(t, file); !strings.Contains(out, "listening") {
			return fmt.Errorf("it says %q", out)
		}
		return nil
	})
	frames := func(texts ...string) (lines []string) {
		for line := range strings.Lines(read(t, file)) {
			lacks := func(text string) bool { return !strings.Contains(line, text) }
			if !lacks(" > ") && !lacks("length") && !slices.ContainsFunc(texts, lacks) {
				lines = append(lines, line)
			}
		}
		return lines
	}
	return func(least int, texts ...string) string {
		t.Helper()
		waittest.For(t, fmt.Sprintf("%d frames of %q with %q", least, filter, texts), func() error {
			if len(frames(texts...)) < least {
				return fmt.Errorf("tcpdump says:\n%s", read(t, file))
			}
			return nil
		})
		time.Sleep(100 * time.Millisecond) // give an unexpected extra frame time to arrive
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait()
		return strings.Join(frames(), "")
	}
}

func TestOverlayEnsureAndRemoveAreIdempotent(t *testing.T) {
	t.Parallel()
	for _, v6 := range []bool{false, true} {
		t.Run(vtep(1, v6).String(), func(t *testing.T) {
			k, host := newKernel(t)
			host.Exec("sysctl", "-qw", "net.ipv6.conf.default.disable_ipv6=1")
			s := overlay(1, v6, 1400)
			lines := ensure(t, k, s)
			for _, want := range []string{
				"vxlan wfx0: made in wfb0", "vxlan wfx0: 2 forwarding entries", "bridge wfb0: 2 neighbors",
				"nft table netdev weft: 4 fast path entries past the bridge",
			} {
				if !strings.Contains(strings.Join(lines, "\n"), want) {
					t.Errorf("changes %q lack %q", lines, want)
				}
			}
			wantState(t, k, s)
			if lines := ensure(t, k, s); len(lines) != 0 {
				t.Errorf("the second time changed %q", lines)
			}
			if got := host.Exec("ip", "-6", "addr", "show", "dev", "wfb0"); got != "" {
				t.Errorf("the bridge has an address: %s", got)
			}
			if got := strings.TrimSpace(host.Exec("sysctl", "-n", "net.ipv4.conf.wfb0.arp_ignore")); got != "8" {
				t.Errorf("the bridge answers for the host's other addresses: arp_ignore is %s", got)
			}
			detail := host.Exec("ip", "-d", "link", "show", "wfx0")
			for _, want := range []string{
				"id 4097", "local " + vtep(1, v6).String(), "dstport 4789", "nolearning", "neigh_suppress on", "learning off", "mtu 1400",
			} {
				if !strings.Contains(detail, want) {
					t.Errorf("the device lacks %q: %s", want, detail)
				}
			}
			// Read the checksum flags by netlink, because ip prints them differently in each version.
			link, err := netlink.LinkByName("wfx0")
			if err != nil {
				t.Fatal(err)
			}
			if x := link.(*netlink.Vxlan); !x.UDPCSum || x.UDP6ZeroCSumTx || x.UDP6ZeroCSumRx != v6 {
				t.Errorf("sends IPv4 checksums: %t, omits IPv6 checksums: %t, accepts none with IPv6: %t", x.UDPCSum, x.UDP6ZeroCSumTx, x.UDP6ZeroCSumRx)
			}
			// Remove the forwarding and neighbor entries alone first, and later together with their links.
			entries := datapath.State{Forwards: s.Forwards, Neighbors: s.Neighbors, FastPaths: s.FastPaths[1:]}
			remove(t, k, entries)
			rest := s
			rest.Forwards, rest.Neighbors, rest.FastPaths = nil, nil, s.FastPaths[:1]
			wantState(t, k, rest)
			if got := host.Exec("bridge", "fdb", "show", "dev", "wfx0"); strings.Contains(got, "static") || strings.Contains(got, "self") {
				t.Errorf("entries are left: %s", got)
			}
			remove(t, k, entries)
			ensure(t, k, s)
			remove(t, k, s)
			wantState(t, k, datapath.State{})
			if got := host.Exec("nft", "list", "tables", "netdev"); got != "" {
				t.Errorf("left behind: %s", got)
			}
			remove(t, k, s)
		})
	}
}

func TestOverlayStatePrintsAsCommands(t *testing.T) {
	want := `link add wfb0 address 02:00:00:00:01:01 mtu 1430 type bridge mcast_snooping 0
link add wfx0 address 02:00:00:00:02:01 master wfb0 mtu 1430 type vxlan id 4097 local 2001:db8::1 dstport 4789 nolearning udp6zerocsumrx
bridge link set dev wfx0 neigh_suppress on learning off
link add wfv0 master wfb0 mtu 1430 type veth peer wfc0 address 02:42:00:00:00:01
bridge fdb append 00:00:00:00:00:00 dev wfx0 dst 2001:db8::2
bridge fdb replace 02:42:00:00:00:02 dev wfx0 dst 2001:db8::2 self master static
neigh replace 10.7.0.2 lladdr 02:42:00:00:00:02 dev wfb0 nud permanent
neigh replace fd07::2 lladdr 02:42:00:00:00:02 dev wfb0 nud permanent
nft add rule netdev weft wfx0 fwd to ether daddr map @here_wfx0
nft add element netdev weft away_wfx0 { 02:42:00:00:00:02 : wfx0 }
nft add rule netdev weft wfv0 fwd to ether daddr map @away_wfx0; nft add rule netdev weft wfv0 fwd to ether daddr map @here_wfx0 for 02:42:00:00:00:01
nft add element netdev weft here_wfx0 { 02:42:00:00:00:01 : wfv0 }
`
	s := overlay(1, true, 1430)
	if d := cmp.Diff(want, s.String()); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	var twice datapath.State
	twice.Add(s)
	twice.Add(s)
	if m := twice.Minus(s); !m.Empty() || s.Empty() || twice.Minus(datapath.State{}).String() != want {
		t.Errorf("twice the same is more:\n%s", m)
	}
}

func TestOverlayCarriesFullSizePackets(t *testing.T) {
	for _, v6 := range []bool{false, true} {
		for _, mtu := range []int{1400, 9000} {
			t.Run(fmt.Sprintf("%s %d", vtep(1, v6), mtu), func(t *testing.T) {
				a, b := tunnelled(t, v6, mtu)
				for _, to := range []string{"10.7.0.2", "fd07::2"} {
					a.ping(t, to)
				}
				for _, to := range []string{"10.7.0.1", "fd07::1"} {
					b.ping(t, to)
					largest(t, b, to, mtu-overhead(v6))
				}
				a.wantState(t)
				b.wantState(t)
				for _, e := range []*tunnelEnd{a, b} { // the VXLAN device must not have learned any address
					out := e.host.Exec("bridge", "fdb", "show", "dev", "wfx0")
					for line := range strings.Lines(out) {
						if !strings.Contains(line, "static") && !strings.Contains(line, "permanent") {
							t.Errorf("learned: %s", line)
						}
					}
				}
			})
		}
	}
}

// largest checks that a packet of the MTU arrives unfragmented, and that one byte more is rejected
// at the sender, with the MTU.
func largest(t *testing.T, from *tunnelEnd, to string, mtu int) {
	t.Helper()
	a := lanAddr(to)
	family, headers := unix.AF_INET, 28
	var sa unix.Sockaddr = &unix.SockaddrInet4{Port: 9, Addr: [4]byte{10, 7, 0, a.AsSlice()[3]}}
	if a.Is6() {
		family, headers, sa = unix.AF_INET6, 48, &unix.SockaddrInet6{Port: 9, Addr: a.As16()}
	}
	from.container.Do(func() {
		fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = unix.Close(fd) }()
		tv := unix.NsecToTimeval(waittest.Timeout.Nanoseconds())
		err = unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &tv)
		level, discover, pmtu := unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_MTU
		if a.Is6() {
			level, discover, pmtu = unix.IPPROTO_IPV6, unix.IPV6_MTU_DISCOVER, unix.IPV6_MTU
		}
		if err == nil {
			err = unix.SetsockoptInt(fd, level, discover, unix.IP_PMTUDISC_DO)
		}
		if err == nil {
			err = unix.Connect(fd, sa)
		}
		if err != nil {
			t.Fatal(err)
		}
		// No program listens, so each packet that arrives causes an ICMP "port unreachable".
		if _, err := unix.Write(fd, make([]byte, mtu-headers)); err != nil {
			t.Errorf("%d bytes to %s: %v", mtu, to, err)
		}
		_, err = unix.Read(fd, make([]byte, 1))
		for err == unix.EINTR { // the kernel does not restart a read with a timeout after a signal
			_, err = unix.Read(fd, make([]byte, 1))
		}
		if err != unix.ECONNREFUSED {
			t.Errorf("%d bytes to %s did not arrive: %v", mtu, to, err)
		}
		if _, err := unix.Write(fd, make([]byte, mtu-headers+1)); err != unix.EMSGSIZE {
			t.Errorf("%d bytes to %s: %v, want %v", mtu+1, to, err, syscall.EMSGSIZE)
		}
		if got, err := unix.GetsockoptInt(fd, level, pmtu); err != nil || got != mtu {
			t.Errorf("path MTU to %s %d, %v, want %d", to, got, err, mtu)
		}
	})
}

// Broadcast frames reach the other host's containers, and so do frames for an unknown MAC address.
func TestOverlayFloodsBroadcastAndUnknownUnicast(t *testing.T) {
	t.Parallel()
	for _, v6 := range []bool{false, true} {
		t.Run(vtep(1, v6).String(), func(t *testing.T) {
			a, b := tunnelled(t, v6, 1500)
			a.container.Exec("sh", "-ec", `
				ip route add 239.1.2.3/32 dev eth0
				ip neigh add 10.7.0.77 lladdr 02:42:00:00:00:77 dev eth0 nud permanent`)
			// Use the interface index: the net package caches interface names for a minute, and eth0 had another index
			// in another test's namespace.
			number, _, _ := strings.Cut(a.container.Exec("ip", "-o", "link", "show", "eth0"), ":")
			for _, c := range []struct{ name, network, to string }{
				{"broadcast", "udp4", "10.7.0.255:999"},
				{"multicast", "udp4", "239.1.2.3:999"},
				{"multicast, IPv6", "udp6", "[ff02::4242%" + number + "]:999"},
				{"unknown unicast", "udp4", "10.7.0.77:999"},
			} {
				heard := capture(t, b.container, "udp port 999")
				a.container.Do(func() {
					conn, err := net.Dial(c.network, c.to)
					if err != nil {
						t.Fatal(c.name, err)
					}
					defer func() { _ = conn.Close() }()
					if raw, err := conn.(*net.UDPConn).SyscallConn(); err == nil {
						_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BROADCAST, 1) })
					}
					if _, err := conn.Write([]byte("hello")); err != nil {
						t.Error(c.name, err)
					}
				})
				if got := heard(1); strings.Count(got, "\n") != 1 {
					t.Errorf("%s: heard %q, want it once", c.name, got)
				}
			}
		})
	}
}

// The bridge replies to ARP and NDP requests for a known address, so they do not leave the host.
func TestOverlaySuppressesARPForKnownAddresses(t *testing.T) {
	t.Parallel()
	a, b := tunnelled(t, false, 1500)
	b.host.Exec("ip", "link", "set", "wfx0", "down")
	heard := capture(t, a.host, "udp port 4789")
	a.container.Exec("ip", "neigh", "flush", "dev", "eth0")
	for _, addr := range []string{"fd07::2", "10.7.0.2"} {
		sendUDP(t, a.container, netip.Addr{}, netip.AddrPortFrom(lanAddr(addr), 999), []byte("?"))
		awaitNeighbor(t, a.container, addr, mac(2).String())
	}
	// The container may still be running duplicate address detection for its link-local address.
	if got := heard(1, "10.7.0.2.999"); strings.Contains(got, "ARP") || strings.Contains(got, "who has fd07::2") {
		t.Errorf("asked the other host:\n%s", got)
	}
	// ARP and NDP requests for an unknown address go to the other host.
	heard = capture(t, a.host, "udp port 4789")
	sendUDP(t, a.container, netip.Addr{}, addrPort("10.7.0.99:999"), []byte("?"))
	heard(1, "who-has 10.7.0.99")
}

// An announcement on the bridge reaches the host's own containers, and does not leave the host.
func TestOverlayAnnouncementStaysOnHost(t *testing.T) {
	t.Parallel()
	a, b := tunnelled(t, false, 1500)
	heard := capture(t, b.container, "arp or icmp6")
	for _, addr := range []string{"10.7.0.9", "fd07::9"} {
		a.container.Exec("ip", "neigh", "replace", addr, "lladdr", "02:00:00:00:00:99", "dev", "eth0", "nud", "stale")
		a.host.Do(func() {
			if err := a.k.Announce("wfb0", lanAddr(addr), mac(9)); err != nil {
				t.Fatal(err)
			}
		})
		awaitNeighbor(t, a.container, addr, mac(9).String())
	}
	if got := heard(0); strings.Contains(got, mac(9).String()) {
		t.Errorf("the announcement went through the tunnel:\n%s", got)
	}
	if got := a.host.Exec("bridge", "fdb", "show", "br", "wfb0"); strings.Contains(got, mac(9).String()) {
		t.Errorf("the bridge learned the announced address:\n%s", got)
	}
}

func TestOverlayEnsureRepairsDamage(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]string{
		"device gone":      "ip link del wfx0",
		"device down":      "ip link set wfx0 down",
		"device out":       "ip link set wfx0 nomaster",
		"device elsewhere": "ip link add other type bridge; ip link set wfx0 master other",
		"device MTU":       "ip link set wfx0 mtu 1300",
		"device MAC":       "ip link set wfx0 address 02:00:00:00:77:77",
		"device learns":    "ip link set wfx0 type vxlan learning",
		"other VNI": "ip link del wfx0; ip link add wfx0 group 2003134068 mtu 1400 address 02:00:00:00:02:01 master wfb0 " +
			"type vxlan id 7 local 192.0.2.1 dstport 4789 nolearning",
		"port learns":            "bridge link set dev wfx0 learning on",
		"port does not suppress": "bridge link set dev wfx0 neigh_suppress off",
		"bridge gone":            "ip link del wfb0",
		"bridge down":            "ip link set wfb0 down",
		"bridge snoops":          "ip link set wfb0 type bridge mcast_snooping 1",
		"flood entry":            "bridge fdb del 00:00:00:00:00:00 dev wfx0 dst 192.0.2.2",
		"flood entry ages":       "bridge fdb del 00:00:00:00:00:00 dev wfx0 dst 192.0.2.2; bridge fdb append 00:00:00:00:00:00 dev wfx0 dst 192.0.2.2 dynamic",
		"device's entry":         "bridge fdb del 02:42:00:00:00:02 dev wfx0 self",
		"bridge's entry":         "bridge fdb del 02:42:00:00:00:02 dev wfx0 master",
		"both entries":           "bridge fdb del 02:42:00:00:00:02 dev wfx0 self master",
		"entry elsewhere":        "bridge fdb replace 02:42:00:00:00:02 dev wfx0 dst 192.0.2.9 self",
		"bridge's entry moved":   "bridge fdb replace 02:42:00:00:00:02 dev wfv0 master static",
		"bridge's entry ages":    "bridge fdb replace 02:42:00:00:00:02 dev wfx0 master dynamic",
		"neighbor":               "ip neigh del 10.7.0.2 dev wfb0",
		"neighbor, IPv6":         "ip neigh del fd07::2 dev wfb0",
		"neighbor's MAC":         "ip neigh replace 10.7.0.2 lladdr 02:00:00:00:00:99 dev wfb0 nud permanent",
		"hook gone":              "nft delete chain netdev weft wfv0",
		"hook idle":              "nft flush chain netdev weft wfx0",
		"hook elsewhere":         "nft delete chain netdev weft wfv0; nft add chain netdev weft wfv0 '{ type filter hook ingress device lo priority 0; }'",
		"hook does more":         "nft add rule netdev weft wfx0 drop",
		"hook of a release that left one host's frames to the bridge": `nft flush chain netdev weft wfv0
			nft add rule netdev weft wfv0 fwd to ether daddr map @away_wfx0 comment '"weft shortcut 1 wfx0"'`,
		"fast path gone": "nft delete element netdev weft here_wfx0 '{ 02:42:00:00:00:01 }'",
		"fast path elsewhere": "nft delete element netdev weft away_wfx0 '{ 02:42:00:00:00:02 }'; " +
			"nft add element netdev weft away_wfx0 '{ 02:42:00:00:00:02 : lo }'",
		"fast path back": "nft delete element netdev weft here_wfx0 '{ 02:42:00:00:00:01 }'; " +
			"nft add element netdev weft here_wfx0 '{ 02:42:00:00:00:01 : wfx0 }'",
		"table of fast paths": "nft delete table netdev weft",
		"neighbor ages":       "ip neigh replace 10.7.0.2 lladdr 02:42:00:00:00:02 dev wfb0 nud stale",
	} {
		if !inSweep(t, name, "device gone", "entry elsewhere", "neighbor's MAC", "hook idle") {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k, host := newKernel(t)
			s := overlay(1, false, 1400)
			ensure(t, k, s)
			host.Exec("sh", "-ec", damage)
			if have := owned(t, k); s.Minus(have).Empty() && have.Minus(s).Empty() {
				t.Error("Owned does not show the damage")
			}
			if lines := ensure(t, k, s); len(lines) == 0 {
				t.Error("nothing mended")
			}
			wantState(t, k, s)
			if lines := ensure(t, k, s); len(lines) != 0 {
				t.Errorf("mended again: %q", lines)
			}
		})
	}
}

// If the host's address, the VNI or the port changes, the VXLAN device is recreated, with all entries that lead to
// other hosts.
func TestOverlayRecreatesVXLANWhenSettingsChange(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*datapath.VXLAN){
		"local": func(v *datapath.VXLAN) { v.Local = lanAddr("192.0.2.11") },
		"IPv6":  func(v *datapath.VXLAN) { v.Local = lanAddr("2001:db8::1") },
		"VNI":   func(v *datapath.VXLAN) { v.VNI = 7 },
		"port":  func(v *datapath.VXLAN) { v.Port = 8472 },
	} {
		t.Run(name, func(t *testing.T) {
			k, _ := newKernel(t)
			s := overlay(1, false, 1400)
			ensure(t, k, s)
			change(&s.VXLANs[0])
			for i := range s.Forwards {
				s.Forwards[i].VTEP = vtep(2, s.VXLANs[0].Local.Is6())
			}
			lines := ensure(t, k, s)
			if !strings.Contains(strings.Join(lines, "\n"), "vxlan wfx0: made again in wfb0") {
				t.Errorf("changes %q", lines)
			}
			wantState(t, k, s)
			if lines := ensure(t, k, s); len(lines) != 0 {
				t.Errorf("changed again: %q", lines)
			}
		})
	}
}

func TestOverlayRejectsTakenVNIPortOrName(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		how   string
		v6    bool
		words []string
	}{
		"VNI taken": {
			"ip link add theirs type vxlan id 4097 dstport 4789 local 192.0.2.7",
			false, []string{"wfx0", "VNI 4097", "port 4789", "another vni or port"},
		},
		"VNI taken, IPv6": {
			"ip link add theirs type vxlan id 4097 dstport 4789 local 2001:db8::7 udp6zerocsumrx",
			true, []string{"VNI 4097", "another vni or port"},
		},
		"port cannot share": {
			"ip link add theirs type vxlan id 1 dstport 4789 local 2001:db8::7; ip link set theirs up",
			true, []string{"wfx0", "port 4789", "another port"},
		},
		"name taken, bridge": {"ip link add wfx0 type bridge", false, []string{"wfx0", "not weft's"}},
		"name taken":         {"ip link add wfx0 type vxlan id 4097 dstport 4789 local 192.0.2.7", false, []string{"wfx0", "not weft's"}},
	} {
		t.Run(name, func(t *testing.T) {
			k, host := newKernel(t)
			host.Exec("sh", "-ec", c.how)
			before := host.Exec("ip", "-o", "link")
			s := overlay(1, c.v6, 1400)
			_, err := k.Ensure(t.Context(), s)
			wantError(t, err, c.words...)
			if err != nil && strings.Contains(err.Error(), "\n") {
				t.Errorf("more than a line: %v", err)
			}
			wantState(t, k, datapath.State{})
			if after := host.Exec("ip", "-o", "link"); after != before {
				t.Errorf("links changed:\n%s", cmp.Diff(before, after))
			}
		})
	}
	k, host := newKernel(t)
	host.Exec("ip", "link", "add", "wfx0", "type", "vxlan", "id", "7", "dstport", "4789", "local", "192.0.2.7")
	before := host.Exec("ip", "-o", "link")
	remove(t, k, overlay(1, false, 1400))
	if after := host.Exec("ip", "-o", "link"); after != before {
		t.Errorf("another's device was changed:\n%s", cmp.Diff(before, after))
	}
	v := overlay(1, false, 1400).VXLANs
	v[0].Name, v[0].Master = "wfx1", "none"
	_, err := k.Ensure(t.Context(), datapath.State{VXLANs: v})
	wantError(t, err, "wfx1", "none", "does not exist")
	v[0].Master = "wfx0"
	_, err = k.Ensure(t.Context(), datapath.State{VXLANs: v})
	wantError(t, err, "wfx1", "wfx0", "not a bridge")
}

// Forwarding and neighbor entries that were added by hand are found and can be removed.
func TestOverlayFindsAndRemovesStrayEntries(t *testing.T) {
	k, host := newKernel(t)
	s := overlay(1, false, 1400)
	ensure(t, k, s)
	host.Exec("sh", "-ec", `
		bridge fdb append 00:00:00:00:00:00 dev wfx0 dst 192.0.2.66
		bridge fdb add 02:00:00:00:00:66 dev wfx0 dst 192.0.2.66
		bridge fdb add 02:00:00:00:00:67 dev wfx0 master static
		ip neigh add 10.7.0.66 lladdr 02:00:00:00:00:66 dev wfb0 nud permanent
		ip neigh add fd07::66 lladdr 02:00:00:00:00:66 dev wfb0 nud permanent`)
	stray := owned(t, k).Minus(s)
	if len(stray.Forwards) != 3 || len(stray.Neighbors) != 2 {
		t.Errorf("stray:\n%s", stray)
	}
	remove(t, k, stray)
	wantState(t, k, s)
	remove(t, k, stray)
	wantState(t, k, s)
}

// If a container moves to another host, the new forwarding entry replaces the old one. The late removal of the old
// entry must not affect the new one.
func TestOverlayEntryFollowsMovedContainer(t *testing.T) {
	k, host := newKernel(t)
	s := overlay(1, false, 1400)
	ensure(t, k, s)
	old := datapath.State{Forwards: []datapath.Forward{s.Forwards[1]}}
	s.Forwards[1].VTEP = vtep(3, false)
	if lines := ensure(t, k, datapath.State{Forwards: s.Forwards[1:]}); len(lines) != 1 {
		t.Errorf("changes %q", lines)
	}
	wantState(t, k, s)
	remove(t, k, old)
	wantState(t, k, s)
	// The new entry must also replace one that the bridge learned on a local port before the container moved.
	remove(t, k, datapath.State{Forwards: s.Forwards[1:]})
	host.Exec("ip", "link", "set", "wfc0", "up")
	awaitLinkUp(t, host, "wfv0") // a bridge port learns no address until it is up
	host.Exec("bridge", "fdb", "replace", mac(2).String(), "dev", "wfv0", "master", "dynamic")
	ensure(t, k, datapath.State{Forwards: s.Forwards[1:]})
	wantState(t, k, s)
	if got := host.Exec("bridge", "fdb", "show", "dev", "wfv0"); strings.Contains(got, mac(2).String()) {
		t.Errorf("the bridge still has it on a local port: %s", got)
	}
}

// After a partition, containers on two hosts may have the same MAC address. Frames sent by the local container must not
// redirect frames for the remote one.
func TestOverlayDuplicateMACCannotRedirectEntry(t *testing.T) {
	t.Parallel()
	a, _ := tunnelled(t, false, 1500)
	a.container.Exec("ip", "link", "set", "eth0", "address", mac(2).String())
	for range 2 {
		a.container.Exec("sh", "-c", "busybox ping -c 1 -W 1 10.7.0.9 || true")
		a.wantState(t)
		// The next round checks that frames cannot redirect a repaired forwarding entry either.
		a.host.Exec("bridge", "fdb", "replace", mac(2).String(), "dev", "wfv0", "master", "dynamic")
		a.host.Do(func() { ensure(t, a.k, a.state) })
		a.wantState(t)
	}
}

// A canceled Ensure leaves nothing, and the next call succeeds. If any object cannot be created, none of the other new
// objects remain, and older objects stay.
func TestOverlayFailedEnsureLeavesNothing(t *testing.T) {
	t.Parallel()
	k, _ := newKernel(t)
	s := overlay(1, false, 1400)
	for step := 0; ; step++ {
		_, err := k.Ensure(newCountdown(t, step), s)
		if err == nil {
			if step < 5 {
				t.Errorf("only %d steps look at the context", step)
			}
			break
		}
		wantState(t, k, datapath.State{})
	}
	wantState(t, k, s)
	for name, spoil := range map[string]struct {
		how  string
		f    func(*datapath.State)
		word string
	}{
		"bridge":           {how: "ip link add wfb1 type bridge", word: "wfb1"},
		"device":           {how: "ip link add wfx1 type bridge", word: "wfx1"},
		"veth":             {how: "ip link add wfv1 type bridge", word: "wfv1"},
		"forward's link":   {f: func(s *datapath.State) { s.Forwards[2].Link = "none" }, word: "none"},
		"forward's VTEP":   {f: func(s *datapath.State) { s.Forwards[2].VTEP = netip.Addr{} }, word: "wfx1"},
		"neighbor's link":  {f: func(s *datapath.State) { s.Neighbors[2].Link = "none" }, word: "none"},
		"neighbor":         {f: func(s *datapath.State) { s.Neighbors[2].Addr = netip.Addr{} }, word: "wfb1"},
		"fast path's link": {f: func(s *datapath.State) { s.FastPaths[2].Link = "none" }, word: "none"},
		"hook's link":      {f: func(s *datapath.State) { s.FastPaths[1].Link = "none" }, word: "none"},
		"element":          {f: func(s *datapath.State) { s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetPublished}) }, word: "published"},
	} {
		if !inSweep(t, name, "forward's VTEP", "fast path's link") {
			continue
		}
		t.Run(name, func(t *testing.T) {
			k, host := newKernel(t)
			before := overlay(1, false, 1400)
			ensure(t, k, before)
			s := datapath.State{
				Bridges: []datapath.Bridge{{Name: "wfb1", MTU: 1400, NoSnooping: true}},
				VXLANs:  []datapath.VXLAN{{Name: "wfx1", Master: "wfb1", VNI: 5, Port: 4789, Local: vtep(1, false), MTU: 1400}},
				Veths:   []datapath.Veth{{Name: "wfv1", Peer: "wfc1", Master: "wfb1", MTU: 1400}},
				Forwards: []datapath.Forward{
					{Link: "wfx0", VTEP: vtep(9, false)},
					{Link: "wfx0", MAC: mac(9), VTEP: vtep(9, false)},
					{Link: "wfx1", MAC: mac(9), VTEP: vtep(9, false)},
				},
				Neighbors: []datapath.Neighbor{
					{Link: "wfb0", Addr: lanAddr("10.7.0.9"), MAC: mac(9)},
					{Link: "wfb0", Addr: lanAddr("fd07::9"), MAC: mac(9)},
					{Link: "wfb1", Addr: lanAddr("10.7.0.9"), MAC: mac(9)},
				},
				FastPaths: []datapath.FastPath{{Tunnel: "wfx1", Link: "wfx1"}, {Tunnel: "wfx1", Link: "wfv1"}, {Tunnel: "wfx1", Link: "wfv1", MAC: mac(1)},
					{Tunnel: "wfx0", Link: "wfx0", MAC: mac(9)}},
			}
			s.Add(before)
			if spoil.f != nil {
				spoil.f(&s)
			} else {
				host.Exec("sh", "-ec", spoil.how)
			}
			_, err := k.Ensure(t.Context(), s)
			wantError(t, err, spoil.word)
			wantState(t, k, before)
		})
	}
}

// manyForwards returns entries for n containers on three other hosts.
func manyForwards(n int) datapath.State {
	var s datapath.State
	for i := range n {
		m := datapath.MAC{2, 0x42, 10, 7, byte(i >> 8), byte(i)}
		s.Forwards = append(s.Forwards, datapath.Forward{Link: "wfx0", MAC: m, VTEP: vtep(2+i%3, false)})
		s.Neighbors = append(s.Neighbors,
			datapath.Neighbor{Link: "wfb0", Addr: netip.AddrFrom4([4]byte{10, 8, byte(i >> 8), byte(i)}), MAC: m},
			datapath.Neighbor{Link: "wfb0", Addr: lanAddr(fmt.Sprintf("fd08::%x", i)), MAC: m})
	}
	return s
}

func TestOverlayHandlesThousandsOfEntries(t *testing.T) {
	t.Parallel()
	k, host := newKernel(t)
	s := overlay(1, false, 1400)
	n := tiertest.Size(t, 5000, 500)
	s.Add(manyForwards(n))
	start := time.Now()
	ensure(t, k, s)
	t.Logf("ensure: %v", time.Since(start))
	start = time.Now()
	wantState(t, k, s)
	t.Logf("owned: %v", time.Since(start))
	start = time.Now()
	if lines := ensure(t, k, s); len(lines) != 0 {
		t.Errorf("the second time changed %q", lines)
	}
	t.Logf("ensure again: %v", time.Since(start))
	many := manyForwards(n)
	start = time.Now()
	remove(t, k, many)
	t.Logf("remove: %v", time.Since(start))
	wantState(t, k, overlay(1, false, 1400))
	ensure(t, k, many)
	host.Exec("ip", "link", "del", "wfx0") // deleting the device deletes all its entries at once
	ensure(t, k, s)
	wantState(t, k, s)
	start = time.Now()
	remove(t, k, s)
	t.Logf("remove with links: %v", time.Since(start))
	wantState(t, k, datapath.State{})
}

// BenchmarkEnsureForward adds the forwarding entry of one remote container to 5000 existing entries.
func BenchmarkEnsureForward(b *testing.B) {
	k, _ := newKernel(b)
	ensure(b, k, overlay(1, false, 1400))
	ensure(b, k, manyForwards(5000))
	one := datapath.State{Forwards: []datapath.Forward{{Link: "wfx0", MAC: mac(200), VTEP: vtep(2, false)}}}
	for b.Loop() {
		ensure(b, k, one)
		b.StopTimer()
		remove(b, k, one)
		b.StartTimer()
	}
}
