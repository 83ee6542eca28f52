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

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// faultDuration returns the duration "long" in `make soak`, and the duration "usual" otherwise.
func faultDuration(usual, long time.Duration) time.Duration {
	if harness.Soak() {
		return long
	}
	return usual
}

// set changes a setting of the plugins, which must be disabled for that. It disables all before it
// enables any.
func set(tb testing.TB, all harness.Members, settings ...string) {
	tb.Helper()
	for i, e := range all {
		e.Must(tb, "plugin", "disable", "-f", harness.PluginName)
		e.Must(tb, "plugin", "set", harness.PluginName, settings[i])
	}
	for _, e := range all {
		e.Must(tb, "plugin", "enable", harness.PluginName)
		e.WaitPlugin(tb)
	}
}

// countLogLines counts the lines of the plugin's log that contain a text.
func countLogLines(tb testing.TB, e *harness.Engine, what string) int {
	tb.Helper()
	n := 0
	for _, l := range e.PluginLog(tb) {
		if strings.Contains(l, what) {
			n++
		}
	}
	return n
}

// TestOverlayRecoversFromHostAndNetworkFaults stops, kills, moves and renames the parts that connect the hosts, while a
// container on the first host talks to one on the second: first with gossip, then with etcd.
//
//tier:soak faults that last for minutes
func TestOverlayRecoversFromHostAndNetworkFaults(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "three engines; in make test-all, see TestGuaranteesHoldInGeneratedHistories")
	t.Run("gossip", func(t *testing.T) {
		t.Parallel()
		overlayFaults(t, harness.NewLAN(t), nil)
	})
	t.Run("etcd", func(t *testing.T) {
		t.Parallel()
		l := harness.NewLAN(t)
		overlayFaults(t, l, harness.EtcdOn(t, l.Client))
	})
}

