//go:build e2e

package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// These are the router's address and subnet for tests in which the host has no address on the LAN.
const (
	Home4, HomeNet = "192.168.178.1", "192.168.178.0/24"
)

// Dnsmasq is a DHCP server on the client of a LAN, which is also the LAN's router.
type Dnsmasq struct {
	m    *Machine
	dir  string
	Args []string
	cmd  *exec.Cmd
}

func (s *Dnsmasq) File(name string) string { return filepath.Join(s.dir, name) }

// Start starts the server with its previous leases.
func (s *Dnsmasq) Start(tb testing.TB) {
	tb.Helper()
	s.cmd = s.m.InNet(s.Args...)
	if err := s.cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	waittest.For(tb, "dnsmasq listens", func() error {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/udp", s.cmd.Process.Pid))
		if err == nil && !strings.Contains(string(b), ":0043 ") {
			err = fmt.Errorf("not yet: %s", s.Log(tb))
		}
		return err
	})
}

// Stop kills the server without letting it clean up.
func (s *Dnsmasq) Stop() { KillProcess(s.cmd) }

// Shutdown ends the server between two messages, so that its lease file is complete.
func (s *Dnsmasq) Shutdown() {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = s.cmd.Wait() // The signal is its exit status.
	}()
	for {
		_ = s.cmd.Process.Signal(syscall.SIGTERM) // It may have ended already.
		select {
		case <-ended:
			return
		case <-time.After(100 * time.Millisecond): // dnsmasq can miss a signal while it starts.
		}
	}
}

func (s *Dnsmasq) Log(tb testing.TB) string {
	tb.Helper()
	b, err := os.ReadFile(s.File("log"))
	if err != nil && !os.IsNotExist(err) {
		tb.Fatal(err)
	}
	return string(b)
}

// Leases returns the server's leases: MAC addresses by IP address.
func (s *Dnsmasq) Leases(tb testing.TB) map[string]string {
	tb.Helper()
	b, err := os.ReadFile(s.File("leases"))
	if err != nil && !os.IsNotExist(err) {
		tb.Fatal(err)
	}
	out := map[string]string{}
	for l := range strings.Lines(string(b)) {
		if f := strings.Fields(l); len(f) >= 5 {
			out[f[2]] = f[1]
		}
	}
	return out
}

// Has waits until the server has leases for exactly these addresses; a release arrives only after the container has
// ended. From Docker 29 on, the server also keeps leases for names that have no container.
func (s *Dnsmasq) Has(tb testing.TB, want ...string) {
	tb.Helper()
	slices.Sort(want)
	waittest.For(tb, "the server's leases", func() error {
		var have []string
		for a := range s.Leases(tb) {
			if Suite.Version.Major < 29 || slices.Contains(want, a) {
				have = append(have, a)
			}
		}
		slices.Sort(have)
		if !slices.Equal(have, want) {
			return fmt.Errorf("%v, want %v", have, want)
		}
		return nil
	})
}

// LeaseNetwork creates a weft network with leased addresses on a link.
func (e *Engine) LeaseNetwork(tb testing.TB, name, link string, args ...string) {
	tb.Helper()
	e.WeftNetwork(tb, name, append([]string{"--ipam-opt", "dhcp=" + link}, args...)...)
}

// optionLines matches the lines of dnsmasq's log that repeat for every message.
var optionLines = regexp.MustCompile(`(?m)^.* (sent size:|requested options:|next server:|tags:|available DHCP|broadcast response).*\n`)

// DHCP starts a server that assigns a range of a /24. It ends with the test, before any lease is renewed or expires.
func (l *LAN) DHCP(tb testing.TB, link, router, first, last string) *Dnsmasq {
	tb.Helper()
	dir, err := os.MkdirTemp(l.Client.Dir, "dhcp") //nolint:usetesting // it is removed with the machine's directory
	if err != nil {
		tb.Fatal(err)
	}
	program, err := exec.LookPath("dnsmasq")
	if err != nil {
		tb.Fatalf("needs dnsmasq (Debian: dnsmasq-base): %v", err)
	}
	s := &Dnsmasq{m: l.Client, dir: dir}
	// Run a copy of dnsmasq, because Debian's AppArmor profile applies to the original path.
	if _, err := Output(exec.Command("cp", program, s.File("dnsmasq"))); err != nil {
		tb.Fatal(err)
	}
	s.Args = []string{s.File("dnsmasq"), "--keep-in-foreground", "--conf-file=/dev/null", "--user=root", "--group=root", "--pid-file=",
		"--port=0", "--no-ping", "--log-dhcp", "--log-facility=" + s.File("log"), "--interface=" + link, "--except-interface=lo",
		"--dhcp-leasefile=" + s.File("leases"), "--dhcp-range=" + first + "," + last + ",255.255.255.0,12h",
		"--dhcp-option=3," + router, "--dhcp-authoritative"}
	tb.Cleanup(func() {
		s.Stop()
		if tb.Failed() {
			log := optionLines.ReplaceAllString(s.Log(tb), "")
			tb.Logf("end of dnsmasq's log:\n%s", log[max(0, len(log)-4000):])
		}
	})
	s.Start(tb)
	return s
}

// DHCPHost starts a DHCP server for the subnet in which the host has addresses. DHCPHome starts one for another subnet.
func (l *LAN) DHCPHost(tb testing.TB) *Dnsmasq {
	tb.Helper()
	return l.DHCP(tb, "lan0", Client4, "198.51.100.160", "198.51.100.191")
}

func (l *LAN) DHCPHome(tb testing.TB) *Dnsmasq {
	tb.Helper()
	l.Client.Net(tb, "ip", "addr", "replace", Home4+"/24", "dev", "lan0")
	return l.DHCP(tb, "lan0", Home4, "192.168.178.20", "192.168.178.200")
}
