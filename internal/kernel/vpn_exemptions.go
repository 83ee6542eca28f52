package kernel

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// exemptions keeps packets to containers, and replies to their clients, out of other programs' policy routing. The
// routing rules and firewall elements for that follow those programs, so they are in no State.
type exemptions struct {
	changes atomic.Uint64 // how often Ensure and Remove have changed bridges or tables; written while mu is held

	mu      sync.Mutex                // mu guards the fields below, and orders the updates of the kernel
	bridges map[string][]netip.Prefix // the addresses of the instance's bridges, by name
	tables  []datapath.Rule           // the rules for the tables of routed networks
	last    rtnl.PolicyRouting        // the result of the last update, which saves a dump per container
	needed  bool                      // whether the last update found policy routing
	failed  bool                      // whether the last update failed, and was logged
}

// exempt updates the exemptions after the objects of s were created or, if exist is false, removed. Without policy
// routing, it makes no system call.
func (k *Kernel) exempt(ctx context.Context, s datapath.State, exist bool) {
	own := only(s.Bridges, func(b datapath.Bridge) bool { return !b.Existing })
	tables := only(s.Rules, ofRoutedNetwork)
	needsRule := func(e datapath.Element) bool {
		return e.Set == datapath.SetAttached || e.Set == datapath.SetDivertedNet || e.Set == datapath.SetRoutedNets ||
			e.Set == datapath.SetConfinedNet || e.Set == datapath.SetProxied && e.Proto == datapath.UDP
	}
	if len(own) == 0 && len(tables) == 0 && !slices.ContainsFunc(s.Elements, needsRule) {
		return
	}
	x := &k.exemptions
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, b := range own {
		x.changes.Add(1)
		if exist {
			x.bridges[b.Name] = b.Addrs
		} else {
			delete(x.bridges, b.Name)
		}
	}
	for _, r := range tables {
		x.changes.Add(1)
		x.tables = slices.DeleteFunc(x.tables, func(known datapath.Rule) bool { return known.Table == r.Table })
		if exist {
			x.tables = append(x.tables, r)
		}
	}
	if x.needed {
		k.updateExemptionsLocked(ctx, x.last)
	}
}

// ofRoutedNetwork reports whether a rule leads to the table with the local containers of a routed network.
func ofRoutedNetwork(r datapath.Rule) bool { return r.Link == "" && !r.Idle && !r.PortsOnly }

// noteNetworks records the bridges and tables that Owned has found. changes is the value of exemptions.changes from
// before they were read: if it has grown, s is outdated.
func (k *Kernel) noteNetworks(s datapath.State, changes uint64) {
	x := &k.exemptions
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.changes.Load() == changes {
		x.tables = only(s.Rules, ofRoutedNetwork)
		clear(x.bridges)
		for _, b := range s.Bridges {
			x.bridges[b.Name] = b.Addrs
		}
	}
}

// FollowPolicyRouting adapts the exemptions to the host's routing rules. Call it after Owned, which finds the bridges
// of an earlier process.
func (k *Kernel) FollowPolicyRouting(ctx context.Context) {
	k.exemptions.mu.Lock()
	defer k.exemptions.mu.Unlock()
	k.updateExemptionsLocked(ctx, rtnl.PolicyRouting{})
}

// updateExemptionsLocked writes the exemptions. Most policy routing does containers no harm, so an error is only
// logged, once.
func (k *Kernel) updateExemptionsLocked(ctx context.Context, last rtnl.PolicyRouting) {
	err := k.writeExemptionsLocked(ctx, last)
	if ctx.Err() != nil {
		return
	}
	if err != nil && !k.exemptions.failed {
		k.log.WithError(err).Warn("cannot exempt containers from the host's policy routing (`ip rule`); weft tries again with each repair")
	}
	k.exemptions.failed = err != nil
}

func (k *Kernel) writeExemptionsLocked(ctx context.Context, last rtnl.PolicyRouting) error {
	var exempt []netip.Prefix
	found, err := k.links.SetExemptions(ctx, last, func(v6 bool) []rtnl.Exemption {
		all := k.containerPrefixesLocked()
		ofFamily := only(all, func(p netip.Prefix) bool { return p.Addr().Is6() == v6 })
		exempt = append(exempt, ofFamily...)
		allMarked := slices.Concat(k.firewall.Prefixes(datapath.SetDivertedNet), k.firewall.Prefixes(datapath.SetConfinedNet))
		rules := exemptionRules(ofFamily, allMarked)
		if v6 && len(all) > 0 {
			rules = append(rules, proxyReplies)
			rules = append(rules, udpProxyReplies(k.firewall.ProxiedUDPPorts())...)
		}
		return append(rules, routedTables(k.exemptions.tables, v6)...)
	})
	k.exemptions.last = found
	if err != nil {
		return err
	}
	k.exemptions.needed = found.V4 || found.V6
	if err := k.firewall.SetExempt(ctx, exempt); err != nil {
		return err
	}
	if !found.V4 || len(exempt) == 0 || found.ByMark { // src_valid_mark would break TPROXY
		return nil
	}
	return k.passStrictFilter()
}

