//go:build e2e

package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// oursNetwork creates a weft network.
func (e *engine) oursNetwork(tb testing.TB, name string, args ...string) {
	tb.Helper()
	all := slices.Concat([]string{"network", "create", "-d", ours, "--ipam-driver", ours}, args, []string{name})
	e.must(tb, all...)
}

// sees dials from the machine m, and fails unless the reply names the wanted container or client address.
func (e *engine) sees(tb testing.TB, m *machine, to, want string) {
	tb.Helper()
	out, err := output(m.inNet(suite.probe, "dial", "-timeout", "1500ms", "-wait", patience(), "tcp", to))
	if err != nil {
		tb.Fatal(err)
	}
	if !strings.Contains(out, fmt.Sprintf("%q", want)) {
		tb.Errorf("%s from %s: %s, want %s", to, m.name, strings.TrimSpace(out), want)
	}
}

// killPlugin kills the plugin's process, like a crash.
func (e *engine) killPlugin(tb testing.TB) {
	tb.Helper()
	waittest.For(tb, "kill the plugin", func() error {
		pid := e.pluginPID(tb)
		if pid == "" {
			return errors.New("it has no process")
		}
		_, err := output(e.signal("KILL", pid))
		e.seen.mu.Lock()
		defer e.seen.mu.Unlock()
		e.seen.killed = time.Now()
		return err
	})
}

// waitPlugin waits until the plugin serves calls and the engine has registered it.
func (e *engine) waitPlugin(tb testing.TB) {
	tb.Helper()
	waittest.For(tb, "plugin serves", func() error { return e.serves(tb) })
}

// serves returns an error unless the plugin serves calls and the engine has registered its process, which is the
// engine's last step. If the plugin were killed before that, the engine would disable it as one that crashes in a loop.
func (e *engine) serves(tb testing.TB) error {
	tb.Helper()
	s, err := e.status()
	if err != nil {
		return err
	}
	if s.Phase != "serving" {
		return fmt.Errorf("phase %q: %s", s.Phase, s.Error)
	}
	id := e.pluginID(tb)
	began, err := os.Stat(e.file(processes, id, "state.json"))
	if err != nil {
		return err
	}
	registered, err := os.Stat(filepath.Join(e.data(), "plugins", id, "config.json"))
	if err == nil && registered.ModTime().Before(began.ModTime()) {
		err = errors.New("the engine has not registered it")
	}
	return err
}

// removeAll removes every container and every weft network.
func (e *engine) removeAll(tb testing.TB) {
	tb.Helper()
	var containers, networks []struct{ ID, Driver string }
	if err := errors.Join(e.get("/containers/json?all=1", &containers), e.get("/networks", &networks)); err != nil {
		tb.Fatal(err)
	}
	if len(containers) > 0 {
		args := []string{"rm", "-f"}
		for _, c := range containers {
			args = append(args, c.ID)
		}
		e.must(tb, args...)
	}
	var ids []string
	for _, n := range networks {
		if n.Driver == ours {
			ids = append(ids, n.ID)
		}
	}
	if err := e.removeNetworks(tb, ids); err != nil {
		tb.Fatal(err)
	}
}

