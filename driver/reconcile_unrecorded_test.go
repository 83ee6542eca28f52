package driver

import (
	"errors"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// lose simulates a plugin that was removed by force and installed again: the kernel's objects stay,
// the records are gone.
func (r *rig) lose() { r.loseStores(map[string]*records{"weft.db": &r.nets, "run.db": &r.eps}) }

// loseStores deletes some of the stores.
func (r *rig) loseStores(stores map[string]*records) {
	r.t.Helper()
	r.stop()
	r.kernel.die()
	dir := r.t.TempDir()
	for name, s := range stores {
		// The store is not closed, because it is in use until the rig ends.
		b, err := store.Open(filepath.Join(dir, name), store.Options{NoSync: true})
		if err != nil {
			r.t.Fatal(err)
		}
		*s = b
	}
	r.start()
}

// TestObjectsWithoutRecordsKeepWorking checks that objects without a record continue to work until the engine or the
// user removes them.
func TestObjectsWithoutRecordsKeepWorking(t *testing.T) {
	r := newRunningRig(t)
	want := r.kernel.text()
	r.lose()
	for range 2 {
		r.idle()
		if got := r.kernel.text(); got != want {
			t.Fatalf("the kernel was changed: %s", cmp.Diff(want, got))
		}
	}
	if n := r.warned("in no record"); n != 1 {
		t.Errorf("said %d times", n)
	}
	s, err := r.d.Status(t.Context())
	if err != nil || !strings.Contains(strings.Join(s.Unclaimed, "\n"), veth1) {
		t.Errorf("status: %v, %q", err, s.Unclaimed)
	}
	r.restart() // A second start is no reason to remove the unclaimed objects either.
	if got := r.kernel.text(); got != want {
		t.Fatalf("the kernel was changed by a restart: %s", cmp.Diff(want, got))
	}
	r.refused("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.3/24", ""), "not known to this plugin", "weft network restore")
	// Creating and deleting another network must not change the unclaimed objects.
	r.must("CreateNetwork", createNetwork(strings.Repeat("9", 64), "10.9.0.0/24", ""))
	r.idle() // The new network and the unclaimed objects now both need the shared objects.
	r.must("DeleteNetwork", `{"NetworkID":"`+strings.Repeat("9", 64)+`"}`)
	r.idle()
	if got := r.kernel.text(); got != want {
		t.Fatalf("the kernel was changed by another network: %s", cmp.Diff(want, got))
	}
	// The engine stops the container and removes the network.
	r.must("Leave", ids(net1, ep1))
	r.must("DeleteEndpoint", ids(net1, ep1))
	if got := r.kernel.text(); strings.Contains(got, veth1) {
		t.Errorf("left of the endpoint:\n%s", got)
	}
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	if got := r.kernel.text(); strings.Contains(got, "10.1.0") || strings.Contains(got, "wfb1a2b3c4d5e6f") || !strings.Contains(got, "wfb2a2b3c4d5e6f") {
		t.Errorf("left of the network:\n%s", got)
	}
	if done, err := r.d.ForgetUnclaimed(t.Context()); err != nil || !strings.Contains(done, "1 links") {
		t.Errorf("forget what is left: %q, %v", done, err)
	}
	if got := r.kernel.text(); strings.Contains(got, "wfb") {
		t.Errorf("left:\n%s", got)
	}
	if done, err := r.d.ForgetUnclaimed(t.Context()); err != nil || done != "nothing is unclaimed" {
		t.Errorf("again: %q, %v", done, err)
	}
}

