//go:build e2e

package guarantees

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// durations says how much time passes. The hours end between a lease's renewal time (T1) and its rebinding time (T2).
var durations = map[string]time.Duration{minutes: 10 * time.Minute, hours: 7 * time.Hour, longOutage: 14 * time.Hour}

// routerBootTime is the least time in which a router loses its leases. Within 200 ms of a lease, weft takes an offer of
// its address for one that has crossed the request.
const routerBootTime = 250 * time.Millisecond

// now returns the time of the host and the router.
func (r *runner) now() time.Time { return time.Now().Add(r.skipped) }

func (r *runner) skipTime(d time.Duration) {
	r.site.router.age(r.model, d)
	r.skipped += d
	r.quick.plugin.setClockAhead(r.skipped)
}

// addressFor returns the address that an event is about, or the zero Addr if there is none now.
func (r *runner) addressFor(e Event) netip.Addr {
	switch {
	case e.Option == overIPv6:
		return r.lastRun(e.Container).ip6
	case e.Kind == printerTakes:
		return r.lastRun(e.Container).ip
	case e.Option == ipStatic:
		return lanAddress(50 + slices.Index(containerNames, e.Container))
	case e.Option == ipFree:
		return r.freeAddress(e.Network)
	case e.Option == ipOf+"phone" && catalog[e.Network].dhcp:
		return r.leasedTo(r.site.phone.mac())
	}
	last := r.lastRun(strings.TrimPrefix(e.Option, ipOf))
	samePool := last.network == e.Network || catalog[last.network].dhcp && catalog[e.Network].dhcp
	if !samePool || fallbackRange.Contains(last.ip) {
		return netip.Addr{}
	}
	return last.ip
}

// leasedTo returns the address that the router has leased to a MAC address, or the zero Addr.
func (r *runner) leasedTo(mac string) netip.Addr {
	for ip, l := range r.site.router.leases() {
		if l.mac == mac {
			return ip
		}
	}
	return netip.Addr{}
}

// unused returns the addresses of a list that are neither leased nor on any device.
func (r *runner) unused(list []netip.Addr) []netip.Addr {
	table := r.site.router.leases()
	return slices.DeleteFunc(slices.Clone(list), func(ip netip.Addr) bool {
		_, leased := table[ip]
		return leased || r.site.deviceAt(ip) != nil || r.userOf(ip) != ""
	})
}

func (r *runner) freeAddress(network string) netip.Addr {
	list := wideRange
	if catalog[network].dhcp {
		list = routerRange
	}
	for _, ip := range slices.Backward(r.unused(list)) {
		if !r.model.reservedForOther(attachment{network: network}, ip) {
			return ip
		}
	}
	return netip.Addr{}
}

// canPlay has the conditions of an event that depend on addresses.
func (r *runner) canPlay(e Event) bool {
	switch e.Kind {
	case run:
		return !slices.Contains(addressOptions, e.Option) || r.addressFor(e).IsValid()
	case reserve:
		ip := r.addressFor(e)
		return ip.IsValid() && r.userOf(ip) == "" && !r.model.reservedForOther(attachment{e.Container, e.Network}, ip)
	case printerTakes:
		ip := r.addressFor(e)
		free := ip.IsValid() && r.userOf(ip) == "" && r.site.deviceAt(ip) == nil && !slices.Contains(routerReservations, ip)
		return free && catalog[r.lastRun(e.Container).network].isRoomyLAN() && !r.refusedLately[e.Container] && !placeholders.Contains(ip)
	case phoneJoins:
		return len(r.unused(routerRange)) > 0
	case routerReserves:
		return e.Option == withMAC || r.client(e.Container).mac != ""
	case leaseTaken:
		last := r.lastRun(e.Container)
		return last.active && last.confirmed && slices.Contains(routerRange, last.ip)
	default:
		return true
	}
}

