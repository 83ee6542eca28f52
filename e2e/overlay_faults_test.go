//go:build e2e

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// soak reports whether faults last as long as real ones.
func soak() bool { return os.Getenv("WEFT_SOAK") != "" }

// faultDuration returns the duration "long" in `make soak`, and the duration "usual" otherwise.
func faultDuration(usual, long time.Duration) time.Duration {
	if soak() {
		return long
	}
	return usual
}

// lost ends a flow and returns how many datagrams did not return, and the longest outage.
func (s *streamer) lost(tb testing.TB) (lost int, outage time.Duration) {
	tb.Helper()
	_ = s.in.Close()
	if err := s.cmd.Wait(); err != nil {
		tb.Fatalf("flow: %v %s", err, s.out)
	}
	var sent, ms int
	if _, err := fmt.Sscan(s.result(), &sent, &lost, &ms); err != nil || sent == 0 || lost == sent {
		tb.Fatalf("flow said %q: nothing passed", s.out)
	}
	return lost, time.Duration(ms) * time.Millisecond
}

// checkNoLoss ends a UDP flow and fails if a datagram was lost.
func (s *streamer) checkNoLoss(tb testing.TB) {
	tb.Helper()
	if lost, outage := s.lost(tb); lost > 0 {
		tb.Errorf("%d datagrams were lost, up to %v in a row", lost, outage)
	}
}

// set changes a setting of the plugins, which must be disabled for that. It disables all before it
// enables any.
func (all members) set(tb testing.TB, settings ...string) {
	tb.Helper()
	for i, e := range all {
		e.must(tb, "plugin", "disable", "-f", pluginName)
		e.must(tb, "plugin", "set", pluginName, settings[i])
	}
	for _, e := range all {
		e.must(tb, "plugin", "enable", pluginName)
		e.waitPlugin(tb)
	}
}

// said counts the lines of the plugin's log that contain a text.
func (e *engine) said(tb testing.TB, what string) int {
	tb.Helper()
	n := 0
	for _, l := range e.pluginLog(tb) {
		if strings.Contains(l, what) {
			n++
		}
	}
	return n
}

// TestOverlayRecoversFromHostAndNetworkFaults stops, kills, moves and renames the parts that connect the hosts, while a
// container on the first host talks to one on the second: first with gossip, then with etcd.
func TestOverlayRecoversFromHostAndNetworkFaults(t *testing.T) {
	t.Parallel()
	t.Run("gossip", func(t *testing.T) {
		t.Parallel()
		overlayFaults(t, newLAN(t), nil)
	})
	t.Run("etcd", func(t *testing.T) {
		t.Parallel()
		l := newLAN(t)
		overlayFaults(t, l, etcdOn(t, l.client))
	})
}

