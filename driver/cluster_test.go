package driver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// spanning is a Backend like that of mode overlay, which this package cannot import.
type spanning struct{ mode.Bridge }

func (b spanning) Traits(n record.Network) mode.Traits {
	t := b.Bridge.Traits(n)
	t.Spans, t.Gateway = true, t.Gateway && n.Options.Egress != ""
	return t
}

func (b spanning) Network(n record.Network) datapath.State {
	s := b.Bridge.Network(n)
	s.Bridges[0].Addrs = n.Host.Addrs
	if n.Host.ID != "" {
		s.Bridges[0].MAC = n.Host.MAC
	}
	s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetTunnels, Port: n.Port})
	s.VXLANs = []datapath.VXLAN{{Name: "wfx" + s.Bridges[0].Name[3:], Master: s.Bridges[0].Name, VNI: n.VNI, Port: n.Port, Local: n.Underlay, MTU: n.MTU}}
	s.FastPaths = []datapath.FastPath{{Tunnel: s.VXLANs[0].Name, Link: s.VXLANs[0].Name}}
	return s
}

func (b spanning) Endpoint(n record.Network, e record.Endpoint) datapath.State {
	s := b.Bridge.Endpoint(n, e)
	s.FastPaths = []datapath.FastPath{{Tunnel: "wfx" + s.Veths[0].Master[3:], Link: s.Veths[0].Name}}
	s.ServicePorts = []datapath.ServicePort{{Tunnel: s.FastPaths[0].Tunnel, Link: s.Veths[0].Name}}
	return s
}

// fakeCluster simulates the other hosts.
type fakeCluster struct {
	mu           sync.Mutex
	refuse       error
	clock        uint64
	elsewhere    map[netip.Addr]string
	published    map[uint32]map[string]netip.Addr // published has the addresses by VNI and endpoint. A withdrawn network has no entry.
	sources      map[string]string                // sources has the advertised range and address space of each network.
	remote       datapath.State
	vnis         map[string]uint32
	hasUnclaimed map[uint32]bool
	nodes        []string
	others       map[netip.Addr]policy.Party
	policies     []uint64            // policies has the PolicySet timestamp of each advertisement.
	policy       policy.Policy       // policy is given to new networks, as if another host had set it.
	setThere     record.PolicyChange // setThere is what `weft policy set` has done on another host.
}

func (c *fakeCluster) Admit(_ context.Context, n *record.Network) error {
	n.VNI, n.Port, n.Underlay, n.MTU = 4242, 4793, netip.MustParseAddr("192.0.2.1"), 1450
	if n.Options.VNI != 0 {
		n.VNI = n.Options.VNI
	}
	if !c.policy.Zero() {
		n.Options.Policy = c.policy
	}
	if c.setThere.Set > n.PolicySet {
		n.ChangePolicy(c.setThere)
	}
	return c.refuse
}

func (c *fakeCluster) RemotePolicy(context.Context, uint32) (policy.Policy, uint64, error) {
	return c.policy, 0, nil
}

func (c *fakeCluster) Timestamp() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clock++
	return c.clock
}

func (c *fakeCluster) Holder(_ record.Network, a netip.Addr) (string, bool) {
	host, ok := c.elsewhere[a]
	return host, ok
}

func (c *fakeCluster) AdmitEndpoint(_ record.Network, e record.Endpoint) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.remote.ServiceEntries {
		if s.Addr == e.Addr(record.IPv4) {
			return fmt.Errorf("address %s is the address of a service", s.Addr)
		}
	}
	return nil
}

func (c *fakeCluster) Publish(n record.Network, list []record.Endpoint) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.published[n.VNI] = map[string]netip.Addr{}
	for _, e := range list {
		c.published[n.VNI][e.ID] = e.Addr(record.IPv4)
	}
	if c.sources == nil {
		c.sources = map[string]string{}
	}
	c.sources[n.ID] = fmt.Sprint(n.Subnets[0].Range, " ", n.Subnets[0].Space)
	c.policies = append(c.policies, n.PolicySet)
}

func (c *fakeCluster) PublishOne(n record.Network, e record.Endpoint, present bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.published[n.VNI], e.ID)
	if present {
		c.published[n.VNI][e.ID] = e.Addr(record.IPv4)
	}
}

