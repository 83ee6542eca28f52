package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// The test upgrades two hosts while their containers exchange datagrams. No datagram may be lost, even while the new
// release refuses to start.
//
//tier:essential the upgrade from the last release, on an overlay
func TestUpgradeLosesNoOverlayTraffic(t *testing.T) {
	t.Parallel()
	releasetest.ForEach(t, upgradeUnderTraffic, releasetest.Last, releasetest.FourthStable, releasetest.ThirdStable)
}

func upgradeUnderTraffic(t *testing.T, commit string) {
	t.Helper()
	old := releasetest.Build(t, commit)
	lan := netnstest.New(t)
	lan.Exec("sh", "-ec", "ip link add lan type bridge; ip link set lan up")
	var hosts []*upgradeHost
	var boxes []*netnstest.NS
	for n := 1; n <= 2; n++ {
		h := &upgradeHost{t: t, ns: netnstest.New(t), dir: t.TempDir(), peer: fmt.Sprintf("192.0.2.%d", 3-n)}
		lan.Exec("sh", "-ec", fmt.Sprintf("ip link add p%d type veth peer name lan0 netns /proc/%d/fd/%d; "+
			"ip link set p%[1]d master lan up", n, os.Getpid(), h.ns.Fd()))
		h.ns.Exec("sh", "-ec", fmt.Sprintf("ip addr add 192.0.2.%d/24 dev lan0; ip link set lan0 up", n))
		h.serve(old)
		id, ep := strings.Repeat(fmt.Sprint(n), 64), strings.Repeat(fmt.Sprintf("a%d", n), 32)
		h.Must(t, "NetworkDriver.CreateNetwork", fmt.Sprintf(`{"NetworkID":%q,"Options":{"com.docker.network.generic":{"mode":"overlay","vni":"7"}},`+
			`"IPv4Data":[{"Pool":"10.44.0.0/16"}]}`, id))
		h.Must(t, "NetworkDriver.CreateEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":"10.44.0.%d/16"},"Options":{}}`,
			id, ep, n))
		h.Must(t, "NetworkDriver.Join", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"SandboxKey":"/s/%d"}`, id, ep, n))
		box := netnstest.New(t)
		h.ns.Do(func() { box.Take(record.PeerEnd(ep), "eth0", netip.MustParsePrefix(fmt.Sprintf("10.44.0.%d/16", n))) })
		hosts, boxes = append(hosts, h), append(boxes, box)
	}
	flow := startFlow(t, boxes[0], boxes[1], "10.44.0.2:9")
	for i, h := range hosts {
		before := flow.lost()
		h.Stop(t)
		file := filepath.Join(h.dir, "weft.db")
		recordsOf(t, file, store.Record{Key: record.NetworkKey("later"), Value: []byte(`{"Version":2}`)})
		h.serve(servetest.Program)
		waittest.Until(t, "the plugin refuses to start", func() bool { return statusOf(t, h.Plugin).Phase == "failed" })
		time.Sleep(time.Second) // No datagram may be lost while the plugin refuses to start.
		h.Stop(t)
		deleteRecords(t, file, record.NetworkKey("later"))
		h.serve(servetest.Program)
		h.AwaitServing(t)
		time.Sleep(time.Second) // No datagram may be lost while the other host learns of the restart.
		// On a busy machine, replies may be late rather than lost.
		waittest.For(t, fmt.Sprintf("all datagrams are answered after the upgrade of host %d", i+1), func() error {
			if n := flow.lost() - before; n > 0 {
				return fmt.Errorf("%d were lost, one every 2 ms", n)
			}
			return nil
		})
	}
}

type upgradeHost struct {
	*servetest.Plugin
	t         *testing.T
	ns        *netnstest.NS
	dir, peer string
}

func (h *upgradeHost) serve(program string) {
	h.t.Helper()
	cmd := exec.Command(program, "serve", "--socket", h.dir+"/p.sock", "--state", h.dir)
	cmd.Env = servetest.Env("PEERS="+h.peer, "SECRET=old", "UNDERLAY=lan0")
	h.ns.Do(func() { h.Plugin = servetest.StartCommand(h.t, h.dir, cmd) })
}

// flow is a stream of numbered datagrams, one every 2 ms, that the receiver echoes.
type flow struct {
	lostNow chan chan int
}

func startFlow(t *testing.T, from, to *netnstest.NS, addr string) *flow {
	t.Helper()
	var echo net.PacketConn
	var conn net.Conn
	var err error
	to.Do(func() { echo, err = net.ListenPacket("udp4", addr) })
	if err == nil {
		from.Do(func() { conn, err = net.Dial("udp4", addr) })
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = echo.Close(), conn.Close() })
	netnstest.EnlargeBuffer(t, echo.(*net.UDPConn))
	netnstest.EnlargeBuffer(t, conn.(*net.UDPConn))
	go func() {
		b := make([]byte, 8)
		for {
			n, a, err := echo.ReadFrom(b)
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err == nil {
				_, _ = echo.WriteTo(b[:n], a)
			}
		}
	}()
	f := &flow{lostNow: make(chan chan int)}
	came := make(chan uint64, 1000)
	go func() {
		b := make([]byte, 8)
		for {
			if _, err := conn.Read(b); errors.Is(err, net.ErrClosed) {
				return
			} else if err == nil {
				came <- binary.BigEndian.Uint64(b)
			}
		}
	}()
	go func() {
		open, tick, n, first := map[uint64]time.Time{}, time.NewTicker(2*time.Millisecond), uint64(0), false
		defer tick.Stop()
		for {
			select {
			case <-t.Context().Done():
				return
			case i := <-came:
				if !first {
					clear(open) // The earlier datagrams were sent before the hosts knew each other.
				}
				first = true
				delete(open, i)
			case <-tick.C:
				n++
				if first || n%50 == 0 {
					open[n] = time.Now()
					_, _ = conn.Write(binary.BigEndian.AppendUint64(nil, n))
				}
			case c := <-f.lostNow:
				late := 0
				for _, at := range open {
					if time.Since(at) > 300*time.Millisecond {
						late++
					}
				}
				if !first {
					late = -1
				}
				c <- late
			}
		}
	}()
	waittest.Until(t, "the containers reach each other", func() bool { return f.lost() >= 0 })
	return f
}

// lost returns how many datagrams were not echoed in time, or -1 before the first echo.
func (f *flow) lost() int {
	c := make(chan int)
	f.lostNow <- c
	return <-c
}
