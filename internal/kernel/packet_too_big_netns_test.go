package kernel

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// TestPathMTU: a switch between two hosts silently drops large packets. SendUnfragmented shows which sizes pass. After
// LearnPath, the kernel reports the path MTU to a container that is already running.
func TestPathMTU(t *testing.T) {
	for _, v6 := range []bool{false, true} {
		t.Run(vtep(1, v6).String(), func(t *testing.T) {
			a, b := tunnelled(t, v6, 1500)
			b.host.Exec("nft", "add table netdev narrow; add chain netdev narrow in { type filter hook ingress device eth0 priority 0; }; add rule netdev narrow in meta length > 1400 drop")
			path := datapath.TunnelPath{From: vtep(1, v6), To: vtep(2, v6), Port: 4789, VNI: 4097}
			heard := beat(t, b.k, b.host, "b ")
			send := func(size int, said string) {
				t.Helper()
				a.host.Do(func() {
					if err := a.k.SendUnfragmented(path, size, []byte(said)); err != nil {
						t.Fatal(err)
					}
				})
			}
			gets := func(said string) bool {
				for stop := time.Now().Add(5 * time.Second); time.Now().Before(stop); time.Sleep(5 * time.Millisecond) {
					if heard.hasPrefix("wfx0 " + said) {
						return true
					}
				}
				return false
			}
			for !heard.hasPrefix("wfx0 ready") { // until b listens
				send(0, "ready")
				time.Sleep(5 * time.Millisecond)
			}
			send(1500, "full")
			send(1501, "more than the link carries")
			send(1401, "one more")
			send(1400, "fits")
			if !gets("fits") {
				t.Error("1400 bytes do not arrive")
			}
			for _, said := range []string{"full", "more", "one more"} {
				if heard.hasPrefix("wfx0 " + said) {
					t.Errorf("%q arrived", said)
				}
			}

			large := func(want error) {
				t.Helper()
				a.container.Do(func() {
					conn, err := net.Dial("udp4", "10.7.0.2:9")
					if err != nil {
						t.Fatal(err)
					}
					defer func() { _ = conn.Close() }()
					raw, err := conn.(*net.UDPConn).SyscallConn()
					if err != nil {
						t.Fatal(err)
					}
					_ = raw.Control(func(fd uintptr) {
						err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_DO)
					})
					if err == nil {
						_, err = conn.Write(make([]byte, 1500-overhead(v6)-28))
					}
					if err == nil {
						_ = conn.SetReadDeadline(time.Now().Add(300 * time.Millisecond))
						_, err = conn.Read(make([]byte, 1))
					}
					if got := fmt.Sprint(err); !strings.Contains(got, want.Error()) {
						t.Errorf("a packet of the full size: %s, want %s", got, want)
					}
				})
			}
			large(errors.New("i/o timeout")) // the black hole
			a.host.Do(func() {
				if err := a.k.LearnPath(path, 1400); err != nil {
					t.Fatal(err)
				}
			})
			large(unix.EMSGSIZE)
			b.host.Exec("nft", "delete", "table", "netdev", "narrow")
			send(1500, "better")
			if !gets("better") {
				t.Error("what the kernel has learnt limits the probes")
			}
			a.same(t)
		})
	}
}