func (c *fakeCluster) ReportUnclaimed(vni uint32, present bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasUnclaimed == nil {
		c.hasUnclaimed = map[uint32]bool{}
	}
	c.hasUnclaimed[vni] = present
}

func (c *fakeCluster) Withdraw(n record.Network) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.published, n.VNI)
}

func (c *fakeCluster) Remote(record.Network) datapath.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.remote
}

func (c *fakeCluster) Others(record.Network) map[netip.Addr]policy.Party {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.others)
}

func (c *fakeCluster) Members(uint32) (list []matrix.Member) {
	for a, party := range c.Others(record.Network{}) {
		list = append(list, matrix.Member{Addrs: []netip.Addr{a}, Groups: party.Groups, IsHost: party.Host, Host: "other"})
	}
	return list
}

func (c *fakeCluster) Encryption(n record.Network) record.Encryption {
	return n.Options.Encrypted.Or("")
}

func (c *fakeCluster) Allocate(_ context.Context, n record.Network) (uint32, string, error) {
	if n.Options.VNI == 13 {
		return 0, "", errors.New("VNI 13 is taken")
	}
	c.vnis[n.ID] = 7
	return 7, "aa@192.0.2.1", nil
}

func (c *fakeCluster) Free(_ context.Context, id string) error {
	delete(c.vnis, id)
	return nil
}

func (c *fakeCluster) Discover(_ context.Context, a netip.Addr, runIP bool) error {
	c.nodes = append(c.nodes, fmt.Sprint(a, runIP))
	return nil
}

// newSpanningRig returns a rig with mode overlay.
func newSpanningRig(t *testing.T) (*rig, *fakeCluster) {
	t.Helper()
	c := newFakeCluster()
	r := newRigWith(t, c.configure)
	r.cluster = c
	return r, c
}

// newSwarmRig returns a rig whose driver has global scope, as in a swarm.
func newSwarmRig(t *testing.T) (*rig, *fakeCluster) {
	t.Helper()
	c := newFakeCluster()
	return newRigWith(t, func(conf *testConfig) {
		c.configure(conf)
		conf.Swarm = c
	}), c
}

func newFakeCluster() *fakeCluster {
	return &fakeCluster{elsewhere: map[netip.Addr]string{}, published: map[uint32]map[string]netip.Addr{}, vnis: map[string]uint32{}}
}

// configure gives a driver the cluster, and mode overlay.
func (c *fakeCluster) configure(conf *testConfig) {
	conf.Backends = maps.Clone(conf.Backends)
	conf.Backends[record.ModeOverlay] = spanning{}
	conf.Cluster = c
}

// follow adds an endpoint of another host to net1, or removes it.
func (r *rig) follow(present bool) error {
	r.cluster.mu.Lock()
	r.cluster.remote = datapath.State{}
	if present {
		r.cluster.remote.Forwards = []datapath.Forward{forward(1, "192.0.2.2")}
		r.cluster.remote.Neighbors = []datapath.Neighbor{{Link: "wfb1a2b3c4d5e6f", Addr: netip.MustParseAddr("10.1.0.9"), MAC: datapath.MAC{2, 0, 0, 0, 0, 1}}}
		r.cluster.remote.Elements = []datapath.Element{{Set: datapath.SetMembers, Net: netip.MustParsePrefix("192.0.2.2/32"), Port: 4793}}
	}
	r.cluster.mu.Unlock()
	return r.d.Follow(r.t.Context(), 4242)
}

// wantAdvertised checks the endpoints advertised for VNI 4242.
func (c *fakeCluster) wantAdvertised(t *testing.T, want ...string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	var got []string
	for _, a := range slices.SortedFunc(maps.Values(c.published[4242]), netip.Addr.Compare) {
		got = append(got, a.String())
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("published (-want +got):\n%s", d)
	}
}

const overlayOptions = `{"mode":"overlay","vni":"4242"}`

