package doctor

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/terminal"
)

// FindNewRouters calls check for the LAN networks, with each router that a DHCP server has offered. A network that follows
// gets its new gateway in the plugin's status, so that the findings name its containers before any of them has started.
func (p *Plugin) FindNewRouters(check func(network string, offered netip.Addr) (driver.RouterReport, error)) error {
	p.unfollowed = map[string]driver.RouterReport{}
	for _, n := range p.Networks {
		i := slices.IndexFunc(n.Subnets, func(s status.Subnet) bool { return s.FollowsRouter != nil })
		if i < 0 || n.Warning != "" {
			continue
		}
		for _, offered := range p.offeredRouters(n) {
			found, err := check(n.ID, offered)
			switch {
			case err != nil:
				return err
			case !found.New.IsValid():
			case found.Follows:
				n.Subnets[i].Gateway = found.New.String()
			default:
				p.unfollowed[n.ID] = found
			}
		}
	}
	return nil
}

// offeredRouters returns the routers that the DHCP servers on a network's LAN name, or only the zero Addr.
func (p *Plugin) offeredRouters(n status.Network) (list []netip.Addr) {
	for _, s := range p.Servers[n.Link] {
		list = append(list, s.Router)
	}
	if list == nil {
		return []netip.Addr{{}}
	}
	return list
}

// checkNewRouters finds the networks that keep their gateway although the LAN has another router.
func checkNewRouters(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for id, found := range p.unfollowed {
			subject := "network " + terminal.Short(id)
			name := strings.TrimPrefix(f.names().Replace(subject), "network ")
			var containers []string
			for _, e := range p.Endpoints {
				if e.Network == id && e.Router.IsValid() {
					containers = append(containers, cmp.Or(f.container(e.ID), "CONTAINER"))
				}
			}
			slices.Sort(containers)
			finding := health.RouterChanged.Of(subject, "it has %s, and the router is %s", found.Present, found.New).About(id)
			finding.Do = "weft network follow-router " + name + " on"
			if len(containers) > 0 {
				finding.Do += " && docker restart CONTAINER"
				finding = finding.RestartingBy(f.restartAdvice(containers...))
			}
			list = append(list, finding)
		}
	}
	return list
}
