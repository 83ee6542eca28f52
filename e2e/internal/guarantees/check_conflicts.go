//go:build e2e

package guarantees

import (
	"time"
)

const (
	// knownTime is how long after a container's stop a short probe is enough for its address.
	knownTime = 5 * time.Minute
	// timelyReply is well within the whole probe. On a busy machine, the test's slow device may take longer.
	timelyReply = 200 * time.Millisecond
)

// checkProbe fails if a container has started at the address of a device that the probe had to find.
func (r *runner) checkProbe(started, previous *lanRun) error {
	for _, ip := range started.addresses() {
		d := r.site.deviceAt(ip)
		if d == nil || started.unplugged {
			continue
		}
		confirmed := catalog[started.network].dhcp && r.client(started.container).last == ip
		justLeft := previous.watched && previous.ip == ip && started.began.Sub(previous.ended) < knownTime
		known := (confirmed || justLeft) && !r.reported[ip]
		if d.slow == nil || !known && !r.wasTooSlow(d) {
			return violationf(addressIsUnique, "%s has started with %s, for which the %s answers", started.container, ip, d.name)
		}
	}
	return nil
}

// wasTooSlow reports whether the test has failed to answer a probe in time.
func (r *runner) wasTooSlow(d *device) bool {
	return d.slow != nil && d.slow.longestDelay() > timelyReply
}

// checkConflicts checks that weft reports a device that no probe could find before the start. The user then stops the
// container.
func (r *runner) checkConflicts() error {
	for _, active := range r.activeRuns() {
		for _, ip := range active.addresses() {
			d := r.site.deviceAt(ip)
			if d == nil || r.model.cableOut || !active.active {
				continue
			}
			// Whether a probe on a late card has reached the LAN is a matter of milliseconds.
			if active.watched && !r.cardWasLate {
				if err := r.checkConflictReported(active, d); err != nil {
					return err
				}
			}
			r.stopAsAdvised(active)
		}
	}
	return nil
}

func (r *runner) checkConflictReported(active *lanRun, d *device) error {
	return r.eventuallyInTime(func() error {
		if r.status().hasConflict(d.ip, d.mac()) {
			r.reported[d.ip] = true
		} else if !r.wasTooSlow(d) {
			return violationf(conflictsAreReported, "%s and the %s both have %s, and weft shows no conflict", active.container, d.name, d.ip)
		}
		return nil
	})
}

func (r *runner) stopAsAdvised(active *lanRun) {
	active.confirmed = false // weft may keep such a lease, or end it.
	r.engine.stop(active.container)
	r.record(Event{Kind: stop, Container: active.container})
	delete(r.states, active.container)
	r.client(active.container).giveWay(false)
}
