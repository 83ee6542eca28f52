package driver

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// newParentRig returns a rig with a macvlan or ipvlan network.
func newParentRig(t *testing.T, mode string) *rig {
	t.Helper()
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"`+mode+`","parent":"eth0"}`))
	return r
}

// runOnParent starts a container with published ports on the network of newParentRig.
func (r *rig) runOnParent(endpoint, address string, bindings ...string) {
	r.t.Helper()
	r.clock.pass(time.Second)
	r.must("CreateEndpoint", createEndpoint(net1, endpoint, address, ""))
	r.must("Join", strings.Replace(joinAlone(net1, endpoint), `portmap":[]`, `portmap":[`+strings.Join(bindings, ",")+`]`, 1))
	name := record.PeerEnd(endpoint)
	r.kernel.mu.Lock()
	r.kernel.inside[name] = r.kernel.children[name]
	delete(r.kernel.children, name)
	r.kernel.mu.Unlock()
	r.must("ProgramExternalConnectivity", program(net1, endpoint, bindings...))
}

// endUnseen ends the container of ep1, and its sub-interface with it, while the plugin is stopped.
func (r *rig) endUnseen() {
	r.t.Helper()
	r.stop()
	r.kernel.die()
	delete(r.kernel.inside, child1)
	r.start()
	r.reconcile()
}

// kernelLinesOfPort8080 returns the kernel's objects that publish that port.
func (r *rig) kernelLinesOfPort8080() []string {
	return slices.DeleteFunc(strings.Split(r.kernel.text(), "\n"), func(line string) bool { return !strings.Contains(line, "8080") })
}

func TestRecordOfVanishedSubInterfaceIsDeleted(t *testing.T) {
	for _, mode := range []string{"macvlan", "ipvlan"} {
		t.Run(mode, func(t *testing.T) {
			r := newParentRig(t, mode)
			r.runOnParent(ep1, "10.1.0.2/24")
			r.endUnseen()
			r.clock.pass(2 * joinTime)
			r.reconcile()
			if got := r.records(); len(got) != 3 {
				t.Errorf("records %q, want only the network's, its on-link mark and its router's", got)
			}
			r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
		})
	}
}

// The plugin restarts before the record of a vanished container is deleted. By then, that container runs again with
// another address, and a container without published ports has its old address.
func TestPortOfVanishedContainerDoesNotLeadToNextUserOfAddress(t *testing.T) {
	for name, lossStored := range map[string]bool{"loss stored": true, "loss not stored, as by earlier releases": false} {
		t.Run(name, func(t *testing.T) {
			r := newParentRig(t, "macvlan")
			port := binding(6, 80, "", 8080, 8080)
			r.runOnParent(ep1, "10.1.0.2/24", port)
			running := r.d.networks[net1].endpoints[ep1].rec
			r.endUnseen()
			r.runOnParent(ep2, "10.1.0.3/24", port)
			r.runOnParent(ep3, "10.1.0.2/24")
			want := r.kernelLinesOfPort8080()
			if len(want) == 0 {
				t.Fatal("the port is not published")
			}
			if !lossStored {
				if err := put(t.Context(), r.eps, record.EndpointKey(net1, ep1), running); err != nil {
					t.Fatal(err)
				}
			}
			r.restart()
			for pass := range 3 {
				if got := r.kernelLinesOfPort8080(); !slices.Equal(got, want) {
					t.Errorf("after %d repairs, the port is\n%q, want\n%q", pass, got, want)
				}
				r.clock.pass(joinTime)
				r.reconcile()
			}
			if r.d.Has(net1, ep1) {
				t.Error("the vanished container still has a record")
			}
			r.refused("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""), "in use")
			r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
		})
	}
}

// A network is restored from a list of containers that may be slightly out of date.
func TestRestoreAdoptsOnlySubInterfacesInContainers(t *testing.T) {
	for name, c := range map[string]struct {
		change func(k *fakeKernel)
		want   error
	}{
		"running":          {func(*fakeKernel) {}, nil},
		"the search fails": {func(k *fakeKernel) { k.searchErr = errFault }, nil},
		"back on the host": {(*fakeKernel).carryBack, plugin.ErrInterfaceGone},
		"vanished":         {func(k *fakeKernel) { delete(k.inside, child1) }, plugin.ErrInterfaceGone},
	} {
		t.Run(name, func(t *testing.T) {
			r := newParentRig(t, "macvlan")
			r.runOnParent(ep1, "10.1.0.2/24")
			r.runOnParent(ep3, "10.1.0.3/24") // This container loses its record too, and must not be mistaken for ep1.
			mac := r.kernel.inside[child1].MAC.String()
			r.loseStores(map[string]*records{"run.db": &r.eps})
			c.change(r.kernel)
			if err := r.adopt(ep1, "10.1.0.2/24", "", mac); !errors.Is(err, c.want) {
				t.Errorf("Adopt: %v, want %v", err, c.want)
			}
			if has := r.d.Has(net1, ep1); has != (c.want == nil) {
				t.Errorf("the endpoint has a record: %t", has)
			}
			if c.want != nil { // The container starts again with the same address.
				r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""))
			}
			r.reconcile()
			r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
		})
	}
}

func TestRestoreFindsSubInterfacesInRealNamespaces(t *testing.T) {
	for _, mode := range []string{"macvlan", "ipvlan"} {
		t.Run(mode, func(t *testing.T) {
			netnstest.Needs(t, mode)
			netnstest.Enter(t)
			runIP(t, "link", "add", "lan0", "type", "veth", "peer", "name", "lan1")
			runIP(t, "link", "set", "lan0", "up")
			runIP(t, "link", "set", "lan1", "up")
			h := newHost(t)
			options := map[string]any{plugin.OptionGeneric: map[string]any{"mode": mode, "parent": "lan0", "probe": "false"}}
			_, err := h.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{NetworkID: net1, Options: options,
				IPv4Data: []*wire.IPAMData{{Pool: "10.1.0.0/24", Gateway: "10.1.0.1/24"}}})
			h.ok("CreateNetwork", err)
			request := func(endpoint, address string) plugin.CreateEndpointRequest {
				return plugin.CreateEndpointRequest{NetworkID: net1, EndpointID: endpoint, Interface: &wire.EndpointInterface{Address: address}}
			}
			running, ended := request(ep1, "10.1.0.2/24"), request(ep2, "10.1.0.3/24")
			_, err = h.d.handleCreateEndpoint(t.Context(), running)
			h.ok("CreateEndpoint", err)
			netnstest.New(t).Take(child1, "eth0", netip.MustParsePrefix("10.1.0.2/24"))
			h.ok("lose the record", h.d.eps.Delete(t.Context(), record.EndpointKey(net1, ep1)))
			h.restart()
			if err := h.d.Adopt(t.Context(), ended, "/var/run/docker/netns/2", true); !errors.Is(err, plugin.ErrInterfaceGone) {
				t.Errorf("a container that has ended: %v", err)
			}
			h.ok("a running container", h.d.Adopt(t.Context(), running, "/var/run/docker/netns/1", true))
		})
	}
}

// killedBeforeLink returns a rig with a network on a parent and one endpoint. The process ended
// after it wrote the endpoint's record and before it created the link.
func killedBeforeLink(t *testing.T, mode string) *rig {
	t.Helper()
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"`+mode+`","parent":"eth0"}`))
	body := createEndpoint(net1, ep1, "10.1.0.2/24", "")
	if hit := r.killed(act{method: "CreateEndpoint", body: body}, 2, false); hit != "ensure" {
		t.Fatalf("killed in %q", hit)
	}
	if len(r.kernel.children) > 0 || !strings.Contains(strings.Join(r.records(), " "), ep1) {
		t.Fatalf("children %v, records %q", r.kernel.children, r.records())
	}
	return r
}

