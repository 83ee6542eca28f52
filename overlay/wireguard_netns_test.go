package overlay

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/overlay/internal/tunnelmon"
)

// encryptedHost is a host of an encrypted network, with a container.
type encryptedHost struct {
	*netnsHost
	n   int
	lan *netnstest.NS // has the switch that connects the hosts
}

// Encrypt calls the real kernel, in the host's namespace.
func (x *encryptedHost) Encrypt(ctx context.Context, c datapath.WireGuardConfig) (lines []string, err error) {
	x.ns.Do(func() { lines, err = x.k.Encrypt(ctx, c) })
	return lines, err
}

func (x *encryptedHost) WireGuardPeers() (list []datapath.PeerState, err error) {
	x.ns.Do(func() { list, err = x.k.WireGuardPeers() })
	return list, err
}

func (x *encryptedHost) EnsureIPsec(ctx context.Context, c datapath.IPsec) (lines []string, err error) {
	x.ns.Do(func() { lines, err = x.k.EnsureIPsec(ctx, c) })
	return lines, err
}

func (x *encryptedHost) IPsecStates(ctx context.Context) (list []datapath.SAState, err error) {
	x.ns.Do(func() { list, err = x.k.IPsecStates(ctx) })
	return list, err
}

func (x *encryptedHost) SendKeepalives(peers []datapath.WireGuardPeer) error {
	return x.k.SendKeepalives(peers)
}

// newEncryptedHosts returns hosts on one LAN with the given MTU, each with a container. before is called for each host
// before it sends anything.
func newEncryptedHosts(t *testing.T, count, mtu int, before ...func(x *encryptedHost)) (lan *netnstest.NS, all []*encryptedHost) {
	t.Helper()
	lan = netnstest.Enter(t)
	lan.Exec("sh", "-ec", fmt.Sprintf("ip link add lan mtu %d type bridge; ip link set lan up", mtu))
	for n := range count {
		x := &encryptedHost{&netnsHost{fakeHost: newFakeHost(t), ns: netnstest.New(t), rec: testNetwork(42)}, n, lan}
		lan.Exec("sh", "-ec", fmt.Sprintf("ip link add p%d mtu %d type veth peer name q%[1]d mtu %[2]d; ip link set p%[1]d master lan up", n, mtu))
		x.ns.Take(fmt.Sprint("q", n), "eth0", netip.PrefixFrom(vtep(n), 24))
		// Add a route that would leak tunnel traffic to the LAN if the WireGuard routes were missing.
		x.ns.Exec("ip", "-6", "route", "add", "fd00::/8", "dev", "eth0")
		for _, f := range before {
			f(x)
		}
		var err error
		x.ns.Do(func() {
			log := logrus.New()
			log.SetOutput(waittest.Output(t))
			x.k, err = kernel.New(kernel.Config{Log: log})
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(x.k.Close)
		x.c.c.IPsec = x
		x.c.c.Sealer, x.c.c.Host, x.c.c.Name, x.c.table, x.c.c.WireGuardPort = x, id(n), id(n), cluster.NewTable(id(n), time.Minute), 7957
		x.c.c.Authentic = func(JoinConfig) error { return nil }
		u := datapath.Underlay{Addr: vtep(n), Link: "eth0", MTU: mtu}
		x.rec.Options.Encrypted, x.rec.Options.Egress, x.rec.VNI = x.rec.Options.Encrypted.Or(record.EncryptWireGuard), record.EgressEngine, 42
		if err := x.c.admitEncrypted(t.Context(), &x.rec, u); err != nil {
			t.Fatal(err)
		}
		x.rec.MTU = tunnelmon.MaxMTU(x.rec, u)
		a := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 44, byte(n), 2}), 16)
		x.endpoints = []record.Endpoint{{ID: strings.Repeat(fmt.Sprint(n), 32), MAC: mac(n), Timestamp: 1, Addrs: []netip.Prefix{a}}}
		x.c.Publish(x.rec, x.endpoints)
		all = append(all, x)
	}
	var some []*netnsHost
	for _, x := range all {
		some = append(some, x.netnsHost)
	}
	for _, x := range all {
		for _, o := range all { // with neighbor entries, only the firewall keeps frames from leaving in the clear
			if o != x {
				x.ns.Exec("ip", "neigh", "add", o.rec.Underlay.String(), "lladdr", "02:00:00:00:00:99", "dev", "eth0")
			}
		}
		x.hear(some)
		x.repair()
		x.ns.Do(func() {
			if _, err := x.k.Ensure(t.Context(), x.state); err != nil {
				t.Fatal(err)
			}
			x.container = netnstest.New(t)
			x.container.Take(record.PeerEnd(x.endpoints[0].ID), "eth0", x.endpoints[0].Addrs[0])
		})
		runServers(t, x.container, x.n, 80)
	}
	return lan, all
}

