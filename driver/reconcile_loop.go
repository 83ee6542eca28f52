package driver

import (
	"context"
	"time"
)

const (
	// period limits how long damage by other programs lasts.
	period = 30 * time.Second
	// pauseFactor is the ratio of the pause between reconciliations to the duration of one. A pass keeps up to two
	// processors busy, so a host with a thousand networks spends less than 0.2 % of one on them, and finds such damage
	// up to twice as late.
	pauseFactor = 1000
	// minWait and maxWait limit the time between reconciliations for damage to the firewall.
	// A firewall reload makes several changes, and a program that damages the firewall
	// repeatedly must not keep weft busy.
	minWait = 50 * time.Millisecond
	maxWait = time.Second
	// passTime limits one reconciliation.
	passTime = 25 * time.Second
)

// Run reconciles every 30 s, and after damage to the firewall, until ctx ends.
func (d *Driver) Run(ctx context.Context) error {
	defer d.liftGuard(ctx)
	tick := time.NewTimer(period)
	defer tick.Stop()
	last, wait, before := "", minWait, time.Time{}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		case <-d.damaged:
			if time.Since(before) > 10*maxWait {
				wait = minWait
			}
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(wait):
			}
			wait, before = min(2*wait, maxWait), time.Now()
		}
		pass, cancel := context.WithTimeout(ctx, passTime)
		start := time.Now()
		_, err := d.Reconcile(pass)
		cancel()
		tick.Reset(min(max(period, pauseFactor*time.Since(start)), 2*period))
		if ctx.Err() != nil {
			return nil
		}
		text := ""
		if err != nil {
			text = err.Error()
		}
		if text != last && text != "" { // log each problem once
			d.log.WithError(err).Warn("repair is not complete")
		}
		last = text
	}
}

// liftGuard lifts the guard if the last container has gone and the process ends before the next
// reconciliation would do so.
func (d *Driver) liftGuard(ctx context.Context) {
	ctx, cancel := cleanup(ctx)
	defer cancel()
	if err := d.kernel.LiftGuard(ctx, d.forwards); err != nil {
		d.log.WithError(err).Warn("could not lift the guard: the host forwards only for containers")
	}
}