// TestAdvertisementsFollowEndpointLifeCycle checks the advertisements during the life of two endpoints.
func TestAdvertisementsFollowEndpointLifeCycle(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	if _, ok := c.published[4242]; !ok {
		t.Error("the network itself was not published")
	}
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	c.wantAdvertised(t, "10.1.0.2")
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.3/24", ""))
	c.wantAdvertised(t, "10.1.0.2", "10.1.0.3")
	r.must("Join", joinBody(net1, ep1))
	r.kernel.moveIn(veth1)
	r.must("Leave", ids(net1, ep1))
	c.wantAdvertised(t, "10.1.0.3")
	r.must("DeleteEndpoint", ids(net1, ep1))
	r.drain()
	c.published = map[uint32]map[string]netip.Addr{}
	r.restart()
	c.wantAdvertised(t, "10.1.0.3")
	r.must("DeleteEndpoint", ids(net1, ep2))
	c.wantAdvertised(t)
	r.must("DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, net1))
	if _, ok := c.published[4242]; ok {
		t.Error("the network is still published")
	}
	r.empty()
}

func TestEndpointIsWithdrawnWhenItsLinkIsDeleted(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""))
	r.must("Join", joinBody(net1, ep2))
	r.kernel.moveIn(record.HostEnd(ep2))
	r.kernel.cut(record.HostEnd(ep2))
	r.reconcile()
	c.wantAdvertised(t)
}

func forward(mac byte, vtep string) datapath.Forward {
	return datapath.Forward{Link: "wfx1a2b3c4d5e6f", MAC: datapath.MAC{2, 0, 0, 0, 0, mac}, VTEP: netip.MustParseAddr(vtep)}
}

// TestFollowUpdatesEntriesOfRemoteEndpoints checks that the entries for remote endpoints are updated as these appear,
// move and vanish.
func TestFollowUpdatesEntriesOfRemoteEndpoints(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	follow := func(s datapath.State) {
		t.Helper()
		c.mu.Lock()
		c.remote = s
		c.mu.Unlock()
		if err := r.d.Follow(t.Context(), 4242); err != nil {
			t.Fatal(err)
		}
		have := r.kernel.ownedLocked()
		if d := cmp.Diff(s.String(), datapath.State{Forwards: have.Forwards, Neighbors: have.Neighbors}.String()); d != "" {
			t.Errorf("in the kernel (-want +got):\n%s", d)
		}
		r.idle()
	}
	neighbor := datapath.Neighbor{Link: "wfb1a2b3c4d5e6f", Addr: netip.MustParseAddr("10.1.0.9"), MAC: datapath.MAC{2, 0, 0, 0, 0, 1}}
	follow(datapath.State{Forwards: []datapath.Forward{forward(1, "192.0.2.2")}, Neighbors: []datapath.Neighbor{neighbor}})
	follow(datapath.State{Forwards: []datapath.Forward{forward(1, "192.0.2.3"), forward(2, "192.0.2.3")}, Neighbors: []datapath.Neighbor{neighbor}})
	follow(datapath.State{Forwards: []datapath.Forward{forward(2, "192.0.2.3")}})
	r.restart() // The stored advertisements apply as soon as the plugin restarts, so traffic continues.
	if n := len(r.kernel.ownedLocked().Forwards); n != 1 {
		t.Errorf("%d forwarding entries after a restart, want 1", n)
	}
	follow(datapath.State{})
	if err := r.d.Follow(t.Context(), 99); err != nil {
		t.Error("a network that is not here:", err)
	}
}

// TestFollowSomeChangesOnlyGivenEndpoints checks that a change of single endpoints does not touch the entries of other
// endpoints.
func TestFollowSomeChangesOnlyGivenEndpoints(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	c.remote = datapath.State{Forwards: []datapath.Forward{forward(1, "192.0.2.2"), forward(2, "192.0.2.2"), forward(3, "192.0.2.2")}}
	now := datapath.State{Forwards: []datapath.Forward{forward(1, "192.0.2.3"), forward(4, "192.0.2.2")}}
	gone := datapath.State{Forwards: []datapath.Forward{forward(2, "192.0.2.9").Key()}}
	err := join(r.d.Follow(t.Context(), 4242), r.d.FollowSome(t.Context(), 4242, now, gone, nil), r.d.FollowSome(t.Context(), 99, now, gone, nil))
	if err != nil {
		t.Fatal(err)
	}
	c.remote.Forwards = []datapath.Forward{forward(3, "192.0.2.2"), forward(1, "192.0.2.3"), forward(4, "192.0.2.2")}
	have := datapath.State{Forwards: r.kernel.ownedLocked().Forwards}
	if len(have.Forwards) != 3 || !c.remote.Minus(have).Empty() {
		t.Errorf("in the kernel:\n%s\nwant\n%s", have, c.remote)
	}
	r.idle()
	r.faults.arm(1, false)
	more := datapath.State{Forwards: []datapath.Forward{forward(5, "192.0.2.2")}}
	if err := r.d.FollowSome(t.Context(), 4242, more, datapath.State{}, nil); !errors.Is(err, errFault) {
		t.Fatal(err)
	}
	r.faults.disarm()
	if err := r.d.FollowSome(t.Context(), 4242, now, gone, nil); !errors.Is(err, errBehind) {
		t.Errorf("the change before it is lost: %v", err)
	}
	c.remote.Forwards = append(c.remote.Forwards, more.Forwards...)
	if err := join(r.d.Follow(t.Context(), 4242), r.d.FollowSome(t.Context(), 4242, now, gone, nil)); err != nil {
		t.Fatal(err)
	}
	if have := r.kernel.ownedLocked().Forwards; len(have) != 4 {
		t.Errorf("in the kernel after both: %v", have)
	}
	r.idle()
}