// overlayFaults connects the hosts of a LAN through etcd on its client, or without it through
// gossip.
func overlayFaults(t *testing.T, l *lan, etcd *exec.Cmd) {
	t.Helper()
	var all members
	for i := range 3 {
		// The second host's containers outlive its engine, the third's do not.
		config := map[string]any{"live-restore": i == 1}
		all = append(all, l.host(t, fmt.Sprintf("host%d", i+1), []string{underlayAddr(i+1) + "/24"}, config, func(*engine) {}))
	}
	again := func() { etcdOn(t, l.client) }
	port := "7947"
	if etcd == nil {
		all.join(t)
	} else {
		port = "2379"
		for _, e := range all {
			e.installPlugin(t, "STORE=etcd://"+client4+":"+port, "UNDERLAY=lan0")
		}
	}
	all.network(t, "blue")
	containers := []string{"alpha", "beta", "gamma"}
	for i, e := range all {
		e.run(t, containers[i], "--network", "blue", "--hostname", e.name)
	}
	all.awaitEntries(t, "blue")
	all.reach(t, containers)
	one, two, three := all[0], all[1], all[2]
	to := two.addresses(t, "beta", "blue")[0]
	// start begins a flow of numbered datagrams, which the receiver echoes.
	start := func(tb testing.TB) *streamer {
		tb.Helper()
		c, err := one.in("alpha", "/probe", "flow", to+":53")
		if err != nil {
			tb.Fatal(err)
		}
		return startUntilClosed(tb, c)
	}
	const late = "what another host changed in the second before the kill is not saved"
	// If the subtest of one fault has failed, the following subtests would fail for the same reason.
	ok := t.Run("plugin disabled", func(t *testing.T) {
		f := start(t)
		end := time.Now().Add(faultDuration(15*time.Second, 5*time.Minute))
		two.must(t, "plugin", "disable", "-f", pluginName)
		silent := one.awaitPeerState(t, "host2", "unreachable")
		three.run(t, "meanwhile", "--network", "blue")
		time.Sleep(time.Until(end)) // Let the fault last for its full duration.
		two.must(t, "plugin", "enable", pluginName)
		note("overlay, plugin disabled: unreachable after %v, reachable again after %v", silent, one.awaitPeerState(t, "host2", "reachable"))
		all.awaitEntries(t, "blue") // The entries must include the changes made during the fault.
		f.checkNoLoss(t)
		three.must(t, "rm", "-f", "meanwhile")
		all.settled(t)
	})
	ok = ok && t.Run("plugin killed", func(t *testing.T) {
		f := start(t)
		two.allow("restored: ", 0, 3, late)
		two.killPlugin(t)
		two.waitPlugin(t)
		two.run(t, "new", "--network", "blue")
		all.awaitEntries(t, "blue")
		f.checkNoLoss(t)
		two.must(t, "rm", "-f", "new")
		all.settled(t)
	})
	ok = ok && t.Run("plugin stopped", func(t *testing.T) {
		f := start(t)
		pid := two.pluginPID(t)
		end := time.Now().Add(faultDuration(15*time.Second, time.Minute))
		for _, sig := range []string{"STOP", "CONT"} {
			if _, err := output(two.signal(sig, pid)); err != nil {
				t.Fatal(err)
			}
			if sig == "STOP" {
				one.awaitPeerState(t, "host2", "unreachable")
				time.Sleep(time.Until(end)) // Let the fault last for its full duration.
			}
		}
		one.awaitPeerState(t, "host2", "reachable")
		f.checkNoLoss(t)
		all.settled(t)
	})
	ok = ok && t.Run("engine killed", func(t *testing.T) {
		f := start(t)
		for _, e := range all[1:] {
			e.allow("restored: ", 0, 3, late)
			e.kill(t)
		}
		two.start(t)
		three.start(t)
		two.waitPlugin(t)
		three.waitPlugin(t)
		if out := three.must(t, "ps", "-q"); out != "" {
			t.Fatalf("without live-restore %s goes on", out)
		}
		all.awaitEntries(t, "blue")
		f.checkNoLoss(t)
		three.must(t, "start", "gamma")
		all.settled(t)
	})
	ok = ok && t.Run("host rebooted", func(t *testing.T) {
		f := start(t)
		three.cutPower(t)
		three.waitPlugin(t)
		all.awaitEntries(t, "blue")
		f.checkNoLoss(t)
		three.must(t, "start", "gamma")
		all.awaitEntries(t, "blue")
		all.reach(t, containers)
		all.settled(t)
	})
	ok = ok && t.Run("host renamed", func(t *testing.T) {
		f := start(t)
		two.net(t, "hostname", "renamed")
		two.must(t, "plugin", "disable", "-f", pluginName)
		two.must(t, "plugin", "enable", pluginName)
		for _, e := range []*engine{one, three} {
			e.awaitPeerState(t, "renamed", "reachable")
		}
		f.checkNoLoss(t)
		all.settled(t)
	})
	ok = ok && t.Run("underlay address changed", func(t *testing.T) {
		// Also check a network with egress=driver, which reaches the LAN through the address that changes.
		l.client.serveOnce(t)
		var out []box
		for _, e := range all[:2] {
			e.must(t, e.overlayArgs("out", 46, "-o", "vni=4600", "-o", "egress=driver", "--gateway", "10.46.0.1", "--gateway", "fd46::1")...)
			b := box{e: e, name: "out-" + e.name}
			e.run(t, b.name, "--network", "out", "-p", "8081:80")
			b.addrs = e.addresses(t, b.name, "out")
			out = append(out, b)
		}
		second := two.neighbor(t)
		f := start(t)
		two.net(t, "ip", "addr", "del", two.addrs[0], "dev", "lan0")
		two.addrs[0] = underlayAddr(20) + "/24"
		two.net(t, "ip", "addr", "add", two.addrs[0], "dev", "lan0")
		moved := all.awaitEntries(t, "blue")
		one.awaitPeerState(t, "renamed", "reachable")
		one.dials(t, "alpha", to, "host2")
		lost, outage := f.lost(t)
		if lost == 0 {
			t.Error("nothing was lost: the address was not in use")
		}
		note("overlay, underlay address changed: exact after %v, no traffic for %v", moved, outage)
		reachAll(t, out)
		addr := underlayAddr(20)
		if got := out[1].sourceSeenBy(client4 + ":7000"); got != addr {
			t.Errorf("egress=driver: the client is reached as %q, want the new address %s", got, addr)
		}
		two.sees(t, l.client, addr+":8081", out[1].name)
		all[:2].drop(t, "out", out)
		second.untouched(t, addr)
		second.leaves(t)
		all.settled(t)
	})
	ok = ok && t.Run("30 % of what hosts say lost", func(t *testing.T) {
		for _, e := range all {
			e.net(t, "nft", fmt.Sprintf(`add table inet lossy; add chain inet lossy in { type filter hook input priority -300; };
				add rule inet lossy in meta l4proto { tcp, udp } @th,%d,16 %s numgen random mod 100 < 30 counter drop`,
				map[bool]int{true: 16, false: 0}[etcd == nil], port))
		}
		for i, e := range all {
			name := fmt.Sprintf("lossy%d", i)
			e.run(t, name, "--network", "blue")
			note("%s: a new container is known after %v", t.Name(), all.awaitEntries(t, "blue"))
			e.must(t, "rm", "-f", name)
		}
		for _, e := range all {
			if out := e.net(t, "nft", "list", "table", "inet", "lossy"); strings.Contains(out, "packets 0 ") {
				t.Errorf("nothing was lost on %s: %s", e.name, out)
			}
			e.net(t, "nft", "delete table inet lossy")
		}
		all.settled(t)
	})
	ok = ok && (etcd == nil || t.Run("etcd stopped", func(t *testing.T) {
		f := start(t)
		end(etcd)
		stopped := time.Now()
		one.run(t, "meanwhile", "--network", "blue")
		one.dials(t, "meanwhile", one.addresses(t, "alpha", "blue")[0], "host1") // Both containers are on the same host.
		three.must(t, "rm", "-f", "gamma")
		// Let the fault last for its full duration.
		time.Sleep(time.Until(stopped.Add(faultDuration(15*time.Second, 5*time.Minute))))
		// The new etcd ends with the whole test, not with this subtest.
		again()
		all.settled(t)
		f.checkNoLoss(t)
		one.must(t, "rm", "-f", "meanwhile")
		three.run(t, "gamma", "--network", "blue", "--hostname", three.name)
		all.reach(t, containers)
		all.settled(t)
	}))
	_ = ok && t.Run("partition", func(t *testing.T) {
		// A host without a connection to etcd cannot tell which others have one.
		all.partition(t, 20*time.Second, map[bool]string{true: "unreachable", false: "unknown"}[etcd == nil])
		all.settled(t)
	})

	all.removeAll(t)
}

