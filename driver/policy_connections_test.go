package driver

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// connectionsOfNet1 returns the list of the network net1.
func (r *rig) connectionsOfNet1() connections.Network {
	r.t.Helper()
	list, err := r.d.recorder.Connections(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return list[slices.IndexFunc(list, func(n connections.Network) bool { return n.ID == net1 })]
}

// recordSYNs makes the firewall count SYNs from the endpoint ep1, at 10.1.0.2, to port 80 of 10.1.0.3.
func (r *rig) recordSYNs(packets uint64) {
	r.kernel.mu.Lock()
	defer r.kernel.mu.Unlock()
	attempt := datapath.Attempt{
		Link: record.HostEnd(ep1), From: netip.MustParseAddr("10.1.0.2"), To: netip.MustParseAddr("10.1.0.3"), Proto: datapath.TCP, Port: 80,
	}
	r.kernel.attempts = map[datapath.Attempt]datapath.AttemptCount{attempt: {Packets: packets, Expires: time.Minute}}
}

func newRigWithTwoContainers(t *testing.T, options string) *rig {
	t.Helper()
	r := newRigWith(t, func(c *testConfig) { c.Cluster = clockOnly{} })
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", options))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.3/24", ""))
	r.must("Join", joinBody(net1, ep1))
	r.must("Join", joinBody(net1, ep2))
	return r
}

func TestRecordingOnRequestEndsByItselfAndReturnsFastPath(t *testing.T) {
	r := newRigWithTwoContainers(t, `{"fastpath":"true"}`)
	now := r.d.now()
	r.d.now = func() time.Time { return now }
	before := r.kernel.text()
	if n := r.connectionsOfNet1(); n.Recording || !n.Since.IsZero() {
		t.Errorf("without a policy or a request: %+v", n)
	}
	if err := r.d.recorder.Record(t.Context(), net1, time.Hour); err != nil {
		t.Fatal(err)
	}
	r.recordSYNs(1)
	if n := r.connectionsOfNet1(); !n.Recording || !n.FastPathOff || n.Until.Sub(n.Since) != time.Hour || len(r.kernel.fastPaths) > 0 {
		t.Errorf("during the recording: %+v, with the fast paths %v", n, r.kernel.fastPaths)
	}
	r.idle()

	now = now.Add(time.Hour)
	if err := r.d.recorder.EndExpired(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n := r.connectionsOfNet1(); n.Recording || n.FastPathOff || len(n.Connections) != 1 {
		t.Errorf("after the recording: %+v", n)
	}
	if after := r.kernel.text(); after != before {
		t.Errorf("the kernel has\n%s\nand had\n%s", after, before)
	}
	r.idle()
}

func TestRecordingOnRequestEndsWithThePlugin(t *testing.T) {
	r := newRigWithTwoContainers(t, `{"fastpath":"true"}`)
	before := r.kernel.text()
	if err := r.d.recorder.Record(t.Context(), net1, time.Hour); err != nil {
		t.Fatal(err)
	}
	r.restart()
	r.reconcile()
	if after := r.kernel.text(); after != before || r.connectionsOfNet1().Recording {
		t.Errorf("the kernel has\n%s\nand had\n%s", after, before)
	}
}

func TestRecordingIsRefusedWhereTheFirewallSeesNothing(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0"}`))
	if err := r.d.recorder.Record(t.Context(), net1, time.Hour); err == nil || !strings.Contains(err.Error(), "-o bridge=br0") {
		t.Errorf("got %v", err)
	}
}

func TestConnectionKeepsTheVerdictOfThePolicyThatItMet(t *testing.T) {
	r := newRigWithTwoContainers(t, `{"policy":"closed"}`)
	r.recordSYNs(3)
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, "policy=closed\nallow * -> * tcp 80\n"), NetworkDescription{}); err != nil {
		t.Fatal(err)
	}
	r.recordSYNs(4)
	counts := map[bool]uint64{}
	for _, c := range r.connectionsOfNet1().Connections {
		counts[c.Allowed] += c.Count
	}
	if counts[false] != 3 || counts[true] != 1 || r.d.recorder.Refused()[net1] != 3 {
		t.Errorf("attempts by verdict: %v; refused: %v", counts, r.d.recorder.Refused())
	}
}