// repair runs the cluster's periodic reconciliation.
func (x *encryptedHost) repair() {
	x.t.Helper()
	if err := errors.Join(x.c.syncWireGuard(x.t.Context(), false), x.c.syncIPsec(x.t.Context(), false)); err != nil {
		x.t.Fatal(err)
	}
}

// exchange delivers the current advertisements to all hosts, which apply them.
func exchange(all ...*encryptedHost) {
	for _, x := range all {
		for _, o := range all {
			p := o.c.table.Own()[0]
			if o != x {
				if _, err := x.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
					x.t.Fatal(err)
				}
			}
		}
		x.repair()
	}
}

// withEncryption sets the kind of encryption of the hosts' networks.
func withEncryption(how record.Encryption) func(*encryptedHost) {
	return func(x *encryptedHost) { x.rec.Options.Encrypted = how }
}

// capture records the traffic of a link.
type capture struct {
	fd      int
	reading sync.Mutex // a lock held from reading a frame until the frame is counted
	frame   [1 << 16]byte

	mu        sync.Mutex
	encrypted int
	longest   int      // the size of the longest IP packet, in bytes
	clear     []string // what was readable in the clear
}

// ethernetAll is ETH_P_ALL in network byte order.
const ethernetAll = uint16(syscall.ETH_P_ALL)<<8 | uint16(syscall.ETH_P_ALL)>>8

// tap watches a link until the test ends.
func tap(t *testing.T, ns *netnstest.NS, link string) *capture {
	t.Helper()
	w, fd := &capture{}, -1
	ns.Do(func() {
		i, err := net.InterfaceByName(link)
		if err != nil {
			t.Fatal(err)
		}
		if fd, err = syscall.Socket(syscall.AF_PACKET, syscall.SOCK_RAW|syscall.SOCK_CLOEXEC, int(ethernetAll)); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(syscall.Bind(fd, &syscall.SockaddrLinklayer{Protocol: ethernetAll, Ifindex: i.Index}),
			// The socket buffer must hold a whole transfer, because the reader may not run during the transfer.
			syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_RCVBUFFORCE, 8<<20),
			syscall.SetsockoptTimeval(fd, syscall.SOL_SOCKET, syscall.SO_RCVTIMEO, &syscall.Timeval{Usec: 100_000})); err != nil {
			t.Fatal(err)
		}
	})
	w.fd = fd
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for b := make([]byte, 1); ; {
			if _, _, err := syscall.Recvfrom(fd, b, syscall.MSG_PEEK); err == nil {
				w.read()
			}
			select {
			case <-stop:
				return
			default:
			}
		}
	}()
	t.Cleanup(func() { close(stop); <-done; _ = syscall.Close(fd) })
	return w
}

// read counts the frames that wait in the socket. The socket's buffer holds fewer frames than the loop's limit.
func (w *capture) read() {
	w.reading.Lock()
	defer w.reading.Unlock()
	for range 1 << 16 {
		n, _, err := syscall.Recvfrom(w.fd, w.frame[:], syscall.MSG_DONTWAIT)
		if err != nil {
			return
		}
		w.see(w.frame[:n])
	}
}