// overlayFaults connects the hosts of a LAN through etcd on its client, or without it through
// gossip.
func overlayFaults(t *testing.T, l *harness.LAN, etcd *exec.Cmd) {
	t.Helper()
	var all harness.Members
	for i := range 3 {
		// The second host's containers outlive its engine, the third's do not.
		config := map[string]any{"live-restore": i == 1}
		all = append(all, l.Host(t, fmt.Sprintf("host%d", i+1), []string{harness.UnderlayAddr(i+1) + "/24"}, config, func(*harness.Engine) {}))
	}
	again := func() { harness.EtcdOn(t, l.Client) }
	port := "7947"
	if etcd == nil {
		all.Join(t)
	} else {
		port = "2379"
		for _, e := range all {
			e.InstallPlugin(t, "STORE=etcd://"+harness.Client4+":"+port, "UNDERLAY=lan0")
		}
	}
	all.Network(t, "blue")
	containers := []string{"alpha", "beta", "gamma"}
	for i, e := range all {
		e.Run(t, containers[i], "--network", "blue", "--hostname", e.Name)
	}
	all.AwaitEntries(t, "blue")
	all.Reach(t, containers)
	one, two, three := all[0], all[1], all[2]
	to := two.Addresses(t, "beta", "blue")[0]
	// start begins a flow of numbered datagrams, which the receiver echoes.
	start := func(tb testing.TB) *harness.Streamer {
		tb.Helper()
		c, err := one.In("alpha", "/probe", "flow", to+":53")
		if err != nil {
			tb.Fatal(err)
		}
		return harness.StartUntilClosed(tb, c)
	}
	const late = "what another host changed in the second before the kill is not saved"
	// If the subtest of one fault has failed, the following subtests would fail for the same reason.
	ok := t.Run("plugin disabled", func(t *testing.T) {
		f := start(t)
		end := time.Now().Add(faultDuration(15*time.Second, 5*time.Minute))
		two.Must(t, "plugin", "disable", "-f", harness.PluginName)
		silent := one.AwaitPeerState(t, "host2", "unreachable")
		three.Run(t, "meanwhile", "--network", "blue")
		time.Sleep(time.Until(end)) // Let the fault last for its full duration.
		two.Must(t, "plugin", "enable", harness.PluginName)
		harness.Note("overlay, plugin disabled: unreachable after %v, reachable again after %v", silent, one.AwaitPeerState(t, "host2", "reachable"))
		all.AwaitEntries(t, "blue") // The entries must include the changes made during the fault.
		f.CheckNoLoss(t)
		three.Must(t, "rm", "-f", "meanwhile")
		settled(t, all)
	})
	ok = ok && t.Run("plugin killed", func(t *testing.T) {
		f := start(t)
		two.Allow("restored: ", 0, 3, late)
		two.KillPlugin(t)
		two.WaitPlugin(t)
		two.Run(t, "new", "--network", "blue")
		all.AwaitEntries(t, "blue")
		f.CheckNoLoss(t)
		two.Must(t, "rm", "-f", "new")
		settled(t, all)
	})
	ok = ok && t.Run("plugin stopped", func(t *testing.T) {
		f := start(t)
		pid := two.PluginPID(t)
		end := time.Now().Add(faultDuration(15*time.Second, time.Minute))
		for _, sig := range []string{"STOP", "CONT"} {
			if _, err := harness.Output(two.Signal(sig, pid)); err != nil {
				t.Fatal(err)
			}
			if sig == "STOP" {
				one.AwaitPeerState(t, "host2", "unreachable")
				time.Sleep(time.Until(end)) // Let the fault last for its full duration.
			}
		}
		one.AwaitPeerState(t, "host2", "reachable")
		f.CheckNoLoss(t)
		settled(t, all)
	})
	ok = ok && t.Run("engine killed", func(t *testing.T) {
		f := start(t)
		for _, e := range all[1:] {
			e.Allow("restored: ", 0, 3, late)
			e.Kill(t)
		}
		two.Start(t)
		three.Start(t)
		two.WaitPlugin(t)
		three.WaitPlugin(t)
		if out := three.Must(t, "ps", "-q"); out != "" {
			t.Fatalf("without live-restore %s goes on", out)
		}
		all.AwaitEntries(t, "blue")
		f.CheckNoLoss(t)
		three.Must(t, "start", "gamma")
		settled(t, all)
	})
	ok = ok && t.Run("host rebooted", func(t *testing.T) {
		f := start(t)
		three.CutPower(t)
		three.WaitPlugin(t)
		all.AwaitEntries(t, "blue")
		f.CheckNoLoss(t)
		three.Must(t, "start", "gamma")
		all.AwaitEntries(t, "blue")
		all.Reach(t, containers)
		settled(t, all)
	})
	ok = ok && t.Run("host renamed", func(t *testing.T) {
		f := start(t)
		two.Net(t, "hostname", "renamed")
		two.Must(t, "plugin", "disable", "-f", harness.PluginName)
		two.Must(t, "plugin", "enable", harness.PluginName)
		for _, e := range []*harness.Engine{one, three} {
			e.AwaitPeerState(t, "renamed", "reachable")
		}
		f.CheckNoLoss(t)
		settled(t, all)
	})
	ok = ok && t.Run("underlay address changed", func(t *testing.T) {
		// Also check a network with egress=driver, which reaches the LAN through the address that changes.
		serveOnce(t, l.Client)
		var out []harness.Container
		for _, e := range all[:2] {
			e.Must(t, e.OverlayArgs("out", 46, "-o", "vni=4600", "-o", "egress=driver", "--gateway", "10.46.0.1", "--gateway", "fd46::1")...)
			b := harness.Container{Engine: e, Name: "out-" + e.Name}
			e.Run(t, b.Name, "--network", "out", "-p", "8081:80")
			b.Addrs = e.Addresses(t, b.Name, "out")
			out = append(out, b)
		}
		second := newNeighbor(t, two)
		f := start(t)
		two.Net(t, "ip", "addr", "del", two.Addrs[0], "dev", "lan0")
		two.Addrs[0] = harness.UnderlayAddr(20) + "/24"
		two.Net(t, "ip", "addr", "add", two.Addrs[0], "dev", "lan0")
		moved := all.AwaitEntries(t, "blue")
		one.AwaitPeerState(t, "renamed", "reachable")
		one.Dials(t, "alpha", to, "host2")
		lost, outage := f.Lost(t)
		if lost == 0 {
			t.Error("nothing was lost: the address was not in use")
		}
		harness.Note("overlay, underlay address changed: exact after %v, no traffic for %v", moved, outage)
		harness.ReachAll(t, out)
		addr := harness.UnderlayAddr(20)
		if got := out[1].SourceSeenBy(harness.Client4 + ":7000"); got != addr {
			t.Errorf("egress=driver: the client is reached as %q, want the new address %s", got, addr)
		}
		two.Sees(t, l.Client, addr+":8081", out[1].Name)
		all[:2].Drop(t, "out", out)
		second.untouched(t, addr)
		second.leaves(t)
		settled(t, all)
	})
	ok = ok && t.Run("30 % of what hosts say lost", func(t *testing.T) {
		for _, e := range all {
			e.Net(t, "nft", fmt.Sprintf(`add table inet lossy; add chain inet lossy in { type filter hook input priority -300; };
				add rule inet lossy in meta l4proto { tcp, udp } @th,%d,16 %s numgen random mod 100 < 30 counter drop`,
				map[bool]int{true: 16, false: 0}[etcd == nil], port))
		}
		for i, e := range all {
			name := fmt.Sprintf("lossy%d", i)
			e.Run(t, name, "--network", "blue")
			harness.Note("%s: a new container is known after %v", t.Name(), all.AwaitEntries(t, "blue"))
			e.Must(t, "rm", "-f", name)
		}
		for _, e := range all {
			if out := e.Net(t, "nft", "list", "table", "inet", "lossy"); strings.Contains(out, "packets 0 ") {
				t.Errorf("nothing was lost on %s: %s", e.Name, out)
			}
			e.Net(t, "nft", "delete table inet lossy")
		}
		settled(t, all)
	})
	ok = ok && (etcd == nil || t.Run("etcd stopped", func(t *testing.T) {
		f := start(t)
		harness.KillProcess(etcd)
		stopped := time.Now()
		one.Run(t, "meanwhile", "--network", "blue")
		one.Dials(t, "meanwhile", one.Addresses(t, "alpha", "blue")[0], "host1") // Both containers are on the same host.
		three.Must(t, "rm", "-f", "gamma")
		// Let the fault last for its full duration.
		time.Sleep(time.Until(stopped.Add(faultDuration(15*time.Second, 5*time.Minute))))
		// The new etcd ends with the whole test, not with this subtest.
		again()
		settled(t, all)
		f.CheckNoLoss(t)
		one.Must(t, "rm", "-f", "meanwhile")
		three.Run(t, "gamma", "--network", "blue", "--hostname", three.Name)
		all.Reach(t, containers)
		settled(t, all)
	}))
	_ = ok && t.Run("partition", func(t *testing.T) {
		// A host without a connection to etcd cannot tell which others have one.
		partition(t, all, 20*time.Second, map[bool]string{true: "unreachable", false: "unknown"}[etcd == nil])
		settled(t, all)
	})

	removeAll(t, all)
}

