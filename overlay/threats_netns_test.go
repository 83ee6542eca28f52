package overlay

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// The tests in this file check the claims of docs/security.md about networks across hosts. The hosts' links p0, p1, …
// are in the namespace of the test.

// victim is the only container of a host. It listens at UDP port 9.
type victim struct {
	*netnsHost
	heard chan string
}

func (x *netnsHost) listen() *victim {
	x.t.Helper()
	v := &victim{x, make(chan string, 100)}
	var c net.PacketConn
	x.container.Do(func() {
		var err error
		if c, err = net.ListenPacket("udp4", ":9"); err != nil {
			x.t.Fatal(err)
		}
	})
	x.t.Cleanup(func() { _ = c.Close() })
	go func() {
		for b := make([]byte, 100); ; {
			n, _, err := c.ReadFrom(b)
			if err != nil {
				return
			}
			v.heard <- string(b[:n])
		}
	}()
	return v
}

// receives runs an action, and reports whether the container receives a text within a second.
func (v *victim) receives(text string, do func()) bool {
	v.t.Helper()
	return v.receivesWithin(time.Second, text, do)
}

// mustReceive is like receives, but waits longer, for a text that must arrive.
func (v *victim) mustReceive(text string, do func()) bool {
	v.t.Helper()
	return v.receivesWithin(waittest.Timeout, text, do)
}

func (v *victim) receivesWithin(d time.Duration, text string, do func()) bool {
	v.t.Helper()
	do()
	for limit := time.After(d); ; {
		select {
		case got := <-v.heard:
			if got == text {
				return true
			}
		case <-limit:
			return false
		}
	}
}

// frame returns a VXLAN-encapsulated frame of the network, with a text for the container.
func (v *victim) frame(text string) []byte {
	e := v.endpoints[0]
	ip := slices.Concat([]byte{0x45, 0, 0, byte(28 + len(text)), 0, 0, 0, 0, 64, syscall.IPPROTO_UDP, 0, 0, 10, 44, 9, 9}, e.Addrs[0].Addr().AsSlice())
	sum := uint32(0)
	for i := 0; i < len(ip); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(ip[i:]))
	}
	binary.BigEndian.PutUint16(ip[10:], ^uint16(sum+sum>>16))
	return slices.Concat([]byte{8, 0, 0, 0, 0, 0, byte(v.rec.VNI), 0}, e.MAC[:], []byte{2, 0, 0, 0, 9, 9, 8, 0}, ip,
		[]byte{0, 9, 0, 9, 0, byte(8 + len(text)), 0, 0}, []byte(text))
}

// sends sends a datagram from a namespace.
func sends(t *testing.T, ns *netnstest.NS, from netip.Addr, to netip.AddrPort, data []byte) {
	t.Helper()
	ns.Do(func() {
		var local *net.UDPAddr
		if from.IsValid() {
			local = &net.UDPAddr{IP: from.AsSlice()}
		}
		c, err := net.DialUDP("udp", local, net.UDPAddrFromAddrPort(to))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		if _, err := c.Write(data); err != nil {
			t.Logf("%s to %s: %v", from, to, err) // a firewall rule may reject the datagram
		}
	})
}

// asUser sends a datagram from a namespace as a user.
func asUser(t *testing.T, ns *netnstest.NS, uid int, to netip.AddrPort, data []byte) {
	t.Helper()
	ns.Do(func() {
		_ = syscall.Setfsuid(uid) // Setfsuid affects only this thread, and never fails for root
		defer func() { _ = syscall.Setfsuid(0) }()
		c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		if _, err := c.Write(data); err != nil {
			t.Logf("user %d to %s: %v", uid, to, err) // a firewall rule may reject the datagram
		}
	})
}

