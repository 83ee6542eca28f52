package driver

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// AllSubInterfaces returns the sub-interfaces without their IP addresses, which the kernel package tests.
func (k *fakeKernel) AllSubInterfaces(context.Context) (list []datapath.Sub, err error) {
	if k.onSearch != nil {
		k.onSearch()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range k.children {
		list = append(list, datapath.Sub{Name: c.Name, MAC: c.MAC})
	}
	for _, c := range k.inside {
		list = append(list, datapath.Sub{MAC: c.MAC})
	}
	return list, k.searchErr
}

// vanishRig returns a rig with one macvlan container. It calls do while the plugin is stopped, and then starts the
// plugin again.
func vanishRig(t *testing.T, do func(k *fakeKernel)) *rig {
	t.Helper()
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0"}`))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("Join", joinBody(net1, ep1))
	r.kernel.carry(t)
	r.stop()
	r.kernel.die()
	do(r.kernel)
	r.start()
	return r
}

// wantState checks the endpoint's state, and that a lost endpoint's address is free.
func (r *rig) wantState(when, want string) {
	r.t.Helper()
	s, err := r.d.Status(r.t.Context())
	if err != nil || len(s.Endpoints) != 1 || s.Endpoints[0].State != want {
		r.t.Errorf("%s: status %+v, %v, want %s", when, s.Endpoints, err, want)
	}
	used, _ := r.d.Used("", netip.MustParsePrefix("10.1.0.0/24"))
	if is := used(netip.MustParseAddr("10.1.0.2")) != ""; is != (want != "lost") {
		r.t.Errorf("%s: its address counts as used: %v", when, is)
	}
}

// TestEndpointIsLostIfSubInterfaceVanished checks that an endpoint whose sub-interface vanished with its container
// while the plugin was stopped is lost, as soon as the kernel confirms it.
func TestEndpointIsLostIfSubInterfaceVanished(t *testing.T) {
	errUnseen := errors.New("no answer")
	for _, c := range []struct {
		name string
		do   func(k *fakeKernel)
		// The field "first" is the endpoint's state after one reconciliation. The field "then" is its state after the
		// container's interface is gone and a second reconciliation has run.
		first, then string
	}{
		{"there", func(*fakeKernel) {}, "up", "up"}, // After one successful search, the driver does not search again.
		{"gone", func(k *fakeKernel) { delete(k.inside, child1) }, "lost", "lost"},
		{"no answer", func(k *fakeKernel) { delete(k.inside, child1); k.searchErr = errUnseen }, "up", "lost"},
		{"another MAC", func(k *fakeKernel) {
			x := k.inside[child1]
			x.MAC[5]++
			k.inside[child1] = x
		}, "up", "lost"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := vanishRig(t, c.do)
			r.wantState("start", c.first)
			r.reconcile()
			r.wantState("first pass", c.first)
			r.kernel.mu.Lock()
			r.kernel.searchErr = nil
			delete(r.kernel.inside, child1)
			r.kernel.mu.Unlock()
			r.reconcile()
			r.wantState("second pass", c.then)
			r.idle()
			if c.then == "up" {
				r.restart()
				r.reconcile()
			}
			if n := r.warned("its link " + child1 + " is gone"); n != 1 {
				t.Errorf("said %d times", n)
			}
			r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""))
			r.must("Leave", ids(net1, ep1))
			r.must("DeleteEndpoint", ids(net1, ep1))
			r.must("DeleteEndpoint", ids(net1, ep2))
			r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
		})
	}
}

func TestSubInterfaceBackOnHostIsDeletedAfterTimeout(t *testing.T) {
	r := vanishRig(t, func(k *fakeKernel) { k.carryBack() })
	r.idle()
	r.wantState("first pass", "up")
	r.clock.pass(2 * joinTime)
	if lines := r.reconcile(); len(lines) == 0 || !strings.Contains(lines[0], "ended while the plugin was stopped") {
		t.Errorf("reconcile: %q", lines)
	}
}

func TestLeaveDuringLinkSearchOverridesItsResult(t *testing.T) {
	r := vanishRig(t, func(*fakeKernel) {})
	delete(r.kernel.inside, child1)
	r.kernel.onSearch = func() { r.must("Leave", ids(net1, ep1)) }
	r.idle()
	r.kernel.onSearch = nil
	r.wantState("pass", "left")
	if n := r.warned(" is gone"); n != 0 {
		t.Errorf("it is said to be gone %d times", n)
	}
	r.must("DeleteEndpoint", ids(net1, ep1))
}

