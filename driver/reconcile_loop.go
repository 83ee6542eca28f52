package driver

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/supervise"
)

const (
	// period is the time between two reconciliations. It limits how long damage by other programs lasts.
	period = 30 * time.Second
	// manyNetworks is the number of networks from which the period doubles, so that a host with a thousand networks
	// spends less than 0.2 % of a processor on reconciliations. The period does not depend on the duration of a
	// reconciliation, because on a busy host each is slow.
	manyNetworks = 500
	// minWait and maxWait limit the time between reconciliations for damage to the firewall.
	// A firewall reload makes several changes, and a program that damages the firewall
	// repeatedly must not keep weft busy.
	minWait = 50 * time.Millisecond
	maxWait = time.Second
	// passTime limits one reconciliation.
	passTime = 25 * time.Second
)

// Run reconciles every 30 s, and after damage to the firewall, until ctx ends. It also reserves published ports again
// whose sockets were closed for Docker to bind.
func (d *Driver) Run(ctx context.Context) error {
	defer d.liftGuard(ctx)
	tick := time.NewTimer(period)
	defer tick.Stop()
	last, wait, before := "", minWait, time.Time{}
	for {
		p := &pass{d: d}
		select {
		case <-ctx.Done():
			return nil
		case <-d.lentPortsDue:
			d.reclaimDuePorts(ctx)
			continue
		case <-tick.C:
		case <-d.reconcileDue:
		case <-d.damaged:
			p.mayBackOff = true
			if time.Since(before) > 10*maxWait {
				wait = minWait
			}
			if !supervise.Sleep(ctx, wait) {
				return nil
			}
			wait, before = min(2*wait, maxWait), time.Now()
		}
		limited, cancel := context.WithTimeout(ctx, passTime)
		_, err := d.reconcile(limited, p)
		cancel()
		if p.postponed {
			continue
		}
		tick.Reset(d.pause())
		if ctx.Err() != nil {
			return nil
		}
		text := ""
		if err != nil {
			text = err.Error()
		}
		if text != last && text != "" { // Log each problem only once.
			d.log.WithError(err).Warn("repair is not complete")
		}
		last = text
	}
}

// retryFailedRepair wakes Run if the last repair has failed, so that the status does not go on reporting a cause that
// the user has just removed.
func (d *Driver) retryFailedRepair() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.drift.Error != "" {
		supervise.Wake(d.reconcileDue)
	}
}

// pause returns the time until the next reconciliation.
func (d *Driver) pause() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.networks) >= manyNetworks {
		return 2 * period
	}
	return period
}

// liftGuard ends weft's forwarding and its guard, if the last container has gone and the process ends before
// the next reconciliation would do so.
func (d *Driver) liftGuard(ctx context.Context) {
	ctx, cancel := cleanup(ctx)
	defer cancel()
	if err := d.kernel.LiftGuard(ctx, d.forwards); err != nil {
		d.log.WithError(err).Warn("could not remove the forwarding restriction: the host forwards only for containers")
	}
}

// summarizeElements replaces the log lines about added elements of nftables sets with one. After a boot, all elements
// are missing, and one policy can have hundreds.
func summarizeElements(lines []string) []string {
	var others, elements []string
	for _, line := range lines {
		if strings.HasPrefix(line, "nft add element ") {
			elements = append(elements, line)
		} else {
			others = append(others, line)
		}
	}
	if len(elements) <= 1 {
		return lines
	}
	return append(others, fmt.Sprintf("%s and others, %d set elements in all", elements[0], len(elements)))
}
