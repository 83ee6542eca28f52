package compare

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
)

// ruleChanges returns the firewall and routing rules that stop matching the containers' packets. Without
// containers, the lines name only the network.
func (sc Scope) ruleChanges(containers []engine.Container, before, after Networks) (list []Change) {
	for _, name := range sc.replaced(before, after) {
		list = append(list, sc.lostRules(containers, name, before[name], after)...)
	}
	return list
}

// lostRules returns the rules that match a network before the move, but not after it.
func (sc Scope) lostRules(containers []engine.Container, name string, old Network, after Networks) (list []Change) {
	if old.Mode() != "bridge" { // The host does not forward the packets of a macvlan network.
		return nil
	}
	for _, r := range sc.Rules.List {
		remedy, opens := "", false
		for i, m := range r.Matches {
			if advice := sc.matchRemedy(name, r, i, old, after); advice != "" {
				remedy = advice
				opens = opens || r.OpensWithout(m)
			}
		}
		if remedy != "" {
			what := lostRuleSubject(r.Text, name)
			outcome := "may no longer reach, or be reached by, some hosts"
			if opens {
				outcome = "may reach, or be reached by, hosts that are blocked now"
			}
			text := fmt.Sprintf("%s %s, because %s; %s", sc.matchedBy(containers, name, r), outcome, what, remedy)
			list = append(list, Change{what, text, effectOf(opens, true)})
		}
	}
	return list
}

// matchedBy names the services whose addresses on a network a rule singles out, or else all of its containers.
func (sc Scope) matchedBy(containers []engine.Container, network string, r hostrules.Rule) string {
	all := "the containers of " + network
	if slices.ContainsFunc(r.Matches, func(m hostrules.Match) bool { return m.Negated }) {
		return all
	}
	var services []string
	for _, c := range sc.runningOn(containers, network) {
		e := c.Endpoint(network)
		namesIt := func(m hostrules.Match) bool {
			return m.Prefix.IsSingleIP() && (m.Prefix.Contains(e.IPv4) || m.Prefix.Contains(e.IPv6))
		}
		if slices.ContainsFunc(r.Matches, namesIt) && !slices.Contains(services, c.Name) {
			services = append(services, c.Name)
		}
	}
	if len(services) == 0 {
		return all
	}
	return strings.Join(services, " and ")
}

// stopsMatching stands between a lost rule and its network in a line of a plan.
const stopsMatching = "` stops matching "

// SameChange reports whether two lines of plans announce the same change. Whom the line of a lost rule names depends on
// the containers that run.
func SameChange(a, b string) bool {
	_, causeA, _ := strings.Cut(a, ", because ")
	_, causeB, _ := strings.Cut(b, ", because ")
	if strings.Contains(causeA, stopsMatching) {
		return causeA == causeB && Opens.Begins(a) == Opens.Begins(b)
	}
	return a == b
}

func lostRuleSubject(rule, network string) string {
	return "the rule `" + rule + stopsMatching + network
}

// matchRemedy returns what keeps the rule's match number i working, or "" if the move does not affect it.
func (sc Scope) matchRemedy(name string, r hostrules.Rule, i int, old Network, after Networks) string {
	const withoutEngine = "--egress driver keeps the traffic on that network"
	now := after[name]
	m, viaEngine := r.Matches[i], now.Egress() == "engine" && old.Egress() != "engine"
	if m.HasInterface(old.BridgeName()) {
		bridge, pattern := now.BridgeName(), now.Options[record.OptionBridgeName]
		if pattern == "" {
			pattern = fmt.Sprintf("%.3s+ (nft: %.3[1]s*)", bridge)
		}
		if !sc.Rules.AlsoMatches(r, i, func(o hostrules.Match) bool { return o.HasInterface(bridge) }) {
			if m.NoWildcard && now.Options[record.OptionBridgeName] == "" {
				return fmt.Sprintf("name the subnet instead, or give the network the option %s=%s", record.OptionBridgeName, old.BridgeName())
			}
			return "make it cover " + pattern + " too" + sc.widenAdvice(r, old, now)
		}
		if viaEngine && !sc.Rules.AlsoMatches(r, i, func(o hostrules.Match) bool { return o.HasInterface(GatewayBridge) }) {
			return withoutEngine
		}
	}
	for _, subnet := range old.Subnets() {
		switch {
		case !subnet.Overlaps(m.Prefix):
		case !hostrules.Covers(subnet, m.Prefix):
			if !sc.Rules.CoversAll(r, i, now.Subnets()) {
				return fmt.Sprintf("write the subnet %s below ipam", subnet)
			}
			if viaEngine && !sc.Rules.CoversAll(r, i, after[GatewayBridge].Subnets()) {
				return withoutEngine
			}
		case m.Prefix != subnet && len(old.Kept) == 0 && !sc.addressStays(name, old, m.Prefix):
			return "give the service that address with ipv4_address, ipv6_address or --ip, and the network its subnet"
		case !slices.Contains(now.Subnets(), subnet):
			return fmt.Sprintf("write the subnet %s below ipam", subnet)
		case viaEngine:
			return withoutEngine
		}
	}
	return ""
}

// addressStays reports whether a prefix is the address of a network's gateway, or one that a service requests.
func (sc Scope) addressStays(name string, n Network, prefix netip.Prefix) bool {
	var fixed []string
	for _, pool := range n.IPAM.Config {
		fixed = append(fixed, pool.Gateway)
	}
	for _, s := range sc.Services {
		fixed = append(fixed, s.Attachments[name].Addresses...)
	}
	return slices.ContainsFunc(fixed, func(addr string) bool { return hostrules.ParsePrefix(addr) == prefix })
}