// In TestPortIsReusableAfterStateLoss, the network is removed and created again at once, with the same port.
func TestPortIsReusableAfterStateLoss(t *testing.T) {
	r := newRunningRig(t)
	r.lose()
	r.must("Leave", `{"NetworkID":"`+net1+`","EndpointID":"`+ep1+`"}`)
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.must("DeleteNetwork", `{"NetworkID":"`+net2+`"}`)
	r.must("CreateNetwork", createDual(""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
	r.must("Join", joinBody(net1, ep1))
	r.kernel.moveIn(veth1)
	r.must("ProgramExternalConnectivity", program(net1, ep1, binding(6, 80, "", 8080, 8080)))
	r.idle()
}

// In TestLostNetworkRecordsLeaveKernelUnchanged, the records of the networks are lost, while those of their endpoints
// still exist.
func TestLostNetworkRecordsLeaveKernelUnchanged(t *testing.T) {
	r := newRunningRig(t)
	want := r.kernel.text()
	r.loseStores(map[string]*records{"weft.db": &r.nets})
	r.idle()
	if got := r.kernel.text(); got != want {
		t.Errorf("the kernel was changed: %s", cmp.Diff(want, got))
	}
	if n := r.warned("in no record"); n != 1 {
		t.Errorf("said %d times", n)
	}
	r.restart()
	if got := r.kernel.text(); got != want {
		t.Errorf("the kernel was changed by a restart: %s", cmp.Diff(want, got))
	}
	r.must("Leave", ids(net1, ep1))
	r.must("DeleteEndpoint", ids(net1, ep1))
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.must("DeleteNetwork", `{"NetworkID":"`+net2+`"}`)
	r.idle()
	r.empty()
}

// The sub-interface of a container without a record
// becomes visible only when the engine has moved it back to the host.
func TestUnclaimedSubInterfaceIsDeletedOnceBackOnHost(t *testing.T) {
	for name, lose := range map[string]func(*rig){
		"all":       (*rig).lose,
		"networks":  func(r *rig) { r.loseStores(map[string]*records{"weft.db": &r.nets}) },
		"endpoints": func(r *rig) { r.loseStores(map[string]*records{"run.db": &r.eps}) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0"}`))
			r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
			r.must("Join", joinBody(net1, ep1))
			r.kernel.carry(t)
			lose(r)
			r.idle()
			r.must("Leave", ids(net1, ep1))
			r.kernel.carryBack()
			r.must("DeleteEndpoint", ids(net1, ep1))
			r.idle()
			if got := r.kernel.text(); strings.Contains(got, child1) {
				t.Errorf("left of the endpoint:\n%s", got)
			}
			r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
			r.empty()
		})
	}
}

// TestLeaveTakesNoGlobalLockBesideUnclaimedObjects checks that containers with records do not wait while networks are
// created or deleted.
func TestLeaveTakesNoGlobalLockBesideUnclaimedObjects(t *testing.T) {
	r := newRunningRig(t)
	r.lose()
	third := strings.Repeat("9", 64)
	r.must("CreateNetwork", createNetwork(third, "10.9.0.0/24", ""))
	r.must("CreateEndpoint", createEndpoint(third, ep2, "10.9.0.2/24", ""))
	r.must("Join", joinBody(third, ep2))
	r.d.change.Lock()
	_, err := r.call("Leave", ids(third, ep2))
	r.d.change.Unlock()
	if err != nil {
		t.Error(err)
	}
	r.must("DeleteEndpoint", ids(third, ep2))
}

// TestLeftoverTrialSubInterfaceIsRemoved checks that a sub-interface that was created to test the parent and could not
// be removed belongs to no container.
func TestLeftoverTrialSubInterfaceIsRemoved(t *testing.T) {
	for k := 1; ; k++ {
		r := newRig(t)
		r.faults.arm(k, false)
		r.faults.dead = true
		_, err := r.call("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0.10"}`))
		hit := r.faults.hit
		r.faults.disarm()
		if err == nil && hit == "" && k > 10 {
			return
		}
		if err == nil || hit == "" {
			t.Fatalf("step %d %s: %v", k, hit, err)
		}
		r.reconcile()
		r.idle()
		r.empty()
		if s, err := r.d.Status(t.Context()); err != nil || len(s.Unclaimed) > 0 {
			t.Errorf("step %d: unclaimed %q, %v", k, s.Unclaimed, err)
		}
	}
}

// The host sub-interface, which the first published port needs, belongs to no container. Repair therefore removes a
// leftover host sub-interface.
func TestLeftoverHostSubInterfaceIsRemoved(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0"}`))
	own := record.OwnLink(net1)
	r.kernel.children[own] = datapath.Child{Name: own, Parent: "eth0", Kind: "macvlan", Stays: true}
	if lines := r.reconcile(); len(lines) != 1 || !strings.Contains(lines[0], own) {
		t.Errorf("changed %q", lines)
	}
	r.idle()
}

// TestDeleteNetworkRemovesUnclaimedObjects checks that once the engine has removed everything, no objects without a
// record are left.
func TestDeleteNetworkRemovesUnclaimedObjects(t *testing.T) {
	r := newRunningRig(t)
	r.lose()
	r.must("Leave", ids(net1, ep1))
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.must("DeleteNetwork", `{"NetworkID":"`+net2+`"}`)
	r.idle()
	r.empty()
}

