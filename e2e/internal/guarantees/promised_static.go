//go:build e2e

package guarantees

import "net/netip"

// staticPromise is an address of weft address static that a name must get again, also once its network is created again.
type staticPromise struct {
	network string
	ip      netip.Addr
}

// promisedStatic returns the static address that a start must get without --ip or a reservation, or the zero Addr.
func (r *runner) promisedStatic(at attachment) netip.Addr {
	promise := r.client(at.container).static
	if promise.network != at.network || r.model.fixedAddress(at).IsValid() {
		return netip.Addr{}
	}
	if r.site.deviceAt(promise.ip) != nil || r.wasRequested(promise.ip) {
		return netip.Addr{}
	}
	return promise.ip
}

// promiseStatic follows a start with a static address.
func (r *runner) promiseStatic(started *lanRun) {
	r.displaceStatic(started.ip)
	reserved := r.model.networks[started.network].reserved[started.container]
	overruled := reserved != "" && reserved != started.ip.String()
	if !overruled && r.model.isOnlyLAN(started.network) { // In a second network, the name may have a second address.
		r.client(started.container).static = staticPromise{started.network, started.ip}
	}
}

// displaceStatic ends the promises of an address that the user has chosen for a container.
func (r *runner) displaceStatic(ip netip.Addr) {
	for _, c := range r.clients {
		if c.static.ip == ip {
			c.static = staticPromise{}
		}
	}
}