// TestFollowDoesNotEnableIPForwarding checks that remote endpoints do not turn on forwarding before the engine has had
// time to do so (docs/design/firewall.md).
func TestFollowDoesNotEnableIPForwarding(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	c.mu.Lock()
	c.remote = datapath.State{Forward4: true}
	c.mu.Unlock()
	if err := join(r.d.Follow(t.Context(), 4242), r.d.MoveUnderlay(t.Context(), moved(netip.MustParseAddr("192.0.2.9")))); err != nil {
		t.Fatal(err)
	}
	if r.kernel.ownedLocked().Forward4 {
		t.Error("forwarding is on at once")
	}
	if _, err := r.d.Reconcile(t.Context()); err != nil || !r.kernel.ownedLocked().Forward4 {
		t.Errorf("forwarding is off after a reconciliation: %v", err)
	}
}

func TestFollowRetriesEntriesThatKernelRejected(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	before := r.kernel.text()
	for _, present := range []bool{true, false} {
		r.faults.arm(1, false)
		if err := r.follow(present); !errors.Is(err, errFault) {
			t.Fatalf("there %t: %v", present, err)
		}
		r.faults.disarm()
		if err := r.follow(present); err != nil {
			t.Fatal(err)
		}
		if after := r.kernel.text(); (after != before) != present {
			t.Errorf("there %t: %s", present, cmp.Diff(before, after))
		}
		r.idle()
	}
}

