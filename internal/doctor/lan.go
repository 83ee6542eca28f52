package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/health"
	"github.com/weftnet/weft/internal/kernel/survey"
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
		if !ours[r.Link] {
			continue
		}
		for _, o := range f.Host.Routes {
			if i := slices.IndexFunc(f.Host.Links, func(l link) bool { return l.Name == o.Link }); i >= 0 && !f.Host.Links[i].Ours && o.To.Overlaps(r.To) {
				list = append(list, health.SubnetOverlaps.Of(f.networkOfBridge(r.Link), "%s overlaps %s, which leads to %s", r.To, o.To, o.Link))
			}
		}
	}
	return list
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
					list = append(list, health.SubnetElsewhere.Of("network "+terminal.Short(n.ID), "%s, and %s is in %s", s.Pool, n.Link, strings.Join(on, " and ")))
				}
			}
		}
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

// virtualSwitches lists the VM vendors whose virtual switch drops unknown MAC addresses, with the remedy.
var virtualSwitches = []struct{ vendor, advice string }{
	{"VMware", "allow promiscuous mode and forged transmits in the port group, or use -o mode=ipvlan"},
	{"innotek", "set the adapter's promiscuous mode to Allow All, or use -o mode=ipvlan"},
	{"Microsoft", "enable MAC address spoofing for the adapter, or use -o mode=ipvlan"},
	{"Amazon EC2", "this cloud delivers only to addresses of its own: use -o mode=bridge or overlay"},
	{"Google", "this cloud delivers only to addresses of its own: use -o mode=bridge or overlay"},
	{"DigitalOcean", "this cloud delivers only to addresses of its own: use -o mode=bridge or overlay"},
	{"Hetzner", "this cloud delivers only to addresses of its own: use -o mode=bridge or overlay"},
	{"OpenStack", "allow the addresses in the port's allowed address pairs, or use -o mode=bridge or overlay"},
}

// checkParents finds parents on which a network cannot work.
func checkParents(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			if n.Mode != "macvlan" && n.Mode != "ipvlan" || n.Link == "" {
				continue
			}
			subject := "network " + terminal.Short(n.ID)
			name, _, _ := strings.Cut(n.Link, ".") // check a VLAN's parent
			i := slices.IndexFunc(f.Host.Links, func(l link) bool { return l.Name == name })
			if i >= 0 && f.Host.Links[i].Up && !f.Host.Links[i].Carrier {
				list = append(list, health.ParentUnplugged.Of(subject, "%s", name))
			}
			if n.Mode != "macvlan" || i >= 0 && f.Host.Links[i].Kind == "dummy" { // weft's own, for a network without a parent
				continue
			}
			if i >= 0 && f.Host.Links[i].Wireless {
				list = append(list, health.ParentWireless.Of(subject, "%s", n.Link))
				continue
			}
			for _, s := range virtualSwitches {
				if strings.HasPrefix(f.Host.Vendor, s.vendor) {
					list = append(list, health.ParentFiltered.Of(subject, "%s, on %s", f.Host.Vendor, n.Link).Doing("%s", s.advice))
				}
			}
		}
	}
	return list
}

// checkDHCPServers checks that exactly one DHCP server answers on each LAN.
func checkDHCPServers(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for link, servers := range p.Servers {
			switch len(servers) {
			case 0:
				list = append(list, health.DHCPUnavailable.Of("interface "+link, ""))
			case 1:
			default:
				list = append(list, health.DHCPSeveral.Of("interface "+link, "%s", strings.Trim(fmt.Sprint(servers), "[]")))
			}
		}
	}
	return list
}

type link = survey.Link