// settled waits until all hosts have exact entries after a fault.
func (all members) settled(t *testing.T) {
	t.Helper()
	note("%s: entries exact %v after", t.Name(), all.awaitEntries(t, "blue"))
}

// removeAll removes all containers and the network from all hosts.
func (all members) removeAll(t *testing.T) {
	t.Helper()
	for _, e := range all {
		e.removeAll(t)
	}
	for _, e := range all {
		e.checkClean(t)
	}
}

// partition isolates the third host for longer than the others wait for it. Meanwhile, both sides start and stop
// containers, and assign one address twice. others is the state that the isolated host shows for its peers.
func (all members) partition(t *testing.T, d time.Duration, others string) {
	t.Helper()
	one, two, three := all[0], all[1], all[2]
	const twice = "10.44.200.1"
	for _, e := range all {
		e.run(t, "old-"+e.name, "--network", "blue")
	}
	all.awaitEntries(t, "blue")
	port := "p-" + three.name
	one.lan.wire.net(t, "ip", "link", "set", port, "down")
	end := time.Now().Add(d)
	one.awaitPeerState(t, three.name, "unreachable")
	three.awaitPeerState(t, one.name, others)
	one.run(t, "first", "--network", "blue", "--ip", twice)
	for _, e := range all {
		e.must(t, "rm", "-f", "old-"+e.name)
		e.run(t, "new-"+e.name, "--network", "blue")
	}
	three.run(t, "later", "--network", "blue", "--ip", twice)
	time.Sleep(time.Until(end)) // Let the fault last for its full duration.
	one.lan.wire.net(t, "ip", "link", "set", port, "up")
	note("overlay, partition: entries exact %v after it ended", all.awaitEntries(t, "blue"))
	// The container that lost the address conflict does not know that, and continues to send.
	c, err := one.in("first", "/probe", "dial", "-timeout", "500ms", "udp", two.addresses(t, "new-"+two.name, "blue")[0]+":53")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := output(c); err != nil {
		t.Fatal(err)
	}
	for _, from := range []*engine{one, two} {
		from.dials(t, "new-"+from.name, twice, "later")
	}
	all.awaitEntries(t, "blue")
	for _, e := range []*engine{one, three} {
		what := twice + " is claimed by host"
		waittest.For(t, "both hosts say that the address was given twice", func() error {
			out, err := e.peers(t)
			if err == nil && (!strings.Contains(out, what) || !strings.Contains(out, "that of "+three.name)) {
				err = fmt.Errorf("%s says:\n%s", e.name, out)
			}
			return err
		})
		await(t, func() string { return strings.Join(e.pluginLog(t), "\n") }, what)
	}
	one.must(t, "rm", "-f", "first", "new-"+one.name)
	two.must(t, "rm", "-f", "new-"+two.name)
	three.must(t, "rm", "-f", "later", "new-"+three.name)
	for _, e := range all {
		waittest.For(t, "the conflict is over", func() error {
			out, err := e.peers(t)
			if strings.Contains(out, "claimed") {
				err = errors.New(out)
			}
			return err
		})
	}
}

