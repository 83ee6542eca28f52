package driver

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/internal/datapath"
)

// newRunningRig returns a rig with two networks. The first has a running container that publishes a
// port.
func newRunningRig(t *testing.T) *rig {
	t.Helper()
	r := newRig(t)
	r.must("CreateNetwork", createDual(""))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
	r.must("Join", joinBody(net1, ep1))
	r.kernel.moveIn(veth1)
	r.must("ProgramExternalConnectivity", program(net1, ep1, binding(6, 80, "", 8080, 8080)))
	r.idle()
	return r
}

// TestReconcileRestoresEachDamagedObject damages one kernel object after another, and checks that a reconciliation
// restores and logs each.
func TestReconcileRestoresEachDamagedObject(t *testing.T) {
	key := datapath.Element{Set: datapath.SetPublished, Net: netip.MustParsePrefix("0.0.0.0/0"), Proto: datapath.TCP, Port: 8080}
	sock := datapath.Socket{Proto: datapath.TCP, Host: netip.MustParseAddrPort("0.0.0.0:8080")}
	for name, c := range map[string]struct {
		damage func(*fakeKernel)
		lines  int
		words  []string
	}{
		"nothing":        {func(*fakeKernel) {}, 0, nil},
		"table flushed":  {func(k *fakeKernel) { clear(k.elements) }, 19, []string{"published { 0.0.0.0/0 . tcp . 8080", "bridges { wfb2a2b3c4d5e6f"}},
		"hook removed":   {func(k *fakeKernel) { k.hook = false }, 1, []string{"hook"}},
		"forwarding off": {func(k *fakeKernel) { k.forward4 = false }, 1, []string{"forwarding"}},
		"bridge without address": {func(k *fakeKernel) {
			b := k.bridges["wfb2a2b3c4d5e6f"]
			b.Addrs = nil
			k.bridges[b.Name] = b
		}, 1, []string{"wfb2a2b3c4d5e6f"}},
		"bridge down": {func(k *fakeKernel) {
			b := k.bridges["wfb2a2b3c4d5e6f"]
			b.Down = true
			k.bridges[b.Name] = b
		}, 1, []string{"wfb2a2b3c4d5e6f"}},
		"bridge gone": {func(k *fakeKernel) { delete(k.bridges, "wfb2a2b3c4d5e6f") }, 1, []string{"link add wfb2a2b3c4d5e6f"}},
		"port out of its bridge": {func(k *fakeKernel) {
			v := k.veths[veth1]
			v.Master = ""
			k.veths[veth1] = v
		}, 1, []string{veth1}},
		"bridge gone under its port": {func(k *fakeKernel) {
			delete(k.bridges, "wfb1a2b3c4d5e6f")
			v := k.veths[veth1]
			v.Master = ""
			k.veths[veth1] = v
		}, 2, []string{"link add wfb1a2b3c4d5e6f", veth1}},
		"port leads elsewhere": {func(k *fakeKernel) {
			e := k.elements[key]
			e.To = netip.MustParseAddr("10.1.0.66")
			k.elements[key] = e
		}, 2, []string{"10.1.0.66", "10.1.0.2"}},
		"socket leads elsewhere": {func(k *fakeKernel) {
			x := k.sockets[sock]
			x.To = netip.MustParseAddrPort("10.1.0.66:80")
			k.sockets[sock] = x
		}, 2, []string{"10.1.0.66", "10.1.0.2"}},
		"strays": {func(k *fakeKernel) {
			stray := datapath.Element{Set: datapath.SetBridges, Link: "wfb0"}
			k.elements[stray] = stray
		}, 1, []string{"wfb0", "not wanted"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRunningRig(t)
			want := r.kernel.text()
			r.log.Reset()
			r.kernel.mu.Lock()
			c.damage(r.kernel)
			r.kernel.mu.Unlock()
			lines := r.reconcile()
			if len(lines) != c.lines {
				t.Errorf("%d lines, want %d:\n%s", len(lines), c.lines, strings.Join(lines, "\n"))
			}
			for _, w := range c.words {
				if !strings.Contains(strings.Join(lines, "\n"), w) {
					t.Errorf("no line says %q:\n%s", w, strings.Join(lines, "\n"))
				}
			}
			if got := r.kernel.text(); got != want {
				t.Errorf("not as before: %s", cmp.Diff(want, got))
			}
			if r.kernel.made[veth1] != 1 {
				t.Errorf("the link was made %d times", r.kernel.made[veth1])
			}
			if got := r.warned("repaired: "); got != c.lines {
				t.Errorf("%d warnings, want %d", got, c.lines)
			}
			r.idle()
			if got := r.warned("repaired: "); got != c.lines {
				t.Errorf("%d warnings after another pass, want %d", got, c.lines)
			}
		})
	}
}