// TestRemoteHostStaysAllowedUntilLastSharedNetwork checks that a remote host that shares two networks with this one
// stays a member until both are deleted, on either host.
func TestRemoteHostStaysAllowedUntilLastSharedNetwork(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", `{"mode":"overlay","vni":"4243"}`))
	other := datapath.State{Elements: []datapath.Element{{Set: datapath.SetMembers, Net: netip.MustParsePrefix("192.0.2.2/32"), Port: 4793}}}
	follow := func(vni uint32, s datapath.State, want bool) {
		t.Helper()
		c.mu.Lock()
		c.remote = s
		c.mu.Unlock()
		if err := r.d.Follow(t.Context(), vni); err != nil {
			t.Fatal(err)
		}
		if got := slices.Contains(r.kernel.ownedLocked().Elements, other.Elements[0]); got != want {
			t.Errorf("VNI %d: a member in the kernel: %t, want %t", vni, got, want)
		}
		r.idle()
	}
	for _, vni := range []uint32{4242, 4243} {
		follow(vni, other, true)
	}
	follow(4242, datapath.State{}, true)
	follow(4242, other, true)
	r.must("DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, net1))
	if !slices.Contains(r.kernel.ownedLocked().Elements, other.Elements[0]) {
		t.Error("no member any more, and one network is still there")
	}
	r.idle()
	r.must("DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, net2))
	r.empty()
}

// TestNetworkDeletionKeepsPeerThatAnotherNeeds checks that an element stays if another network starts to need it while
// its own network is being deleted.
func TestNetworkDeletionKeepsPeerThatAnotherNeeds(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", `{"mode":"overlay","vni":"4243"}`))
	member := datapath.Element{Set: datapath.SetMembers, Net: netip.MustParsePrefix("192.0.2.2/32"), Port: 4793}
	c.mu.Lock()
	c.remote = datapath.State{Elements: []datapath.Element{member}}
	c.mu.Unlock()
	if err := r.d.Follow(t.Context(), 4242); err != nil {
		t.Fatal(err)
	}
	followed := false
	r.kernel.before = func(s datapath.State) {
		if followed || !slices.Contains(s.Elements, member) {
			return
		}
		followed = true
		if err := r.d.Follow(t.Context(), 4243); err != nil {
			t.Error(err)
		}
	}
	r.must("DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, net1))
	if !followed {
		t.Error("the member was not to be removed")
	}
	r.idle()
	r.must("DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, net2))
	r.empty()
}

func moved(a netip.Addr) func(record.Network) netip.Addr {
	return func(record.Network) netip.Addr { return a }
}

func TestMoveUnderlayKeepsForwardingEntries(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	c.remote = datapath.State{Forwards: []datapath.Forward{forward(1, "192.0.2.2")}}
	if err := r.d.Follow(t.Context(), 4242); err != nil {
		t.Fatal(err)
	}
	other := netip.MustParseAddr("192.0.2.77")
	if err := r.d.MoveUnderlay(t.Context(), moved(other)); err != nil {
		t.Fatal(err)
	}
	if have := r.kernel.ownedLocked(); have.VXLANs[0].Local != other || len(have.Forwards) != 1 {
		t.Errorf("after the move:\n%s", have)
	}
	r.idle()
}

// TestMoveUnderlayIsSafeDuringNetworkChanges creates and deletes networks while the host's underlay address and MTU
// change. Only the race detector can make it fail on a data race.
func TestMoveUnderlayIsSafeDuringNetworkChanges(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	done := make(chan error, 1)
	go func() {
		var err error
		for n := range 20 {
			_, serr := r.d.LowerMTU(t.Context(), 4242, 1440-n)
			err = errors.Join(err, serr, r.d.MoveUnderlay(t.Context(), moved(netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + n)}))))
		}
		done <- err
	}()
	for range 20 {
		r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
		r.must("DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, net2))
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	r.idle()
}

func TestClusterAdmissionChecksOnlyNewNetworks(t *testing.T) {
	r, c := newSpanningRig(t)
	c.refuse = errors.New("host other has it with subnet 10.2.0.0/24")
	r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions), "host other", "10.2.0.0/24")
	r.empty()
	c.refuse = nil
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	r.refused("CreateNetwork", createNetwork(net2, "10.2.0.0/24", overlayOptions), "VNI 4242", net1[:12])
	c.refuse = errors.New("not asked about what is there")
	// A new swarm leader names other hosts in the option weft.join.
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"overlay","vni":"4242","weft.join":"@192.0.2.9"}`))
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"overlay","vni":"5"}`), "other settings")
}

