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

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/netnstest"
	"github.com/weftnet/weft/internal/waittest"
)

// burrow is a host with a running cluster and tunnels to other hosts.
type burrow struct {
	*bench
	n      int
	ns     *netnstest.NS
	kernel *kernel.Kernel
}

// Heartbeat calls the real kernel, in the host's namespace.
func (b *burrow) Heartbeat(ctx context.Context, h datapath.Heartbeat) (err error) {
	b.ns.Do(func() { err = b.kernel.Heartbeat(ctx, h) })
	return err
}

// burrows returns three hosts on one underlay. They exchange advertisements even if the tunnels fail.
func burrows(t *testing.T, every time.Duration) (all []*burrow) {
	t.Helper()
	ns := netnstest.Enter(t)
	ns.Exec("sh", "-ec", "ip link add lan type bridge; ip link set lan up")
	const vni = 42
	for n := range 3 {
		b := &burrow{bench: newBench(t), n: n, ns: netnstest.New(t)}
		ns.Exec("sh", "-ec", fmt.Sprintf("ip link add p%d type veth peer name q%[1]d; ip link set p%[1]d master lan up", n))
		b.ns.Take(fmt.Sprint("q", n), "eth0", netip.PrefixFrom(vtep(n), 24))
		all = append(all, b)
	}
	for _, b := range all {
		rec := blue(vni)
		rec.Underlay, rec.Port, rec.MTU, rec.VNI = vtep(b.n), 4793, 1450, vni
		b.under.Addr = rec.Underlay
		b.c.c.Network, b.c.table, b.c.tunnels = b, cluster.NewTable(id(b.n), time.Minute), newTunnels(id(b.n), every)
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

// says summarizes the tunnel warnings in a host's status, with one word for each peer.
func (b *burrow) says() string {
	var words []string
	for _, t := range b.c.Status().Troubles {
		word := t.Peer + " deaf"
		if strings.Contains(t.Reason, "our packets do not arrive there") {
			word = t.Peer + " mute"
		}
		words = append(words, word)
	}
	return strings.Join(words, ", ")
}

// TestTunnels: a blocked port on one host, and a broken path between two of three hosts, appear in the status and log
// of the affected hosts only.
func TestTunnels(t *testing.T) {
	t.Parallel()
	const every = 150 * time.Millisecond
	all := burrows(t, every)
	expect := func(what string, want ...string) {
		t.Helper()
		waittest.For(t, what, func() error {
			var got []string
			for _, b := range all {
				got = append(got, b.says())
			}
			if !slices.Equal(got, want) {
				return fmt.Errorf("%q, want %q", got, want)
			}
			return nil
		})
	}
	// enough lets earlier heartbeats time out, so that expect sees the lasting state rather than one on the way to it.
	enough := func() { time.Sleep((beatLimit + 2) * every) }
	enough()
	expect("all open", "", "", "")
	for _, b := range all {
		// A host that has only just begun to send has no warnings either.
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

	closed := func(b *burrow, match string) {
		b.ns.Exec("nft", "add table inet closed; add chain inet closed in { type filter hook input priority -10; }; add rule inet closed in "+match+" udp dport 4793 drop")
	}
	// A host is logged once, with its first reason. On a busy machine, that may be late heartbeats: the fault is then repeated.
	waittest.For(t, "the log names the closed port", func() error {
		for _, b := range all {
			b.log.Reset() // the first host had to wait for the last one
		}
		closed(all[2], "")
		enough()
		expect("the port of one is closed", "host-2 mute", "host-2 mute", "host-0 deaf, host-1 deaf")
		enough() // the log is written with the next heartbeat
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
		enough()
		expect("open again", "", "", "")
		return missing
	})

	closed(all[0], "ip saddr "+vtep(1).String())
	closed(all[1], "ip saddr "+vtep(0).String())
	enough()
	expect("one dead pair", "host-1 deaf", "host-0 deaf", "")
	for _, b := range all[:2] {
		b.ns.Exec("nft", "delete table inet closed")
	}
	enough()
	expect("open again", "", "", "")
}

// TestTunnelsAnew: heartbeats that a host missed while it was unreachable cause no warning, and heartbeats of unknown
// hosts are ignored.
func TestTunnelsAnew(t *testing.T) {
	t.Parallel()
	rec := blue(42)
	rec.VNI, rec.Port = 42, 4793
	nets := map[uint32]record.Network{42: rec}
	x, now := newTunnels("a", time.Second), time.Now()
	peer := cluster.Peer{ID: "b", Name: "b", VTEP: vtep(1), Networks: []uint32{42}}
	links := x.update([]cluster.Peer{peer}, nets, now)
	if len(links) != 1 || x.heartbeat(links[0]) == nil {
		t.Fatalf("links %v", links)
	}
	if list := x.troubles(now.Add(time.Minute)); len(list) != 1 {
		t.Errorf("troubles %+v, want one", list)
	}
	unreachable := peer
	unreachable.Unreachable = now
	x.update([]cluster.Peer{unreachable}, nets, now)
	if list := x.troubles(now.Add(time.Minute)); len(list) != 0 || x.of("b") != nil || x.heartbeat(links[0]) != nil {
		t.Errorf("an unreachable host has troubles %+v", list)
	}
	x.update([]cluster.Peer{peer}, nets, now.Add(time.Minute))
	if list := x.troubles(now.Add(time.Minute)); len(list) != 0 {
		t.Errorf("a host that is back has troubles %+v", list)
	}
	other := newTunnels("c", time.Second)
	other.update([]cluster.Peer{{ID: "a", Name: "a", VTEP: vtep(0), Networks: []uint32{42}}}, nets, now)
	said := other.heartbeat(links[0])
	x.handleHeartbeat(links[0], said)
	for n := range said { // truncated heartbeats too
		x.handleHeartbeat(links[0], said[:n])
	}
	if n := x.of("b"); n == nil || n.Received != 0 || x.of("c") != nil {
		t.Errorf("a stranger was heard: %+v", n)
	}
}