// removeNetworks removes unused networks. Engine 20.10 miscounts endpoints that are removed at the same moment, with
// its own driver too. A restart corrects the count, and is allowed once per test. The engine's containers and the
// plugin's endpoints prove that the count is wrong.
func (e *engine) removeNetworks(tb testing.TB, names []string) error {
	tb.Helper()
	if len(names) == 0 {
		return nil
	}
	e.checkIdle(tb)
	e.checkAddresses(tb)
	_, err := e.docker(append([]string{"network", "rm"}, names...)...)
	if err == nil || suite.version.major >= 28 || !strings.Contains(err.Error(), "has active endpoints") {
		return err
	}
	e.seen.mu.Lock()
	e.seen.recount++
	n := e.seen.recount
	e.seen.mu.Unlock()
	note("allowed, %d of 1 on this engine: %s: engine 20.10 lost count of a network's endpoints", n, tb.Name())
	if n > 1 {
		return fmt.Errorf("for the second time: %w", err)
	}
	var left []string
	for _, n := range names {
		id, err := e.docker("network", "inspect", "-f", "{{.Id}}", n)
		if err != nil {
			continue // The network is already removed.
		}
		left = append(left, n)
		if out := e.must(tb, "ps", "-aq", "--filter", "network="+id); out != "" {
			return fmt.Errorf("network %s has containers: %s", n, out)
		}
		for _, p := range e.plugins(tb) {
			s, err := p.status()
			if err != nil {
				return err
			}
			for _, x := range s.Endpoints {
				if x.Network == id {
					return fmt.Errorf("the plugin has endpoint %s of network %s, whose container is gone", x.ID, n)
				}
			}
		}
	}
	e.stop(tb)
	e.start(tb)
	_, err = e.docker(append([]string{"network", "rm"}, left...)...)
	return err
}

// TestPluginKilledUnderLoadLeaksNothing kills the plugin's process repeatedly while containers start and stop, 200 times
// in all.
func TestPluginKilledUnderLoadLeaksNothing(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	e.oursNetwork(t, "net1", "--subnet", net1)
	running, _ := e.killUnderLoad(t, 200, "--network", "net1", "-p", "80")
	for _, name := range running {
		addr := e.address(t, name, "net1")
		e.sees(t, e.machine, addr+":80", name)
		port, err := e.oursPort(t, addr, 80)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		e.sees(t, e.lan.client, fmt.Sprintf("%s:%d", host4, port), client4)
	}
	e.removeAll(t)
	start := time.Now()
	e.checkCleanAfterKill(t)
	note("plugin killed: clean %v after the last container", time.Since(start).Round(time.Second))
}

// killUnderLoad starts and stops containers at least total times, and until the plugin was killed three times and a
// start was interrupted. Each kill hits a paused plugin that holds the workers' requests, so it can interrupt them at
// any point, but at most one start per worker. killUnderLoad returns the running containers, and how many starts and
// removals the kills may have interrupted.
func (e *engine) killUnderLoad(t *testing.T, total int, args ...string) (running []string, cut int) {
	t.Helper()
	const workers, leastKills, mostKills = 4, 3, 30
	var left, failed, strange, kills, removing, removals atomic.Int64
	left.Store(int64(total))
	stop := make(chan struct{})
	var killer, wg sync.WaitGroup
	var mu sync.Mutex
	calls := map[string]int{} // the number of interrupted calls, by method
	killer.Go(func() {
		for {
			if err := waittest.Poll(func() error { return e.serves(t) }); err != nil {
				t.Errorf("the plugin does not serve after %d kills: %v", kills.Load(), err)
				return
			}
			select {
			case <-stop:
				return
			case <-time.After(3*time.Second + time.Duration(rand.IntN(1000))*time.Millisecond):
			}
			const why = "a kill cuts off up to four calls between record and kernel"
			e.allow("restored: ", 0, 2*workers, why)
			e.allowForgotten(workers, why)
			pid := e.pluginPID(t)
			if pid == "" {
				t.Errorf("%d kills, and the plugin has no process 3 s after the last: the engine gave it up", kills.Load())
				return
			}
			_, _ = output(e.signal("STOP", pid))
			time.Sleep(time.Second) // Let requests queue up at the paused plugin. If none arrives, the loop kills the plugin again.
			e.killPlugin(t)
			removals.Add(removing.Load())
			kills.Add(1)
		}
	})
	for w := range workers {
		wg.Go(func() {
			var up []string
			more := func() bool {
				n := kills.Load()
				return !t.Failed() && (n < leastKills || n < mostKills && failed.Load() == 0)
			}
			for n := 0; left.Add(-1) >= 0 || more(); n++ {
				if len(up) < 2 || len(up) < 6 && rand.IntN(2) == 0 {
					name := fmt.Sprintf("w%d-%d", w, n)
					if err := e.tryRun(name, args...); err != nil {
						if !cutOff(err) {
							strange.Add(1)
							t.Logf("a start failed for another reason: %v", err)
						}
						if n := failed.Add(1); n <= 10 {
							t.Logf("start: %s", lastLine(err))
						}
						mu.Lock()
						calls[pluginCall(err)]++
						mu.Unlock()
						continue
					}
					up = append(up, name)
					continue
				}
				i := rand.IntN(len(up))
				removing.Add(1)
				if _, err := e.docker("rm", "-f", up[i]); err != nil {
					t.Errorf("stop: %v", err)
				}
				removing.Add(-1)
				up = slices.Delete(up, i, i+1)
			}
		})
	}
	wg.Wait()
	close(stop)
	killer.Wait()
	e.waitPlugin(t)
	running = strings.Fields(e.must(t, "ps", "--format", "{{.Names}}"))
	note("%s: plugin killed %d times during %d container starts and stops: %d starts failed (%v), %d containers run",
		t.Name(), kills.Load(), int64(total)-left.Load(), failed.Load(), calls, len(running))
	if n := strange.Load(); n > 0 {
		t.Errorf("%d starts failed for other reasons than a request that was cut off", n)
	}
	if failed.Load() == 0 || len(running) == 0 {
		t.Errorf("%d kills cut off %d starts, %d containers run: nothing was tested", kills.Load(), failed.Load(), len(running))
	}
	if n := failed.Load(); n > kills.Load()*workers {
		t.Errorf("%d starts failed by %d kills, of which each can cut off %d", n, kills.Load(), workers)
	}
	return running, int(failed.Load() + removals.Load())
}

