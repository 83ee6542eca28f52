//go:build e2e

package guarantees

import (
	"net/netip"
	"slices"
	"strings"
	"time"
)

const (
	// briefRun is the time within which a name's first run releases its lease.
	briefRun = 5 * time.Minute
	// silenceMemory is longer than weft does without a server that has not answered.
	silenceMemory = time.Minute
	// shutdownTime is how long before the plugin's end a container's stop counts as part of the shutdown.
	shutdownTime = 2 * time.Minute
	// timeMargin is more than the events between two readings of the clock take.
	timeMargin = 4 * time.Minute
)

// dhcpClient is what is promised to a name on all DHCP networks of the LAN. It needs Docker 29.
type dhcpClient struct {
	mac, clientID string     // weft's choice, once it was seen
	promised      netip.Addr // the address that it must get again, if any
	static        staticPromise
	runs          int
	countUnknown  bool // it is open which run weft takes for the first, as after weft address forget

	// These describe its last lease.
	last           netip.Addr
	lastMAC        string
	network        *networkSpec
	validUntil     time.Time // at least
	expiredAfter   time.Time // at the latest
	heldAtShutdown bool      // it was certainly valid when the engine went down, during this event
	outlivesExpiry bool      // it may be used after its expiry, until the router answers in its network
	ageUnknown     bool      // the date was set since the grant, so a later plugin process may misjudge its age

	// These say whether the router has that lease while the name does not run.
	mustHold, mayHold bool
	idle              bool // if the router has it, weft knows, and can release it
}

func (r *runner) client(name string) *dhcpClient {
	if r.clients[name] == nil {
		r.clients[name] = &dhcpClient{}
	}
	return r.clients[name]
}

// giveWay ends the promises about a lease, which weft may release now or later. heard says that the router would hear it.
func (c *dhcpClient) giveWay(heard bool) {
	c.promised = netip.Addr{}
	c.static = staticPromise{}
	c.mustHold = false
	c.idle = c.idle && heard
}

// routerIsAsked reports whether a start certainly gets an answer from the router.
func (r *runner) routerIsAsked() bool {
	return r.model.routerAnswers() && !r.cardWasMissing && r.stepBegan.Sub(r.silentAt) > silenceMemory
}

func (r *runner) routerForgets() {
	for _, c := range r.clients {
		c.mustHold = false
		c.idle = false
	}
	for _, last := range r.runs {
		last.confirmed = false
		last.leased6 = false
	}
}

// routerHasAnswered ends the use of a network's expired leases: later silence may be that of a full server.
func (r *runner) routerHasAnswered(network string) {
	for _, c := range r.clients {
		if c.network == r.model.networks[network] {
			c.outlivesExpiry = false
		}
	}
}

// leaseFallsIdle decides what must become of the lease of a run that has ended.
func (r *runner) leaseFallsIdle(ended *lanRun, withEngine bool) {
	c := r.client(ended.container)
	valid := r.now().Before(c.validUntil)
	generated := strings.Contains(ended.container, "_")
	lasted := ended.ended.Sub(ended.began)
	service := ended.fixed || c.runs > 1 && !c.countUnknown || lasted > briefRun+timeMargin
	brief := !ended.fixed && c.runs == 1 && !c.countUnknown && lasted < briefRun-timeMargin && ended.watched
	heard := ended.confirmed && r.model.routerAnswers() && !withEngine
	reserved := c.network.reserved[ended.container]
	overruled := reserved != "" && reserved != ended.ip.String() || c.network.reservesForOther(ended.container, ended.ip)
	overruled = overruled || ended.reservedForOther
	if overruled {
		c.giveWay(false)
	}
	c.mustHold = ended.confirmed && valid && service && !generated && !overruled
	c.idle = c.mustHold
	c.mayHold = !heard || !generated && !brief
	c.heldAtShutdown = withEngine && valid
	c.outlivesExpiry = withEngine || ended.awaitsLease
}

