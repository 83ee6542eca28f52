package overlay

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// tunnelHost is a host with a running Cluster and real VXLAN tunnels to other hosts.
type tunnelHost struct {
	*fakeHost
	n      int
	ns     *netnstest.NS
	kernel *kernel.Kernel
}

// Heartbeat calls the real kernel, in the host's namespace.
func (b *tunnelHost) Heartbeat(ctx context.Context, h datapath.Heartbeat) (err error) {
	b.ns.Do(func() { err = b.kernel.Heartbeat(ctx, h) })
	return err
}

// newTunnelHosts returns three hosts on one underlay. They exchange advertisements even if the tunnels fail.
func newTunnelHosts(t *testing.T, every time.Duration) (all []*tunnelHost) {
	t.Helper()
	ns := netnstest.Enter(t)
	ns.Exec("sh", "-ec", "ip link add lan type bridge; ip link set lan up")
	const vni = 42
	for n := range 3 {
		b := &tunnelHost{fakeHost: newFakeHost(t), n: n, ns: netnstest.New(t)}
		ns.Exec("sh", "-ec", fmt.Sprintf("ip link add p%d type veth peer name q%[1]d; ip link set p%[1]d master lan up", n))
		b.ns.Take(fmt.Sprint("q", n), "eth0", netip.PrefixFrom(vtep(n), 24))
		all = append(all, b)
	}
	for _, b := range all {
		rec := testNetwork(vni)
		rec.Underlay, rec.Port, rec.MTU, rec.VNI = vtep(b.n), 4793, 1450, vni
		b.under.Addr = rec.Underlay
		b.c.c.Host, b.c.c.Network, b.c.table = id(b.n), b, cluster.NewTable(id(b.n), time.Minute)
		b.c.tunnels = b.c.newMonitor(every)
		b.c.Publish(rec, nil)
		for _, o := range all {
			if o == b {
				continue
			}
			p := advertise(o.n, vni)
			p.Port, p.Subnets, p.Version = rec.Port, []netip.Prefix{rec.Subnets[0].Pool}, 1
			b.c.table.Heard(p.Host, p.Name)
			if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
				t.Fatal(err)
			}
		}
		var err error
		b.ns.Do(func() {
			log := logrus.New()
			log.SetOutput(waittest.Output(t))
			if b.kernel, err = kernel.New(kernel.Config{Log: log}); err != nil {
				return
			}
			s := Backend{}.Network(rec)
			s.Add(b.c.Remote(rec))
			_, err = b.kernel.Ensure(t.Context(), s)
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(b.kernel.Close)
		b.run()
	}
	return all
}

// warningSummary summarizes the tunnel warnings in a host's status, with one word for each peer.
func (b *tunnelHost) warningSummary() string {
	var words []string
	for _, t := range b.c.Status().Warnings {
		word := t.Peer + " deaf"
		if strings.Contains(t.Reason, "our packets do not arrive there") {
			word = t.Peer + " mute"
		}
		words = append(words, word)
	}
	return strings.Join(words, ", ")
}

// A blocked port on one host, and a broken path between two of three hosts, appear in the status and log of the
// affected hosts only.
func TestBlockedTunnelIsReportedOnAffectedHosts(t *testing.T) {
	t.Parallel()
	const every = 150 * time.Millisecond
	const maxMissed = 3 // heartbeats that may be missed before the monitor warns
	all := newTunnelHosts(t, every)
	expect := func(what string, want ...string) {
		t.Helper()
		waittest.For(t, what, func() error {
			var got []string
			for _, b := range all {
				got = append(got, b.warningSummary())
			}
			if !slices.Equal(got, want) {
				return fmt.Errorf("%q, want %q", got, want)
			}
			return nil
		})
	}
	// settle waits until earlier heartbeats have timed out, so that expect sees the steady state.
	settle := func() { time.Sleep((maxMissed + 2) * every) }
	settle()
	expect("all open", "", "", "")
	for _, b := range all {
		// Wait for heartbeats, because a host that has only just begun to send has no warnings even if a tunnel is
		// broken.
		waittest.Until(t, fmt.Sprintf("the heartbeats of host %d are answered", b.n), func() bool {
			return !slices.ContainsFunc(b.c.Status().Peers, func(p cluster.Peer) bool { return p.Tunnel == nil || p.Tunnel.Answered == 0 })
		})
		peers := b.c.Status().Peers
		for _, p := range peers {
			if n := p.Tunnel; n == nil || n.Sent == 0 || n.Received == 0 || n.Answered == 0 {
				t.Errorf("host %d to %s: %+v", b.n, p.Name, n)
			}
		}
		if len(peers) != 2 {
			t.Errorf("host %d has peers %+v", b.n, peers)
		}
	}

	closed := func(b *tunnelHost, match string) {
		b.ns.Exec("nft", "add table inet closed; add chain inet closed in { type filter hook input priority -10; }; "+
			"add rule inet closed in "+match+" udp dport 4793 drop")
	}
	// A tunnel warning is logged once, with its first reason. On a busy machine that reason may be late heartbeats, and
	// the test then repeats the fault.
	waittest.For(t, "the log names the closed port", func() error {
		for _, b := range all {
			b.log.Reset() // drop the warnings logged while the hosts were starting
		}
		closed(all[2], "")
		settle()
		expect("the port of one is closed", "host-2 mute", "host-2 mute", "host-0 deaf, host-1 deaf")
		settle() // the log is written with the next heartbeat
		var missing error
		for n, line := range []string{
			"host host-2: containers' traffic: our packets do not",
			"host host-2: containers' traffic: our packets do not",
			"host host-0: containers' traffic: its packets do not",
		} {
			if !all[n].logged(line) {
				missing = fmt.Errorf("host %d has not logged %q", n, line)
			}
		}
		all[2].ns.Exec("nft", "delete table inet closed")
		settle()
		expect("open again", "", "", "")
		return missing
	})

	closed(all[0], "ip saddr "+vtep(1).String())
	closed(all[1], "ip saddr "+vtep(0).String())
	settle()
	expect("one dead pair", "host-1 deaf", "host-0 deaf", "")
	for _, b := range all[:2] {
		b.ns.Exec("nft", "delete table inet closed")
	}
	settle()
	expect("open again", "", "", "")
}
