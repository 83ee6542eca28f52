package driver

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

// picky refuses one forwarding entry.
type picky struct {
	kernel
	bad datapath.Forward
}

func (k picky) Ensure(ctx context.Context, s datapath.State) ([]string, error) {
	if slices.Contains(s.Forwards, k.bad) {
		return nil, errFault
	}
	return k.kernel.Ensure(ctx, s)
}

// TestFollowOneRefused: if the kernel refuses one entry, later entries are still added.
func TestFollowOneRefused(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	if err := r.d.Follow(t.Context(), 4242); err != nil {
		t.Fatal(err)
	}
	plain := r.d.kernel
	r.d.kernel = picky{plain, forward(5, "192.0.2.2")}
	for _, mac := range []byte{5, 6, 7} {
		f := forward(mac, "192.0.2.2")
		c.remote.Forwards = append(slices.Clone(c.remote.Forwards), f)
		if err := r.d.FollowSome(t.Context(), 4242, datapath.State{Forwards: []datapath.Forward{f}}, datapath.State{}, nil); err == nil {
			t.Error("nobody is told that an entry is missing")
		} else if err := r.d.Follow(t.Context(), 4242); !errors.Is(err, errFault) { // the cluster calls Follow after an error
			t.Error(err)
		}
	}
	if n := len(r.kernel.owned().Forwards); n != 2 {
		t.Errorf("%d of 2 good entries are in the kernel", n)
	}
	r.d.kernel = plain
	if err := r.d.Follow(t.Context(), 4242); err != nil {
		t.Fatal(err)
	}
}

// TestLateDelete: the deletion of an endpoint fails, but the engine assigns its address to the next container. The new
// endpoint is still advertised after the reconciliation completes the deletion.
func TestLateDelete(t *testing.T) {
	r, c := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", overlayOptions))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.faults.arm(1, false)
	if _, err := r.call("DeleteEndpoint", ids(net1, ep1)); err == nil {
		t.Fatal("no error")
	}
	r.faults.disarm()
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""))
	c.says(t, "10.1.0.2", "10.1.0.2")
	r.reconcile()
	c.says(t, "10.1.0.2")
}
