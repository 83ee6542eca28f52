package doctor

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/macfilter"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/terminal"
)

// checkParents finds parents on which a network cannot work.
func checkParents(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			if n.Mode != "macvlan" && n.Mode != "ipvlan" || n.Link == "" {
				continue
			}
			subject := "network " + terminal.Short(n.ID)
			name, _, _ := strings.Cut(n.Link, ".") // for a VLAN such as eth0.10, check the underlying interface
			i := slices.IndexFunc(f.Host.Links, func(l link) bool { return l.Name == name })
			if i >= 0 && f.Host.Links[i].Up && !f.Host.Links[i].Carrier {
				list = append(list, health.ParentUnplugged.Of(subject, "%s", name))
			}
			if n.Mode != "macvlan" || i >= 0 && f.Host.Links[i].Kind == "dummy" { // weft creates a dummy link for a network without a parent
				continue
			}
			if i >= 0 && f.Host.Links[i].Wireless {
				list = append(list, health.ParentWireless.Of(subject, "%s", n.Link))
				continue
			}
			advice, filters := macfilter.HypervisorAdvice(f.Host.Vendor)
			if filters && f.gatewayProbes[n.ID].verdict != macfilter.Passes {
				list = append(list, health.ParentFiltered.Of(subject, "%s, on %s", f.Host.Vendor, n.Link).Doing("%s", advice))
			}
		}
	}
	return list
}
