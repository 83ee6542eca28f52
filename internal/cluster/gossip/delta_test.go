package gossip

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/cluster"
)

// keep advertises endpoints of network 5 that all have the same timestamp.
func (x *node) keep(endpoints ...int) {
	p := advertise(0, 5)
	p.Name, p.VTEP = x.name, x.addr
	for _, e := range endpoints {
		p.Endpoints = append(p.Endpoints, cluster.Endpoint{MAC: mac(e), Addrs: []netip.Addr{addr(e)}, Timestamp: 1})
	}
	x.table.Set(p)
}

// many returns three hosts. The first has so many endpoints that it sends deltas, and the second knows them.
func many(t *testing.T, w *wires) (a, b, c *node, list []int) {
	t.Helper()
	nodes := w.cluster(t, 3)
	a, b, c = nodes[0], nodes[1], nodes[2]
	for i := range 30 {
		list = append(list, i+1)
	}
	b.keep()
	a.keep(list...)
	within(t, 10*time.Second, "b knows a", func() bool { return b.sees(5, a, list...) })
	return a, b, c, list
}

// A receiver has the wrong endpoints for the sender's last version, because of a forgery, or because the sender lost
// its state and reused the version. The next change corrects them.
func TestNextDeltaCorrectsWrongEndpoints(t *testing.T) {
	simulate(t, func(t *testing.T, w *wires) {
		a, b, bad, list := many(t, w)
		list = append(list, 31)
		a.keep(list...)
		within(t, 10*time.Second, "b knows the change", func() bool { return b.sees(5, a, list...) })

		lie := a.table.Own()[0]
		lie.Policy = cluster.Policy{Text: "policy=closed\n"} // only a copy with a policy replaces one of the same version
		lie.Endpoints = slices.Clone(lie.Endpoints[:29])
		lie.Endpoints[3].Addrs = []netip.Addr{addr(200)}
		b.receive(message{From: bad.id, At: bad.bind, Advertisements: []cluster.Report{{Advertisement: lie}}})
		if b.sees(5, a, list...) {
			t.Fatal("the lie is not believed")
		}
		list = append(list, 32)
		a.keep(list...)
		within(t, 10*time.Second, "b knows the truth", func() bool { return b.sees(5, a, list...) })
	})
}

// Only the origin may send deltas of its advertisement, and only one per message.
func TestOnlyOneDeltaPerMessageFromOriginIsApplied(t *testing.T) {
	simulate(t, func(t *testing.T, w *wires) {
		a, b, _, list := many(t, w)
		a.stop()
		base := a.table.Owned()[0]
		m := message{At: a.bind}
		for i := range 5 {
			a.keep(append(list, 100+i)...)
			m.Advertisements = append(m.Advertisements, a.table.Owned()[0].ReportSince(base.Advertisement))
			base = a.table.Owned()[0]
		}
		for from, want := range map[string]int{b.id + "0": 0, a.id: 100} {
			m.From = from
			b.receive(m)
			if want > 0 {
				list = append(list, want)
			}
			if !b.sees(5, a, list...) {
				t.Errorf("from %s: it has not the first change alone", from)
			}
		}
	})
}
