package driver

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
)

// damage changes the kernel as other programs might, so that a reconciliation has much to repair and makes every query
// that it can.
func (k *fakeKernel) damage() {
	k.mu.Lock()
	defer k.mu.Unlock()
	clear(k.bridges)
	clear(k.vxlans)
	clear(k.parents)
	clear(k.routes)
	clear(k.elements)
	k.hook = false
	// Add an unwanted element with weft's mark, on a network that has a record.
	for name := range k.home {
		k.elements[datapath.Element{Set: datapath.SetHairpin, Link: name}.Key()] = datapath.Element{Set: datapath.SetHairpin, Link: name}
	}
}

// drift returns the last reconciliation's result from the status.
func (r *queryFaultRig) drift() status.Drift {
	r.t.Helper()
	s, err := r.d.Status(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return s.Drift
}

// TestReconcileRecoversFromEveryFailedQuery makes each query of a reconciliation fail once, after each call of each
// scenario, both without damage and with heavy damage. The reconciliation reports the failure, and the next one
// completes the work.
func TestReconcileRecoversFromEveryFailedQuery(t *testing.T) {
	t.Parallel()
	q := &queryFaults{failed: map[string]int{}}
	count := 0
	for name, s := range queryScenarios(t) {
		t.Run(name, func(t *testing.T) {
			r := newQueryFaultRig(t, q)
			for i := range s.acts {
				r.play(s, s.acts[i:i+1])
				for _, damage := range []func(){func() {}, r.kernel.damage} {
					count += eachQuery(t, q, func(k int) bool { return r.failPass(k, damage) })
				}
			}
			r.empty()
		})
	}
	t.Logf("%d queries failed: %v", count, q.failed)
	if q.failed["Owned"] == 0 || q.failed["LiftGuard"] == 0 {
		t.Error("no pass asked what is ours")
	}
}

// failPass damages the kernel and runs a reconciliation in which the k-th query fails.
func (r *queryFaultRig) failPass(k int, damage func()) (fired bool) {
	r.t.Helper()
	r.drain()
	records, want := strings.Join(r.records(), " "), r.kernel.text()
	damage()
	r.q.arm(k)
	_, err := r.d.Reconcile(r.t.Context())
	fired = r.q.disarm()
	if fired != (err != nil) {
		r.t.Errorf("a query failed: %t, and the pass says %v", fired, err)
	}
	if d := r.drift(); fired && !strings.Contains(d.Error, errFault.Error()) {
		r.t.Errorf("the status says %q of a pass that failed", d.Error)
	}
	r.reconcile()
	if d := r.drift(); d.Error != "" {
		r.t.Errorf("the status says %q after a pass that did not fail", d.Error)
	}
	if have := r.kernel.text(); have != want {
		r.t.Errorf("two passes left\n%s\nwhere there was\n%s", have, want)
	}
	if have := strings.Join(r.records(), " "); have != records {
		r.t.Errorf("two passes left the records %s where there were %s", have, records)
	}
	r.idle()
	return fired
}

// TestStartRecoversFromEveryFailedQuery makes each query of the plugin's start fail once, after each call of each
// scenario, with the container running. If the plugin cannot read its records or weft's objects, it exits, and the next
// start finds everything unchanged. Otherwise it restores everything that does not depend on the query, and the next
// reconciliation does the rest. The same holds if the records are lost.
func TestStartRecoversFromEveryFailedQuery(t *testing.T) {
	t.Parallel()
	q := &queryFaults{failed: map[string]int{}}
	count, ended := 0, 0
	for name, s := range queryScenarios(t) {
		t.Run(name, func(t *testing.T) {
			r := newQueryFaultRig(t, q)
			for i := range s.acts {
				r.play(s, s.acts[i:i+1])
				count += eachQuery(t, q, func(k int) bool { return r.failStart(k, &ended) })
			}
			r.empty()
		})
		t.Run(name+", records lost", func(t *testing.T) {
			r := newQueryFaultRig(t, q)
			r.play(s, s.acts[:4]) // The first four calls end with publishing the ports.
			r.lose()
			count += eachQuery(t, q, func(k int) bool { return r.failStart(k, &ended) })
		})
	}
	t.Logf("%d queries failed, %d ended a start: %v", count, ended, q.failed)
	if q.failed["List"] == 0 || q.failed["Owned"] == 0 || ended == 0 {
		t.Error("no start asked what there is")
	}
}

// failStart kills the process and starts another, in which the k-th query fails.
func (r *queryFaultRig) failStart(k int, ended *int) (fired bool) {
	r.t.Helper()
	r.drain()
	records, want := strings.Join(r.records(), " "), r.kernel.text()
	r.stop()
	r.kernel.die()
	d, err := r.conf.newDriver()
	if err != nil {
		r.t.Fatal(err)
	}
	d.now, d.started = r.clock.now, r.clock.now()
	r.q.arm(k)
	err = d.Recover(r.t.Context())
	fired = r.q.disarm()
	if err != nil {
		*ended++
		if !fired {
			r.t.Error("no query failed, and yet:", err)
		}
	} else if _, err := d.Reconcile(r.t.Context()); err != nil {
		r.t.Error(err)
	} else if have := r.kernel.text(); have != want {
		r.t.Errorf("a start and a pass left\n%s\nwhere there was\n%s", have, want)
	}
	r.kernel.die()
	r.start()
	if have := r.kernel.text(); have != want {
		r.t.Errorf("the next start left\n%s\nwhere there was\n%s", have, want)
	}
	if have := strings.Join(r.records(), " "); have != records {
		r.t.Errorf("the next start left the records %s where there were %s", have, records)
	}
	r.idle()
	return fired
}
