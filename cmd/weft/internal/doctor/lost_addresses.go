package doctor

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
)

// checkLostAddresses finds containers whose address of a divided space belongs to another host. It reads the engine's
// addresses, because the plugin knows no endpoints of other drivers, and forgets those without a link.
func checkLostAddresses(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	for _, c := range f.Engine.Containers {
		for _, e := range c.Endpoints {
			a, lost := f.lostAddress(e)
			if !lost {
				continue
			}
			finding := health.AddressLost.Of("container "+c.Name, "%s on network %s", a, e.NetworkName).About(c.ID)
			finding = finding.RestartingBy(f.restartAdvice(c.Name))
			if fixed := e.IPAMConfig; a.Is4() && fixed.IPv4Address != "" || a.Is6() && fixed.IPv6Address != "" {
				finding.Follows += "; if the other host uses this fixed address, a restart fails: create the container with another one"
			}
			list = append(list, finding)
		}
	}
	return list
}

// lostAddress returns an address of an endpoint that belongs to another host.
func (f Facts) lostAddress(e engine.Endpoint) (netip.Addr, bool) {
	n, ok := f.weftNetwork(e.Network)
	if !ok || n.IPAM.Options["space"] == "" {
		return netip.Addr{}, false
	}
	for _, p := range f.Plugins {
		driver, _ := DriverOf(p, f.Drivers)
		for _, a := range []netip.Addr{e.IPv4, e.IPv6} {
			if driver == n.IPAM.Driver && inOtherBlock(p, a) {
				return a, true
			}
		}
	}
	return netip.Addr{}, false
}

// inOtherBlock reports whether an address is in a block of another host, and in none of this host.
func inOtherBlock(p Plugin, a netip.Addr) (other bool) {
	hasAddress := func(block string) bool {
		r, err := netipx.ParseIPRange(block)
		return err == nil && r.Contains(a)
	}
	for _, pool := range p.Pools {
		if slices.ContainsFunc(pool.Blocks, hasAddress) {
			return false
		}
		other = other || slices.ContainsFunc(pool.OtherBlocks, hasAddress)
	}
	return other
}
