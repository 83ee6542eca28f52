package driver

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
)

// AcceptsPlaceholder reports whether all networks with an IPv6 subnet accept an endpoint with a placeholder instead of
// an address in it. A bridge does not, because anti-spoofing and policies need the address.
func (d *Driver) AcceptsPlaceholder(subnet netip.Prefix) bool {
	hasSubnet := func(s record.Subnet) bool { return s.Pool == subnet }
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networks {
		if !n.traits.Parent && slices.ContainsFunc(n.rec.Subnets, hasSubnet) {
			return false
		}
	}
	return true
}