func (w *capture) see(f []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(f) < 60 {
		return
	}
	udp := 14 + 20
	switch binary.BigEndian.Uint16(f[12:]) {
	case 0x0800:
	case 0x86dd:
		udp = 14 + 40
	default:
		return
	}
	port := binary.BigEndian.Uint16(f[udp+2:])
	if bytes.Contains(f, bytes.Repeat([]byte("x"), 40)) {
		w.clear = append(w.clear, "what a container sent")
	}
	if port == datapath.EncryptedPort {
		w.clear = append(w.clear, "a frame of the tunnels")
	}
	if port == 7957 || f[14+9] == syscall.IPPROTO_ESP {
		w.encrypted++
		w.longest = max(w.longest, len(f)-14)
	}
}

// drain returns what was captured since the last call.
func (w *capture) drain() (encrypted, longest int, clear []string) {
	w.read()
	w.mu.Lock()
	defer w.mu.Unlock()
	encrypted, longest, clear = w.encrypted, w.longest, slices.Compact(w.clear)
	w.encrypted, w.longest, w.clear = 0, 0, nil
	return encrypted, longest, clear
}

func (x *encryptedHost) address() string { return x.endpoints[0].Addrs[0].Addr().String() }

// reach waits until this host's container gets a reply from the container of host to.
func (x *encryptedHost) reach(to *encryptedHost) {
	x.t.Helper()
	awaitReply(x.t, x.container, "tcp4", to.address()+":80", fmt.Sprintf("%d %s", to.n, x.address()))
}

// No frame of a WireGuard network leaves a host in the clear, whatever happens to the device, and no cleartext frame
// gets in.
func TestWireGuardNetworkNeverLeaksCleartext(t *testing.T) {
	netnstest.Needs(t, "wireguard")
	testEncrypted(t, record.EncryptWireGuard, "wfw77656674")
}

// No frame of an IPsec network leaves a host in the clear, whatever happens to the interface, its SAs or its policies.
func TestIPsecNetworkNeverLeaksCleartext(t *testing.T) {
	netnstest.Needs(t, "xfrm")
	testEncrypted(t, record.EncryptIPsec, "wfwi77656674")
}

