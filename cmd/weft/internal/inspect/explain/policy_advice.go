package explain

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hoststatus"
	"github.com/weftnet/weft/driver/status"
)

// policyAdvice returns the advice for a path that the policy of a network refuses.
func (w *pathCheck) policyAdvice(network string) string {
	to := w.To
	port := w.Port
	if target, published := w.publishedTarget(); published { // policy rules match the container's port, not the published one
		to, port = Side{Kind: Address, Addr: target.Addr()}, target.Port()
	}
	return w.policyTestCommand() + "; " + w.allowRuleAdvice(network, to, port)
}

// allowRuleAdvice names the narrowest rule with which the policy of a network lets the sender reach a port.
func (f *Facts) allowRuleAdvice(network string, receiver Side, port uint16) string {
	var n status.Network
	if at := slices.IndexFunc(f.Networks, func(n status.Network) bool { return hoststatus.Title(n) == network }); at >= 0 {
		n = f.Networks[at]
	}
	from, to := f.policyParty(n, f.From), f.policyParty(n, receiver)
	ports := "icmp"
	if port != 0 {
		ports = fmt.Sprintf("%s %d", f.proto(), port)
	}
	advice := fmt.Sprintf("for all rules: weft policy show %s; unless a deny rule decides, add `%s -> %s %s` to the network's allow rules "+
		"(Compose: `allow:`; docs/policy.md)", network, from, to, ports)
	if from == everyContainer || to == everyContainer {
		advice += "; * is every container of the network, so for only one, give it the endpoint option group=NAME, and write that name"
	}
	return advice
}

// everyContainer is the only word of a rule that covers a container without a group.
const everyContainer = "*"

// policyParty returns the narrowest word for a side in the rules of a network.
func (f *Facts) policyParty(n status.Network, s Side) string {
	if s.Kind == ThisHost {
		return "host"
	}
	for _, e := range f.Endpoints {
		if e.Network == n.ID && slices.ContainsFunc(e.Addrs, func(p netip.Prefix) bool { return p.Addr() == s.Addr }) {
			return f.smallestGroup(e)
		}
	}
	if slices.ContainsFunc(n.Subnets, func(subnet status.Subnet) bool { return subnet.Pool.Contains(s.Addr) }) {
		return "GROUP" // The container is on another host.
	}
	return s.Addr.String()
}

// smallestGroup returns the group of an endpoint that has the fewest containers on this host.
func (f *Facts) smallestGroup(e status.Endpoint) string {
	if len(e.Groups) == 0 {
		return everyContainer
	}
	members := map[string]int{}
	for _, other := range f.Endpoints {
		if other.Network == e.Network {
			for _, group := range other.Groups {
				members[group]++
			}
		}
	}
	return slices.MinFunc(e.Groups, func(a, b string) int { return members[a] - members[b] })
}
