package overlay

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

// The gateway of local containers stays on this host, whatever another host advertises or a user assigns.
func TestRemoteHostCannotTakeOverGateway(t *testing.T) {
	b := newFakeHost(t)
	b.start(JoinConfig{})
	n := testNetwork(4242)
	n.Options.Egress = record.EgressDriver
	n.Subnets = []record.Subnet{{Pool: netip.MustParsePrefix("10.44.0.0/16"), Gateway: netip.MustParsePrefix("10.44.0.1/16")}}
	gateway, vtep := n.Subnets[0].Gateway.Addr(), netip.MustParseAddr("192.0.2.9")
	mac := b.c.backend.Network(n).Bridges[0].MAC
	s := b.c.backend.remote(n, cluster.View{
		VTEPs: []netip.Addr{vtep}, Forwards: map[datapath.MAC]netip.Addr{mac: vtep, datapath.ReturnMAC(vtep): vtep, {2, 9}: vtep},
	})
	if len(s.Forwards) != 2 || s.Forwards[1].MAC != (datapath.MAC{2, 9}) { // the first entry is for flooding
		t.Errorf("forwarding entries: %v", s.Forwards)
	}
	task := netip.MustParseAddr("10.44.1.2")
	for a, want := range map[netip.Addr]bool{gateway: false, netip.MustParseAddr("10.44.9.9"): true} {
		v := cluster.View{Services: map[netip.Addr][]netip.Addr{a: {task}}, MACs: map[netip.Addr]datapath.MAC{task: {2, 9}}}
		if got := len(b.c.serviceEntries(n, v)) > 0; got != want {
			t.Errorf("%s is served as the address of a service: %t", a, got)
		}
	}
}

// A port that another host publishes is forwarded to a container, never to this host's own ports at the gateway
// address.
func TestRemotePortIsNeverForwardedToGateway(t *testing.T) {
	b := newFakeHost(t)
	b.start(JoinConfig{})
	n := testNetwork(4242)
	n.VNI, n.Port, n.Underlay, n.MTU = 4242, 4793, b.under.Addr, 1450
	n.Options.Egress, n.Options.Publish = record.EgressDriver, record.PublishAll
	n.Subnets = []record.Subnet{{Pool: netip.MustParsePrefix("10.44.0.0/16"), Gateway: netip.MustParsePrefix("10.44.0.1/16")}}
	b.c.Publish(n, nil)
	p := otherHost("10.44.0.0/16")
	for i, a := range []string{"10.44.0.1", "10.44.1.2"} {
		p.Endpoints = append(p.Endpoints, cluster.Endpoint{MAC: mac(i + 1), Addrs: []netip.Addr{netip.MustParseAddr(a)}, Timestamp: 1,
			Ports: []cluster.Port{{Proto: datapath.TCP, Host: uint16(8080 + i), To: 22}}})
	}
	b.c.table.Heard(p.Host, p.Name)
	if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
		t.Fatal(err)
	}
	ports := map[uint16]bool{}
	for _, e := range b.c.Remote(n).Elements {
		if e.Set == datapath.SetRemotePorts {
			ports[e.Port] = true
		}
	}
	if ports[8080] || !ports[8081] {
		t.Errorf("published: %v", ports)
	}
}

// Changes on other hosts cause no queries to the local engine, which logs errors for each query.
func TestEngineIsQueriedOnlyForLocalContainers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeHost(t)
		var asked atomic.Int64
		b.tasks = func(context.Context, string) (map[string]Task, error) { asked.Add(1); return nil, nil }
		b.start(JoinConfig{})
		n := testNetwork(4242)
		if err := b.c.Admit(t.Context(), &n); err != nil {
			t.Fatal(err)
		}
		b.c.Publish(n, nil)
		b.run()
		p := otherHost("10.44.0.0/16")
		b.c.table.Heard("you", "there")
		for i := range 20 {
			p.Version = uint64(i + 1)
			if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Millisecond)
		}
		if n := asked.Load(); n != 0 {
			t.Errorf("%d questions about a network without containers here", n)
		}
		b.c.Publish(n, []record.Endpoint{{ID: "here", MAC: datapath.MAC{2, 1}, Timestamp: 1, Addrs: []netip.Prefix{netip.MustParsePrefix("10.44.1.2/16")}}})
		b.waitFor("the engine is asked about a container", func() bool { return asked.Load() > 0 })
	})
}