// Overlay networks share the firewall elements for their tunnel port and for the other hosts.
func TestUnclaimedTunnelKeepsSharedElements(t *testing.T) {
	r, c := newSpanningRig(t)
	c.remote = datapath.State{Elements: []datapath.Element{{Set: datapath.SetMembers, Net: netip.MustParsePrefix("192.0.2.7/32"), Port: 4793}}}
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	r.restart() // Other hosts' advertisements apply from the plugin's start.
	want := r.kernel.text()
	for _, word := range []string{"tunnels", "members"} {
		if !strings.Contains(want, word) {
			t.Fatalf("no %s in\n%s", word, want)
		}
	}
	r.lose()
	r.must("CreateNetwork", createNetwork(net3, "10.9.0.0/24", `{"mode":"overlay","vni":"77"}`))
	if err := r.d.Follow(t.Context(), 77); err != nil {
		t.Fatal(err)
	}
	r.idle()
	remote := c.remote
	c.mu.Lock()
	c.remote = datapath.State{}
	c.mu.Unlock()
	if err := r.d.Follow(t.Context(), 77); err != nil { // The other host leaves the new network.
		t.Fatal(err)
	}
	r.idle()
	c.mu.Lock()
	c.remote = remote
	c.mu.Unlock()
	if err := r.d.Follow(t.Context(), 77); err != nil { // The other host joins the new network again.
		t.Fatal(err)
	}
	r.idle()
	r.must("DeleteNetwork", `{"NetworkID":"`+net3+`"}`)
	if got := r.kernel.text(); got != want {
		t.Errorf("the kernel was changed: %s", cmp.Diff(want, got))
	}
	r.idle()
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.idle()
	r.empty()
}

// An old copy of the state names only some of the kernel's objects. The other objects must stay too.
func TestLinkMissingFromOldStateIsNotRemoved(t *testing.T) {
	r := newRunningRig(t)
	// Add the link of a newer container, which the old copy of the state does not have.
	r.kernel.mu.Lock()
	r.kernel.veths["wfvyounger"] = datapath.Veth{Name: "wfvyounger", Master: "wfb1a2b3c4d5e6f", MTU: 1450}
	r.kernel.mu.Unlock()
	r.restart()
	r.idle()
	if got := r.kernel.text(); !strings.Contains(got, "wfvyounger") {
		t.Errorf("the younger container's link was removed:\n%s", got)
	}
	if done, err := r.d.ForgetUnclaimed(t.Context()); err == nil || !strings.Contains(err.Error(), ": running containers use 1 of the links; stop them") {
		t.Errorf("a running container was cut off: %q, %v", done, err)
	}
	if got := r.kernel.text(); !strings.Contains(got, "wfvyounger") {
		t.Errorf("the younger container's link was removed:\n%s", got)
	}
	r.kernel.mu.Lock()
	r.kernel.home["wfvyounger"] = true // The container has ended, and the engine makes no call.
	r.kernel.veths["wfvyounger"] = datapath.Veth{Name: "wfvyounger", Peer: "wfpyounger", Master: "wfb1a2b3c4d5e6f", MTU: 1450}
	r.kernel.mu.Unlock()
	if done, err := r.d.ForgetUnclaimed(t.Context()); err != nil || !strings.Contains(done, "1 links") {
		t.Errorf("%q, %v", done, err)
	}
}

// Deleting a VLAN interface would make the kernel delete the containers' interfaces on it.
func TestForgetUnclaimedRefusesVLANInUse(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0.10"}`))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("Join", joinBody(net1, ep1))
	r.kernel.carry(t)
	r.lose()
	if done, err := r.d.ForgetUnclaimed(t.Context()); err == nil || !strings.Contains(err.Error(), "running containers use them") {
		t.Errorf("a running container was cut off: %q, %v", done, err)
	}
	r.kernel.end()
	if done, err := r.d.ForgetUnclaimed(t.Context()); err != nil || !strings.Contains(done, "1 links") {
		t.Errorf("%q, %v", done, err)
	}
}

// TestForgetUnclaimedIgnoresUnrelatedErrors checks that unrelated errors do not prevent the removal of unclaimed
// objects, but a failure to read the kernel's state does.
func TestForgetUnclaimedIgnoresUnrelatedErrors(t *testing.T) {
	r := newRunningRig(t)
	r.lose()
	r.kernel.end()
	r.kernel.foreign["br0"] = true
	r.must("CreateNetwork", createNetwork(strings.Repeat("9", 64), "10.9.0.0/24", `{"bridge":"br0"}`))
	r.kernel.foreign["br0"] = false
	r.kernel.broken = errors.New("no such kernel")
	if done, err := r.d.ForgetUnclaimed(t.Context()); err == nil || !strings.Contains(err.Error(), "no such kernel") {
		t.Errorf("%q, %v", done, err)
	}
	r.kernel.broken = nil
	if done, err := r.d.ForgetUnclaimed(t.Context()); err != nil || !strings.Contains(done, "2 links") {
		t.Errorf("%q, %v", done, err)
	}
	if got := r.kernel.text(); strings.Contains(got, "wf") || !strings.Contains(got, "iptables hook") {
		t.Errorf("there is\n%s", got)
	}
	r.kernel.foreign["br0"] = true
}

