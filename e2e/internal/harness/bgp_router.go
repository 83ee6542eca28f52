//go:build e2e

package harness

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Speaker is a BGP speaker, FRR or BIRD, in the network of a machine. It ends with the test.
type Speaker struct {
	m       *Machine
	dir     string // the directory that the speaker sees as /run
	IsFRR   bool
	daemons map[string]*exec.Cmd
}

func (m *Machine) newSpeaker(tb testing.TB, config string) *Speaker {
	tb.Helper()
	dir, err := os.MkdirTemp(m.Dir, "bgp") //nolint:usetesting // its path would be too long for sockets
	if err != nil {
		tb.Fatal(err)
	}
	s := &Speaker{m: m, dir: dir, daemons: map[string]*exec.Cmd{}}
	// FRR runs as a user of its own.
	if err := errors.Join(os.Chmod(dir, 0o777), os.WriteFile(filepath.Join(dir, "config"), []byte(config), 0o644)); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if tb.Failed() {
			log, _ := os.ReadFile(filepath.Join(dir, "log"))
			state, _ := s.Query("show protocols all")
			if s.IsFRR {
				state, _ = s.Query("show bgp summary", "show bgp all", "show bfd peers brief")
			}
			tb.Logf("router software of %s:\n%s\n%s", m.Name, log[max(0, len(log)-2000):], state)
		}
		for name := range s.daemons {
			s.kill(name)
		}
	})
	return s
}

// Crash kills the process that speaks BGP and starts it again, as a graceful restart.
func (s *Speaker) Crash(tb testing.TB) {
	tb.Helper()
	s.kill("bgpd")
	s.kill("bird")
	s.startBGP(tb, "-R")
}

func (s *Speaker) startBGP(tb testing.TB, birdArgs ...string) {
	tb.Helper()
	if s.IsFRR {
		s.startFRR(tb, "bgpd")
		if out, err := Output(s.command("vtysh", "-f", "/run/config")); err != nil {
			tb.Fatalf("%v\n%s", err, out)
		}
		return
	}
	s.start(tb, "/usr/sbin/bird", append([]string{"-f", "-c", "/run/config", "-s", "/run/bird.ctl"}, birdArgs...)...)
	waittest.For(tb, "BIRD answers", func() error {
		_, err := s.Query("show status")
		return err
	})
}

func (s *Speaker) startFRR(tb testing.TB, daemon string) {
	tb.Helper()
	socket := filepath.Join(s.dir, "frr", daemon+".vty")
	_ = os.Remove(socket)
	s.start(tb, "/usr/lib/frr/"+daemon, "-f", "/dev/null", "-P", "0", "--log", "stdout")
	waittest.For(tb, daemon+" listens", func() error {
		_, err := os.Stat(socket)
		return err
	})
}

// command returns a command that runs in the machine's PID namespace, so that it ends with the machine, and writes only
// to the speaker's directory.
func (s *Speaker) command(args ...string) *exec.Cmd {
	const private = `mount -n --bind "$0" /run && mount -n --bind /run /var/tmp && exec "$@"`
	return exec.Command("nsenter", append([]string{"-t", s.m.PID(), "-n", "-u", "-p", "--", "unshare", "-m", "sh", "-c", private, s.dir}, args...)...)
}