// TestEndpointKilledBeforeLinkCreationIsDeleted checks that a sub-interface that is not on the host does not count as
// being in a container if no container has joined the endpoint.
func TestEndpointKilledBeforeLinkCreationIsDeleted(t *testing.T) {
	for _, mode := range []string{"macvlan", "ipvlan"} {
		t.Run(mode+" address", func(t *testing.T) {
			r := killedBeforeLink(t, mode)
			r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""))
			if n := r.warned("forgotten"); n != 1 {
				t.Errorf("said %d times", n)
			}
		})
		t.Run(mode+" while", func(t *testing.T) {
			r := killedBeforeLink(t, mode)
			r.idle()
			r.clock.pass(2 * time.Minute)
			if lines := r.reconcile(); len(lines) != 1 || !strings.Contains(lines[0], "never joined") {
				t.Errorf("reconcile: %q", lines)
			}
		})
		t.Run(mode+" running", func(t *testing.T) {
			r := newRig(t)
			r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"`+mode+`","parent":"eth0"}`))
			r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
			r.must("Join", joinBody(net1, ep1))
			r.kernel.carry(t)
			r.restart()
			r.clock.pass(2 * time.Minute)
			r.idle()
			r.refused("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""), "10.1.0.2 is in use")
		})
	}
}

// A sub-interface in mode passthru must be the only one on its parent. A sub-interface that the engine has finished
// with, or that no longer exists, must not block the next container, whatever its address. A sub-interface that is in
// use does block the next container, and the error says so.
func TestPassthruDeletesLeftoverSubInterface(t *testing.T) {
	// ended stops a container and its engine while the plugin is stopped: no call deletes the endpoint.
	ended := func(r *rig) {
		r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
		r.must("Join", joinBody(net1, ep1))
		r.kernel.carry(r.t)
		r.stop()
		r.kernel.die()
		r.kernel.end()
		r.start()
	}
	for _, c := range []struct {
		name string
		// The function before runs before the next container starts.
		before func(r *rig)
		left   bool // left is set if a sub-interface is on the host when the next container starts.
	}{
		{"killed in DeleteEndpoint", func(r *rig) {
			r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
			r.must("Join", joinBody(net1, ep1))
			r.kernel.carry(r.t)
			r.must("Leave", ids(net1, ep1))
			r.kernel.carryBack()
			r.killed(act{method: "DeleteEndpoint", body: ids(net1, ep1)}, 2, false)
		}, true},
		{"killed in CreateEndpoint", func(r *rig) {
			r.killed(act{method: "CreateEndpoint", body: createEndpoint(net1, ep1, "10.1.0.2/24", "")}, 4, false)
		}, true},
		{"lost", ended, false},
		{"nobody can tell that it is lost", func(r *rig) {
			r.kernel.searchErr = errors.New("no answer")
			ended(r)
			r.kernel.searchErr = nil
		}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0","macvlan_mode":"passthru"}`))
			c.before(r)
			if _, ok := r.kernel.children[child1]; ok != c.left {
				t.Fatalf("a sub-interface is in the way: %v", ok)
			}
			r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.3/24", ""))
			r.refused("CreateEndpoint", createEndpoint(net1, ep3, "10.1.0.4/24", ""), "eth0", "passthru", "stop its container")
			r.idle()
			r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
			r.empty()
		})
	}
}