// settled waits until all hosts have exact entries after a fault.
func settled(t *testing.T, all harness.Members) {
	t.Helper()
	harness.Note("%s: entries exact %v after", t.Name(), all.AwaitEntries(t, "blue"))
}

// RemoveAll removes all containers and the network from all hosts.
func removeAll(t *testing.T, all harness.Members) {
	t.Helper()
	for _, e := range all {
		e.RemoveAll(t)
	}
	for _, e := range all {
		e.CheckClean(t)
	}
}

// partition isolates the third host for longer than the others wait for it. Meanwhile, both sides start and stop
// containers, and assign one address twice. others is the state that the isolated host shows for its peers.
func partition(t *testing.T, all harness.Members, d time.Duration, others string) {
	t.Helper()
	one, two, three := all[0], all[1], all[2]
	const twice = "10.44.200.1"
	for _, e := range all {
		e.Run(t, "old-"+e.Name, "--network", "blue")
	}
	all.AwaitEntries(t, "blue")
	port := "p-" + three.Name
	one.LAN.Wire.Net(t, "ip", "link", "set", port, "down")
	end := time.Now().Add(d)
	one.AwaitPeerState(t, three.Name, "unreachable")
	three.AwaitPeerState(t, one.Name, others)
	one.Run(t, "first", "--network", "blue", "--ip", twice)
	for _, e := range all {
		e.Must(t, "rm", "-f", "old-"+e.Name)
		e.Run(t, "new-"+e.Name, "--network", "blue")
	}
	three.Run(t, "later", "--network", "blue", "--ip", twice)
	time.Sleep(time.Until(end)) // Let the fault last for its full duration.
	one.LAN.Wire.Net(t, "ip", "link", "set", port, "up")
	harness.Note("overlay, partition: entries exact %v after it ended", all.AwaitEntries(t, "blue"))
	// The container that lost the address conflict does not know that, and continues to send.
	c, err := one.In("first", "/probe", "dial", "-timeout", "500ms", "udp", two.Addresses(t, "new-"+two.Name, "blue")[0]+":53")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := harness.Output(c); err != nil {
		t.Fatal(err)
	}
	for _, from := range []*harness.Engine{one, two} {
		from.Dials(t, "new-"+from.Name, twice, "later")
	}
	all.AwaitEntries(t, "blue")
	for _, e := range []*harness.Engine{one, three} {
		what := twice + " is claimed by host"
		waittest.For(t, "both hosts say that the address was given twice", func() error {
			out, err := e.Peers(t)
			if err == nil && (!strings.Contains(out, what) || !strings.Contains(out, "that of "+three.Name)) {
				err = fmt.Errorf("%s says:\n%s", e.Name, out)
			}
			return err
		})
		await(t, func() string { return strings.Join(e.PluginLog(t), "\n") }, what)
	}
	one.Must(t, "rm", "-f", "first", "new-"+one.Name)
	two.Must(t, "rm", "-f", "new-"+two.Name)
	three.Must(t, "rm", "-f", "later", "new-"+three.Name)
	for _, e := range all {
		waittest.For(t, "the conflict is over", func() error {
			out, err := e.Peers(t)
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
	harness.OnlyNightly(t, "three engines; in make test-all, see TestGossipWithKeyEncryptsAllMessages")
	all := harness.NewMembers(t, 3)
	one, two, three := all[0], all[1], all[2]
	all.Join(t, "GRACE=20s")
	all.Network(t, "seen") // Without a password, a new cluster would refuse it.
	set(t, all, "SECRET=", "SECRET=", "SECRET=")
	for _, e := range all {
		e.AwaitPeerState(t, all[(slices.Index(all, e)+1)%3].Name, "reachable")
	}
	t.Run("clear text", func(t *testing.T) {
		// Seeing clear text also proves that the capture covers the gossip traffic.
		if missing := listenOnHosts(t, all); len(missing) > 2 {
			t.Errorf("without SECRET, a capture has only some of what hosts say: not %q", missing)
		}
	})
	t.Run("hidden", func(t *testing.T) {
		set(t, all, "SECRET="+harness.Secret, "SECRET="+harness.Secret, "SECRET=wrong")
		one.AwaitPeerState(t, "host2", "reachable")
		all.Network(t, "seen")
		if missing := listenOnHosts(t, all); len(missing) < 8 {
			t.Errorf("with SECRET, a capture shows all but %q", missing)
		}
	})
	t.Run("wrong", func(t *testing.T) {
		all.Network(t, "blue")
		for _, e := range all {
			e.Run(t, "on-"+e.Name, "--network", "blue")
			e.Run(t, "also-"+e.Name, "--network", "blue")
		}
		harness.Members{one, two}.AwaitEntries(t, "blue")
		harness.Members{three}.AwaitEntries(t, "blue") // The third host is isolated, so it has no entries for other hosts.
		three.Dials(t, "on-host3", three.Addresses(t, "also-host3", "blue")[0], "also-host3")
		const differs = "has another password than this one"
		for _, e := range all {
			waittest.Until(t, e.Name+" says that the password differs", func() bool { return countLogLines(t, e, differs) > 0 })
		}
		time.Sleep(3 * time.Second) // further attempts to join must not repeat the log message
		for _, e := range all {
			n := countLogLines(t, e, differs)
			if most := map[bool]int{true: 2, false: 1}[e == three]; n > most {
				t.Errorf("%s says %d times that the password differs, want once for each other host", e.Name, n)
			}
		}
		for _, pair := range [][2]*harness.Engine{{one, three}, {three, one}} {
			waittest.For(t, pair[0].Name+" says why it does not know "+pair[1].Name, func() error {
				out, err := pair[0].Peers(t)
				if strings.Contains(out, pair[1].Name) {
					t.Fatalf("%s knows %s: %s", pair[0].Name, pair[1].Name, out)
				}
				if err == nil && (!strings.Contains(out, "! "+pair[1].VTEP()) || !strings.Contains(out, "it has another password")) {
					err = errors.New(out)
				}
				return err
			})
		}
		set(t, harness.Members{three}, "SECRET="+harness.Secret)
		harness.Note("overlay, wrong SECRET: entries exact %v after it was right", all.AwaitEntries(t, "blue"))
	})
	t.Run("host lost", func(t *testing.T) {
		addr := two.Addresses(t, "on-host2", "blue")[0]
		other := two.Addresses(t, "also-host2", "blue")[0]
		one.Dials(t, "on-host1", addr, "on-host2")
		lost := time.Now()
		two.Lose(t, "the test is about a host that is lost for good")
		one.AwaitPeerState(t, "host2", "unreachable")
		three.AwaitPeerState(t, "host2", "unreachable")
		three.Run(t, "replaces", "--network", "blue", "--ip", addr)
		one.Dials(t, "on-host1", addr, "replaces")
		harness.Note("overlay, host lost: its address is reached elsewhere %v after it was lost", time.Since(lost).Round(100*time.Millisecond))
		for _, e := range []*harness.Engine{one, three} {
			have, err := e.Entries(t, "blue")
			// On a slow machine, the grace time may have passed.
			all := strings.Join(have, "\n")
			removed := err != nil || !strings.Contains(all, "neighbor "+other) || !strings.Contains(all, "flood "+two.VTEP())
			if removed && time.Since(lost) < 18*time.Second {
				t.Errorf("%s removed the lost host before the grace time: %v\n%s", e.Name, err, all)
			}
		}
		left := harness.Members{one, three}
		left.AwaitEntries(t, "blue")
		gone := time.Since(lost).Round(100 * time.Millisecond)
		harness.Note("overlay, host lost: nothing leads to it %v after it was lost, GRACE=20s", gone)
		if gone < 20*time.Second {
			t.Errorf("the lost host was removed after %v, want GRACE=20s", gone)
		}
		one.Dials(t, "on-host1", addr, "replaces")
		removeAll(t, left)
	})
}

// listenOnHosts captures the gossip while containers start on the network "seen", which it removes. It returns the
// names and addresses from the messages that the capture does not show.
func listenOnHosts(t *testing.T, all harness.Members) (missing []string) {
	t.Helper()
	wire := all[0].LAN.Wire
	file := filepath.Join(wire.Dir, "gossip.pcap")
	c := wire.InNet("tcpdump", "-i", "sw0", "-U", "-s", "0", "-w", file, "port", "7947")
	var stderr harness.Transcript
	c.Stderr = &stderr
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	defer harness.KillProcess(c)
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
	var marks []string
	for _, e := range all[:2] {
		e.Run(t, "seen", "--network", "seen")
		a := e.Addresses(t, "seen", "seen")
		mac := e.Must(t, "inspect", "-f", "{{.NetworkSettings.Networks.seen.MacAddress}}", "seen")
		marks = append(marks, e.Name, mac, a[0], a[1])
	}
	awaitMutualEntries(t, harness.Members{all[0], all[1]}, "seen")
	removeAll(t, all)
	waittest.Until(t, "the capture has many messages", func() bool { return size() >= 4096 })
	if err := c.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	_ = c.Wait() // Wait's error only says that the process got a signal.
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range marks {
		if !captureShows(b, m) {
			missing = append(missing, m)
		}
	}
	return missing
}

// captureShows reports whether a capture has a name or an address, as text or in binary. The four bytes of an IPv4
// address can occur once by chance, as in a packet's timestamp. Gossip would repeat them.
func captureShows(capture []byte, mark string) bool {
	needed := 1
	if len(raw(mark)) == net.IPv4len {
		needed = 2
	}
	return bytes.Contains(capture, []byte(mark)) || bytes.Count(capture, raw(mark)) >= needed
}

// awaitMutualEntries waits until each of two hosts has the forwarding entries for the other.
func awaitMutualEntries(t *testing.T, all harness.Members, network string) {
	t.Helper()
	waittest.For(t, "entries of both", func() error {
		for _, e := range all {
			have, err := e.Entries(t, network)
			if err != nil || len(have) == 0 {
				return fmt.Errorf("%s has %q: %w", e.Name, have, err)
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