// captureFrame captures the frame that a host sends to a UDP port while do runs and its link is disconnected, as an
// on-path attacker would.
func captureFrame(t *testing.T, n int, port uint16, do func()) (frame []byte) {
	t.Helper()
	fd := packets(t, fmt.Sprint("p", n))
	defer func() { _ = syscall.Close(fd) }()
	do()
	for b, end := make([]byte, 1<<16), time.Now().Add(waittest.Timeout); time.Now().Before(end); {
		size, _, err := syscall.Recvfrom(fd, b, 0)
		// If the packet is encrypted, it must be a WireGuard data message, not a handshake.
		if err == nil && size > 100 && b[12] == 8 && b[13] == 0 && b[23] == syscall.IPPROTO_UDP && binary.BigEndian.Uint16(b[36:]) == port &&
			(port != 7957 || b[42] == 4) {
			f := slices.Clone(b[:size])
			f[40], f[41] = 0, 0 // clear the UDP checksums, which a real NIC would have computed
			if port != 7957 {
				f[90], f[91] = 0, 0
			}
			return f
		}
	}
	t.Fatalf("host %d sends nothing to port %d", n, port)
	return nil
}

// replay sends a frame to a host.
func replay(t *testing.T, n int, frame []byte) {
	t.Helper()
	link, err := net.InterfaceByName(fmt.Sprint("p", n))
	if err != nil {
		t.Fatal(err)
	}
	fd := packets(t, link.Name)
	defer func() { _ = syscall.Close(fd) }()
	if err := syscall.Sendto(fd, frame, 0, &syscall.SockaddrLinklayer{Ifindex: link.Index}); err != nil {
		t.Fatal(err)
	}
}

// packets opens a socket for the frames of a link.
func packets(t *testing.T, name string) int {
	t.Helper()
	all := uint16(syscall.ETH_P_ALL)<<8 | uint16(syscall.ETH_P_ALL)>>8
	link, err := net.InterfaceByName(name)
	if err != nil {
		t.Fatal(err)
	}
	fd, err := syscall.Socket(syscall.AF_PACKET, syscall.SOCK_RAW|syscall.SOCK_CLOEXEC, int(all))
	if err == nil {
		err = syscall.Bind(fd, &syscall.SockaddrLinklayer{Protocol: all, Ifindex: link.Index})
	}
	if err == nil {
		err = syscall.SetsockoptTimeval(fd, syscall.SOL_SOCKET, syscall.SO_RCVTIMEO, &syscall.Timeval{Usec: 100_000})
	}
	if err != nil {
		t.Fatal(err)
	}
	return fd
}

// replayed reports whether a container's datagram arrives when its captured frame is replayed, and whether it arrives
// again on a second replay.
func (v *victim) replayed(from *netnsHost, n, fromN int, port uint16) (first, second bool) {
	v.t.Helper()
	wire := func(args ...string) {
		v.t.Helper()
		if out, err := exec.CommandContext(v.t.Context(), "ip", append([]string{"link", "set", fmt.Sprint("p", n)}, args...)...).CombinedOutput(); err != nil {
			v.t.Fatalf("%v: %s", err, out)
		}
	}
	text := strings.Repeat("replayed", 8)
	to := netip.AddrPortFrom(v.endpoints[0].Addrs[0].Addr(), 9)
	if !v.mustReceive(text, func() { sends(v.t, from.container, netip.Addr{}, to, []byte(text)) }) {
		v.t.Fatal("a datagram does not arrive")
	}
	wire("nomaster")
	f := captureFrame(v.t, fromN, port, func() { sends(v.t, from.container, netip.Addr{}, to, []byte(text)) })
	again := v.mustReceive
	if port == 7957 { // an encrypted packet is not expected twice
		again = v.receives
	}
	first = v.mustReceive(text, func() { replay(v.t, n, f) })
	second = again(text, func() { replay(v.t, n, f) })
	wire("master", "lan")
	return first, second
}