// passStrictFilter lets marked requests pass a strict rp_filter, which would expect them from the VPN.
func (k *Kernel) passStrictFilter() error {
	strict, err := k.sysctl.FiltersStrictly()
	if !strict {
		return err
	}
	var done datapath.Done
	err = k.sysctl.HeedMarks(&done)
	for _, line := range done.Lines {
		k.log.Info("the host has policy routing and rp_filter: " + line)
	}
	return err
}

// proxyReplies exempts the replies of the proxy, which serves the IPv6 clients of containers without IPv6. A rule for
// all UDP would also match the outer packets of tunnels, which inherit the mark of the inner ones.
var proxyReplies = rtnl.Exemption{Net: netip.PrefixFrom(netip.IPv6Unspecified(), 0), Replies: true, TCPOnly: true}

// maxRulePort is the highest port that the kernel accepts in a routing rule.
const maxRulePort = 65534

// udpProxyReplies exempts the proxy's replies from ranges of UDP ports.
func udpProxyReplies(ranges [][2]uint16) (rules []rtnl.Exemption) {
	if len(ranges) > 0 {
		rules = append(rules, rtnl.Exemption{Net: proxyReplies.Net, Probe: true})
	}
	for _, ports := range ranges {
		ports[1] = min(ports[1], maxRulePort)
		rule := rtnl.Exemption{Net: proxyReplies.Net, Replies: true, UDPPorts: ports}
		if ports[0] <= maxRulePort && !slices.Contains(rules, rule) {
			rules = append(rules, rule)
		}
	}
	return rules
}

// routedTables leads marked packets to the tables of routed networks. They skip the networks' own rules, and the main
// table has no route to a drained container.
func routedTables(tables []datapath.Rule, v6 bool) (rules []rtnl.Exemption) {
	unspecified := netip.IPv4Unspecified()
	if v6 {
		unspecified = netip.IPv6Unspecified()
	}
	for _, r := range tables {
		rules = append(rules, rtnl.Exemption{Net: netip.PrefixFrom(unspecified, 0), Replies: true, Table: r.Table})
	}
	return rules
}

// exemptionRules returns the routing rules for containers' prefixes. allMarked has the subnets with an egress gateway or
// egress_allow. All their replies have the mark, even those to clients in the VPN, so they must not take the default
// route.
func exemptionRules(prefixes, allMarked []netip.Prefix) (rules []rtnl.Exemption) {
	for _, p := range prefixes {
		rules = append(rules,
			rtnl.Exemption{Net: p, NoDefault: true},
			rtnl.Exemption{Net: p, Replies: true, NoDefault: slices.Contains(allMarked, p)})
	}
	return rules
}

// containerPrefixesLocked returns the subnets of the instance's bridges, and the single addresses of containers that
// share their subnet with a LAN. None overlaps another.
func (k *Kernel) containerPrefixesLocked() (disjoint []netip.Prefix) {
	all := slices.Concat(k.firewall.Prefixes(datapath.SetAttached), k.firewall.Prefixes(datapath.SetRoutedNets))
	for _, addrs := range k.exemptions.bridges {
		for _, a := range addrs {
			// The bridge of a routed network has a single address; SetRoutedNets has its subnet.
			if !a.IsSingleIP() && !a.Addr().IsLinkLocalUnicast() {
				all = append(all, a.Masked())
			}
		}
	}
	for _, p := range datapath.SortedPrefixes(all) {
		if len(disjoint) == 0 || !disjoint[len(disjoint)-1].Overlaps(p) {
			disjoint = append(disjoint, p)
		}
	}
	return disjoint
}

// removeExemptions deletes the routing rules of all exemptions.
func (k *Kernel) removeExemptions(ctx context.Context) error {
	_, err := k.links.SetExemptions(ctx, rtnl.PolicyRouting{}, func(bool) []rtnl.Exemption { return nil })
	return err
}
