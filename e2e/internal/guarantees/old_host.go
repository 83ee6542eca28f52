//go:build e2e

package guarantees

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// playOldHost lets a second host boot with a copy of a running container, and switches it off again. The container must
// stay reachable, and the copy must not.
func (r *runner) playOldHost(e Event) error {
	r.oneOffs++
	name, active := fmt.Sprintf("old%d", r.oneOffs), r.lastRun(e.Container)
	lan := *r.site.lan
	lan.Card = r.model.card
	old := newQuickEngine(r.t, &lan, name, harness.Second4+"/24")
	defer old.plugin.end(unix.SIGKILL)
	defer setCable(r.t, &lan, name, "down")
	if err := old.createNetwork(configOf(active.network, r.model)); err != nil {
		return violationf(commandsWork, "%v", err)
	}
	if e.Option == unplugged {
		setCable(r.t, &lan, name, "down")
	}
	refusal := old.run(e.Container, containerConfig{networks: []string{active.network}, ip: active.ip, mac: active.mac})
	switch {
	case e.Option != unplugged && refusal == nil:
		return violationf(addressIsUnique, "a copy of %s has started with %s", e.Container, active.ip)
	case e.Option != unplugged:
		return nil
	case refusal != nil:
		return violationf(commandsWork, "without a carrier: %v", refusal)
	}
	setCable(r.t, &lan, name, "up")
	err := r.eventually(func() error {
		if !slices.ContainsFunc(statusOf(r.t, old).conflicts(), func(c shownConflict) bool { return c.GaveWay }) {
			return violationf(addressIsUnique, "the copy of %s keeps %s", e.Container, active.ip)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := r.checkPaths(); err != nil {
		return err
	}
	return r.eventuallyInTime(func() error {
		if left := r.status().conflicts(); len(left) > 0 {
			return violationf(conflictsAreReported, "the copy of %s has given way, and weft still shows %v", e.Container, left)
		}
		return nil
	})
}
