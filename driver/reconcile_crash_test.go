package driver

import (
	"fmt"
	"testing"

	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// TestStartAndRepairRecoverFromKillAtEveryStep ends the process at every step of its own work: the start after a
// reboot, the start beside running containers with ports, and repair. The next start and one reconciliation complete
// the work.
func TestStartAndRepairRecoverFromKillAtEveryStep(t *testing.T) {
	t.Parallel()
	kinds := []string{"bridge", "macvlan, host access", "overlay"}
	if tiertest.All(t) {
		kinds = append(kinds, "macvlan, slow", "macvlan, passthru")
	}
	cut := tally{}
	for name, do := range map[string]func(r *rig){
		"restart": func(r *rig) {
			r.faults.disarm()
			r.stop()
			r.kernel.die()
		},
		"start": func(r *rig) {
			r.faults.disarm()
			r.stop()
			r.kernel.reboot()
		},
		"repair": func(r *rig) { r.kernel.reboot() },
	} {
		for _, kind := range kinds {
			s := scenarios[kind]
			running := s.acts[:3]
			if s.acts[3].method == "ProgramExternalConnectivity" {
				running = s.acts[:4]
			}
			for _, late := range []bool{false, true} {
				for k := 1; ; k++ {
					hit := ""
					t.Run(fmt.Sprintf("%s %s %d late=%t", name, kind, k, late), func(t *testing.T) {
						r := newScenarioRig(t)
						r.play(s, running)
						before := r.kernel.text()
						do(r)
						r.faults.arm(k, late)
						r.faults.mu.Lock()
						r.faults.dead = true
						r.faults.mu.Unlock()
						if name == "repair" {
							_, _ = r.d.Reconcile(t.Context())
						} else {
							r.start()
						}
						hit = r.faults.hit
						r.faults.disarm()
						r.restart()
						r.reconcile()
						r.idle()
						if after := r.kernel.text(); name == "restart" && after != before {
							t.Errorf("there is\n%s\nwhere there was\n%s", after, before)
						}
						r.must("DeleteEndpoint", ids(net1, ep1))
						r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
						r.empty()
					})
					if hit == "" {
						break
					}
					cut.add(name, hit)
				}
			}
		}
	}
	cut.check(t, `start: ensure; make rules; make bridge; set bridge; make vxlan; make parent; make child; make entries; hold port; hook; ensured
restart: ensure; make parent; hold port; ensured
repair: ensure; make rules; make bridge; set bridge; make vxlan; make parent; make child; make entries; hold port; open ports; hook; ensured
`)
}