// TestLinkSearchIsRepeatedAfterFailedReconcile checks that if a reconciliation finds the endpoint gone and then fails,
// the next one searches again.
func TestLinkSearchIsRepeatedAfterFailedReconcile(t *testing.T) {
	r := vanishRig(t, func(*fakeKernel) {})
	delete(r.kernel.inside, child1)
	fail := func(err error) {
		r.kernel.mu.Lock()
		defer r.kernel.mu.Unlock()
		r.kernel.broken = err
	}
	r.kernel.onSearch = func() { fail(errFault) }
	if _, err := r.d.Reconcile(t.Context()); err == nil {
		t.Error("the pass did not fail")
	}
	r.kernel.onSearch = nil
	fail(nil)
	r.reconcile()
	r.wantState("next pass", "lost")
	r.must("Leave", ids(net1, ep1))
	r.must("DeleteEndpoint", ids(net1, ep1))
}

func TestLostLinksMatchesByMACAddressOrName(t *testing.T) {
	mac := func(n byte) datapath.MAC { return datapath.MAC{2, 0, 0, 0, 0, n} }
	addr := netip.MustParseAddr
	joined := []record.Endpoint{
		{ID: "aaaaaaaaaaaaaaaa", MAC: mac(1), Addrs: []netip.Prefix{netip.MustParsePrefix("10.1.0.1/24")}},
		// An ipvlan endpoint has no MAC address of its own.
		{ID: "bbbbbbbbbbbbbbbb", Addrs: []netip.Prefix{netip.MustParsePrefix("10.1.0.2/24"), netip.MustParsePrefix("fd00::2/64")}},
		{ID: "cccccccccccccccc", MAC: mac(3)},
	}
	a, b, c := record.PeerEnd(joined[0].ID), record.PeerEnd(joined[1].ID), record.PeerEnd(joined[2].ID)
	for _, x := range []struct {
		name  string
		found []datapath.Sub
		want  []string // want has the lost links, or is nil if LostLinks must return an error.
	}{
		{"none", nil, []string{a, b, c}},
		{"by MAC", []datapath.Sub{{MAC: mac(1)}, {MAC: mac(3)}}, []string{b}},
		{"by address", []datapath.Sub{{MAC: mac(9), Addrs: []netip.Addr{addr("fe80::1"), addr("fd00::2")}},
			{MAC: mac(8), Addrs: []netip.Addr{addr("10.1.0.1")}}}, []string{c}},
		{"by name", []datapath.Sub{{Name: b}, {Name: "wfcdddddddddddd"}}, []string{a, c}},
		{"an unknown interface", []datapath.Sub{{MAC: mac(1)}, {MAC: mac(9)}}, nil},
		{"another instance's", []datapath.Sub{{MAC: mac(1)}, {MAC: mac(9), Other: true}}, []string{b, c}},
		{"another instance's mark", []datapath.Sub{{MAC: mac(1), Other: true}}, []string{b, c}},
	} {
		t.Run(x.name, func(t *testing.T) {
			gone, err := record.LostLinks(joined, x.found)
			if got := slices.Sorted(maps.Keys(gone)); !slices.Equal(got, x.want) || (err != nil) != (x.want == nil) {
				t.Errorf("gone are %q, %v, want %q", got, err, x.want)
			}
		})
	}
}

