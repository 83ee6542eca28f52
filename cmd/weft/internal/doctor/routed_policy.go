package doctor

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/terminal"
)

// hostLocalRules returns a finding for each part of a policy in mode routed that treats the containers of other hosts
// differently from local ones, because the host is in no cluster.
func hostLocalRules(n status.Network, p policy.Policy) (list []health.Finding) {
	if n.Mode != record.ModeRouted || n.SharedGroups {
		return nil
	}
	report := func(format string, value any) {
		list = append(list, health.RoutedPolicy.Of("network "+terminal.Short(n.ID), format, value).About(n.ID))
	}
	lan := func(x policy.Peer) bool { return x.Kind == policy.KindLAN }
	for _, rule := range p.Allow {
		switch {
		case slices.ContainsFunc(slices.Concat(rule.From, rule.To), lan):
			report("allow %s: lan includes all containers of other hosts with private addresses", rule)
		case rule.BetweenMembers():
			report("allow %s: matches only containers on the same host", rule)
		}
	}
	for _, rule := range p.Deny {
		if rule.BetweenMembers() {
			report("deny %s: matches all containers of other hosts as clients", rule)
		}
	}
	if egress := p.Leaving(); egress != policy.EgressAny {
		report("egress_policy=%s: also applies to connections to containers of other hosts", egress)
	}
	return list
}