// pluginCall returns the call that an engine's error names.
func pluginCall(err error) string {
	return cmp.Or(regexp.MustCompile(`(Ipam|Network)Driver\.[A-Za-z]+`).FindString(err.Error()), "no call named")
}

// cutOff reports whether a start failed because the plugin died during its request: the engine
// repeats the request without its body.
func cutOff(err error) bool {
	const forgotten = "remote network driver: endpoint " // Docker 29 forgets the endpoints of a plugin that restarts
	for _, s := range []string{"body is empty", "connection reset", "connection refused", "weft.sock: connect: no such file", "EOF", "broken pipe", forgotten} {
		if strings.Contains(err.Error(), s) {
			return true
		}
	}
	return false
}

// threeContainers starts the containers of the restart tests: one that restarts by itself, one that
// the test restarts, and a port for each.
func threeContainers(t *testing.T, e *engine) {
	t.Helper()
	e.oursNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	e.run(t, "always", "--network", "net1", "--restart", "always", "-p", "8080:80", "-p", "8053:53/udp")
	e.run(t, "again", "--network", "net1", "-p", "8081:80")
	e.run(t, "fixed", "--network", "net1", "--restart", "always", "--ip", "10.201.0.77", "-p", "8082:80/tcp")
}

// checkThree checks that the containers of threeContainers are reachable, by their ports and by name.
func checkThree(t *testing.T, e *engine) {
	t.Helper()
	e.sees(t, e.lan.client, host4+":8080", client4)
	e.sees(t, e.lan.client, "["+host6+"]:8080", client6)
	e.sees(t, e.lan.client, host4+":8082", client4)
	e.sees(t, e.machine, "10.201.0.77:80", "fixed")
	c, err := e.in("always", "/probe", "dial", "-wait", patience(), "tcp", "fixed:80")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := output(c); err != nil || !strings.Contains(out, `"fixed"`) {
		t.Errorf("always to fixed by name: %s %v", out, err)
	}
	if out := e.must(t, "ps", "-q", "--filter", "name=again"); out == "" {
		e.must(t, "start", "again")
	}
	e.sees(t, e.lan.client, host4+":8081", client4)
	e.checkAgrees(t)
}

