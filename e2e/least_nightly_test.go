//go:build e2e

package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// leaseOnVLANRebooted has two instances on one VLAN, each with a lease there, and cuts the power.
func leaseOnVLANRebooted(t *testing.T, all members) {
	t.Helper()
	needKind(t, "vlan")
	e := all[0]
	two := e.instance(t, "weft-two", "INSTANCE=two")
	newWorld(t, e, ours).joinVLAN()
	s := e.lan.dhcp(t, "lan0.10", vlanClient, "203.0.113.160", "203.0.113.190")
	places := map[string]place{}
	nets := map[string]string{"alpha": "lan", "beta": "lan2"}
	for _, x := range []struct{ plugin, box string }{{ours, "alpha"}, {"weft-two:latest", "beta"}} {
		e.must(t, "network", "create", "-d", x.plugin, "--ipam-driver", x.plugin, "--ipam-opt", "dhcp=lan0.10",
			"-o", "mode=macvlan", "-o", "parent=lan0.10", "--subnet", vlanNet, "--gateway", vlanClient, nets[x.box])
		places[x.box] = e.leased(t, s, x.box, nets[x.box], "--restart", "always")
	}
	e.cutPower(t)
	two.daemon = e.daemon
	e.waitPlugin(t)
	two.waitPlugin(t)
	for box, before := range places {
		waittest.For(t, box+" runs again", func() error {
			if out := e.must(t, "inspect", "-f", "{{.State.Running}}", box); out != "true" {
				return fmt.Errorf("running: %s", out)
			}
			return nil
		})
		if again := e.placeOf(t, box, nets[box]); again != before {
			t.Errorf("after the reboot %s is at %+v, before %+v", box, again, before)
		}
		e.sees(t, e.lan.client, before.IPAddress+":80", box)
	}
	s.has(t, places["alpha"].IPAddress, places["beta"].IPAddress)
	e.checkAgrees(t)
	// When one instance stops using the VLAN interface, it must keep working for the other.
	e.must(t, "rm", "-f", "alpha")
	e.must(t, "network", "rm", "lan")
	s.has(t, places["beta"].IPAddress)
	e.sees(t, e.lan.client, places["beta"].IPAddress+":80", "beta")
	e.must(t, "rm", "-f", "beta")
	e.must(t, "network", "rm", "lan2")
	s.has(t)
	two.checkClean(t)
	e.must(t, "plugin", "rm", "-f", "weft-two")
}

// killedOnIPvlan kills the plugin while it starts ipvlan containers. A second instance, with a network of its own, must
// not be affected.
func killedOnIPvlan(t *testing.T, all members) {
	t.Helper()
	needKind(t, "ipvlan")
	e := all[0]
	second := e.neighbor(t)
	e.oursNetwork(t, "lan", lan4Args("-o", "mode=ipvlan", "-o", "host_access=true")...)
	for _, name := range e.killedStarts(t, "k", "--network", "lan", "-p", "80") {
		a := e.address(t, name, "lan")
		e.sees(t, e.lan.client, a+":80", name)
		e.sees(t, e.machine, a+":80", name)
	}
	second.untouched(t, host4)
	second.leaves(t)
	e.checkAgrees(t)
	e.removeAll(t)
	e.checkCleanAfterKill(t)
}

// killedStarts starts containers and kills the plugin during each start, as soon as the container's link exists, until
// two starts were interrupted. It starts those containers again, and returns the names of all containers.
func (e *engine) killedStarts(t *testing.T, prefix string, args ...string) (names []string) {
	t.Helper()
	const enough, most = 2, 12
	cut := 0
	for n := 0; n < most && cut < enough; n++ {
		name := fmt.Sprintf("%s%d", prefix, n)
		e.allow("restored: ", 0, 2, "a kill cuts a start off between record and kernel")
		made := e.awaitLink(t)
		kill := e.slowPlugin(t)
		done := make(chan error, 1)
		go func() { done <- e.tryRun(name, args...) }()
		select {
		case <-made:
		case <-time.After(waittest.Timeout):
			t.Fatalf("%s: no link was made", name)
		}
		kill()
		err := <-done
		e.waitPlugin(t)
		if err != nil {
			cut++
			if !cutOff(err) {
				t.Errorf("%s failed for another reason than the kill: %s", name, lastLine(err))
			}
			e.must(t, "start", name)
		}
		names = append(names, name)
	}
	note("%s: %d of %d kills cut a start off", t.Name(), cut, len(names))
	if cut < enough {
		t.Errorf("%d of %d kills cut a start off, want %d", cut, len(names), enough)
	}
	return names
}

// slowPlugin lets the plugin run for only a few milliseconds at a time until kill is called, so that
// the kill comes before the end of the call. It gives up after half a minute.
func (e *engine) slowPlugin(tb testing.TB) (kill func()) {
	tb.Helper()
	pid := e.pluginPID(tb)
	slow := e.inside("sh", "-c", "i=0; while [ $i -lt 1000 ] && kill -STOP "+pid+"; do i=$((i+1)); sleep 0.03; kill -CONT "+pid+"; sleep 0.002; done")
	// The shell is started now and waits for the end of its input, so that the kill needs no new process.
	killer := e.inside("sh", "-c", "read x; kill -KILL "+pid)
	in, err := killer.StdinPipe()
	if err != nil {
		tb.Fatal(err)
	}
	for _, c := range []*exec.Cmd{slow, killer} {
		if err := c.Start(); err != nil {
			tb.Fatal(err)
		}
		tb.Cleanup(func() { end(c) })
	}
	return func() {
		tb.Helper()
		if err := errors.Join(in.Close(), killer.Wait()); err != nil {
			tb.Errorf("kill the plugin: %v", err)
		}
		e.seen.mu.Lock()
		defer e.seen.mu.Unlock()
		e.seen.killed = time.Now()
	}
}

// awaitLink returns a channel that closes when the host has a new weft link.
func (e *engine) awaitLink(tb testing.TB) <-chan struct{} {
	tb.Helper()
	c := e.inNet("ip", "-o", "monitor", "link")
	out, err := c.StdoutPipe()
	if err != nil {
		tb.Fatal(err)
	}
	if err := c.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { end(c) })
	made := make(chan struct{})
	go func() {
		for s := bufio.NewScanner(out); s.Scan(); {
			if strings.Contains(s.Text(), ": wf") && !strings.HasPrefix(s.Text(), "Deleted") {
				close(made)
				return
			}
		}
	}()
	return made
}
