package driver

import (
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/clock"
)

// stepDate sets the date, and lets no time pass.
func (r *rig) stepDate(step time.Duration) { r.clock.at = clock.ShiftDate(r.clock.at, step) }

// NTP often sets the date just when the engine starts its containers after a boot.
func TestEndpointAwaitsJoinForItsTimeDespiteStepOfDate(t *testing.T) {
	for _, step := range []time.Duration{-time.Hour, time.Hour} {
		r := newRig(t)
		r.clock.at = time.Now()
		r.restart()
		r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
		r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
		r.stepDate(step)
		r.reconcile()
		if !r.d.Has(net1, ep1) {
			t.Errorf("a step of %s has deleted a new endpoint", step)
		}
		r.clock.pass(joinTime)
		r.reconcile()
		if r.d.Has(net1, ep1) {
			t.Errorf("after a step of %s, an abandoned endpoint stays", step)
		}
	}
}

func TestSavedPortsReturnAfterDateIsSetBack(t *testing.T) {
	r := savedPortsRig(t, "", defaultConfig)
	r.deleteNetwork(net1)
	r.stepDate(-time.Hour)
	r.restart()
	r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", ""))
	r.startOn(net2, ep2, "10.1.0.3/24")
	r.wantOpen("8080>10.1.0.3:80", "8081>10.1.0.3:81")
}

// A container gets the address of one that has vanished, whose record has a later date.
func TestRunningContainerKeepsItsPortAfterDateIsSetBack(t *testing.T) {
	r := newParentRig(t, "macvlan")
	r.runOnParent(ep1, "10.1.0.2/24")
	r.endUnseen()
	r.stepDate(-time.Hour)
	r.runOnParent(ep2, "10.1.0.2/24", binding(6, 80, "", 8080, 8080))
	want := r.kernelLinesOfPort8080()
	r.restart()
	r.reconcile()
	if got := r.kernelLinesOfPort8080(); len(got) == 0 || !slices.Equal(got, want) {
		t.Errorf("the port is\n%q, want\n%q", got, want)
	}
}
