package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/terminal"
)

// checkSubnetOverlaps finds networks whose subnet overlaps what the host reaches elsewhere: a VPN, the LAN, or
// a network of another driver.
func checkSubnetOverlaps(f Facts) (list []health.Finding) {
	ours := map[string]bool{}
	for _, l := range f.Host.Links {
		ours[l.Name] = l.Ours && l.Kind == "bridge"
	}
	for _, r := range f.Host.Routes {
		if !ours[r.Link] || r.To.IsSingleIP() { // skip the host routes of routed networks, which share their subnet on purpose
			continue
		}
		for _, o := range f.Host.Routes {
			i := slices.IndexFunc(f.Host.Links, func(l link) bool { return l.Name == o.Link })
			if i < 0 || f.Host.Links[i].Ours || !o.To.Overlaps(r.To) {
				continue
			}
			if !f.isCopyOfLocalSubnet(o) && !isPartOfIPv6Prefix(r.To, f.Host.Links[i]) {
				list = append(list, health.SubnetOverlaps.Of(f.networkOfBridge(r.Link), "%s overlaps %s, which leads to %s", r.To, o.To, o.Link))
			}
		}
	}
	return list
}

// isPartOfIPv6Prefix reports whether a subnet is a part of an IPv6 prefix that the host has on a link. Nobody gets such
// a subnet by accident: a server with a single /64 gives its bridges a /80 each.
func isPartOfIPv6Prefix(subnet netip.Prefix, l link) bool {
	return subnet.Addr().Is6() && slices.ContainsFunc(l.Addrs, func(own netip.Prefix) bool {
		return own.Bits() < subnet.Bits() && own.Overlaps(subnet)
	})
}

// isCopyOfLocalSubnet reports whether a route only repeats a subnet of the host in the table of a VPN that takes all
// traffic. With an exit node, tailscaled adds one for every subnet, so nothing is behind it, and no other subnet avoids it.
//
// Upstream: Tailscale 1.103.0: ipn/ipnlocal/local.go, internalAndExternalInterfacesFrom.
func (f Facts) isCopyOfLocalSubnet(r hostinfo.Route) bool {
	besideRoute := func(d hostinfo.Route) bool { return d.Table == r.Table && d.Link == r.Link }
	if r.Table == hostinfo.MainTable || !slices.ContainsFunc(f.Host.Defaults, besideRoute) {
		return false
	}
	inSubnet := func(a netip.Prefix) bool { return a.Masked() == r.To }
	return slices.ContainsFunc(f.Host.Links, func(l link) bool { return l.Name != r.Link && slices.ContainsFunc(l.Addrs, inSubnet) })
}

// checkLANSubnets finds LAN networks whose subnet matches none of the host's routes on the parent.
func checkLANSubnets(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			for _, s := range n.Subnets {
				var on []string
				near := false
				for _, r := range f.Host.Routes {
					if r.Link == n.Link && r.To.Addr().Is4() && s.Pool.Addr().Is4() {
						on, near = append(on, r.To.String()), near || r.To.Overlaps(s.Pool)
					}
				}
				if (n.Mode == "macvlan" || n.Mode == "ipvlan") && len(on) > 0 && !near {
					list = append(list, health.SubnetElsewhere.Of("network "+terminal.Short(n.ID),
						"%s, and %s is in %s", s.Pool, n.Link, strings.Join(on, " and ")))
				}
			}
		}
	}
	return list
}

// checkFilteredSubnets finds links on which the host ignores ARP requests, because a VPN has taken the route back. A
// routing rule against that would lead the host's own traffic past the VPN, so weft adds none.
func checkFilteredSubnets(f Facts) []health.Finding {
	var names, links []string
	for _, l := range f.Host.Links {
		if l.FilteredBy != 0 {
			names = append(names, l.Name)
			links = append(links, fmt.Sprintf("%s (table %d)", l.Name, l.FilteredBy))
		}
	}
	if len(links) == 0 {
		return nil
	}
	finding := health.SubnetFiltered.Of("", "a routing rule, such as a VPN's, leads away from %s", strings.Join(links, ", "))
	finding.Do = strings.Replace(finding.Do, remedy.LoosenFilter("INTERFACE"), remedy.LoosenFilter(names...), 1)
	return []health.Finding{finding}
}

// checkARPIgnore finds links on which the plugin answers ARP requests in place of the kernel.
func checkARPIgnore(f Facts) (list []health.Finding) {
	var links []string
	for _, l := range f.Host.Links {
		if l.ARPByPlugin {
			links = append(links, l.Name)
		}
	}
	if len(links) > 0 {
		list = append(list, health.ARPIgnored.Of("", "arp_ignore=2 applies to %s", strings.Join(links, ", ")))
	}
	return list
}

// networkOfBridge names the network of a bridge.
func (f Facts) networkOfBridge(bridge string) string {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			if n.Link == bridge {
				return "network " + terminal.Short(n.ID)
			}
		}
	}
	return "bridge " + bridge
}