// TestContainersReturnAfterEngineRestartOrReboot stops the engine in every way that can happen on a host. The
// containers must come back each time.
func TestContainersReturnAfterEngineRestartOrReboot(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	threeContainers(t, e)
	checkThree(t, e)
	kill := func(t *testing.T) {
		t.Helper()
		e.kill(t)
		if e.config["live-restore"] == true {
			e.sees(t, e.lan.client, host4+":8080", client4)
		}
		e.start(t)
		e.waitPlugin(t)
		checkThree(t, e)
	}
	// The plugin names its database of endpoints after the boot ID.
	runDatabase := func(t *testing.T) string {
		t.Helper()
		e.waitPlugin(t)
		files, err := filepath.Glob(filepath.Join(e.state(t), "run-*.db"))
		if err != nil || len(files) != 1 {
			t.Fatalf("the database of this boot: %v, %v", files, err)
		}
		return files[0]
	}
	withNewBootID := func(boot func(testing.TB)) func(*testing.T) {
		return func(t *testing.T) {
			t.Helper()
			before := runDatabase(t)
			e.config["live-restore"] = false
			boot(t)
			if runDatabase(t) == before {
				t.Errorf("the plugin has not noticed the boot: it still uses %s", before)
			}
		}
	}
	cutPower := func(tb testing.TB) {
		tb.Helper()
		e.cutPower(tb)
	}
	for _, x := range []struct {
		name string
		run  func(t *testing.T)
	}{
		{"engine killed", func(t *testing.T) {
			t.Helper()
			kill(t)
			e.must(t, "restart", "always")
		}},
		// The engine stops every container in order, then the plugin.
		{"engine stopped", func(t *testing.T) {
			t.Helper()
			e.stop(t)
			for _, l := range e.links(t) {
				if strings.HasPrefix(l.Name, "wfv") {
					t.Errorf("the engine stopped every container, but link %s is there", l.Name)
				}
			}
			e.config["live-restore"] = true
			e.start(t)
		}},
		{"engine killed with live-restore", func(t *testing.T) {
			t.Helper()
			s := startStream(t, e.lan.client, host4+":8080")
			flow := startFlow(t, e.lan.client, host4+":8053")
			kill(t)
			flow.checkNoLoss(t)
			s.finish(t, "engine killed with live-restore")
			e.must(t, "restart", "always")
		}},
		// After a reboot, links, processes and nftables tables are gone, and only files remain.
		{"power cut", withNewBootID(cutPower)},
		{"clean reboot", withNewBootID(e.reboot)},
	} {
		if !t.Run(x.name, func(t *testing.T) {
			x.run(t)
			e.waitPlugin(t)
			checkThree(t, e)
		}) {
			return // The remaining cases would fail for the same reason.
		}
	}
	e.removeAll(t)
	e.checkClean(t)
}

// streamer is a probe that keeps sending to a server.
type streamer struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *transcript
}

// startStream opens a TCP connection, which must not break, and waits for its first reply. TCP retransmits, so only the
// UDP datagrams of startFlow show an outage.
func startStream(tb testing.TB, m *machine, to string) *streamer {
	tb.Helper()
	s := startUntilClosed(tb, m.inNet(suite.probe, "stream", to))
	s.awaitAnswer(tb)
	return s
}

// startFlow starts to send numbered UDP datagrams, and waits until one has returned.
func startFlow(tb testing.TB, m *machine, to string) *streamer {
	tb.Helper()
	s := startUntilClosed(tb, m.inNet(suite.probe, "flow", to))
	s.awaitAnswer(tb)
	return s
}

// firstAnswer is the line that the probe prints when its first reply arrives.
const firstAnswer = "answered\n"

// awaitAnswer waits until the probe has received its first reply.
func (s *streamer) awaitAnswer(tb testing.TB) {
	tb.Helper()
	waittest.For(tb, "the first answer", func() error {
		if out := s.out.String(); !strings.Contains(out, firstAnswer) {
			return fmt.Errorf("%s printed %q", s.cmd, out)
		}
		return nil
	})
}