func TestConnectionOfContainerThatHasJustGoneKeepsItsEndpoint(t *testing.T) {
	r := newRigWithTwoContainers(t, `{"policy":"closed"}`)
	r.connectionsOfNet1()
	r.recordSYNs(1)
	r.must("Leave", ids(net1, ep1))
	r.must("DeleteEndpoint", ids(net1, ep1))
	if list := r.connectionsOfNet1().Connections; len(list) != 1 || list[0].From.Endpoint != ep1 || list[0].To.Endpoint != ep2 {
		t.Errorf("got %+v", list)
	}
}

func TestClientThatTheProxyRefusesIsListed(t *testing.T) {
	r := newRigWithTwoContainers(t, `{"policy":"closed"}`)
	client := netip.MustParseAddr("2a00::8")
	if r.d.Admits(client, datapath.TCP, netip.MustParseAddrPort("10.1.0.3:80")) {
		t.Fatal("the client is admitted")
	}
	r.d.CountProxied(client, datapath.TCP, netip.MustParseAddrPort("10.1.0.3:80"))
	list := r.connectionsOfNet1().Connections
	if len(list) != 1 || list[0].From.Address != client || list[0].To.Endpoint != ep2 || list[0].Allowed || list[0].Count != 1 {
		t.Errorf("got %+v", list)
	}
}

func TestOutsideClientIsNotTakenForContainerOfOverlappingNetwork(t *testing.T) {
	r := newRigWithTwoContainers(t, `{"policy":"closed"}`)
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", `{"egress":"engine","com.docker.network.bridge.inhibit_ipv4":"true"}`))
	r.must("CreateEndpoint", createEndpoint(net2, ep3, "10.2.0.2/24", ""))
	attempt := datapath.Attempt{From: netip.MustParseAddr("10.2.0.2"), To: netip.MustParseAddr("10.1.0.3"), Proto: datapath.TCP, Port: 80}
	r.kernel.attempts = map[datapath.Attempt]datapath.AttemptCount{attempt: {Packets: 1, Expires: time.Minute}}
	if list := r.connectionsOfNet1().Connections; len(list) != 1 || list[0].From.Endpoint != "" {
		t.Errorf("got %+v", list)
	}
}

// The firewall notes a handshake once a minute, so that note can be older than the list.
func TestConnectionIsEstablishedIfItsHandshakeWasNotedForAnEarlierList(t *testing.T) {
	r := newRigWithTwoContainers(t, `{"policy":"closed","allow":"* -> * tcp 80"}`)
	recordConnections := func(count uint64) {
		r.recordSYNs(count)
		r.kernel.mu.Lock()
		defer r.kernel.mu.Unlock()
		for attempt := range maps.Clone(r.kernel.attempts) {
			attempt.Kind = datapath.AttemptOpen
			r.kernel.attempts[attempt] = datapath.AttemptCount{Expires: time.Minute}
		}
	}
	setPolicy := func(text string) {
		if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, text), NetworkDescription{}); err != nil {
			t.Fatal(err)
		}
	}
	recordConnections(1)
	setPolicy("policy=open\n")
	setPolicy("policy=closed\nallow * -> * tcp 80\n")
	recordConnections(2)
	if list := r.connectionsOfNet1().Connections; len(list) != 1 || list[0].Count != 1 || !list[0].Established {
		t.Errorf("in a new list: %+v", list)
	}

	setPolicy("policy=closed\n")
	recordConnections(3)
	for _, c := range r.connectionsOfNet1().Connections {
		if c.Established != c.Allowed {
			t.Errorf("after the port has closed: %+v", c)
		}
	}
}
