//go:build e2e

package guarantees

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
)

// excusesLANRefusal reports whether an exception lets weft refuse a start on the LAN.
func (r *runner) excusesLANRefusal(at attachment, refusal error) bool {
	m, n, c := r.model, r.model.networks[at.network], r.client(at.container)
	fixed := m.fixedAddress(at)
	switch {
	case r.cardWasMissing, r.cardWasLate && r.site.printer.ip.IsValid() && strings.Contains(refusal.Error(), r.site.printer.mac()):
		return true
	case fixed.IsValid() && (r.userOf(fixed) != "" || r.site.deviceAt(fixed) != nil || m.reservedForOther(at, fixed)):
		return true
	case !n.dhcp, m.static && staticRange.Contains(fixed), r.promisedStatic(at).IsValid():
		return false
	case !m.routerAnswers():
		return !r.startsWithoutServer(at) && (!n.fallback || fixed.IsValid()) || r.site.deviceAt(c.last) != nil
	case fixed.IsValid():
		return r.routerRefuses(at.container, fixed)
	case r.newRouterLacksLease() && strings.Contains(refusal.Error(), "start the container again"):
		return true
	default:
		return m.routerFull && (!c.mustHold || r.site.deviceAt(c.last) != nil || r.changesMAC(at.container))
	}
}

// newRouterLacksLease reports whether a running container may still have its lease from a router at another address.
func (r *runner) newRouterLacksLease() bool {
	return r.model.routerHasMoved && slices.ContainsFunc(r.activeRuns(), func(l *lanRun) bool { return l.leased && !l.confirmed })
}

// startsWithoutServer reports whether a container is promised its address while no server answers.
func (r *runner) startsWithoutServer(at attachment) bool {
	n, c := r.model.networks[at.network], r.client(at.container)
	fixed := r.model.fixedAddress(at)
	switch {
	case n.reserved[at.container] == fixed.String():
		return true
	case c.network != n, !c.promised.IsValid(), fixed.IsValid() && fixed != c.promised, r.model.reservedForOther(at, c.promised):
		return false
	default:
		return r.now().Before(c.validUntil) || c.heldAtShutdown && (!n.fallback || fixed.IsValid())
	}
}

// routerRefuses reports whether the router has a reason to refuse an address that weft cannot remove.
func (r *runner) routerRefuses(name string, ip netip.Addr) bool {
	c := r.client(name)
	reserved, hasReservation := r.site.router.reserved[c.mac]
	if hasReservation && reserved != ip || !hasReservation && !slices.Contains(routerRange, ip) {
		return true
	}
	for leased, l := range r.leasesBefore {
		own := l.mac == c.mac || l.mac == chosenMAC(name)
		inTheWay := leased == ip && l.mac != c.mac || leased != ip && own
		if inTheWay && !r.isIdleLease(leased) {
			return true
		}
	}
	return false
}

func (r *runner) isIdleLease(ip netip.Addr) bool {
	for _, c := range r.clients {
		if c.idle && c.last == ip {
			return true
		}
	}
	return false
}

// changesMAC reports whether a container starts with another MAC address than its name had last.
func (r *runner) changesMAC(name string) bool {
	c := r.client(name)
	return cmp.Or(r.model.chosenMACOf(name), c.mac) != c.lastMAC
}

// needsSecondTry reports whether a start was refused because Docker has revealed too late that --mac-address was added or
// removed.
func (r *runner) needsSecondTry(name string, refusal error) bool {
	if refusal == nil || !strings.Contains(refusal.Error(), "which Docker sent only after") {
		return false
	}
	return r.changesMAC(name) || r.client(name).countUnknown
}

// noteFirstTry follows a start that needs a second try. It has leased an address, which another name may have released.
func (r *runner) noteFirstTry(name string, refusal error) {
	r.client(name).countUnknown = true
	for other, c := range r.clients {
		taken := strings.Contains(refusal.Error(), "after "+c.last.String()+" was leased")
		if taken && other != name && !c.mustHold {
			c.giveWay(false)
		}
	}
}

// noteRefusal ends the promises about leases that weft may have released or declined for a start that then failed.
func (r *runner) noteRefusal(at attachment) {
	r.refusedLately[at.container] = true
	r.client(at.container).countUnknown = true
	fixed := r.model.fixedAddress(at)
	if fixed.IsValid() {
		r.client(at.container).mayHold = true // weft requests the previous address again.
	}
	if fixed.IsValid() && r.site.deviceAt(fixed) != nil {
		r.addresses.displace(at, fixed)
	}
	for name, c := range r.clients {
		concerned := name == at.container || fixed.IsValid() && c.last == fixed && r.userOf(fixed) == ""
		if concerned && (r.model.routerAnswers() && !r.cardWasMissing || fixed.IsValid() || r.site.deviceAt(c.last) != nil) {
			c.giveWay(false)
		}
	}
}
