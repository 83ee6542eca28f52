package poolstatus

import (
	"fmt"
	"math/big"
)

// nearlyFull is the usage in percent from which status warns. Subnets of fewer than smallPool
// addresses are meant to be full.
const (
	nearlyFull = 90
	smallPool  = 8
)

// warning returns a warning if the pool is nearly full or uses its fallback range, and the remedy.
func warning(p pool, unleased int) (what, remedy string) {
	if unleased > 0 {
		return fmt.Sprintf("%d addresses are of dhcp_fallback, because no DHCP server answered on %s when they were requested", unleased, p.DHCP()),
			"create the containers again when the server is back"
	}
	if p.DHCP() != "" { // only the DHCP server knows how many addresses there are
		return "", ""
	}
	if all := p.Size(); all.IsInt64() && all.Int64() < smallPool {
		return "", ""
	}
	for _, id := range p.IDs() {
		size, used := id.AutoSize(), p.Within(id.Auto())
		if n, _ := size.Float64(); float64(used)*100 < n*nearlyFull {
			continue
		}
		if id.Sub.IsValid() {
			return fmt.Sprintf("%d of %s addresses of --ip-range %s are in use", used, size, id.RangeText()),
				"set --ip for new containers, or create the network again with a larger --ip-range"
		}
		return fmt.Sprintf("%d of %s addresses are in use", used, size),
			"create another network for new containers"
	}
	return "", ""
}

// size returns the number of addresses that can be assigned automatically, plus those in use elsewhere in the subnet,
// such as a gateway. So the size minus the addresses in use is the number of free addresses.
func size(p pool) *big.Int {
	all, outside := new(big.Int), p.Len()
	for _, id := range p.IDs() {
		all.Add(all, id.AutoSize())
		outside -= p.Within(id.Auto())
	}
	return all.Add(all, new(big.Int).SetUint64(outside))
}

// unleased returns the number of containers with an address of the fallback range.
func unleased(p pool) int {
	fallback := p.Options.FallbackRange(p.Prefix)
	if p.DHCP() == "" || !fallback.IsValid() {
		return 0
	}
	n := int(p.Within(fallback.From(), fallback.To()))
	for _, l := range p.leases.All() {
		if fallback.Contains(l.Lease.Address.Addr()) {
			n--
		}
	}
	for _, gateway := range p.Gateways() {
		if fallback.Contains(gateway) {
			n--
		}
	}
	return max(0, n)
}
