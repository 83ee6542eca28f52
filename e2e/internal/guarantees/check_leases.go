//go:build e2e

package guarantees

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// checkLeases compares the router's table with the running and stopped containers.
func (r *runner) checkLeases() error {
	r.ageLeases()
	return r.eventually(func() error {
		table := r.site.router.leases()
		for _, active := range r.activeRuns() {
			if err := r.checkLeaseOf(active, table); err != nil {
				return err
			}
		}
		explained := maps.Clone(r.abandoned)
		for name, c := range r.clients {
			if c.mustHold && table[c.last].mac != c.lastMAC {
				return violationf(leasesAreValid, "the router no longer holds %s for %s, which is a stopped service", c.last, name)
			}
			explained[c.last] = explained[c.last] || c.mayHold
		}
		for ip, l := range table {
			if ip.Is4() && !l.isForeign() && !explained[ip] {
				return violationf(addressReturns, "the router still has a lease of %s for %s (%s)", ip, l.hostname, l.mac)
			}
		}
		maps.DeleteFunc(r.abandoned, func(ip netip.Addr, _ bool) bool { return table[ip] == lease{} })
		return nil
	})
}

// checkLeaseOf checks that the router knows a running container, and always as the same client.
func (r *runner) checkLeaseOf(active *lanRun, table leaseTable) error {
	if !active.confirmed {
		return nil
	}
	name, c, l := active.container, r.client(active.container), table[active.ip]
	if l.mac != active.mac {
		return violationf(leasesAreValid, "%s runs with %s, but the router has %q there", name, active.address, l.mac)
	}
	if name != unnamed && l.hostname != name {
		return violationf(leasesAreValid, "the router lists %s as %s", name, l.hostname)
	}
	if r.model.routerKind == byMAC {
		return nil
	}
	if l.clientID == "*" || c.clientID != "" && c.clientID != l.clientID {
		return violationf(addressStays, "%s had the client identifier %s, and now has %s", name, c.clientID, l.clientID)
	}
	c.clientID = l.clientID
	return nil
}

// passTime advances the clocks, and checks that the leases which are due by then are renewed, or reported as refused.
func (r *runner) passTime(d time.Duration) error {
	r.skipTime(d)
	if !r.model.routerAnswers() {
		return nil
	}
	for _, active := range r.activeRuns() {
		due := d > leaseTime/2 || active.awaitsLease
		if !active.leased || !due || staticRange.Contains(active.ip) {
			continue
		}
		check := r.checkRenewed
		if r.routerRefusesRenewal(active) {
			check = r.checkRefusalReported
		}
		if err := check(active); err != nil {
			return err
		}
	}
	return nil
}

func (r *runner) routerRefusesRenewal(active *lanRun) bool {
	l, leased := r.site.router.leases()[active.ip]
	sameClient := l.mac == active.mac || l.clientID == r.client(active.container).clientID
	if leased && !sameClient {
		return true
	}
	if reserved, ok := r.site.router.reserved[active.mac]; ok {
		return reserved != active.ip
	}
	return !slices.Contains(routerRange, active.ip) || !leased && r.leasedTo(active.mac).IsValid()
}

func (r *runner) checkRenewed(active *lanRun) error {
	const fresh = leaseTime - time.Hour
	addresses := []netip.Addr{active.ip}
	if active.leased6 && !active.awaitsLease && r.model.prefix().Contains(active.ip6) {
		addresses = append(addresses, active.ip6)
	}
	err := r.eventuallyInTime(func() error {
		table, status := r.site.router.leases(), r.status()
		for _, ip := range addresses {
			if shown := status.lease(ip); time.Until(table[ip].expires) < fresh || !shown.isGood() || shown.Expires.Sub(r.hostDate()) < fresh {
				return violationf(leasesAreValid, "the lease of %s for %s is not renewed: the router has %v, and weft %v", ip, active.container, table[ip], shown)
			}
		}
		return nil
	})
	active.confirmed = true
	active.awaitsLease = false
	r.routerHasAnswered(active.network)
	r.client(active.container).validUntil = r.now().Add(fresh - timeMargin)
	r.client(active.container).ageUnknown = false
	return err
}

// eventuallyInTime is eventually for what weft repeats only after a pause. In the quick way, it shortens such pauses.
func (r *runner) eventuallyInTime(check func() error) error {
	const pause, mostSkips = 15 * time.Second, 8
	for range mostSkips {
		if r.quick == nil || within(time.Second, check) == nil {
			break
		}
		r.skipped += pause // The router is left alone: its leases only last longer.
		r.quick.plugin.setClockAhead(r.skipped)
	}
	return r.eventually(check)
}

// checkRefusalReported checks that weft shows a lease as lost. The user then stops the container.
func (r *runner) checkRefusalReported(active *lanRun) error {
	c := r.client(active.container)
	var trouble string
	err := r.eventuallyInTime(func() error {
		trouble = r.status().lease(active.ip).Trouble
		if trouble == "" && r.site.router.leases()[active.ip].isForeign() {
			return violationf(conflictsAreReported, "the router has given away %s, and weft shows no trouble for %s", active.ip, active.container)
		}
		return nil
	})
	active.confirmed = false
	r.stopAsAdvised(active)
	c.giveWay(false)
	if strings.HasPrefix(trouble, "refused") {
		c.expiredAfter = time.Time{}
	}
	return err
}

// checkDeclined checks that the router is told of a device at an address that it has granted during this event.
func (r *runner) checkDeclined(ip netip.Addr) error {
	if _, held := r.leasesBefore[ip]; !held || r.leasesBefore[ip].isForeign() || !r.routerIsAsked() {
		return nil
	}
	return r.eventually(func() error {
		if r.site.router.count("DHCPDECLINE", ip) == 0 {
			return violationf(conflictsAreReported, "a device has %s, and the router has got no DHCPDECLINE", ip)
		}
		return nil
	})
}

// checkRouterIsNotFlooded fails if weft has requested an address far more often during an event than a start or a renewal
// needs.
func (r *runner) checkRouterIsNotFlooded() error {
	const mostGrants = 20
	log := r.site.router.dnsmasq.Log(r.t)
	news := log[min(r.routerLogRead, len(log)):]
	r.routerLogRead = len(log)
	for _, ip := range routerRange {
		if n := countMessages(news, "DHCPACK", ip); n > mostGrants {
			return violationf(leasesAreValid, "the router has had to grant %s %d times during one event", ip, n)
		}
	}
	return nil
}