// On an unencrypted network, anybody on the path can read everything, and anybody who can send from a host's address
// can inject frames. Other senders cannot inject frames.
func TestUnencryptedNetworkAcceptsOnlyHostAddresses(t *testing.T) {
	t.Parallel()
	all, foreign := newPublishingHosts(t, "0")
	v := all[1].listen()
	w := tap(t, all[1].ns, "eth0")
	if got := request(all[2].container, "tcp4", "10.44.1.2:80", nil); got != "1 10.44.2.2" {
		t.Fatalf("containers do not reach each other: %s", got)
	}
	if _, _, clear := w.drain(); !slices.Contains(clear, "what a container sent") {
		t.Error("what a container sent cannot be read")
	}
	at := netip.AddrPortFrom(vtep(1), 4793)
	if v.receives("stranger", func() { sends(t, foreign, netip.Addr{}, at, v.frame("stranger")) }) {
		t.Error("a machine that is no host of the network sends into it")
	}
	foreign.Exec("ip", "addr", "add", vtep(2).String()+"/32", "dev", "eth0")
	if !v.mustReceive("forged", func() { sends(t, foreign, vtep(2), at, v.frame("forged")) }) {
		t.Error("nor does one with the address of a host: the test proves nothing")
	}
	foreign.Exec("ip", "addr", "del", vtep(2).String()+"/32", "dev", "eth0")
	if v.receives("user", func() { asUser(t, all[2].ns, 65534, at, v.frame("user")) }) {
		t.Error("a user of a host sends into the network")
	}
	if !v.mustReceive("root", func() { asUser(t, all[2].ns, 0, at, v.frame("root")) }) {
		t.Error("nor does root: the test proves nothing")
	}
	inside := netip.AddrPortFrom(v.endpoints[0].Addrs[0].Addr(), 9)
	if !v.mustReceive("user, by the host's address", func() { asUser(t, all[2].ns, 65534, inside, []byte("user, by the host's address")) }) {
		t.Error("a user of a host that has an address in the network does not reach a container")
	}
	// A container claims another container's address.
	thief := all[2].listen()
	stolen := netip.MustParseAddr("10.44.7.7")
	thief.container.Exec("ip", "addr", "add", stolen.String()+"/16", "dev", "eth0")
	v.container.Exec("ip", "neigh", "add", stolen.String(), "lladdr", mac(77).String(), "dev", "eth0", "nud", "stale")
	steals := func() bool {
		thief.container.Exec("busybox", "arping", "-U", "-c", "1", "-I", "eth0", stolen.String())
		return thief.receives("secret", func() { sends(t, v.container, netip.Addr{}, netip.AddrPortFrom(stolen, 9), []byte("secret")) })
	}
	if steals() {
		t.Error("a container gets what is meant for another one")
	}
	unchecked := datapath.State{Elements: []datapath.Element{{Set: datapath.SetPorts, Link: record.HostEnd(thief.endpoints[0].ID)}}}
	thief.ns.Do(func() {
		if err := thief.k.Remove(t.Context(), unchecked); err != nil {
			t.Fatal(err)
		}
	})
	waittest.Until(t, "without the check, a container gets what is meant for another one", steals)
	if first, second := v.replayed(all[2], 1, 2, 4793); !first || !second {
		t.Errorf("a frame that is sent again arrives: %t, %t", first, second)
	}
}