func (s *Speaker) start(tb testing.TB, program string, args ...string) {
	tb.Helper()
	if _, err := os.Stat(program); err != nil {
		tb.Fatalf("needs Debian's frr and bird2: %v", err)
	}
	log, err := os.OpenFile(filepath.Join(s.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		tb.Fatal(err)
	}
	defer func() { _ = log.Close() }() // The daemon has its own copy of the descriptor.
	// Raise the priority, because BFD would declare a daemon dead that waits for the processor.
	c := s.command(append([]string{"nice", "-n", "-20", program}, args...)...)
	c.Stdout, c.Stderr = log, log
	run := filepath.Join(s.dir, "frr")
	if err := errors.Join(os.MkdirAll(run, 0o777), os.Chmod(run, 0o777), c.Start()); err != nil {
		tb.Fatal(err)
	}
	s.daemons[filepath.Base(program)] = c
}

// kill sends SIGKILL to a daemon, if it runs. The daemon is the child of nsenter, which ends with it.
func (s *Speaker) kill(daemon string) {
	c := s.daemons[daemon]
	if c == nil {
		return
	}
	delete(s.daemons, daemon)
	child, _ := Output(exec.Command("pgrep", "-P", strconv.Itoa(c.Process.Pid)))
	if pid, err := strconv.Atoi(strings.TrimSpace(child)); err == nil {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	} else {
		_ = c.Process.Kill()
	}
	_ = c.Wait() // Wait's error only says that the process was killed.
}

// Query passes commands to vtysh, or one command to birdc, and returns the output.
func (s *Speaker) Query(commands ...string) (string, error) {
	if !s.IsFRR {
		return Output(s.command(append([]string{"/usr/sbin/birdc", "-s", "/run/bird.ctl"}, commands...)...))
	}
	args := []string{"vtysh"}
	for _, c := range commands {
		args = append(args, "-c", c)
	}
	return Output(s.command(args...))
}

// Says waits until the output of a vtysh or birdc command contains a text.
func (s *Speaker) Says(tb testing.TB, command, text string) {
	tb.Helper()
	waittest.For(tb, s.m.Name+": "+command, func() error {
		out, err := s.Query(command)
		if err == nil && !strings.Contains(out, text) {
			err = fmt.Errorf("no %q in %s", text, out)
		}
		return err
	})
}

// nextHops returns the sorted gateways of the machine's route to exactly this prefix.
func (m *Machine) nextHops(prefix string) ([]string, error) {
	family := "-4"
	if strings.Contains(prefix, ":") {
		family = "-6"
	}
	out, err := Output(m.InNet("ip", "-j", family, "route", "show", "exact", prefix))
	if err != nil {
		return nil, err
	}
	var routes []struct {
		Gateway  string
		Nexthops []struct{ Gateway string }
	}
	if err := json.Unmarshal([]byte(out), &routes); err != nil {
		return nil, err
	}
	var hops []string
	for _, r := range routes {
		if r.Gateway != "" {
			hops = append(hops, r.Gateway)
		}
		for _, h := range r.Nexthops {
			hops = append(hops, h.Gateway)
		}
	}
	slices.Sort(hops)
	return hops, nil
}

// Routes waits until the machine routes a prefix through exactly these gateways; without any, until the route is
// gone. It returns how long that took. A link-local gateway, which BGP prefers for IPv6, stands for any IPv6 address.
func (m *Machine) Routes(tb testing.TB, prefix string, via ...string) time.Duration {
	tb.Helper()
	start, want := time.Now(), slices.Sorted(slices.Values(via))
	waittest.For(tb, m.Name+"'s route to "+prefix, func() error {
		have, err := m.nextHops(prefix)
		if err == nil && !slices.EqualFunc(have, want, func(h, w string) bool { return h == w || strings.HasPrefix(h, "fe80:") }) {
			err = fmt.Errorf("via %v, want %v", have, want)
		}
		return err
	})
	return time.Since(start)
}

// BIRD starts BIRD with the text of a bird.conf.
func (m *Machine) BIRD(tb testing.TB, config string) *Speaker {
	tb.Helper()
	s := m.newSpeaker(tb, config)
	s.startBGP(tb)
	return s
}

// FRR starts FRR's zebra, bfdd and bgpd with the text of an frr.conf.
func (m *Machine) FRR(tb testing.TB, config string) *Speaker {
	tb.Helper()
	s := m.newSpeaker(tb, config)
	s.IsFRR = true
	s.startFRR(tb, "zebra")
	s.startFRR(tb, "bfdd")
	s.startBGP(tb)
	return s
}

// BFDEvery sets the interval of a router's BFD sessions; with FRR, of those that have the profile "hosts". The slower
// side sets the pace for both.
func (s *Speaker) BFDEvery(tb testing.TB, ms int) {
	tb.Helper()
	commands := []string{"configure", "bfd", "profile hosts", fmt.Sprint("receive-interval ", ms), fmt.Sprint("transmit-interval ", ms)}
	if !s.IsFRR {
		file := filepath.Join(s.dir, "config")
		config, err := os.ReadFile(file)
		config = regexp.MustCompile(`interval \d+ ms`).ReplaceAll(config, fmt.Appendf(nil, "interval %d ms", ms))
		if err := errors.Join(err, os.WriteFile(file, config, 0o644)); err != nil {
			tb.Fatal(err)
		}
		commands = []string{"configure"}
	}
	if out, err := s.Query(commands...); err != nil {
		tb.Fatalf("%v\n%s", err, out)
	}
}

// BFDIs waits until the BFD session with a peer is "Up" or "Down". A BIRD must have no other session.
func (s *Speaker) BFDIs(tb testing.TB, peer, state string) {
	tb.Helper()
	if s.IsFRR {
		s.Says(tb, "show bfd peer "+peer, "Status: "+strings.ToLower(state))
	} else {
		s.Says(tb, "show bfd sessions", " "+state+" ")
	}
}

// BFDIsFast waits until a BFD peer has negotiated an interval of 100 ms and a detect multiplier of three.
func (s *Speaker) BFDIsFast(tb testing.TB, peer string) {
	tb.Helper()
	s.BFDIs(tb, peer, "Up")
	if s.IsFRR {
		s.Says(tb, "show bfd peer "+peer+" json", `"remote-transmit-interval":100,`)
		s.Says(tb, "show bfd peer "+peer+" json", `"remote-detect-multiplier":3`)
	} else {
		s.Says(tb, "show bfd sessions", " 0.300")
	}
	time.Sleep(time.Second) // a BFD packet may still be due at the old interval
}

// Originate makes an FRR router of AS 65000 announce prefixes.
func (s *Speaker) Originate(t *testing.T, prefixes ...string) {
	t.Helper()
	commands := []string{"configure", "router bgp 65000"}
	for _, prefix := range prefixes {
		family := "ipv4"
		if strings.Contains(prefix, ":") {
			family = "ipv6"
		}
		commands = append(commands, "address-family "+family+" unicast", "network "+prefix, "exit-address-family")
	}
	if out, err := s.Query(commands...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// Receives waits until an FRR router has exactly these prefixes from a neighbor.
func (s *Speaker) Receives(t *testing.T, neighbor string, want ...string) {
	t.Helper()
	slices.Sort(want)
	waittest.For(t, "the routes from "+neighbor, func() error {
		var table struct{ Routes map[string]any } // Unmarshal adds the second family to the first.
		for _, family := range []string{"ipv4", "ipv6"} {
			out, err := s.Query("show bgp " + family + " unicast neighbors " + neighbor + " routes json")
			if err != nil {
				return err
			}
			if err := json.Unmarshal([]byte(out), &table); err != nil {
				return err
			}
		}
		if have := slices.Sorted(maps.Keys(table.Routes)); !slices.Equal(have, want) {
			return fmt.Errorf("%v, want %v", have, want)
		}
		return nil
	})
}