// TestForgetRefusesNetworkWithStartingContainer checks that weft notices a container that starts while its network is
// being removed by `weft network forget`.
func TestForgetRefusesNetworkWithStartingContainer(t *testing.T) {
	r := newRunningRig(t)
	n, unlock := r.d.find(net2)
	done := make(chan error)
	go func() {
		_, _, err := r.d.Forget(t.Context(), net2)
		done <- err
	}()
	waittest.Until(t, "Forget waits for the network's lock", func() bool {
		if !n.mu.TryRLock() { // TryRLock fails as soon as a writer waits.
			return true
		}
		n.mu.RUnlock()
		return false
	})
	err := r.d.createEndpointLocked(t.Context(), endpointRequest{n: n, rec: record.Endpoint{
		Version: store.RecordVersion, ID: ep2, Network: net2, Addrs: []netip.Prefix{netip.MustParsePrefix("10.2.0.2/24")},
	}})
	unlock()
	if err != nil {
		t.Error(err)
	}
	if err := <-done; err == nil || !strings.Contains(err.Error(), "1 running containers") {
		t.Errorf("Forget: %v", err)
	}
}

// In TestForgetFreesSubnetOfRemovedNetwork, the engine removed the network while the plugin was stopped.
func TestForgetFreesSubnetOfRemovedNetwork(t *testing.T) {
	r := newRunningRig(t)
	third := strings.Repeat("3", 64)
	r.refused("CreateNetwork", createNetwork(third, "10.2.0.0/24", ""), "weft network forget "+record.Short(net2), "docker network ls")
	for id, words := range map[string]string{"": "weft status networks", "zz": "weft status networks", net1: "1 running containers"} {
		if _, _, err := r.d.Forget(t.Context(), id); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("forget %q: %v", id, err)
		}
	}
	done, subnets, err := r.d.Forget(t.Context(), record.Short(net2))
	if err != nil || !strings.Contains(done, record.Short(net2)) || len(subnets) != 1 || subnets[0].String() != "10.2.0.0/24" {
		t.Errorf("%q, %v, %v", done, subnets, err)
	}
	r.must("CreateNetwork", createNetwork(third, "10.2.0.0/24", ""))
}

