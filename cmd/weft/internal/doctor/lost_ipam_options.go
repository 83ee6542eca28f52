package doctor

import (
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// checkLostIPAMOptions finds networks whose IPAM options have not reached weft, or that need one.
func checkLostIPAMOptions(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	for _, p := range f.Plugins {
		driver, _ := DriverOf(p, f.Drivers)
		for _, n := range f.Engine.Networks {
			if driver == "" || n.Driver != driver {
				continue
			}
			if n.IPAM.Driver == "default" && len(n.IPAM.Options) > 0 {
				list = append(list, ignoredOptionsFinding(n, driver))
			}
			if n.IPAM.Driver != driver {
				continue
			}
			version := n.Labels.ComposeVersion
			if project, dropped := f.droppedDHCP(n); dropped {
				list = append(list, f.droppedDHCPFinding(project, n))
			} else if a := f.overlappingLease(p, n); a.IsValid() {
				list = append(list, f.overlapFinding(p, n, a))
			} else if compose.DropsIPAMOptions(version) && assignsWholeLAN(p, n) {
				finding := health.IPAMOptionsDropped.Of("network "+n.Name, "Compose %s", version)
				list = append(list, f.withReplacementCommand(finding, n))
			}
		}
	}
	return list
}

// ignoredOptionsFinding returns the finding for a network that has IPAM options, but Docker's own IPAM.
func ignoredOptionsFinding(n engine.Network, driver string) health.Finding {
	advice := "create the network again with --ipam-driver " + driver
	if n.IPAM.Options["dhcp"] != "" && hasIPRange(n) {
		advice += " and without its IP range, because the DHCP server chooses the addresses"
	}
	keys := strings.Join(slices.Sorted(maps.Keys(n.IPAM.Options)), ", ")
	return health.IPAMOptionsIgnored.Of("network "+n.Name, "%s", keys).Doing("%s", advice)
}

func hasIPRange(n engine.Network) bool {
	return slices.ContainsFunc(n.IPAM.Config, func(s engine.Subnet) bool { return s.IPRange != "" })
}

// assignsWholeLAN reports whether a LAN network allocates from its whole subnet, and so may collide with the LAN's DHCP
// server. A network ends up like this when its dhcp= or range= option is lost.
func assignsWholeLAN(p Plugin, n engine.Network) bool {
	onLAN := slices.ContainsFunc(p.Networks, func(own status.Network) bool {
		return own.ID == n.ID && (own.Mode == "macvlan" || own.Mode == "ipvlan")
	})
	return onLAN && !n.Internal && !hasIPRange(n) && len(n.IPAM.Options) == 0
}