// In TestVanishedSubInterfaceIsFoundOnRealKernel, one of two containers runs, the other vanished with its namespace.
func TestVanishedSubInterfaceIsFoundOnRealKernel(t *testing.T) {
	for mode, needs := range map[string]string{
		"macvlan": "macvlan", "ipvlan": "ipvlan", "ipvlan l3": "ipvlan", "macvlan passthru": "macvlan",
		"macvlan on a VLAN": "vlan",
	} {
		t.Run(mode, func(t *testing.T) {
			netnstest.Needs(t, needs)
			netnstest.Enter(t)
			runIP(t, "link", "add", "lan0", "type", "veth", "peer", "name", "lan1")
			runIP(t, "link", "set", "lan0", "up")
			runIP(t, "link", "set", "lan1", "up")
			h := newHost(t)
			kind, rest, _ := strings.Cut(mode, " ")
			generic := map[string]any{"mode": kind, "parent": "lan0", "probe": "false"}
			switch rest {
			case "l3":
				generic["ipvlan_mode"] = "l3"
			case "passthru":
				generic["macvlan_mode"] = "passthru"
			case "on a VLAN":
				generic["parent"] = "lan0.10"
			}
			_, err := h.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{NetworkID: net1,
				Options:  map[string]any{"com.docker.network.generic": generic},
				IPv4Data: []*wire.IPAMData{{Pool: "10.1.0.0/24", Gateway: "10.1.0.1/24"}}})
			h.ok("CreateNetwork", err)
			join := func(ep, addr string) *netnstest.NS {
				_, err := h.d.handleCreateEndpoint(t.Context(), plugin.CreateEndpointRequest{
					NetworkID: net1, EndpointID: ep, Interface: &wire.EndpointInterface{Address: addr},
				})
				h.ok("CreateEndpoint", err)
				joined, err := h.d.handleJoin(t.Context(), plugin.JoinRequest{NetworkID: net1, EndpointID: ep})
				h.ok("Join", err)
				ns := netnstest.New(t)
				ns.Take(joined.InterfaceName.SrcName, "eth0", netip.MustParsePrefix(addr))
				return ns
			}
			states := map[string]string{}
			all := map[string]*netnstest.NS{ep1: join(ep1, "10.1.0.2/24")}
			states[ep1] = "up"
			if rest != "passthru" { // Mode passthru allows only one container.
				all[ep2], states[ep2] = join(ep2, "10.1.0.3/24"), "up"
			}
			check := func(what string) {
				t.Helper()
				h.restart()
				if _, err := h.d.Reconcile(t.Context()); err != nil {
					t.Error(err)
				}
				h.idle(what)
				for _, e := range h.d.statusFromMemory().Endpoints {
					if e.State != states[e.ID] {
						t.Errorf("%s: %s is %s, want %s", what, e.ID, e.State, states[e.ID])
					}
				}
			}
			check("restart")
			// With NET_ADMIN, a container can change everything that identifies its interface.
			all[ep1].Exec("ip", "link", "set", "eth0", "down")
			check("set down")
			all[ep1].Exec("ip", "link", "set", "eth0", "name", "lan7", "group", "0")
			check("another name and group")
			if mode == "macvlan" {
				all[ep1].Exec("ip", "link", "set", "lan7", "address", "02:00:00:00:00:4d")
				check("another MAC")
			}
			all[ep1].Exec("ip", "addr", "flush", "dev", "lan7")
			check("no address")
			all[ep1].Exec("ip", "link", "del", "lan7")
			states[ep1] = "lost"
			check("gone")
		})
	}
}

// In TestReconcileKeepsEndpointBetweenLeaveAndDelete, a reconciliation runs between Leave and DeleteEndpoint of a
// container that started before the plugin's process did.
func TestReconcileKeepsEndpointBetweenLeaveAndDelete(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", "{}"))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("Join", ids(net1, ep1))
	r.restart()
	r.clock.pass(2 * joinTime)
	r.must("Leave", ids(net1, ep1))
	r.idle()
	r.must("DeleteEndpoint", ids(net1, ep1))
	r.idle()
}

// In TestLinkIsDeletedIfDeleteEndpointNeverComes, the process ends between Leave and DeleteEndpoint, and the engine
// does not retry. The link may have vanished with the container.
func TestLinkIsDeletedIfDeleteEndpointNeverComes(t *testing.T) {
	for name, gone := range map[string]bool{"link on the host": false, "link gone": true} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", "{}"))
			before := r.kernel.text()
			r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
			r.must("Join", ids(net1, ep1))
			r.kernel.moveIn(veth1)
			r.must("Leave", ids(net1, ep1))
			if !strings.Contains(r.kernel.text(), veth1) {
				t.Error("the engine does not find the link")
			}
			if gone {
				r.kernel.cut(veth1)
			}
			r.restart()
			r.idle()
			r.clock.pass(2 * joinTime)
			if lines := r.reconcile(); len(lines) == 0 {
				t.Error("nothing was repaired")
			}
			if got := trim(r.kernel.text()); got != trim(before) {
				t.Errorf("left:\n%s\nwant\n%s", got, before)
			}
			r.idle()
		})
	}
}