// result returns what the probe printed when it ended.
func (s *streamer) result() string { return strings.TrimPrefix(s.out.String(), firstAnswer) }

// startUntilClosed starts a command of the probe that runs until its input closes.
func startUntilClosed(tb testing.TB, c *exec.Cmd) *streamer {
	tb.Helper()
	s := &streamer{cmd: c, out: &transcript{}}
	var err error
	if s.in, err = s.cmd.StdinPipe(); err != nil {
		tb.Fatal(err)
	}
	s.cmd.Stdout, s.cmd.Stderr = s.out, s.out
	if err := s.cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		// The command may be in another process namespace than nsenter. nsenter then waits for the command, and keeps
		// the output open until the command ends.
		_ = s.in.Close()
		end(s.cmd)
	})
	return s
}

// finish fails if the connection broke.
func (s *streamer) finish(tb testing.TB, what string) {
	tb.Helper()
	_ = s.in.Close()
	if err := s.cmd.Wait(); err != nil {
		tb.Errorf("%s: connection broke: %v %s", what, err, s.out)
		return
	}
	var answers, longest int
	if _, err := fmt.Sscan(s.result(), &answers, &longest); err != nil || answers == 0 {
		tb.Errorf("%s: connection said %q", what, s.out)
	}
	note("%s: %d answers on one connection meanwhile, the slowest after %d ms", what, answers, longest)
}

func TestTrafficContinuesWhilePluginIsDisabled(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	threeContainers(t, e)
	leases := e.startTwoLeased(t)
	s := startStream(t, e.lan.client, host4+":8080")
	flow := startFlow(t, e.lan.client, host4+":8053")
	e.must(t, "plugin", "disable", "-f", pluginName)
	e.loseInterface(t, "go")
	time.Sleep(2 * time.Second) // traffic must continue during this pause
	// New connections work too while the plugin is stopped.
	e.sees(t, e.lan.client, host4+":8082", client4)
	e.must(t, "plugin", "enable", pluginName)
	e.waitPlugin(t)
	e.checkOnlyOneLost(t, leases)
	checkThree(t, e)
	e.killPlugin(t)
	e.waitPlugin(t)
	checkThree(t, e)
	flow.checkNoLoss(t)
	s.finish(t, "plugin disabled, enabled and killed")
	e.run(t, "after", "--network", "net1", "-p", "8083:80")
	e.sees(t, e.lan.client, host4+":8083", client4)
	e.must(t, "rm", "-f", "after")
	e.loseState(t)
	e.forgetNetwork(t)
	e.checkClean(t)
	e.uninstall(t)
}

// loseState removes the plugin by force while containers run, and installs it again without its records. The user
// then recreates the network.
func (e *engine) loseState(t *testing.T) {
	t.Helper()
	e.must(t, "plugin", "rm", "-f", pluginName)
	e.net(t, "nft", "delete", "table", "inet", "weft.records")
	e.installPlugin(t)
	e.waitPlugin(t)
	for _, to := range []string{host4 + ":8080", host4 + ":8081", host4 + ":8082"} {
		e.sees(t, e.lan.client, to, client4)
	}
	e.sees(t, e.lan.client, "["+host6+"]:8080", client6)
	if s, err := e.status(); err != nil || len(s.Unclaimed) == 0 || s.Drift.Error != "" {
		t.Errorf("status: %v, unclaimed %q, %s", err, s.Unclaimed, s.Drift.Error)
	}
	if out, err := e.docker("restart", "again"); err == nil || !strings.Contains(err.Error(), "weft network restore") {
		t.Errorf("restart of a container on a network that the plugin does not know: %s %v", out, err)
	}
	e.sees(t, e.lan.client, host4+":8080", client4)
	e.must(t, "rm", "-f", "always", "again", "fixed")
	e.must(t, "network", "rm", "net1")
	e.checkClean(t)
	threeContainers(t, e)
	checkThree(t, e)
	e.removeAll(t)
}