// The container's end of a veth pair vanishes with the host's end. So repair does not recreate a deleted link, and
// removes the objects that lead to it.
func TestReconcileRemovesObjectsOfDeletedLink(t *testing.T) {
	r := newRunningRig(t)
	r.kernel.cut(veth1)
	if lines := r.reconcile(); !strings.Contains(strings.Join(lines, "\n"), "link "+veth1+" is gone") {
		t.Errorf("lines %q", lines)
	}
	if got := r.kernel.text(); strings.Contains(got, veth1) || strings.Contains(got, "8080") {
		t.Errorf("left:\n%s", got)
	}
	r.idle()
	r.idle()
	if n := r.warned("its link " + veth1 + " is gone"); n != 1 {
		t.Errorf("said %d times", n)
	}
	if s, err := r.d.Status(t.Context()); err != nil || len(s.Endpoints) != 1 || s.Endpoints[0].State != "lost" {
		t.Errorf("status %+v, %v", s, err)
	}
	if by, ok := r.d.Used("", netip.MustParsePrefix("10.1.0.0/24")); !ok || by(netip.MustParseAddr("10.1.0.2")) != "" {
		t.Errorf("%v, its address counts as used", ok)
	}
	if lost := r.d.Lost("", netip.MustParsePrefix("10.1.0.0/24")); len(lost) != 1 || !lost[netip.MustParseAddr("10.1.0.2")] {
		t.Errorf("lost %v", lost) // The address must count as lost, because the engine will release it.
	}
	r.refused("ProgramExternalConnectivity", program(net1, ep1, binding(6, 80, "", 8080, 8080)), "link is gone")
	r.must("RevokeExternalConnectivity", ids(net1, ep1))
	// The address is free for the next endpoint, and deleting the old endpoint does not remove the new one's objects.
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", "fd00:1::2/64"))
	r.must("ProgramExternalConnectivity", program(net1, ep2, binding(6, 80, "", 8080, 8080)))
	want := r.kernel.text()
	r.must("Leave", ids(net1, ep1))
	r.must("DeleteEndpoint", ids(net1, ep1))
	if got := r.kernel.text(); got != want {
		t.Errorf("deleting took something: %s", cmp.Diff(want, got))
	}
	r.must("DeleteEndpoint", ids(net1, ep2))
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.must("DeleteNetwork", `{"NetworkID":"`+net2+`"}`)
	r.empty()
}

func TestJoinRecreatesDeletedLink(t *testing.T) {
	r := newRunningRig(t)
	r.kernel.cut(veth1)
	r.reconcile()
	r.must("Join", joinBody(net1, ep1))
	if !strings.Contains(r.kernel.text(), veth1) || !strings.Contains(r.kernel.text(), "8080") {
		t.Errorf("there is\n%s", r.kernel.text())
	}
}

func TestAddressOfDeletedLinkIsFreeBeforeReconcile(t *testing.T) {
	r := newRunningRig(t)
	r.refused("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""), "in use")
	r.kernel.cut(veth1)
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""))
}

// The plugin starts before the engine sets its FORWARD policy, so it must not turn on IP forwarding yet.
func TestRecoverDoesNotEnableIPForwarding(t *testing.T) {
	r := newRunningRig(t)
	r.kernel.forward4, r.kernel.forward6 = false, false
	r.restart()
	if r.kernel.forward4 || r.kernel.forward6 {
		t.Error("the start switched forwarding on")
	}
	if lines := r.reconcile(); len(lines) != 1 {
		t.Errorf("the next pass changed %q", lines)
	}
	if !r.kernel.forward4 || !r.kernel.forward6 {
		t.Error("the next pass left it off")
	}
}

// TestRestartLogsNoRepairs checks that reserving the previous process's ports again is not logged as a repair.
func TestRestartLogsNoRepairs(t *testing.T) {
	r := newRunningRig(t)
	r.restart()
	if s, err := r.d.Status(t.Context()); err != nil || len(s.Drift.Repaired) > 0 {
		t.Errorf("drift %+v, %v", s.Drift, err)
	}
	for _, e := range r.log.AllEntries() {
		t.Errorf("said %q", e.Message)
	}
}