// TestBridgeNameOfOtherLinkIsRefused checks that a network whose bridge name belongs to another link is rejected and
// leaves nothing behind.
func TestBridgeNameOfOtherLinkIsRefused(t *testing.T) {
	r := newRig(t)
	r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"com.docker.network.bridge.name":"eth0"}`), "bridge.name=eth0", "choose another name")
	if got := r.records(); len(got) != 0 {
		t.Errorf("records %q", got)
	}
	r.idle()
	if s, err := r.d.Status(t.Context()); err != nil || s.Drift.Error != "" {
		t.Errorf("%v, %q", err, s.Drift.Error)
	}
}

// TestLinksWithReturnsLANLinksOfSubnet checks that LinksWith returns the LAN link of each network with a subnet, and ""
// for a network that is not on a LAN.
func TestLinksWithReturnsLANLinksOfSubnet(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	if got := r.d.LinksWith("", netip.MustParsePrefix("10.1.0.0/24")); len(got) != 1 || got[0] != "" {
		t.Errorf("a bridge: %q", got)
	}
	if got := r.d.LinksWith("", netip.MustParsePrefix("10.1.0.0/25")); len(got) != 0 {
		t.Errorf("another subnet: %q", got)
	}
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.must("CreateNetwork", onLAN(true, `{"mode":"macvlan","parent":"eth0"}`, "10.1.0.0/24", "", "", ""))
	if got := r.d.LinksWith("", netip.MustParsePrefix("10.1.0.0/24")); len(got) != 1 || got[0] != "eth0" {
		t.Errorf("a LAN: %q", got)
	}
}

// TestUsedIsUnknownAfterRecordLoss checks that if endpoint records were lost, a missing record does not mean that an
// address is free.
func TestUsedIsUnknownAfterRecordLoss(t *testing.T) {
	for _, lost := range []bool{false, true} {
		r := newRigWith(t, func(c *testConfig) { c.RecordsLost = lost })
		r.must("CreateNetwork", createDual(""))
		if _, known := r.d.Used("", netip.MustParsePrefix("10.1.0.0/24")); known == lost {
			t.Errorf("records lost %t: what is in use is known: %t", lost, known)
		}
	}
}

// copied returns the records of a store.
func (r *rig) copied(s records) []store.Record {
	r.t.Helper()
	list, err := s.List(r.t.Context(), "")
	if err != nil {
		r.t.Fatal(err)
	}
	return list
}

// restore stops the plugin and starts it again with older records, in the same boot.
func (r *rig) restore(nets, eps []store.Record) {
	r.t.Helper()
	r.stop()
	r.kernel.die()
	dir := r.t.TempDir()
	for name, x := range map[string]struct {
		s    *records
		list []store.Record
	}{"weft.db": {&r.nets, nets}, "run.db": {&r.eps, eps}} {
		// The store is not closed, because it is in use until the rig ends.
		b, err := store.Open(filepath.Join(dir, name), store.Options{NoSync: true})
		if err != nil {
			r.t.Fatal(err)
		}
		for _, rec := range x.list {
			if err := b.Set(r.t.Context(), rec.Key, rec.Value); err != nil {
				r.t.Fatal(err)
			}
		}
		*x.s = b
	}
	r.start()
}

// TestContainerMissingFromOldStateKeepsWorking checks that a container that is missing in an older copy of the state
// continues to work, with its published ports, beside those that the copy names.
func TestContainerMissingFromOldStateKeepsWorking(t *testing.T) {
	for mode, options := range map[string]string{"bridge": "", "gateway_mode": `{"com.docker.network.bridge.gateway_mode_ipv4":"routed"}`} {
		t.Run(mode, func(t *testing.T) {
			r := newRig(t)
			r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", options))
			start := func(id, addr string, port uint16) {
				t.Helper()
				r.must("CreateEndpoint", createEndpoint(net1, id, addr+"/24", ""))
				r.must("Join", joinAlone(net1, id))
				r.kernel.moveIn(record.HostEnd(id))
				r.must("ProgramExternalConnectivity", program(net1, id, binding(6, 80, "", port, port)))
			}
			start(ep1, "10.1.0.2", 8080)
			r.idle()
			nets, eps := r.copied(r.nets), r.copied(r.eps)
			start(ep2, "10.1.0.3", 8081)
			r.idle()
			want := r.kernel.text()
			r.restore(nets, eps)
			for range 2 {
				r.idle()
				if got := r.kernel.text(); got != want {
					t.Fatalf("the kernel was changed: %s", cmp.Diff(want, got))
				}
			}
			// Leftovers of an interrupted change for the recorded container are still removed.
			r.must("RevokeExternalConnectivity", ids(net1, ep1))
			r.must("Leave", ids(net1, ep1))
			r.must("DeleteEndpoint", ids(net1, ep1))
			r.idle()
			if got := r.kernel.text(); strings.Contains(got, "10.1.0.2") || !strings.Contains(got, "10.1.0.3") {
				t.Errorf("after the other one went:\n%s", got)
			}
			// The engine stops the container.
			r.must("Leave", ids(net1, ep2))
			r.must("DeleteEndpoint", ids(net1, ep2))
			r.idle()
			if got := r.kernel.text(); strings.Contains(got, "10.1.0.3") || strings.Contains(got, record.HostEnd(ep2)) {
				t.Errorf("left of the container:\n%s", got)
			}
		})
	}
}

// TestUnclaimedContainersAreReportedToCluster checks that other hosts keep this host's endpoints while containers
// without a record run on the network.
func TestUnclaimedContainersAreReportedToCluster(t *testing.T) {
	r, c := newSpanningRig(t)
	told := func(want bool) {
		t.Helper()
		r.idle()
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.hasUnclaimed[4242] != want {
			t.Errorf("unclaimed containers %t, want %t", c.hasUnclaimed[4242], want)
		}
	}
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	nets, eps := r.copied(r.nets), r.copied(r.eps)
	for id, addr := range map[string]string{ep1: "10.1.0.2/24", ep2: "10.1.0.3/24"} {
		r.must("CreateEndpoint", createEndpoint(net1, id, addr, ""))
		r.must("Join", joinBody(net1, id))
		r.kernel.moveIn(record.HostEnd(id))
	}
	told(false)
	r.restart()
	told(false)
	r.restore(nets, eps)
	told(true)
	r.must("DeleteEndpoint", ids(net1, ep1))
	told(true)
	r.must("DeleteEndpoint", ids(net1, ep2))
	told(false)
}
