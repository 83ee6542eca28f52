package driver

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// numbered returns an endpoint ID like those of the engine.
func numbered(i int) string { return fmt.Sprintf("%012x%s", i, strings.Repeat("0", 52)) }

// TestConcurrentCallsNeedNoRepair starts and stops many containers at once on three networks, while one of the networks
// is repeatedly created and deleted and repair runs without pause. Repair must not remove an object that a call
// created, and must find nothing to do.
func TestConcurrentCallsNeedNoRepair(t *testing.T) {
	r := newRig(t)
	r.kernel.wait = func() { time.Sleep(time.Millisecond) } // The real kernel delays each deletion too.
	networks := []string{net1, net2, swm1}
	for i, id := range networks {
		r.must("CreateNetwork", createNetwork(id, fmt.Sprintf("10.%d.0.0/24", i+1), ""))
	}
	stop := make(chan struct{})
	var repair, calls sync.WaitGroup
	for range 2 { // Two reconciliations can run at once: that of Run, and that of a command.
		repair.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if lines, err := r.d.Reconcile(t.Context()); err != nil || len(lines) > 0 {
					t.Errorf("repair: %q, %v", lines, err)
					return
				}
			}
		})
	}
	for i := range 32 {
		calls.Go(func() { r.live(t, networks[i%2], i) })
	}
	calls.Go(func() {
		for range 10 {
			if _, err := r.call("DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, swm1)); err != nil {
				t.Error(err)
			}
			if _, err := r.call("CreateNetwork", createNetwork(swm1, "10.3.0.0/24", "")); err != nil {
				t.Error(err)
			}
		}
	})
	calls.Wait()
	close(stop)
	repair.Wait()
	for _, id := range networks {
		r.must("DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, id))
	}
	r.empty()
}

// live starts and stops container i again and again. Each time, the kernel must have the objects of the completed
// calls.
func (r *rig) live(t *testing.T, network string, i int) {
	t.Helper()
	addr := fmt.Sprintf("10.%d.0.%d/24", 1+i%2, 10+i)
	for round := range tiertest.Size(t, 10, 2) {
		id := numbered(1 + i*100 + round)
		body := createEndpoint(network, id, addr, "")
		for _, c := range []struct{ method, body string }{
			{"CreateEndpoint", body}, {"Join", joinAlone(network, id)},
			{"ProgramExternalConnectivity", program(network, id, binding(6, 80, "", uint16(20000+i), uint16(20000+i)), binding(17, 53, "", 0, 0))},
		} {
			if _, err := r.call(c.method, c.body); err != nil {
				t.Errorf("%s: %v", c.method, err)
				return
			}
			if c.method == "Join" {
				r.kernel.moveIn(record.HostEnd(id))
			}
		}
		if rand.IntN(3) == 0 {
			time.Sleep(time.Duration(rand.IntN(1000)) * time.Microsecond) // The random pause varies the order of the calls.
		}
		for _, missing := range r.kernel.lacks(record.HostEnd(id), uint16(20000+i)) {
			t.Errorf("container %d, round %d: %s is not there", i, round, missing)
		}
		for _, method := range []string{"RevokeExternalConnectivity", "Leave", "DeleteEndpoint"} {
			if _, err := r.call(method, ids(network, id)); err != nil {
				t.Errorf("%s: %v", method, err)
			}
		}
	}
}

// lacks returns which objects of a container with a published TCP port are missing.
func (k *fakeKernel) lacks(veth string, port uint16) (missing []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, ok := k.veths[veth]; !ok {
		missing = append(missing, veth)
	}
	element := datapath.Element{Set: datapath.SetPublished, Net: netip.MustParsePrefix("0.0.0.0/0"), Proto: datapath.TCP, Port: port}
	if _, ok := k.elements[element.Key()]; !ok {
		missing = append(missing, element.String())
	}
	socket := datapath.Socket{Proto: datapath.TCP, Host: netip.AddrPortFrom(netip.IPv6Unspecified(), port)}
	if !k.sockets[socket.Key()].To.IsValid() {
		missing = append(missing, "the socket at "+socket.Host.String())
	}
	return missing
}

// The kernel delays each deletion of a link, so a hundred deletions must wait in parallel.
func TestEndpointDeletionsRunInParallel(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	const count = 100
	for i := range count {
		r.must("CreateEndpoint", createEndpoint(net1, numbered(i+1), fmt.Sprintf("10.1.0.%d/24", i+2), ""))
		r.must("Join", joinAlone(net1, numbered(i+1)))
	}
	var mu sync.Mutex
	inside, most := 0, 0
	all := make(chan struct{})
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Timeout)
	defer cancel()
	r.kernel.wait = func() {
		mu.Lock()
		inside++
		most = max(most, inside)
		if inside == count {
			close(all)
		}
		mu.Unlock()
		select {
		case <-all:
		case <-ctx.Done():
		}
	}
	var wg sync.WaitGroup
	for i := range count {
		wg.Go(func() {
			if _, err := r.call("DeleteEndpoint", ids(net1, numbered(i+1))); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if most != count {
		t.Errorf("%d of %d removals ran at once", most, count)
	}
	r.kernel.wait = nil
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.empty()
}

func TestOnlyOneConcurrentEndpointGetsAddress(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	var wg sync.WaitGroup
	var mu sync.Mutex
	won := 0
	for i := range 16 {
		wg.Go(func() {
			_, err := r.call("CreateEndpoint", createEndpoint(net1, numbered(i+1), "10.1.0.2/24", ""))
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				won++
			} else if !strings.Contains(err.Error(), "in use") {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if won != 1 || len(r.kernel.veths) != 1 {
		t.Errorf("%d calls won, %d links are there", won, len(r.kernel.veths))
	}
}

// Repair blocks all calls while it deletes links. The kernel delays each deletion, so many abandoned endpoints must be
// deleted in parallel.
func TestRepairDeletesAbandonedEndpointsInOneBatch(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	const count = 100
	for i := range count {
		r.must("CreateEndpoint", createEndpoint(net1, numbered(i+1), fmt.Sprintf("10.1.0.%d/24", i+2), ""))
	}
	r.clock.pass(2 * joinTime)
	waits := 0
	r.kernel.wait = func() { waits++ }
	if lines := r.reconcile(); len(lines) != count {
		t.Errorf("repair changed %q", lines)
	}
	if waits != 1 || len(r.kernel.veths) > 0 {
		t.Errorf("repair waited %d times, and left %d links", waits, len(r.kernel.veths))
	}
}
