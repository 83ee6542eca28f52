package doctor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/terminal"
)

func hasHostFirewall(n status.Network) bool { return n.Options[record.OptionHostFirewall] == "true" }

// firewall describes the host's own firewall for one IP family.
type firewall struct {
	ufw         bool   // ufw is active
	denies      bool   // published ports without weft's mark are closed by default
	acceptsDNAT string // a table that drops by default, but accepts all published ports
	managed     bool   // the engine opens its own published ports
}

// firewallOf returns the host's firewall for an IP family.
func (f Facts) firewallOf(family record.Family) (w firewall) {
	program, table, configured := "iptables", "ip ", f.EngineConfig.IPTables
	if family == record.IPv6 {
		program, table, configured = "ip6tables", "ip6 ", f.EngineConfig.IP6Tables
	}
	w.managed = strings.HasPrefix(f.Backend, "nftables") || configured.On || f.engineFiltersByDefault(family)
	for _, c := range f.Host.Forward {
		if strings.HasPrefix(c.Program, program) {
			w.ufw = w.ufw || len(c.UFW) > 0
			w.denies = w.denies || c.Denies
			w.managed = w.managed || c.Engine
		}
	}
	if configured.Off {
		w.managed = false // the engine's earlier rules stay until the next reboot
	}
	for _, c := range f.Host.Chains {
		switch {
		case !strings.HasPrefix(c.Table, table) && !strings.HasPrefix(c.Table, "inet "):
		case c.AcceptsDNAT:
			w.acceptsDNAT = c.Table
		case c.Passes: // checkFirewalls reports the others, which close all networks
			w.denies = true
		}
	}
	return w
}

// engineFiltersByDefault reports whether the engine's settings are known, and it manages a family's firewall unless they
// forbid that. Its rules are no sure sign, because somebody may have flushed them.
func (f Facts) engineFiltersByDefault(family record.Family) bool {
	const ip6tablesSince = 27
	if f.Engine == nil || f.EngineConfigError != "" {
		return false
	}
	return family == record.IPv4 || f.Engine.MajorVersion() >= ip6tablesSince
}

// checkHostFirewall finds published ports that are open although the user expects the host's firewall to decide. It
// reports each network once.
func checkHostFirewall(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			for _, family := range record.Families {
				if x, found := f.hostFirewallFinding(p, n, family); found {
					list = append(list, x.About(n.ID))
					break
				}
			}
		}
	}
	return list
}

func (f Facts) hostFirewallFinding(p Plugin, n status.Network, family record.Family) (x health.Finding, found bool) {
	ports := clipList(portNames(openPorts(p, n, family)))
	if ports == "" {
		return x, false
	}
	w := f.firewallOf(family)
	subject := "network " + terminal.Short(n.ID)
	if hasHostFirewall(n) {
		x = health.FirewallOpen.Of(subject, "%s over IPv%d", ports, family)
		switch {
		case w.ufw:
			x = x.Doing("drop all forwarded packets that no rule allows, also those of VPN clients and virtual machines: ufw default deny routed")
		case w.acceptsDNAT != "":
			x = x.Doing("table %s accepts all translated connections: remove that rule, or give firewalld direct rules: docs/firewall.md", w.acceptsDNAT)
		}
		return x, !w.denies
	}
	x = health.FirewallBypassed.Of(subject, "%s over IPv%d", ports, family)
	x = x.Doing("%s", netchange.AdviceFor(f.Engine, n, "-o host_firewall=true"))
	if !slices.ContainsFunc(f.Host.Links, func(l link) bool { return l.Name == n.Link && l.Ours && l.Kind == "bridge" }) {
		x = x.Doing("publish on 127.0.0.1, or on a plain bridge network with -o host_firewall=true")
	}
	active := w.ufw || w.denies || w.acceptsDNAT != ""
	return x, active && f.Engine != nil && !w.managed
}

// openPorts returns a network's published ports of one IP family, except those that its policy closes to the internet.
func openPorts(p Plugin, n status.Network, family record.Family) []publishedPort {
	rules, err := policy.Parse(cmp.Or(p.Policies[n.ID], "policy=open"))
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(publishedPorts(p.Endpoints, n.ID), func(x publishedPort) bool {
		return record.FamilyOf(x.host.Addr()) != family || !rules.OpenToInternet(x.Listener)
	})
}
