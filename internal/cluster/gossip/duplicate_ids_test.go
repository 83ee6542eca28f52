package gossip

import (
	"strings"
	"testing"
	"time"
)

// Two hosts with the same ID are reported on both, and on a third host.
func TestGossipReportsDuplicateIDOnAllHosts(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		nodes := w.cluster(t, 2)
		nodes[0].set(1, 1)
		nodes[1].set(1, 2)
		duplicate := w.run(t, w.host(1, nodes[0].addr.String()))
		duplicate.set(1, 3)
		all := []*node{nodes[0], nodes[1], duplicate}
		within(t, duplicatePause+5*time.Second, "all complain", func() bool {
			for _, x := range all {
				if len(x.logged("they have one ID, id-1")) != 1 {
					return false
				}
			}
			return true
		})
		t.Log(duplicate.logged("one ID"))
		for _, x := range all {
			list := x.Warnings()
			if len(list) != 1 || !list[0].Duplicate ||
				!strings.Contains(list[0].Peer, "host-1 at "+duplicate.addr.String()) ||
				!strings.Contains(list[0].Peer, "host-1 at "+nodes[1].addr.String()) {
				t.Errorf("%s: %+v", x.name, list)
			}
		}
		if nodes[0].unreachable(nodes[1]) {
			t.Error("the ID is unreachable")
		}
		duplicate.stop()
		within(t, 15*time.Second, "it is over", func() bool { return len(nodes[0].Warnings())+len(nodes[1].Warnings()) == 0 })
	})
}