func TestAddressOfOtherHostIsRefusedExceptInSwarm(t *testing.T) {
	r, c := newSpanningRig(t)
	c.elsewhere[netip.MustParseAddr("10.1.0.2")] = "other"
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	r.refused("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""), "10.1.0.2", "host other")
	if host, ok := r.d.Elsewhere("", netip.MustParsePrefix("10.1.0.0/24"))(netip.MustParseAddr("10.1.0.2")); host != "other" || !ok {
		t.Errorf("who has it elsewhere: %q", host)
	}
	r.must("CreateNetwork", createNetwork(swm1, "10.2.0.0/24", `{"mode":"overlay","vni":"5"}`))
	c.elsewhere[netip.MustParseAddr("10.2.0.2")] = "other"
	r.must("CreateEndpoint", createEndpoint(swm1, ep2, "10.2.0.2/24", ""))
	if r.d.Elsewhere("", netip.MustParsePrefix("10.2.0.0/24")) != nil || r.d.Elsewhere("", netip.MustParsePrefix("10.3.0.0/24")) != nil {
		t.Error("who has it elsewhere is asked of a swarm's network, or of none")
	}
	if e := r.d.networks[swm1].endpoints[ep2]; e.rec.Timestamp == 0 {
		t.Error("an endpoint without a timestamp")
	}
}

// TestSwarmLeaderAllocatesAndFreesNetworks checks the calls that only the swarm's leader gets.
func TestSwarmLeaderAllocatesAndFreesNetworks(t *testing.T) {
	r, c := newSwarmRig(t)
	body := `{"NetworkID":%q,"Options":%s,"IPv4Data":[{"AddressSpace":"","Pool":"10.1.0.0/24","Gateway":"10.1.0.1/24"}],"IPv6Data":null}`
	got := r.must("AllocateNetwork", fmt.Sprintf(body, swm1, `{"mtu":"1400"}`))
	if want := `{"Options":{"mode":"overlay","mtu":"1400","vni":"7","weft.join":"aa@192.0.2.1"}}`; got != want {
		t.Errorf("answer %s, want %s", got, want)
	}
	r.must("AllocateNetwork", fmt.Sprintf(body, swm1, `{"mode":"overlay","mtu":"1400","vni":"7","weft.join":"aa@192.0.2.1"}`))
	r.refused("AllocateNetwork", fmt.Sprintf(body, swm1, `{"vni":"13"}`), "VNI 13")
	r.refused("AllocateNetwork", fmt.Sprintf(body, swm1, `{"mode":"macvlan"}`), "macvlan", "--config-from")
	r.refused("AllocateNetwork", fmt.Sprintf(body, swm1, `{"vnni":"13"}`), "vni")
	r.refused("AllocateNetwork", fmt.Sprintf(body, swm1, `{"ipv6_subnet":"fd45::/80"}`), "fd45::/64")
	r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"bridge"}`), "bridge", "--config-from")
	r.must("FreeNetwork", fmt.Sprintf(`{"NetworkID":%q}`, swm1))
	r.must("FreeNetwork", fmt.Sprintf(`{"NetworkID":%q}`, swm1))
	if len(c.vnis) != 0 {
		t.Errorf("still allocated: %v", c.vnis)
	}
	r.must("DiscoverNew", `{"DiscoveryType":1,"DiscoveryData":{"Address":"192.0.2.1","BindAddress":"192.0.2.1","Self":true}}`)
	r.must("DiscoverNew", `{"DiscoveryType":1,"DiscoveryData":{"Address":"192.0.2.2","BindAddress":"","Self":false}}`)
	r.must("DiscoverNew", `{"DiscoveryType":2,"DiscoveryData":{}}`)
	if got := strings.Join(c.nodes, ", "); got != "192.0.2.1 true, 192.0.2.2 false" {
		t.Errorf("nodes %s", got)
	}
}

// A tunnel's port accepts packets only from the network's hosts, so it must not be a port that other programs use.
func TestTunnelPortRefusesWellKnownPorts(t *testing.T) {
	for port, want := range map[string]string{
		"1024": "", "4793": "", "65535": "",
		"0": "1024 to 65535", "53": "1024 to 65535", "1023": "1024 to 65535", "65536": "1024 to 65535", "x": `"x"`,
		"4789": "built-in overlay", "7946": "swarm", "2377": "swarm", "7947": "gossip", "8472": "flannel",
	} {
		n, err := record.ParseNetworkOptions(map[string]any{"com.docker.network.generic": map[string]any{"mode": "overlay", "port": port}},
			[]string{"overlay", "bridge"}, "bridge")
		switch {
		case want == "" && (err != nil || strconv.Itoa(int(n.Options.Port)) != port):
			t.Errorf("port=%s: %d, %v", port, n.Options.Port, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
			t.Errorf("port=%s: %v, want an error that says %q", port, err, want)
		}
	}
}

func TestCheckFreeRefusesAddressOfOtherHost(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	pool := netip.MustParsePrefix("10.1.0.0/24")
	c.elsewhere = map[netip.Addr]string{netip.MustParseAddr("10.1.0.2"): "two"}
	if err := r.d.CheckFree(t.Context(), "", pool, netip.MustParseAddr("10.1.0.2")); err == nil || !strings.Contains(err.Error(), "in use on host two") {
		t.Errorf("an address of another host: %v", err)
	}
	if err := r.d.CheckFree(t.Context(), "", pool, netip.MustParseAddr("10.1.0.3")); err != nil {
		t.Errorf("an address that nobody has: %v", err)
	}
	if err := r.d.CheckFree(t.Context(), "", netip.MustParsePrefix("10.1.0.0/16"), netip.MustParseAddr("10.1.0.2")); err != nil {
		t.Errorf("another pool: %v", err)
	}
}

// In TestStaleAdvertisementIsIgnoredInSharedSpace, between RequestAddress and CreateEndpoint, an advertisement arrives
// in which another host has the address. In a shared space, the advertisement is stale: that host has released the
// address.
func TestStaleAdvertisementIsIgnoredInSharedSpace(t *testing.T) {
	for space, granted := range map[string]bool{"blue/": true, "blue/x": true, "/": false, "": false} {
		t.Run("space "+space, func(t *testing.T) {
			r, c := newSpanningRig(t)
			r.ipam.Source = func(netip.Prefix) (netip.Prefix, string) { return netip.Prefix{}, space }
			r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
			c.elsewhere = map[netip.Addr]string{netip.MustParseAddr("10.1.0.2"): "two"}
			body := createEndpoint(net1, ep1, "10.1.0.2/24", "")
			if granted {
				r.must("CreateEndpoint", body)
			} else {
				r.refused("CreateEndpoint", body, "10.1.0.2 is in use on host two")
			}
		})
	}
}

// In TestEndpointAvoidsMACUsedOnOtherHost, a container on another host has the MAC address that weft would derive for
// an address here.
func TestEndpointAvoidsMACUsedOnOtherHost(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	far, mac := netip.MustParseAddr("10.1.0.9"), record.EndpointMACs("", prefixes("10.1.0.2/24"))[0]
	c.elsewhere = map[netip.Addr]string{far: "two"}
	c.remote = datapath.State{Neighbors: []datapath.Neighbor{{Link: record.BridgeName(net1), Addr: far, MAC: mac}}}
	if err := r.d.Follow(t.Context(), 4242); err != nil {
		t.Fatal(err)
	}
	got := r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	if strings.Contains(got, mac.String()) || !strings.Contains(got, `"MacAddress":"`) {
		t.Errorf("with the MAC address of a container on another host: %s", got)
	}
	chosen := fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":"10.1.0.3/24","MacAddress":%q}}`, net1, ep2, mac)
	r.refused("CreateEndpoint", chosen, "MAC address "+mac.String()+" is in use on host two", "--mac-address")
}