// TestOverlaySecretEncryptsGossipAndExcludesHosts checks that SECRET keeps out other hosts and encrypts the gossip. It
// also covers a host that never comes back.
func TestOverlaySecretEncryptsGossipAndExcludesHosts(t *testing.T) {
	t.Parallel()
	all := newMembers(t, 3)
	one, two, three := all[0], all[1], all[2]
	all.join(t, "SECRET=", "GRACE=20s")
	for _, e := range all {
		e.awaitPeerState(t, all[(slices.Index(all, e)+1)%3].name, "reachable")
	}
	t.Run("clear text", func(t *testing.T) {
		// Seeing clear text also proves that the capture covers the gossip traffic.
		if missing := all.listen(t); len(missing) > 2 {
			t.Errorf("without SECRET, a capture has only some of what hosts say: not %q", missing)
		}
	})
	t.Run("hidden", func(t *testing.T) {
		all.set(t, "SECRET="+secret, "SECRET="+secret, "SECRET=wrong")
		one.awaitPeerState(t, "host2", "reachable")
		if missing := all.listen(t); len(missing) < 8 {
			t.Errorf("with SECRET, a capture shows all but %q", missing)
		}
	})
	t.Run("wrong", func(t *testing.T) {
		all.network(t, "blue")
		for _, e := range all {
			e.run(t, "on-"+e.name, "--network", "blue")
			e.run(t, "also-"+e.name, "--network", "blue")
		}
		members{one, two}.awaitEntries(t, "blue")
		members{three}.awaitEntries(t, "blue") // The third host is isolated, so it has no entries for other hosts.
		three.dials(t, "on-host3", three.addresses(t, "also-host3", "blue")[0], "also-host3")
		const differs = "has another password than this one"
		for _, e := range all {
			waittest.Until(t, e.name+" says that the password differs", func() bool { return e.said(t, differs) > 0 })
		}
		time.Sleep(3 * time.Second) // further attempts to join must not repeat the log message
		for _, e := range all {
			n := e.said(t, differs)
			if most := map[bool]int{true: 2, false: 1}[e == three]; n > most {
				t.Errorf("%s says %d times that the password differs, want once for each other host", e.name, n)
			}
		}
		for _, pair := range [][2]*engine{{one, three}, {three, one}} {
			waittest.For(t, pair[0].name+" says why it does not know "+pair[1].name, func() error {
				out, err := pair[0].peers(t)
				if strings.Contains(out, pair[1].name) {
					t.Fatalf("%s knows %s: %s", pair[0].name, pair[1].name, out)
				}
				if err == nil && (!strings.Contains(out, "! "+pair[1].vtep()) || !strings.Contains(out, "it has another password")) {
					err = errors.New(out)
				}
				return err
			})
		}
		members{three}.set(t, "SECRET="+secret)
		note("overlay, wrong SECRET: entries exact %v after it was right", all.awaitEntries(t, "blue"))
	})
	t.Run("host lost", func(t *testing.T) {
		addr := two.addresses(t, "on-host2", "blue")[0]
		other := two.addresses(t, "also-host2", "blue")[0]
		one.dials(t, "on-host1", addr, "on-host2")
		lost := time.Now()
		two.lose(t, "the test is about a host that is lost for good")
		one.awaitPeerState(t, "host2", "unreachable")
		three.awaitPeerState(t, "host2", "unreachable")
		three.run(t, "replaces", "--network", "blue", "--ip", addr)
		one.dials(t, "on-host1", addr, "replaces")
		note("overlay, host lost: its address is reached elsewhere %v after it was lost", time.Since(lost).Round(100*time.Millisecond))
		for _, e := range []*engine{one, three} {
			have, err := e.entries(t, "blue")
			// On a slow machine, the grace time may have passed.
			all := strings.Join(have, "\n")
			forgotten := err != nil || !strings.Contains(all, "neighbor "+other) || !strings.Contains(all, "flood "+two.vtep())
			if forgotten && time.Since(lost) < 18*time.Second {
				t.Errorf("%s forgot the lost host before the grace time: %v\n%s", e.name, err, all)
			}
		}
		left := members{one, three}
		left.awaitEntries(t, "blue")
		gone := time.Since(lost).Round(100 * time.Millisecond)
		note("overlay, host lost: nothing leads to it %v after it was lost, GRACE=20s", gone)
		if gone < 20*time.Second {
			t.Errorf("the lost host was forgotten after %v, want GRACE=20s", gone)
		}
		one.dials(t, "on-host1", addr, "replaces")
		left.removeAll(t)
	})
}