// forgetNetwork makes the engine remove a network while the plugin is stopped.
func (e *engine) forgetNetwork(t *testing.T) {
	t.Helper()
	e.oursNetwork(t, "net1", "--subnet", net1)
	e.must(t, "plugin", "disable", "-f", pluginName)
	e.must(t, "network", "rm", "net1")
	e.must(t, "plugin", "enable", pluginName)
	e.waitPlugin(t)
	_, err := e.docker("network", "create", "-d", ours, "--ipam-driver", ours, "--subnet", net1, "net1")
	m := regexp.MustCompile("weft network forget ([0-9a-f]+)").FindStringSubmatch(fmt.Sprint(err))
	if m == nil {
		t.Fatalf("the error names no command: %v", err)
	}
	if out, err := e.weft(t, "network", "forget", m[1]); err != nil {
		t.Fatalf("forget: %s %v", out, err)
	}
	e.oursNetwork(t, "net1", "--subnet", net1)
	e.removeAll(t)
}

// uninstall removes the plugin by force while it has a network, and then checks that `weft uninstall` leaves nothing
// behind.
func (e *engine) uninstall(t *testing.T) {
	t.Helper()
	e.oursNetwork(t, "net1", "--subnet", net1)
	e.must(t, "plugin", "rm", "-f", pluginName)
	if out, err := output(e.inside(suite.weft, "uninstall")); err != nil {
		t.Fatalf("uninstall: %s %v", out, err)
	}
	if out, err := output(e.inside(suite.weft, "uninstall")); err != nil || out != "nothing to remove for instance local\n" {
		t.Errorf("uninstalled again: %q %v", out, err)
	}
	left := e.net(t, "nft", "list", "tables") + e.net(t, "iptables", "-S", "FORWARD") + e.net(t, "ip", "-o", "link")
	if strings.Contains(left, "weft") || strings.Contains(left, " wf") {
		t.Errorf("left behind:\n%s", left)
	}
}

// TestFullDiskRefusesNetworksButKeepsTraffic fills the plugin's disk and frees it again.
func TestFullDiskRefusesNetworksButKeepsTraffic(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.createPlugin(t)
	state := e.state(t)
	if out, err := e.inside("sh", "-c", "mkdir -p "+state+" && mount -t tmpfs -o size=2m tmpfs "+state).CombinedOutput(); err != nil {
		t.Fatalf("small disk: %v %s", err, out)
	}
	e.must(t, "plugin", "enable", pluginName)
	e.oursNetwork(t, "net1", "--subnet", net1)
	e.run(t, "before", "--network", "net1", "-p", "8080:80")
	fill := filepath.Join(state, "fill")
	if out, err := e.inside("sh", "-c", "dd if=/dev/zero bs=4k of="+fill+" 2>/dev/null; true").CombinedOutput(); err != nil {
		t.Fatalf("fill: %v %s", err, out)
	}
	// Creating networks succeeds for a while on a full disk, because the database reuses its free pages.
	var refusedBy error
	made := 0
	for ; made < 150 && refusedBy == nil; made++ {
		_, refusedBy = e.docker("network", "create", "-d", ours, "--ipam-driver", ours, fmt.Sprintf("full%d", made))
	}
	if refusedBy == nil {
		t.Errorf("%d networks were made on a full disk", made)
	} else if !strings.Contains(refusedBy.Error(), "no space left") {
		t.Errorf("the error does not say what is wrong: %v", refusedBy)
	}
	note("disk full: refused after %d networks: %v", made-1, lastLine(refusedBy))
	e.sees(t, e.lan.client, host4+":8080", client4)
	e.must(t, "rm", "-f", "before") // removals must work with a full disk
	if out, err := e.inside("rm", fill).CombinedOutput(); err != nil {
		t.Fatalf("free: %v %s", err, out)
	}
	e.oursNetwork(t, "net2", "--subnet", net2)
	e.run(t, "later", "--network", "net2", "-p", "8080:80")
	e.sees(t, e.lan.client, host4+":8080", client4)
	e.removeAll(t)
	e.checkClean(t)
}

