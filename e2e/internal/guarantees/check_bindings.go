//go:build e2e

package guarantees

import (
	"net/netip"
	"slices"
)

// checkBindings checks that the name of each running container is bound to the addresses that the container has. A wrong
// binding would otherwise show only at a later start, and only if the LAN has changed by then.
func (r *runner) checkBindings() error {
	status := r.status()
	for _, name := range r.model.runningContainers() {
		bound := status.addressesOf(name)
		for _, ip := range r.addressesToBind(name) {
			if !slices.Contains(bound, ip) {
				return violationf(addressStays, "%s has %s, but its name is bound to %v", name, ip, bound)
			}
		}
	}
	return nil
}

// addressesToBind returns the addresses of a running container that weft must keep for its name.
func (r *runner) addressesToBind(name string) (list []netip.Addr) {
	c, state := r.model.containers[name], r.states[name]
	for _, network := range c.networks {
		n, ip := r.model.networks[network], state.addresses[network]
		overruled := c.chosenIP && n.reserved[name] != "" || n.reservesForOther(name, ip)
		if last := r.lastRun(name); last.network == network && last.reservedForOther {
			overruled = true
		}
		if !n.dockerIPAM && !overruled {
			list = append(list, ip)
		}
		if n.ipv6 == fromULA {
			list = append(list, state.addresses6[network])
		}
	}
	return list
}