// TestRepeatedCreateEndpointIgnoresLaterMACConflict checks that a repeated CreateEndpoint succeeds, although another
// host has since advertised the MAC address that weft chose in the first call.
func TestRepeatedCreateEndpointIgnoresLaterMACConflict(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	first := r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	far, mac := netip.MustParseAddr("10.1.0.9"), record.EndpointMACs("", prefixes("10.1.0.2/24"))[0]
	c.elsewhere = map[netip.Addr]string{far: "two"}
	c.remote = datapath.State{Neighbors: []datapath.Neighbor{{Link: record.BridgeName(net1), Addr: far, MAC: mac}}}
	if err := r.d.Follow(t.Context(), 4242); err != nil {
		t.Fatal(err)
	}
	if again := r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "")); again != first {
		t.Errorf("answers %s, then %s", first, again)
	}
}

// TestAdvertisementKeepsRangeAndAddressSpace checks that the advertisement of a host's own network includes the range
// from which the host chooses addresses, and the address space. They stay the same if the network is created again.
func TestAdvertisementKeepsRangeAndAddressSpace(t *testing.T) {
	c := &fakeCluster{elsewhere: map[netip.Addr]string{}, published: map[uint32]map[string]netip.Addr{}, vnis: map[string]uint32{}}
	part := netip.MustParsePrefix("10.1.0.128/25")
	r := newRigWith(t, func(conf *testConfig) {
		conf.Backends = maps.Clone(conf.Backends)
		conf.Backends["overlay"] = spanning{}
		conf.Cluster = c
		conf.Source = func(p netip.Prefix) (netip.Prefix, string) {
			if p == netip.MustParsePrefix("10.2.0.0/24") {
				return netip.Prefix{}, "blue/x"
			}
			return part, "/"
		}
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", `{"mode":"overlay","vni":"5"}`))
	r.must("CreateNetwork", createNetwork(swm1, "10.3.0.0/24", `{"mode":"overlay","vni":"6"}`))
	part = netip.MustParsePrefix("10.1.0.0/25")
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	for id, want := range map[string]string{net1: "10.1.0.128/25 /", net2: "invalid Prefix blue/x", swm1: "invalid Prefix "} {
		if got := c.sources[id]; got != want {
			t.Errorf("network %s: range and space %s, want %s", record.Short(id), got, want)
		}
	}
	r.idle()
}
