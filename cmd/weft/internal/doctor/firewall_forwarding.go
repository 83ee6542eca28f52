package doctor

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/rulediff"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/iptrule"
)

// forwardsForContainers reports whether the host forwards packets for containers: weft has bridges, or
// sub-interfaces of its own on parents.
func (f Facts) forwardsForContainers() bool {
	return slices.ContainsFunc(f.Host.Links, func(l hostinfo.Link) bool {
		return l.Ours && (l.Kind == "bridge" || strings.HasPrefix(l.Name, "wfs"))
	})
}

// hasIPv6Network reports whether a network of weft's has IPv6. The links show that even if no plugin responds.
func (f Facts) hasIPv6Network() bool {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			if slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Addr().Is6() }) {
				return true
			}
		}
	}
	global6 := func(a netip.Prefix) bool { return a.Addr().Is6() && a.Addr().IsGlobalUnicast() }
	return slices.ContainsFunc(f.Host.Links, func(l link) bool { return l.Ours && slices.ContainsFunc(l.Addrs, global6) })
}

func checkForwardChains(f Facts) (list []health.Finding) {
	if !f.forwardsForContainers() {
		return nil
	}
	for _, c := range f.Host.Forward {
		if strings.HasPrefix(c.Program, "ip6") && !f.hasIPv6Network() {
			continue
		}
		for _, rule := range c.Above {
			if f.onlyUplinks(rule) {
				list = append(list, health.ForwardDrops.Of(c.Program, "%s", rule).
					Doing("unless it is meant for containers too, limit it to the traffic that it is for; "+
						"or delete it, which may open that interface for all forwarded traffic: %s", rulediff.DeleteFromForward(c.Program, rule)))
			}
		}
		if !c.Closed {
			continue
		}
		detail := "no rule in it accepts weft's packets"
		if len(c.Ours) > 0 {
			detail = "a rule above the one that accepts weft's packets may drop them; put rules for containers into DOCKER-USER, " +
				"or beside Tailscale into FORWARD of the table mangle"
		}
		if f.Host.BridgeFilter {
			detail += "; bridge netfilter is on, so containers of one network cannot reach each other either"
		}
		list = append(list, health.ForwardClosed.Of(c.Program, "%s", detail))
	}
	return list
}

// onlyUplinks reports whether every interface in an iptables rule has a default route. Rules for other interfaces,
// such as those of virtual machines, do not concern weft.
func (f Facts) onlyUplinks(rule string) bool {
	for _, o := range iptrule.Parse(rule) {
		if (o.Flag == "-i" || o.Flag == "-o") && !slices.ContainsFunc(f.Host.Defaults, func(r hostinfo.Route) bool { return r.Link == o.Value() }) {
			return false
		}
	}
	return true
}

func checkFirewalls(f Facts) (list []health.Finding) {
	for _, c := range f.Host.Chains {
		if strings.HasPrefix(c.Table, "ip6 ") && !f.hasIPv6Network() {
			continue
		}
		if c.Passes || !f.forwardsForContainers() {
			continue
		}
		x := health.FirewallCloses.Of("table "+c.Table, "chain %s", c.Name)
		if strings.HasSuffix(c.Table, " firewalld") {
			x = x.Doing("to put weft's interfaces into the zone trusted, which also opens this host's services to containers, " +
				"type weft install; see docs/firewall.md, firewalld")
		} else {
			x = x.Doing("give the networks whose ports this firewall should guard the option host_firewall=true; "+
				"then accept weft's mark, which opens the published ports of all others: "+
				"nft insert rule %s %s meta mark and 0x10000000 != 0 accept", c.Table, c.Name)
			x.Follows += untilReboot
		}
		list = append(list, x)
	}
	for _, path := range f.Flushers {
		list = append(list, health.FirewallFlushes.Of(path, "it has flush ruleset"))
	}
	return list
}

// checkForwarding checks that the forwarding sysctls are on for the IP families that networks need.
func checkForwarding(f Facts) (list []health.Finding) {
	var need4, need6 bool
	need := func(a netip.Addr) {
		need4, need6 = need4 || a.Is4(), need6 || a.Is6() && !a.IsLinkLocalUnicast()
	}
	pluginResponded := false
	for _, p := range f.Plugins {
		pluginResponded = pluginResponded || p.Error == ""
		for _, e := range p.Endpoints {
			i := slices.IndexFunc(p.Networks, func(n status.Network) bool { return n.ID == e.Network })
			if i < 0 || !f.forwarded(p.Networks[i], e) {
				continue
			}
			for _, a := range e.Addrs {
				need(a.Addr())
			}
		}
	}
	for _, l := range f.Host.Links {
		if pluginResponded || !l.Ours || l.Kind != "bridge" { // without a plugin's status, guess from weft's bridges
			continue
		}
		inUse := slices.ContainsFunc(f.Host.Links, func(port hostinfo.Link) bool { return port.Kind == "veth" && port.PortOf == l.Name })
		for _, a := range l.Addrs {
			if inUse { // forwarding ends with the last container
				need(a.Addr())
			}
		}
	}
	if need4 && !f.Host.Forward4 {
		list = append(list, health.ForwardingOff.Of("IPv4", "net.ipv4.ip_forward is 0"))
	}
	if need6 && !f.Host.Forward6 {
		list = append(list, health.ForwardingOff.Of("IPv6", "net.ipv6.conf.all.forwarding is 0"))
	}
	return list
}

// forwarded reports whether the host forwards packets for an endpoint.
func (f Facts) forwarded(n status.Network, e status.Endpoint) bool {
	switch {
	case len(e.Ports) > 0 && n.Egress == record.EgressDriver:
		return true
	case n.Mode == record.ModeMacvlan || n.Mode == record.ModeIPvlan:
		return n.Options["host_access"] == "true"
	}
	// On a preexisting bridge, only published ports need forwarding.
	return n.Egress == record.EgressDriver && slices.ContainsFunc(f.Host.Links, func(l link) bool { return l.Ours && l.Name == n.Link })
}

// flushingConfigs returns the configuration files of an enabled nftables service that contain "flush ruleset".
func flushingConfigs(root string) (list []string) {
	enabled, _ := filepath.Glob(filepath.Join(root, "etc/systemd/system/*.wants/nftables.service")) // Glob fails only for a malformed pattern
	for _, path := range []string{"/etc/nftables.conf", "/etc/sysconfig/nftables.conf"} {
		b, err := input.ReadBytes(filepath.Join(root, path), input.MaxDataSize)
		if err != nil || len(enabled) == 0 {
			continue
		}
		for l := range strings.Lines(string(b)) {
			if strings.HasPrefix(strings.TrimSpace(l), "flush ruleset") {
				list = append(list, path)
				break
			}
		}
	}
	return list
}