// listen captures the gossip while a network and a container are created. It returns the names and
// addresses from the messages that the capture does not show.
func (all members) listen(t *testing.T) (missing []string) {
	t.Helper()
	wire := all[0].lan.wire
	file := filepath.Join(wire.dir, "gossip.pcap")
	c := wire.inNet("tcpdump", "-i", "sw0", "-U", "-s", "0", "-w", file, "port", "7947")
	var stderr transcript
	c.Stderr = &stderr
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	defer end(c)
	size := func() int64 {
		s, err := os.Stat(file)
		if err != nil {
			return 0
		}
		return s.Size()
	}
	waittest.For(t, "capture begins", func() error {
		if size() < 100 { // Wait for the pcap header and some data.
			return fmt.Errorf("nothing yet: %s", stderr.String())
		}
		return nil
	})
	all.network(t, "seen")
	var marks []string
	for _, e := range all[:2] {
		e.run(t, "seen", "--network", "seen")
		a := e.addresses(t, "seen", "seen")
		mac := e.must(t, "inspect", "-f", "{{.NetworkSettings.Networks.seen.MacAddress}}", "seen")
		marks = append(marks, e.name, mac, a[0], a[1])
	}
	members{all[0], all[1]}.awaitMutualEntries(t, "seen")
	all.removeAll(t)
	if err := c.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	_ = c.Wait() // Wait's error only says that the process got a signal.
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if len(b) < 4096 {
		t.Fatalf("a capture of %d bytes: %s", len(b), stderr.String())
	}
	for _, m := range marks {
		if !bytes.Contains(b, []byte(m)) && !bytes.Contains(b, raw(m)) {
			missing = append(missing, m)
		}
	}
	return missing
}

// awaitMutualEntries waits until each of two hosts has the forwarding entries for the other.
func (all members) awaitMutualEntries(t *testing.T, network string) {
	t.Helper()
	waittest.For(t, "entries of both", func() error {
		for _, e := range all {
			have, err := e.entries(t, network)
			if err != nil || len(have) == 0 {
				return fmt.Errorf("%s has %q: %w", e.name, have, err)
			}
		}
		return nil
	})
}

// raw returns a MAC or IP address in binary form, as packets carry it, and any other text unchanged.
func raw(s string) []byte {
	if mac, err := net.ParseMAC(s); err == nil {
		return mac
	}
	if a, err := netip.ParseAddr(s); err == nil {
		return a.AsSlice()
	}
	return []byte(s)
}
