package driver

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// TestContainerMaySendFromAllItsAddresses checks that a container on two networks may send from both addresses on each
// network, also after a restart of the plugin. Once it has left a network, it may no longer send from its address
// there.
func TestContainerMaySendFromAllItsAddresses(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	both := map[string]string{net1: ep1, net2: ep2}
	for network, ep := range both {
		r.must("CreateEndpoint", createEndpoint(network, ep, map[string]string{net1: "10.1.0.2/24", net2: "10.2.0.2/24"}[network], ""))
		r.must("Join", joinBody(network, ep))
		r.kernel.moveIn(veth1[:3] + ep[:12])
		r.restart() // After the restart, the next endpoint still belongs to the same container.
	}
	sources := func() int { return strings.Count(r.kernel.text(), "sources { wfv") }
	if got := sources(); got != 6 { // Each of the two links allows both addresses and a link-local address.
		t.Errorf("%d source addresses, want 6:\n%s", got, r.kernel.text())
	}
	r.restart()
	r.idle()
	if got := sources(); got != 6 {
		t.Errorf("%d source addresses after a restart, want 6:\n%s", got, r.kernel.text())
	}
	r.must("Leave", ids(net2, ep2))
	r.must("DeleteEndpoint", ids(net2, ep2))
	r.idle()
	if got := r.kernel.text(); sources() != 2 || strings.Contains(got, "10.2.0.2/32") {
		t.Errorf("after it has left a network:\n%s", got)
	}
}

// In TestConcurrentJoinsOfTwoNetworksNeedNoRepair, containers join and leave two networks while repair runs. Repair
// must find nothing to do.
func TestConcurrentJoinsOfTwoNetworksNeedNoRepair(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	stop := make(chan struct{})
	var repair, calls sync.WaitGroup
	var mu sync.Mutex
	found := map[string]int{}
	for range 2 {
		repair.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				lines, err := r.d.Reconcile(t.Context())
				mu.Lock()
				if err != nil {
					found[err.Error()]++
				}
				for _, l := range lines {
					found[strings.Join(strings.Fields(l)[:7], " ")]++
				}
				mu.Unlock()
			}
		})
	}
	for i := range 16 {
		calls.Go(func() {
			for round := range tiertest.Size(t, 20, 4) {
				a, b := numbered(1+i*1000+round), numbered(500+i*1000+round)
				box := func(n, e string) string {
					return strings.Replace(joinBody(n, e), "0123456789ab", fmt.Sprintf("%012x", 1+i*100+round), 1)
				}
				for _, c := range []struct{ method, body string }{
					{"CreateEndpoint", createEndpoint(net1, a, fmt.Sprintf("10.1.0.%d/24", 10+i), "")}, {"Join", box(net1, a)},
					{"CreateEndpoint", createEndpoint(net2, b, fmt.Sprintf("10.2.0.%d/24", 10+i), "")}, {"Join", box(net2, b)},
				} {
					if _, err := r.call(c.method, c.body); err != nil {
						t.Errorf("%s: %v", c.method, err)
						return
					}
				}
				r.kernel.moveIn(record.HostEnd(a))
				r.kernel.moveIn(record.HostEnd(b))
				for _, x := range [][2]string{{net1, a}, {net2, b}} {
					for _, m := range []string{"Leave", "DeleteEndpoint"} {
						if _, err := r.call(m, ids(x[0], x[1])); err != nil {
							t.Error(err)
						}
					}
				}
			}
		})
	}
	calls.Wait()
	close(stop)
	repair.Wait()
	for l, n := range found {
		t.Errorf("repair, %d times: %s", n, l)
	}
}
