package overlay

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/overlay/internal/ipsec"
)

// datagramCounter counts datagrams from one container to another, which flow until the test ends.
type datagramCounter struct {
	sent, received atomic.Int64
	sending        sync.Mutex // the test holds this lock to pause the flow of datagrams
}

func newDatagramCounter(t *testing.T, from, to *encryptedHost) *datagramCounter {
	t.Helper()
	s := &datagramCounter{}
	var in, out net.Conn
	to.container.Do(func() {
		c, err := net.ListenUDP("udp4", &net.UDPAddr{Port: 7000 + from.n})
		if err != nil {
			t.Fatal(err)
		}
		netnstest.EnlargeBuffer(t, c)
		in = c
	})
	from.container.Do(func() {
		var err error
		if out, err = net.Dial("udp4", fmt.Sprint(to.address(), ":", 7000+from.n)); err != nil {
			t.Fatal(err)
		}
	})
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(2 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-stop:
				return
			case <-tick.C:
				s.send(out)
			}
		}
	}()
	go func() {
		for b := make([]byte, 200); ; {
			if _, err := in.Read(b); err != nil {
				return
			}
			s.received.Add(1)
		}
	}()
	t.Cleanup(func() { close(stop); <-done; _, _ = out.Close(), in.Close() })
	return s
}

func (s *datagramCounter) send(out net.Conn) {
	s.sending.Lock()
	defer s.sending.Unlock()
	if _, err := out.Write(make([]byte, 100)); !errors.Is(err, syscall.ECONNREFUSED) {
		s.sent.Add(1)
	}
}

// requireNoLoss fails the test if a datagram is lost. It pauses the flow, because later datagrams would make up for a
// loss.
func (s *datagramCounter) requireNoLoss(t *testing.T, what string) {
	t.Helper()
	s.sending.Lock()
	defer s.sending.Unlock()
	sent := s.sent.Load()
	waittest.Until(t, what+": all datagrams arrive", func() bool { return s.received.Load() >= sent })
}

// No traffic is lost while keys are replaced, by a running host or by a restarted process.
func TestIPsecRekeyingLosesNoTraffic(t *testing.T) {
	netnstest.Needs(t, "xfrm")
	_, all := newEncryptedHosts(t, 2, 1500, withEncryption(record.EncryptIPsec))
	a, b := all[0], all[1]
	a.reach(b)
	b.reach(a)
	streams := []*datagramCounter{newDatagramCounter(t, a, b), newDatagramCounter(t, b, a)}
	defer func() {
		if !t.Failed() {
			return
		}
		for i, h := range all {
			t.Logf("host %d: sent %d datagrams, of which %d arrived; its XFRM drop counters:\n%s",
				i, streams[i].sent.Load(), streams[i].received.Load(), h.ns.Exec("cat", "/proc/net/xfrm_stat"))
		}
	}()
	spis := func() string {
		return fmt.Sprint(regexp.MustCompile(`spi 0x\w+`).FindAllString(a.ns.Exec("ip", "xfrm", "policy"), -1))
	}
	for round := range 6 {
		before, x := spis(), all[round%2]
		if round < 4 {
			x.c.keys.Lifetime = 0
			x.repair()
			x.c.keys.Lifetime = ipsec.Lifetime
		} else {
			x.c.keys = ipsec.New(x.c.ipsec, time.Now())
			x.c.epoch = x.c.keys.Epoch()
			x.c.Publish(x.rec, x.endpoints)
			x.repair()
		}
		waittest.Until(t, "other keys are used", func() bool {
			exchange(all...)
			return spis() != before
		})
		for _, s := range streams {
			s.requireNoLoss(t, fmt.Sprint("round ", round))
		}
	}
	t.Logf("%d and %d datagrams", streams[0].sent.Load(), streams[1].sent.Load())
}

