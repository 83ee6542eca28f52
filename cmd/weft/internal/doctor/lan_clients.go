package doctor

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/rulediff"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
)

// checkDropsThatNameParent reports the rules that keep VPN clients or virtual machines off a LAN by the name of its
// card. Host access leads to the LAN's containers through another link.
func checkDropsThatNameParent(f Facts) (list []health.Finding) {
	if f.firewall == nil {
		return nil
	}
	var reported []string
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			for _, client := range rulediff.LANClients(f.Host.Links, n) {
				rule, command := f.firewall.BypassedDrop(client)
				if rule == "" || slices.Contains(reported, rule) {
					continue
				}
				reported = append(reported, rule)
				x := health.RuleBypassed.Of("rule `"+rule+"`", "it keeps the clients on %s from the devices on %s, but not from the containers of network %s",
					client.Link, client.Parent, hoststatus.Title(n))
				x = x.About(n.ID).Doing("to keep them from all LAN containers too, type as root: %s", command)
				x.Follows += untilReboot
				list = append(list, x)
			}
		}
	}
	return list
}
