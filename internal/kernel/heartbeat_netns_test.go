package kernel

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/netnstest"
	"github.com/weftnet/weft/internal/waittest"
)

// pulse is one host's heartbeat in a test.
type pulse struct {
	mu    sync.Mutex
	says  string
	heard []string
}

func (p *pulse) has(said string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Contains(p.heard, said)
}

func (p *pulse) say(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.says = text
}

func beat(t *testing.T, k *Kernel, host *netnstest.NS, said string) *pulse {
	t.Helper()
	p := &pulse{says: said}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go host.Do(func() {
		done <- k.Heartbeat(ctx, datapath.Heartbeat{
			Every: 20 * time.Millisecond, Tunnels: func() []string { return []string{"wfx0", "wfx9"} },
			Say: func(tunnel string) []byte {
				p.mu.Lock()
				defer p.mu.Unlock()
				return []byte(p.says + tunnel)
			},
			Hear: func(tunnel string, said []byte) {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.heard = append(p.heard, tunnel+" "+string(said))
			},
		})
	})
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return p
}

// TestHeartbeat: heartbeats go only through the tunnel, and do not arrive if the tunnel's port is
// closed.
func TestHeartbeat(t *testing.T) {
	t.Parallel()
	for _, v6 := range []bool{false, true} {
		t.Run(vtep(1, v6).String(), func(t *testing.T) {
			a, b := tunnelled(t, v6, 1500)
			noise := capture(t, b.container, "ether proto 0x88b5")
			pa, pb := beat(t, a.k, a.host, "a "), beat(t, b.k, b.host, "b ")
			waittest.Until(t, "both hosts hear each other", func() bool { return pa.has("wfx0 b wfx0") && pb.has("wfx0 a wfx0") })

			// A container sends the same frames, and neither host accepts them.
			var fd int
			var card *net.Interface
			var err error
			a.container.Do(func() {
				if card, err = net.InterfaceByName("eth0"); err == nil {
					fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = unix.Close(fd) }()
			for range 5 {
				if err := unix.Sendto(fd, ether(datapath.MAC{1, 0x80, 0xc2, 0, 0, 0x0e}, mac(1), 0x88b5, []byte("liar")), 0, &unix.SockaddrLinklayer{Ifindex: card.Index, Halen: 6}); err != nil {
					t.Fatal(err)
				}
			}

			// Close the VXLAN port in one direction.
			a.host.Exec("nft", "add table inet closed; add chain inet closed in { type filter hook input priority 0; }; add rule inet closed in udp dport 4789 drop")
			// Earlier heartbeats may still be queued in a socket, so later ones carry another message.
			pa.say("later a ")
			pb.say("later b ")
			waittest.Until(t, "the other direction stays open", func() bool { return pb.has("wfx0 later a wfx0") })
			time.Sleep(100 * time.Millisecond) // five heartbeats, none of which may arrive
			if pa.has("wfx0 later b wfx0") {
				t.Error("heard through a closed port")
			}
			for _, p := range []*pulse{pa, pb} {
				if p.has("wfx0 liar") || p.has("wfv0 liar") {
					t.Error("a container was heard")
				}
			}
			a.host.Exec("nft", "delete table inet closed")
			waittest.Until(t, "it is open again", func() bool { return pa.has("wfx0 later b wfx0") })
			if got := noise(0); got != "" {
				t.Errorf("a container hears heartbeats:\n%s", got)
			}
			a.same(t)
		})
	}
}

func (p *pulse) hasPrefix(said string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.heard, func(s string) bool { return strings.HasPrefix(s, said) })
}