func lastLine(err error) string {
	if err == nil {
		return ""
	}
	s := err.Error()
	return s[strings.LastIndex(s, "exit status"):]
}

// TestDamagedDatabaseIsRejectedAndLeftUnchanged damages each database. The plugin rejects it with a message and does not
// change it. With the old file, everything works again.
func TestDamagedDatabaseIsRejectedAndLeftUnchanged(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	threeContainers(t, e)
	e.must(t, "plugin", "disable", "-f", pluginName)
	file := filepath.Join(e.state(t), "weft.db")
	good, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	damages := map[string]func([]byte) []byte{
		"first pages overwritten": func(b []byte) []byte { return append(slices.Repeat([]byte("garbage!"), 1024), b[8192:]...) },
		"cut short":               func(b []byte) []byte { return b[:8192+100] },
		"middle overwritten": func(b []byte) []byte {
			copy(b[8192:], slices.Repeat([]byte{0xa5}, len(b)-8192))
			return b
		},
	}
	for name, damage := range damages {
		bad := damage(slices.Clone(good))
		if err := os.WriteFile(file, bad, 0o600); err != nil {
			t.Fatal(err)
		}
		e.must(t, "plugin", "enable", pluginName) // The plugin starts, but returns errors.
		_, err := e.docker("network", "create", "-d", ours, "--ipam-driver", ours, "refused")
		switch {
		case err == nil:
			t.Errorf("%s: a network was made", name)
		case !strings.Contains(err.Error(), "weft.db") || !strings.Contains(err.Error(), "damaged"):
			t.Errorf("%s: the error does not name what is wrong: %v", name, err)
		}
		note("database, %s: %s", name, lastLine(err))
		// The data plane must continue without its records.
		e.sees(t, e.lan.client, host4+":8080", client4)
		e.must(t, "plugin", "disable", "-f", pluginName)
		after, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(bad, after) {
			t.Errorf("%s: the damaged file was changed", name)
		}
	}
	if err := os.WriteFile(file, good, 0o600); err != nil {
		t.Fatal(err)
	}
	e.must(t, "plugin", "enable", pluginName)
	e.waitPlugin(t)
	checkThree(t, e)
	e.removeAll(t)
	e.checkClean(t)
}

// strandedEndpoint has the plugin create an endpoint and die, so the engine does not know the endpoint. The engine
// assigns the address to the next container, which must start.
func strandedEndpoint(t *testing.T, e *engine) {
	t.Helper()
	e.oursNetwork(t, "net1", "--subnet", net1)
	// Use a short path to the plugin's socket, because the real path exceeds the length limit of connect(2).
	short := filepath.Join(suite.dir, "p-"+filepath.Base(e.dir))
	if err := os.Symlink("/proc/"+e.pid()+"/root/run/docker/plugins/"+e.pluginID(t), short); err != nil {
		t.Fatal(err)
	}
	body := fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":"10.201.0.50/24"},"Options":{}}`,
		e.must(t, "network", "inspect", "-f", "{{.Id}}", "net1"), strings.Repeat("5d", 32))
	if err := post(filepath.Join(short, "weft.sock"), "/NetworkDriver.CreateEndpoint", body); err != nil {
		t.Fatal(err)
	}
	e.killPlugin(t)
	e.waitPlugin(t)
	start := time.Now()
	if err := e.tryRun("alpha", "--network", "net1", "--ip", "10.201.0.50"); err != nil {
		t.Errorf("its address is held by an endpoint that the engine never knew: %s", lastLine(err))
	} else {
		e.sees(t, e.machine, "10.201.0.50:80", "alpha")
	}
	note("stranded endpoint: its address was given again after %v", time.Since(start).Round(10*time.Millisecond))
	e.removeAll(t)
	e.checkClean(t)
}