func testEncrypted(t *testing.T, how record.Encryption, name string) {
	t.Helper()
	for _, mtu := range []int{1400, 1500, 9000} {
		t.Run(fmt.Sprint("MTU ", mtu), func(t *testing.T) {
			lan, all := newEncryptedHosts(t, 2, mtu, withEncryption(how))
			w := tap(t, lan, "p0")
			all[0].reach(all[1])
			encrypted, longest, clear := w.drain()
			if encrypted == 0 || len(clear) > 0 || longest > mtu || longest < mtu-40 {
				t.Errorf("%d encrypted packets, the longest of %d bytes; in the clear: %v", encrypted, longest, clear)
			}
		})
	}
	lan, all := newEncryptedHosts(t, 3, 1500, withEncryption(how))
	a, b, c := all[0], all[1], all[2]
	w := tap(t, lan, "p0")
	a.reach(b)
	a.reach(c)
	b.reach(c)

	lost := func() string { return requestBriefly(a.container, "tcp4", b.address()+":80", nil) }
	faults := map[string]string{
		"the device is deleted": "ip link del " + name,
		"the device is down":    "ip link set " + name + " down",
		"the routes are gone":   "ip -6 route show dev " + name + " | while read to rest; do ip -6 route del $to dev " + name + "; done",
		// As VPN clients do, use a mark to send all traffic along another route.
		"others route it again": "nft 'add table ip6 vpn; add chain ip6 vpn out { type route hook output priority -150; }; " +
			"add rule ip6 vpn out meta l4proto udp meta mark set 1'; " +
			"ip -6 rule add fwmark 1 table 100; ip -6 route add default dev eth0 table 100",
	}
	if how == record.EncryptIPsec {
		faults["no states"] = "ip xfrm state flush"
		faults["no policies"] = "ip xfrm policy flush"
		// As IKE daemons do, send matching traffic to a gateway.
		faults["a policy of others"] = "ip link set " + name + " down; " +
			"ip xfrm policy add dst fd00::/8 dir out tmpl src 192.0.2.1 dst 192.0.2.77 proto esp mode tunnel; " +
			"ip xfrm state add src 192.0.2.1 dst 192.0.2.77 proto esp spi 0xc0000001 mode tunnel flag af-unspec enc cipher_null '' auth digest_null ''"
	}
	for what, fault := range faults {
		w.drain()
		a.ns.Exec("sh", "-ec", fault)
		if got := lost(); !strings.Contains(got, "timeout") && !strings.Contains(got, "no route") {
			t.Errorf("%s: %q", what, got)
		}
		if _, _, clear := w.drain(); len(clear) > 0 {
			t.Errorf("%s: in the clear: %v", what, clear)
		}
		leaving := a.ns.Exec("sh", "-c", "nft list chain inet weft leaving; nft list chain inet weft wrapped")
		rule := `oifname != "wfw\*"`
		if what == "a policy of others" {
			rule = "rt ipsec exists"
		}
		if !regexp.MustCompile(rule+" counter packets [1-9]").MatchString(leaving) && !strings.HasPrefix(what, "no ") {
			t.Errorf("%s: what is dropped is not counted:\n%s", what, leaving)
		}
		a.ns.Exec("sh", "-c", "nft delete table ip6 vpn; ip -6 rule del fwmark 1 table 100; "+
			"ip xfrm policy del dst fd00::/8 dir out; ip xfrm state del src 192.0.2.1 dst 192.0.2.77 proto esp spi 0xc0000001; true")
		waittest.Until(t, "everything is repaired", func() bool {
			exchange(all...)
			got := lost()
			return strings.HasPrefix(got, "1 ")
		})
	}
	if _, _, clear := w.drain(); len(clear) > 0 {
		t.Errorf("in the clear: %v", clear)
	}

	// Host c leaves the network. Afterwards no route leads to host c, and its packets are not accepted.
	gone := cluster.Report{Advertisement: cluster.Advertisement{Host: id(2), Name: c.c.c.Name, VNI: 42, Version: c.c.table.Own()[0].Version + 1, Gone: true}}
	if _, err := a.c.table.Merge(gone); err != nil {
		t.Fatal(err)
	}
	a.repair()
	if out := a.ns.Exec("sh", "-ec", "ip -6 route show dev "+name); strings.Count(out, "proto 119") != 1 {
		t.Errorf("routes to others than host b: %s", out)
	}
	peers := a.c.Status().Peers
	i := slices.IndexFunc(peers, func(p cluster.Peer) bool { return p.ID == id(1) })
	if i < 0 {
		t.Fatalf("status of peers: %+v", peers)
	}
	state, port := peers[i].WireGuard, uint16(7957)
	if how == record.EncryptIPsec {
		state, port = peers[i].IPsec, 0
	}
	if peers[i].VTEP != vtep(1) || state == nil || state.Endpoint != netip.AddrPortFrom(vtep(1), port) ||
		time.Since(state.Handshake) > 10*time.Minute || state.Received == 0 || state.Sent == 0 {
		t.Errorf("status of peers: %+v, %+v", peers, state)
	}
	if got := requestBriefly(c.container, "tcp4", a.address()+":80", nil); !strings.Contains(got, "timeout") {
		t.Errorf("a host that left reaches: %q", got)
	}

	// The device is removed with the last encrypted network.
	a.c.Withdraw(a.rec)
	a.repair()
	if out := a.ns.Exec("sh", "-c", "ip -br link; ip xfrm state; ip xfrm policy"); strings.Contains(out, name) || strings.Contains(out, "proto esp") {
		t.Errorf("what encrypted stays:\n%s", out)
	}
}

