package overlay

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/overlay/internal/paths"
)

// pipeEnd is a host's end of a simulated path to one other host. The path drops packets above its MTU.
type pipeEnd struct {
	*fakeHost
	peer *pipeEnd // the other end of the path; nil if all packets are lost
	mtu  int
	beat atomic.Pointer[datapath.Heartbeat] // the heartbeat callbacks; set once the host's monitor listens
}

func (p *pipeEnd) Heartbeat(ctx context.Context, h datapath.Heartbeat) error {
	p.beat.Store(&h)
	for supervise.Sleep(ctx, h.Every) {
		for _, link := range h.Tunnels() {
			p.send(link, h.Say(link))
		}
	}
	return nil
}

func (p *pipeEnd) SendUnfragmented(path datapath.TunnelPath, size int, payload []byte) error {
	if size <= p.mtu {
		p.send(Backend{}.Network(p.c.networkRecords()[path.VNI]).VXLANs[0].Name, payload)
	}
	return nil
}

func (p *pipeEnd) send(link string, payload []byte) {
	if p.peer != nil {
		p.peer.beat.Load().Hear(link, payload)
	}
}

// newPipe returns two hosts that share the networks 42 and 43, and a path with the MTU 1428.
func newPipe(t *testing.T) (here, there *pipeEnd) {
	t.Helper()
	ends := []*pipeEnd{{fakeHost: newFakeHost(t), mtu: 1428}, {fakeHost: newFakeHost(t), mtu: 1428}}
	for i, x := range ends {
		x.peer, x.under.Addr = ends[1-i], vtep(i)
		x.c.c.Host, x.c.c.Name, x.c.c.Network, x.c.table = id(i), id(i), x, cluster.NewTable(id(i), time.Minute)
		x.c.tunnels = x.c.newMonitor(paths.Beat)
		for vni, mtu := range map[uint32]int{42: 0, 43: 1440} {
			n := testNetwork(vni)
			n.Options.MTU = mtu
			if err := x.c.Admit(t.Context(), &n); err != nil {
				t.Fatal(err)
			}
			x.c.Publish(n, nil)
		}
	}
	for _, x := range ends {
		x.c.table.Heard(x.peer.c.c.Host, x.peer.c.c.Name)
		for _, p := range x.peer.c.table.Own() {
			if _, err := x.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
				t.Fatal(err)
			}
		}
	}
	return ends[0], ends[1]
}

func TestTunnelProbeTellsThePresentState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, remote := newPipe(t)
		for _, x := range []*pipeEnd{b, remote} {
			go func() { _ = x.c.tunnels.RunHeartbeats(t.Context()) }() // RunHeartbeats only returns nil
			time.Sleep(paths.Beat / 2)
		}
		time.Sleep(time.Second)
		probe := func() cluster.TunnelProbe { return b.c.ProbeTunnel(t.Context(), 43, remote.c.c.Host) }
		if got := probe(); got.Lost() {
			t.Errorf("before the other host's first heartbeat: %+v, want no result", got)
		}
		time.Sleep(2 * paths.Beat)
		if got := probe(); !got.Answered {
			t.Errorf("a working tunnel: %+v", got)
		}
		b.mtu = -1
		if got := probe(); !got.Lost() || !strings.HasPrefix(got.Remedy, fmt.Sprintf("open UDP port %d ", got.Port)) || got.Port == 0 {
			t.Errorf("a blocked tunnel: %+v", got)
		}
	})
}

// Networks get the path MTU, and new networks get it at once. A network with mtu= keeps its MTU, and the status reports
// that it does not fit.
func TestNetworksAdoptPathMTUUnlessConfigured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, remote := newPipe(t)
		stop := b.run()
		// The remote host only exchanges heartbeats and replies to probes, so that it does not lower the MTU first.
		go func() { _ = remote.c.tunnels.RunHeartbeats(t.Context()) }() // RunHeartbeats only returns nil
		time.Sleep(5 * time.Minute)
		stop()

		if !slices.Equal(b.loweredMTUs, []string{"42 1378"}) || !b.logged("the MTU is now 1378, and was 1450: the path to host b carries 1428") {
			t.Errorf("lowered %q", b.loweredMTUs)
		}
		list := b.c.Status().Warnings
		const reason = "mtu 1440 does not fit into the underlay any more: the path to host b carries 1428 and the tunnel adds 50, at most 1378"
		if len(list) != 1 || list[0].Reason != reason {
			t.Errorf("warnings %+v", list)
		}
		n := testNetwork(44)
		if err := b.c.Admit(t.Context(), &n); err != nil || n.MTU != 1378 {
			t.Errorf("a new network has MTU %d, %v", n.MTU, err)
		}
		b.others = []cluster.Advertisement{otherHost("10.44.0.0/16")}
		b.c.transport = b
		if err := b.c.Admit(t.Context(), &n); err != nil || n.MTU != 1450 {
			t.Errorf("one that another host has with 1450 has MTU %d", n.MTU)
		}
	})
}