// In TestLinkStaysAfterLeaveUntilEngineMovesItBack, the process ends after Leave of a container that has run for a
// while, before the engine has moved the interface back to the host.
func TestLinkStaysAfterLeaveUntilEngineMovesItBack(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", "{}"))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("Join", ids(net1, ep1))
	r.kernel.moveIn(veth1)
	r.clock.pass(2 * joinTime)
	r.must("Leave", ids(net1, ep1))
	r.restart()
	r.idle()
	if !strings.Contains(r.kernel.text(), veth1) {
		t.Error("the engine does not find the link")
	}
	r.clock.pass(joinTime)
	r.reconcile()
	if got := r.kernel.text(); strings.Contains(got, veth1) {
		t.Errorf("the engine has given up, and there is\n%s", got)
	}
	r.idle()
}

// In TestContainerStoppedWhilePluginIsDownFreesPort, a container with a port was stopped while the plugin was disabled,
// and is started again at once.
func TestContainerStoppedWhilePluginIsDownFreesPort(t *testing.T) {
	r := newRunningRig(t)
	r.clock.pass(2 * joinTime)
	r.stop()
	r.kernel.die()
	r.kernel.mu.Lock()
	r.kernel.home[veth1] = true // The engine has moved the interface back to the host.
	r.kernel.mu.Unlock()
	r.start()
	r.idle()
	if r.d.Holds(t.Context(), "", netip.MustParsePrefix("10.1.0.0/24"), netip.MustParseAddr("10.1.0.2")) {
		t.Error("it still has its address")
	}
	r.must("CreateEndpoint", createEndpoint(net1, ep3, "10.1.0.2/24", "fd00:1::2/64"))
	r.must("Join", joinBody(net1, ep3))
	r.must("ProgramExternalConnectivity", program(net1, ep3, binding(6, 80, "", 8080, 8080)))
	if !r.d.Holds(t.Context(), "", netip.MustParsePrefix("10.1.0.0/24"), netip.MustParseAddr("10.1.0.2")) {
		t.Error("it does not have its address")
	}
	r.idle()
}

// In TestHoldsIgnoresContainersThatHaveStopped, the engine stops a container, and only its ReleaseAddress call arrives.
// The driver must not report the address as still in use.
func TestHoldsIgnoresContainersThatHaveStopped(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(r *rig)
		want bool
	}{
		"running":               {func(*rig) {}, true},
		"running since a start": {func(r *rig) { r.restart() }, true},
		"link gone":             {func(r *rig) { r.kernel.cut(veth1) }, false},
		"stopped before a start": {func(r *rig) {
			r.stop()
			r.kernel.die()
			r.kernel.mu.Lock()
			r.kernel.home[veth1] = true // The engine has moved the interface back to the host.
			r.kernel.mu.Unlock()
			r.start()
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRunningRig(t)
			c.do(r)
			if got := r.d.Holds(t.Context(), "", netip.MustParsePrefix("10.1.0.0/24"), netip.MustParseAddr("10.1.0.2")); got != c.want {
				t.Errorf("a container has the address: %t, want %t", got, c.want)
			}
			r.must("DeleteEndpoint", ids(net1, ep1))
		})
	}
}

// An engine that is forced to shut down between Leave and DeleteEndpoint may never delete the endpoint. Its container
// needs the address when the engine starts again.
func TestEndpointThatLeftBeforeRestartUsesNoAddress(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createDual(""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
	r.must("Join", ids(net1, ep1))
	r.must("Leave", ids(net1, ep1))
	user := func() string {
		used, _ := r.d.Used("", netip.MustParsePrefix("10.1.0.0/24"))
		return used(netip.MustParseAddr("10.1.0.2"))
	}
	if user() == "" {
		t.Error("the address is unused, although the engine is about to release it")
	}
	r.restart()
	if got := user(); got != "" {
		t.Errorf("after a restart, %s uses the address", got)
	}
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", "fd00:1::2/64"))
	if got := user(); got == "" {
		t.Error("the address of the next endpoint is unused")
	}
}