// checkLeasedStart compares a start on a DHCP network with the promises, and makes the new ones.
func (r *runner) checkLeasedStart(started *lanRun) error {
	name, c := started.container, r.client(started.container)
	if want := r.promisedStatic(started.attachment); want.IsValid() && started.ip != want {
		return violationf(addressStays, "%s had the static address %s, and now has %s", name, want, started.ip)
	}
	c.static = staticPromise{}
	if fallbackRange.Contains(started.ip) {
		taken := r.site.deviceAt(c.last) != nil
		if r.routerIsAsked() || r.startsWithoutServer(started.attachment) && !taken {
			return violationf(addressStays, "%s has the fallback address %s without need", name, started.ip)
		}
		if taken {
			c.giveWay(false)
		}
		c.countUnknown = true
		return nil
	}
	if r.model.static && staticRange.Contains(started.ip) {
		c.giveWay(false)
		c.countUnknown = true
		r.promiseStatic(started)
		return nil
	}
	if r.model.chosenMACOf(name) == "" {
		if c.mac != "" && c.mac != started.mac {
			return violationf(addressStays, "%s had the MAC address %s, and now has %s", name, c.mac, started.mac)
		}
		c.mac = started.mac
	}
	shown := r.status().lease(started.ip)
	started.leased = true
	started.confirmed = r.routerIsAsked() || shown.isGood()
	started.awaitsLease = !started.confirmed
	if err := r.checkPromisedLease(started); err != nil {
		return err
	}
	if started.awaitsLease && !r.mayStartWithoutServer(started) {
		return violationf(leasesAreValid, "%s has started with %s, for which it has no valid lease", name, started.ip)
	}
	r.recordLease(started)
	if r.routerIsAsked() {
		r.routerHasAnswered(started.network)
	}
	return nil
}

func (r *runner) mayStartWithoutServer(started *lanRun) bool {
	if r.model.networks[started.network].reserved[started.container] == started.ip.String() {
		return true
	}
	for name, c := range r.clients {
		mayUse := name == started.container || started.fixed
		if mayUse && c.last == started.ip && (c.outlivesExpiry || c.ageUnknown || r.stepBegan.Before(c.expiredAfter)) {
			return true
		}
	}
	return false
}

func (r *runner) checkPromisedLease(started *lanRun) error {
	name, c := started.container, r.client(started.container)
	for other, o := range r.clients {
		if other == name || o.last != started.ip {
			continue
		}
		if o.mustHold && !started.fixed {
			return violationf(addressStays, "%s got %s, which is the address of %s", name, started.ip, other)
		}
		o.giveWay(false)
		o.mayHold = o.mayHold && !started.confirmed
	}
	want := c.promised
	if reserved, ok := r.site.router.reserved[started.mac]; ok {
		want = reserved
		if !r.routerIsAsked() {
			return nil
		}
	} else if !slices.Contains(routerRange, want) || started.mac != c.lastMAC && (r.model.routerKind == byMAC || len(r.site.router.reserved) > 0) {
		return nil
	}
	if started.fixed || started.ip == want || r.model.reservedForOther(started.attachment, want) {
		return nil
	}
	if r.site.deviceAt(want) != nil {
		return r.checkDeclined(want)
	}
	if l, leased := r.site.router.leases()[want]; leased && l.mac != started.mac && (!c.mustHold || want != c.last) || r.wasRequested(want) {
		return nil
	}
	return violationf(addressStays, "%s had %s, and now has %s", name, want, started.ip)
}

// wasRequested reports whether a container has an address as its fixed one. At a boot, it may come first.
func (r *runner) wasRequested(ip netip.Addr) bool {
	for name, c := range r.model.containers {
		if c.running && r.model.fixedAddress(attachment{name, c.networks[len(c.networks)-1]}) == ip {
			return true
		}
	}
	return false
}

func (r *runner) recordLease(started *lanRun) {
	c := r.client(started.container)
	if c.last != started.ip {
		c.validUntil = time.Time{}
		if c.mayHold && (!c.idle || !started.confirmed) {
			r.abandoned[c.last] = true
		}
	}
	c.runs++
	c.promised = started.ip
	c.last = started.ip
	c.lastMAC = started.mac
	c.network = r.model.networks[started.network]
	c.mayHold = true
	c.mustHold = false
	c.idle = false
	if started.confirmed {
		c.validUntil = r.stepBegan.Add(leaseTime - timeMargin)
		c.ageUnknown = false
	}
}

// ageLeases follows the clock and the state of the router, before and after each event.
func (r *runner) ageLeases() {
	if !r.model.routerAnswers() || r.model.routerFull || r.cardWasMissing {
		r.silentAt = r.now()
	}
	if r.model.routerKind == slaacOnly {
		r.silent6At = r.now()
	}
	for name, c := range r.clients {
		last := r.lastRun(name)
		if last.active && last.leased && r.model.routerAnswers() {
			c.expiredAfter = r.now().Add(leaseTime + timeMargin)
		}
		if r.now().After(c.validUntil) {
			c.mustHold = false
			c.idle = false
			last.confirmed = false
			last.leased6 = false
		}
	}
}