// The test checks that users, containers and foreign hosts cannot inject frames into an encrypted network, and shows
// what harm a host of the cluster can do.
func TestEncryptedNetworkRejectsInjectionAndReplay(t *testing.T) {
	netnstest.Needs(t, "wireguard")
	_, all := newEncryptedHosts(t, 3, 1500)
	a, b, c := all[0], all[1], all[2]
	for _, x := range all {
		for _, o := range all {
			if x != o {
				x.reach(o)
			}
		}
	}
	v := b.listen()
	at := netip.AddrPortFrom(b.rec.Underlay, datapath.EncryptedPort)

	// An unprivileged user of a host sends through the host's own WireGuard device.
	if v.receives("user", func() { asUser(t, a.ns, 65534, at, v.frame("user")) }) {
		t.Error("a user of a host sends into the network")
	}
	if !v.mustReceive("root", func() { asUser(t, a.ns, 0, at, v.frame("root")) }) {
		t.Error("nor does root: the test proves nothing")
	}

	// If the host has an address on the network, its users reach the containers.
	a.rec.Host = record.Endpoint{ID: "host", MAC: record.BridgeMAC(a.rec.ID), Addrs: []netip.Prefix{netip.MustParsePrefix("10.44.9.1/16")}, Timestamp: 1}
	a.hear([]*netnsHost{b.netnsHost, c.netnsHost})
	a.ns.Do(func() {
		if _, err := a.k.Ensure(t.Context(), a.state); err != nil {
			t.Fatal(err)
		}
	})
	inside := netip.AddrPortFrom(v.endpoints[0].Addrs[0].Addr(), 9)
	if !v.mustReceive("by the host's address", func() { asUser(t, a.ns, 65534, inside, []byte("by the host's address")) }) {
		t.Error("a user of a host that has an address in the network does not reach a container")
	}

	if first, second := v.replayed(a.netnsHost, 1, 0, 7957); !first || second {
		t.Errorf("an encrypted packet arrives: %t, and once more: %t", first, second)
	}

	// Host c advertises host b's key at its own address, and host a accepts that when it starts. Host c cannot read the
	// packets, but host b does not get them either until it sends something itself.
	lie := c.c.table.Own()[0]
	lie.Version++
	lie.VTEP, lie.Encryption.Key, lie.Endpoints = b.rec.Underlay, b.c.key.Public(), nil
	if _, err := a.c.table.Merge(cluster.Report{Advertisement: lie}); err != nil {
		t.Fatal(err)
	}
	a.ns.Exec("ip", "link", "del", "wfw77656674")
	if err := a.c.syncWireGuard(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	w := tap(t, c.ns, "eth0")
	if v.receives("lost", func() {
		sends(t, a.container, netip.Addr{}, inside, []byte("lost"))
	}) {
		t.Error("a lie about a key does nothing")
	}
	if sealed, _, clear := w.drain(); sealed == 0 || len(clear) > 0 {
		t.Errorf("the liar gets %d encrypted packets, and in the clear %v", sealed, clear)
	}
	b.reach(a)
	a.reach(b)

	// A container of another network sends to host b's tunnel address, and host a masquerades its packets.
	a.ns.Exec("sh", "-ec", "ip link add pc type veth peer name qc; "+
		"ip addr add fd77::1/64 dev pc nodad; ip link set pc up; sysctl -qw net.ipv6.conf.all.forwarding=1; "+
		"nft 'add table ip6 nat; add chain ip6 nat out { type nat hook postrouting priority 100; }; add rule ip6 nat out ip6 saddr fd77::/64 masquerade'")
	other := netnstest.New(t)
	a.ns.Do(func() { other.Take("qc", "eth0", netip.MustParsePrefix("fd77::2/64")) })
	other.Gateway(netip.MustParseAddr("fd77::1"))
	// A datagram is dropped if its neighbor solicitations are not answered within 3 s, as on a link that is still new.
	waittest.For(t, "the container reaches its gateway", func() error {
		sends(t, other, netip.Addr{}, netip.MustParseAddrPort("[fd77::1]:9"), []byte("?"))
		if got := other.Exec("ip", "-6", "neigh", "show", "fd77::1"); !strings.Contains(got, "lladdr") {
			return fmt.Errorf("its neighbor entry is %q", got)
		}
		return nil
	})
	container := func() { sends(t, other, netip.Addr{}, at, v.frame("container")) }
	if v.receives("container", container) {
		t.Error("a container of another network sends into this one")
	}
	a.ns.Exec("nft", "flush", "table", "inet", "weft")
	if !v.mustReceive("container", container) {
		t.Error("nor without the rules: the test proves nothing")
	}
}