// A replayed packet is dropped, and a member of the cluster cannot impersonate another member.
func TestIPsecDropsReplayedAndSpoofedPackets(t *testing.T) {
	netnstest.Needs(t, "xfrm")
	lan, all := newEncryptedHosts(t, 3, 1500, withEncryption(record.EncryptIPsec))
	a, b, c := all[0], all[1], all[2]
	a.reach(b)
	a.reach(c)
	drops := func(what string) (n int) {
		for l := range strings.Lines(a.ns.Exec("cat", "/proc/net/xfrm_stat")) {
			_, _ = fmt.Sscanf(l, what+" %d", &n)
		}
		return n
	}

	// Every packet to host a is sent twice.
	wire := -1
	lan.Do(func() {
		i, err := net.InterfaceByName("p0")
		if err != nil {
			t.Fatal(err)
		}
		if wire, err = syscall.Socket(syscall.AF_PACKET, syscall.SOCK_RAW|syscall.SOCK_CLOEXEC, int(ethernetAll)); err != nil {
			t.Fatal(err)
		}
		if err := syscall.Bind(wire, &syscall.SockaddrLinklayer{Protocol: ethernetAll, Ifindex: i.Index}); err != nil {
			t.Fatal(err)
		}
	})
	defer func() { _ = syscall.Close(wire) }()
	again, last := 0, uint32(0)
	repeated := make(chan struct{})
	go func() {
		defer close(repeated)
		for f := make([]byte, 1<<16); again < 10; {
			n, from, err := syscall.Recvfrom(wire, f, 0)
			l, ok := from.(*syscall.SockaddrLinklayer)
			if err != nil || !ok || l.Pkttype != syscall.PACKET_OUTGOING || n < 50 || f[14+9] != syscall.IPPROTO_ESP {
				continue
			}
			if seq := binary.BigEndian.Uint32(f[14+20+4:]); seq != last { // skip the copies that this test sent
				last = seq
				again++
				_, _ = syscall.Write(wire, f[:n])
			}
		}
	}()
	// The capture socket buffers only a part of a transfer, so a slow reader needs the transfer to be repeated.
	waittest.Until(t, "ten packets are repeated", func() bool {
		a.reach(b)
		select {
		case <-repeated:
			return true
		default:
			return false
		}
	})
	waittest.Until(t, "repeated packets are dropped", func() bool { return drops("XfrmInStateSeqError") >= 5 })

	// Host c tries to impersonate host b: it encrypts a packet from b's address with its own key.
	var heard net.PacketConn
	a.container.Do(func() {
		var err error
		if heard, err = net.ListenPacket("udp4", ":9"); err != nil {
			t.Fatal(err)
		}
	})
	defer func() { _ = heard.Close() }()
	name, mine, its, his := "wfwi77656674", c.rec.Underlay.String(), b.rec.Underlay.String(), a.rec.Underlay.String()
	spiAndKey := regexp.MustCompile(`(?s)src ` + vtep(2).String() + ` dst ` + vtep(0).String() +
		`\s+proto esp spi (0x\w+).*?rfc4106\(gcm\(aes\)\) (0x\w+)`)
	state := spiAndKey.FindStringSubmatch(c.ns.Exec("ip", "xfrm", "state"))
	if state == nil {
		t.Fatal("host c has no key for host a")
	}
	ends := "src " + vtep(2).String() + " dst " + vtep(0).String() + " proto esp spi " + state[1]
	c.ns.Exec("sh", "-ec", "ip xfrm state del "+ends+"; ip xfrm state add "+ends+" mode tunnel reqid 2 if_id 0x77656674 "+
		"replay-window 32 flag esn replay-oseq 1000000 sel src ::/0 dst ::/0 aead 'rfc4106(gcm(aes))' "+state[2]+" 128; "+
		"ip xfrm policy add src "+its+" dst "+his+" dir out if_id 0x77656674 tmpl "+ends+" mode tunnel reqid 2; ip addr add "+its+"/128 dev "+name+" nodad")
	// arrives sends a frame from the given source address, and reports whether it reaches the container within wait.
	arrives := func(from string, wait time.Duration) bool {
		t.Helper()
		c.ns.Do(func() {
			u, err := net.DialUDP("udp6", net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(from), 0)),
				net.UDPAddrFromAddrPort(netip.AddrPortFrom(a.rec.Underlay, 4794)))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = u.Close() }()
			for range 3 {
				if _, err := u.Write(forgedFrame(a)); err != nil {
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
	if arrives(its, 2*time.Second) || drops("XfrmInStateMismatch") == 0 {
		t.Errorf("host c speaks as host b; %d packets dropped", drops("XfrmInStateMismatch"))
	}
	if !arrives(mine, waittest.Timeout) {
		t.Error("nor does it speak as itself: the test proves nothing")
	}
}

// With a third of all packets lost, traffic continues, also with the keys of a new device, and nothing is sent in the
// clear.
func TestEncryptedTrafficSurvivesPacketLoss(t *testing.T) {
	for how, name := range map[record.Encryption]string{record.EncryptWireGuard: "wfw77656674", record.EncryptIPsec: "wfwi77656674"} {
		t.Run(string(how), func(t *testing.T) {
			netnstest.Needs(t, map[record.Encryption]string{record.EncryptWireGuard: "wireguard", record.EncryptIPsec: "xfrm"}[how])
			lan, all := newEncryptedHosts(t, 2, 1500, withEncryption(how))
			a, b := all[0], all[1]
			a.reach(b)
			w := tap(t, lan, "p1")
			lan.Exec("sh", "-ec", "for p in p0 p1; do tc qdisc add dev $p root netem loss 30%; done")
			s := newDatagramCounter(t, a, b)
			flows := func(what string) {
				t.Helper()
				before := s.received.Load()
				waittest.Until(t, what, func() bool {
					exchange(all...)
					return s.received.Load() >= before+200
				})
			}
			flows("datagrams arrive")
			a.ns.Exec("ip", "link", "del", name)
			flows("datagrams arrive by a new device")
			if how == record.EncryptIPsec {
				b.c.keys.Lifetime = 0
				b.repair()
				b.c.keys.Lifetime = ipsec.Lifetime
				flows("datagrams arrive with new keys")
			}
			if sent, got := s.sent.Load(), s.received.Load(); got >= sent {
				t.Errorf("%d of %d datagrams: none is lost", got, sent)
			}
			if sealed, _, clear := w.drain(); sealed == 0 || len(clear) > 0 {
				t.Errorf("%d encrypted packets, in the clear: %v", sealed, clear)
			}
		})
	}
}