// A machine on the LAN sends cleartext frames of the network from the address of a member.
func TestEncryptedNetworkDropsForgedCleartext(t *testing.T) {
	netnstest.Needs(t, "wireguard")
	lan, all := newEncryptedHosts(t, 2, 1500)
	a, b := all[0], all[1]
	lan.Exec("sh", "-ec", "ip link add px type veth peer name qx; ip link set px master lan up")
	liar := netnstest.New(t)
	liar.Take("qx", "eth0", netip.PrefixFrom(b.rec.Underlay, 128), netip.MustParsePrefix("2001:db8::9/64"))
	a.ns.Exec("ip", "addr", "add", "2001:db8::1/64", "dev", "eth0", "nodad")
	// The reply to a neighbor solicitation from host b's address would go to host b, so add a static entry.
	link := strings.Fields(a.ns.Exec("ip", "-br", "link", "show", "eth0")) // the fields are name, state and MAC address
	liar.Exec("ip", "neigh", "add", "2001:db8::1", "lladdr", link[2], "dev", "eth0")
	var heard net.PacketConn
	a.container.Do(func() {
		var err error
		if heard, err = net.ListenPacket("udp4", ":9"); err != nil {
			t.Fatal(err)
		}
	})
	defer func() { _ = heard.Close() }()
	frame := forgedFrame(a)
	// arrives sends the forged frame, and reports whether it reaches the container within wait.
	arrives := func(wait time.Duration) bool {
		t.Helper()
		liar.Do(func() {
			c, err := net.DialUDP("udp6", &net.UDPAddr{IP: b.rec.Underlay.AsSlice()}, net.UDPAddrFromAddrPort(netip.MustParseAddrPort("[2001:db8::1]:4794")))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = c.Close() }()
			for range 3 {
				if _, err := c.Write(frame); err != nil {
					t.Fatal(err)
				}
			}
		})
		if err := heard.SetReadDeadline(time.Now().Add(wait)); err != nil {
			t.Fatal(err)
		}
		_, _, err := heard.ReadFrom(make([]byte, 9))
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal(err)
		}
		return err == nil
	}
	waittest.Until(t, "the kernel's work queues open the port and add the address", func() bool {
		return strings.Contains(lan.Exec("ip", "-d", "link", "show", "dev", "px"), "state forwarding") &&
			strings.Contains(a.ns.Exec("ip", "-6", "route", "show", "table", "local"), "local 2001:db8::1 ")
	})
	if arrives(time.Second) {
		t.Error("a forged frame in the clear arrives")
	}
	if out := a.ns.Exec("nft", "list", "chain", "inet", "weft", "input"); !strings.Contains(out, "counter packets 3") {
		t.Errorf("it is not counted:\n%s", out)
	}
	// Disable the firewall rule to confirm that the rule is what drops the frame.
	a.ns.Exec("nft", "flush", "set", "inet", "weft", "encrypted")
	if !arrives(waittest.Timeout) {
		t.Error("nor does it without the rule: the test proves nothing")
	}
}

// forgedFrame returns a tunnel frame with a datagram for port 9 of a host's container.
func forgedFrame(a *encryptedHost) []byte {
	inner := slices.Concat(a.endpoints[0].MAC[:], []byte{2, 0, 0, 0, 9, 9, 8, 0, 0x45, 0, 0, 32, 0, 0, 0, 0, 64, syscall.IPPROTO_UDP, 0, 0, 10, 44, 1, 2},
		a.endpoints[0].Addrs[0].Addr().AsSlice(), []byte{0, 9, 0, 9, 0, 12, 0, 0, 'e', 'v', 'i', 'l'})
	sum := uint32(0)
	for i := 14; i < 34; i += 2 {
		sum += uint32(binary.BigEndian.Uint16(inner[i:]))
	}
	binary.BigEndian.PutUint16(inner[24:], ^uint16(sum+sum>>16))
	return append([]byte{8, 0, 0, 0, 0, 0, 42, 0}, inner...)
}
