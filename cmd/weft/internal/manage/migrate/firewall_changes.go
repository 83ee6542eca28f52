package migrate

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
)

// ruleChanges returns the firewall rules that stop matching the project's packets.
func (p *Plan) ruleChanges(before, after networkSet) (list []change) {
	for _, key := range p.config.replacedKeys(before, after) {
		name := p.config.networkName(key)
		list = append(list, p.lostRules(key, before[name], after)...)
	}
	return list
}

// lostRules returns the rules that match a network before the move, but not after it.
func (p *Plan) lostRules(key string, old engineNetwork, after networkSet) (list []change) {
	if old.mode() != "bridge" { // The host does not forward the packets of a macvlan network.
		return nil
	}
	for _, r := range p.firewall.rules {
		remedy, opens := "", false
		for i, m := range r.matches {
			if advice := p.matchRemedy(key, r, i, old, after); advice != "" {
				remedy = advice
				opens = opens || r.permits == m.negated
			}
		}
		if remedy != "" {
			what := fmt.Sprintf("the rule `%s` stops matching %s", r.text, p.config.networkName(key))
			list = append(list, change{what, what + "; " + remedy, opens})
		}
	}
	return list
}

// matchRemedy returns what keeps the rule's match number i working, or "" if the move does not affect it.
func (p *Plan) matchRemedy(key string, r rule, i int, old engineNetwork, after networkSet) string {
	const withoutEngine = "--egress driver keeps the traffic on that network"
	now := after[p.config.networkName(key)]
	m, viaEngine := r.matches[i], now.egress() == "engine" && old.egress() != "engine"
	if m.hasInterface(old.bridgeName()) {
		bridge, pattern := now.bridgeName(), now.Options[record.OptionBridgeName]
		if pattern == "" {
			pattern = fmt.Sprintf("%.3s+ (nft: %.3[1]s*)", bridge)
		}
		if !p.firewall.alsoMatches(r, i, func(o match) bool { return o.hasInterface(bridge) }) {
			return "make it cover " + pattern + " too"
		}
		if viaEngine && !p.firewall.alsoMatches(r, i, func(o match) bool { return o.hasInterface(gatewayBridge) }) {
			return withoutEngine
		}
	}
	for _, subnet := range old.subnets() {
		switch {
		case !subnet.Overlaps(m.prefix):
		case !covers(subnet, m.prefix):
			if !p.firewall.coversAll(r, i, now.subnets()) {
				return fmt.Sprintf("write the subnet %s below ipam", subnet)
			}
			if viaEngine && !p.firewall.coversAll(r, i, after[gatewayBridge].subnets()) {
				return withoutEngine
			}
		case m.prefix != subnet && !p.addressStays(key, old, m.prefix):
			return "give the service that address with ipv4_address or ipv6_address, and the network its subnet"
		case !slices.Contains(now.subnets(), subnet):
			return fmt.Sprintf("write the subnet %s below ipam", subnet)
		case viaEngine:
			return withoutEngine
		}
	}
	return ""
}

// addressStays reports whether a prefix is the address of a network's gateway, or one that a service requests.
func (p *Plan) addressStays(key string, n engineNetwork, prefix netip.Prefix) bool {
	var fixed []string
	for _, pool := range n.IPAM.Config {
		fixed = append(fixed, pool.Gateway)
	}
	for _, s := range p.config.Services {
		fixed = append(fixed, endpointSetting[string](s, key, "ipv4_address"), endpointSetting[string](s, key, "ipv6_address"))
	}
	return slices.ContainsFunc(fixed, func(addr string) bool { return parsePrefix(addr) == prefix })
}

// coversAll reports whether the rule's match number i, or a copy of it, covers the subnets of its IP family.
func (f firewall) coversAll(r rule, i int, subnets []netip.Prefix) bool {
	for _, subnet := range subnets {
		sameFamily := subnet.Addr().Is4() == r.matches[i].prefix.Addr().Is4()
		if sameFamily && !f.alsoMatches(r, i, func(m match) bool { return covers(m.prefix, subnet) }) {
			return false
		}
	}
	return true
}

// alsoMatches reports whether the rule's match number i has a wanted alternative: in its own set, or in a copy of the
// rule that differs only in that value.
func (f firewall) alsoMatches(r rule, i int, wanted func(match) bool) bool {
	old := r.matches[i]
	if slices.ContainsFunc(r.matches, func(m match) bool { return m.position == old.position && wanted(m) }) {
		return true
	}
	isOld := func(m match) bool { return m.iface == old.iface && m.prefix == old.prefix }
	if !slices.ContainsFunc(r.matches, func(m match) bool { return isOld(m) && !m.negated }) {
		return false // A copy does not keep a rule for "all but this" from matching.
	}
	replaces := func(m, copied match) bool {
		if isOld(m) {
			return wanted(copied)
		}
		return m == copied
	}
	return slices.ContainsFunc(f.rules, func(o rule) bool { return o.shape == r.shape && slices.EqualFunc(r.matches, o.matches, replaces) })
}