func TestNetworksAreRecreatedAfterReboot(t *testing.T) {
	r := newRunningRig(t)
	want := r.kernel.text()
	r.stop()
	r.kernel.reboot()
	deleteAll(t, r.eps) // The endpoint store does not survive a reboot.
	r.start()
	r.idle()
	if r.kernel.forward4 {
		t.Error("forwarding is on before there is a container")
	}
	r.must("Leave", ids(net1, ep1))
	r.must("DeleteEndpoint", ids(net1, ep1))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
	r.must("Join", joinBody(net1, ep1))
	r.must("ProgramExternalConnectivity", program(net1, ep1, binding(6, 80, "", 8080, 8080)))
	r.kernel.moveIn(veth1)
	if got := r.kernel.text(); got != want {
		t.Errorf("not as before: %s", cmp.Diff(want, got))
	}
}

func deleteAll(t *testing.T, s records) {
	t.Helper()
	list, err := s.List(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	for _, rec := range list {
		if err := s.Delete(t.Context(), rec.Key); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPortInUseAtStartDoesNotBlockOtherRestores(t *testing.T) {
	r := newRunningRig(t)
	want := r.kernel.text()
	r.kernel.taken[netip.MustParseAddrPort("0.0.0.0:8080")] = true
	r.stop()
	r.kernel.reboot()
	v := datapath.Veth{Name: veth1, Peer: "wfce11111111111", Master: "wfb1a2b3c4d5e6f", MTU: 1450, Hairpin: true}
	r.kernel.veths[veth1] = v // Of all objects, only this link is left.
	r.start()
	if got := r.kernel.text(); !strings.Contains(got, "link add wfb1a2b3c4d5e6f") || !strings.Contains(got, "link add wfb2a2b3c4d5e6f") {
		t.Errorf("there is only\n%s", got)
	}
	if s, err := r.d.Status(t.Context()); err != nil || !strings.Contains(s.Drift.Error, "8080") || !strings.Contains(s.Drift.Error, "endpoint e11111111111") {
		t.Errorf("status says %q, %v", s.Drift.Error, err)
	}
	delete(r.kernel.taken, netip.MustParseAddrPort("0.0.0.0:8080"))
	r.reconcile()
	if got := r.kernel.text(); got != want {
		t.Errorf("not as before: %s", cmp.Diff(want, got))
	}
}

// TestMissingExistingBridgeIsReportedAndRejoined checks that weft reports the missing bridge, and restores its own
// objects when the bridge returns.
func TestMissingExistingBridgeIsReportedAndRejoined(t *testing.T) {
	r := newRig(t)
	r.kernel.foreign["br0"] = true
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"bridge":"br0"}`))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	want := r.kernel.text()
	delete(r.kernel.foreign, "br0")
	v := r.kernel.veths[veth1]
	v.Master = ""
	r.kernel.veths[veth1] = v
	for range 2 {
		if _, err := r.d.Reconcile(t.Context()); err == nil || !strings.Contains(err.Error(), "br0 does not exist") {
			t.Errorf("got %v", err)
		}
	}
	r.kernel.foreign["br0"] = true
	r.reconcile()
	if got := r.kernel.text(); got != want {
		t.Errorf("not as before: %s", cmp.Diff(want, got))
	}
}

func TestRunReturnsNilWhenCanceled(t *testing.T) {
	r := newRig(t)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- r.d.Run(ctx) }()
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestRecoverNamesDamagedRecordAndChangesNothing(t *testing.T) {
	for key, value := range map[string]string{
		"network/x":                 `{"Version":1,"ID":"x"`,
		"network/y":                 `{"Version":1,"ID":"z","Mode":"bridge"}`,
		"network/v":                 `{"Version":2,"ID":"v","Mode":"bridge"}`,
		"network/m":                 `{"Version":1,"ID":"m","Mode":"macvlan"}`,
		"endpoint/" + net1 + "/bad": `{"Version":1,"ID":"bad","Network":"` + net1 + `","Addrs":["10.0.0"]}`,
	} {
		t.Run(key, func(t *testing.T) {
			r := newRunningRig(t)
			s := r.nets
			if strings.HasPrefix(key, "endpoint") {
				s = r.eps
			}
			if err := s.Set(t.Context(), key, []byte(value)); err != nil {
				t.Fatal(err)
			}
			before := r.kernel.text()
			d, err := withFakes(Config{Networks: r.nets, Endpoints: r.eps, Kernel: r.kernel, Backends: map[string]mode.Backend{"bridge": mode.Bridge{}},
				Host: newFakeHost(newFakeKernel(&faults{}), 1500), Log: quiet()}).newDriver()
			if err != nil {
				t.Fatal(err)
			}
			if err := d.Recover(t.Context()); err == nil || !strings.Contains(err.Error(), key) {
				t.Errorf("got %v", err)
			}
			if got, err := s.Get(t.Context(), key); err != nil || string(got.Value) != value {
				t.Errorf("the record is now %+v, %v", got, err)
			}
			if after := r.kernel.text(); after != before {
				t.Errorf("the kernel changed: %s", cmp.Diff(before, after))
			}
			if err := s.Delete(t.Context(), key); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestReconcileChangesNothingIfKernelReadFails(t *testing.T) {
	r := newRunningRig(t)
	before := r.kernel.text()
	r.kernel.broken = errors.New("no such kernel")
	if _, err := r.d.Reconcile(t.Context()); err == nil || !strings.Contains(err.Error(), "no such kernel") {
		t.Errorf("got %v", err)
	}
	r.kernel.broken = nil
	if after := r.kernel.text(); after != before {
		t.Errorf("it changed: %s", cmp.Diff(before, after))
	}
}

// TestReconcileIgnoresChangesOfConcurrentCalls checks that a change that a call makes while a reconciliation reads the
// kernel does not count as damage, and does not block other calls.
func TestReconcileIgnoresChangesOfConcurrentCalls(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	create, remove := func() { r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.3/24", "")) }, func() { r.must("DeleteEndpoint", ids(net1, ep2)) }
	reads, calls := 0, []func(){create, remove}
	r.kernel.read = func() {
		reads++
		if reads <= len(calls) {
			calls[reads-1]()
		}
	}
	if lines := r.reconcile(); len(lines) > 0 || reads != 2 {
		t.Errorf("read %d times, and repaired %q", reads, lines)
	}

	// Real damage is still found while calls run.
	if err := r.kernel.Remove(t.Context(), datapath.State{Elements: r.kernel.ownedLocked().Elements}); err != nil {
		t.Fatal(err)
	}
	reads = 0
	if lines := r.reconcile(); len(lines) == 0 || reads <= 2 {
		t.Errorf("read %d times, and repaired %q", reads, lines)
	}
}

func TestNewRefusesEmptyConfig(t *testing.T) {
	if _, err := New(Config{}); err == nil {
		t.Error("an empty Config was accepted")
	}
}

// TestRunRepairsReportedDamageAtOnce checks that reported damage is repaired at once, not after 30 s.
func TestRunRepairsReportedDamageAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		damaged := make(chan struct{}, 1)
		r := newMemoryRig(t, func(c *testConfig) { c.Damaged = damaged })
		r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
		want := r.kernel.text()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		done := make(chan error, 1)
		go func() { done <- r.d.Run(ctx) }()
		for range 2 {
			have, err := r.kernel.Owned(ctx)
			if err != nil {
				t.Fatal(err)
			}
			if err := r.kernel.Remove(ctx, datapath.State{Elements: have.Elements}); err != nil {
				t.Fatal(err)
			}
			if r.kernel.text() == want {
				t.Fatal("nothing is damaged")
			}
			damaged <- struct{}{}
			time.Sleep(maxWait)
			synctest.Wait()
			if got := r.kernel.text(); got != want {
				t.Fatalf("not repaired: %s", cmp.Diff(want, got))
			}
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// TestForwardingGuardIsLiftedWithLastContainer checks that the host forwards no packets for other devices while a
// container needs forwarding in that IP family.
func TestForwardingGuardIsLiftedWithLastContainer(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createDual(""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.3/24", "fd00:1::3/64"))
	want := func(when string, want ...string) {
		t.Helper()
		r.reconcile()
		if s, err := r.d.Status(t.Context()); err != nil || !slices.Equal(s.Guard, want) {
			t.Errorf("%s: guards %q, %v, want %q", when, s.Guard, err, want)
		}
	}
	want("both", "ipv4", "ipv6")
	r.must("DeleteEndpoint", ids(net1, ep2))
	want("IPv4 alone", "ipv4")
	r.must("DeleteEndpoint", ids(net1, ep1))
	want("none")
}

// TestRunLiftsForwardingGuardOnExit checks that if the process ends before the next reconciliation, Run lifts the
// guard.
func TestRunLiftsForwardingGuardOnExit(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.reconcile()
	for _, want := range []bool{true, false} {
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if err := r.d.Run(ended); err != nil {
			t.Error(err)
		}
		if guard, _ := r.kernel.Guarded(); guard != want {
			t.Errorf("guard %t, want %t", guard, want)
		}
		r.must("DeleteEndpoint", ids(net1, ep1))
	}
}