// playNeighbors makes something happen to the router or another device. The model already contains the event.
func (r *runner) playNeighbors(e Event) {
	m, router := r.model, r.site.router
	switch e.Kind {
	case routerReset, routerReplaced, routerMoved:
		if e.Kind != routerReset {
			clear(router.reserved)
		}
		router.edit(m, func(table leaseTable) {
			for _, active := range r.activeRuns() {
				if table[active.ip].mac == active.mac { // The router may have confirmed it, and weft cannot know of the loss.
					active.awaitsLease = false
				}
			}
			clear(table)
			time.Sleep(routerBootTime)
			if e.Kind == routerMoved {
				router.setAddresses(m)
				r.engine.host().Net(r.t, "ip", "route", "replace", "default", "via", m.routerAddress)
			}
		})
		r.routerForgets()
	case prefixChanges:
		router.setAddresses(m)
		router.reconfigure(m)
	case routerReserves:
		mac, ip := r.client(e.Container).mac, routerReservations[slices.Index(containerNames, e.Container)]
		if e.Option == withMAC {
			mac = chosenMAC(e.Container)
		}
		maps.DeleteFunc(router.reserved, func(_ string, reserved netip.Addr) bool { return reserved == ip })
		router.reserved[mac] = ip
		router.reconfigure(m)
	case routerFull:
		router.edit(m, func(table leaseTable) {
			for _, ip := range r.unused(routerRange) {
				table[ip] = foreignLease(harness.CardMAC(ip.String()))
			}
		})
	case phoneJoins:
		r.leaseToPhone(r.unused(routerRange)[0])
	case phoneSleeps:
		r.site.phone.leave()
	case printerTakes:
		ip := r.addressFor(e)
		if e.Option == slowly {
			r.site.printer.takeSlowly(ip)
		} else {
			r.site.printer.take(ip)
		}
	default:
		r.site.phone.leave()
		r.site.printer.leave()
		router.edit(m, func(table leaseTable) {
			maps.DeleteFunc(table, func(_ netip.Addr, l lease) bool { return l.isForeign() })
		})
	}
}

func (r *runner) leaseToPhone(ip netip.Addr) {
	phone := r.site.phone
	r.site.router.edit(r.model, func(table leaseTable) {
		delete(table, r.leasedTo(phone.mac()))
		table[ip] = foreignLease(phone.mac())
	})
	phone.take(ip)
}

func (r *runner) addressCommand(args ...string) error {
	if err := r.engine.weft("", append([]string{"address"}, args...)...); err != nil {
		return violationf(commandsWork, "%v", err)
	}
	return nil
}

func (r *runner) reserve(e Event) error {
	ip := r.addressFor(e)
	r.model.networks[e.Network].reserved[e.Container] = ip.String()
	r.addresses.displace(attachment{e.Container, e.Network}, ip)
	r.displaceStatic(ip)
	for name, c := range r.clients {
		if name == e.Container || c.last == ip {
			c.giveWay(r.model.routerAnswers())
		}
	}
	return r.addressCommand("reserve", e.Container, ip.String())
}

func (r *runner) forget(e Event) error {
	n, c := r.model.networks[e.Network], r.client(e.Container)
	_, reserved := n.reserved[e.Container]
	leased := c.idle && c.network == n
	delete(n.reserved, e.Container)
	for _, promises := range []promisedAddresses{r.addresses, r.addresses6} {
		maps.DeleteFunc(promises, func(at attachment, _ *promisedAddress) bool {
			return at.container == e.Container && catalog[at.network].segment == homeLAN
		})
	}
	c.giveWay(false)
	c.countUnknown = true
	if leased && r.model.routerAnswers() {
		c.mayHold = false
	}
	err := r.addressCommand("forget", e.Container, "--pool", lanSubnet)
	if !reserved && !leased {
		return nil // weft may have nothing to forget, and says so.
	}
	return err
}

func (r *runner) releaseRemoved() error {
	for name, c := range r.clients {
		if r.model.containers[name] != nil {
			continue
		}
		reserved := c.network != nil && c.network.reserved[name] != ""
		if c.idle && !reserved && r.model.routerAnswers() {
			c.mayHold = false
		}
		c.giveWay(false)
	}
	return r.addressCommand("release", "--removed")
}
