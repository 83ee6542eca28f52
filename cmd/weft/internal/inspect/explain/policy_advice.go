package explain

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hoststatus"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/remedy"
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
	rule := fmt.Sprintf("%s -> %s %s", from, to, ports)
	advice := "for all rules: weft policy show " + network + "; "
	switch command, err := f.allowCommand(n, rule, receiver, port); {
	case errors.Is(err, errDenyRuleDecides):
		return advice + "a deny rule decides, and no allow rule overrides it; narrow that rule (Compose: `deny:`; docs/policy.md)"
	case err != nil || from == remoteGroup || to == remoteGroup:
		advice += "unless a deny rule decides, add `" + rule + "` to the network's allow rules (Compose: `allow:`; docs/policy.md)"
	default:
		advice += "to add `" + rule + "` to its allow rules, and keep the others: " + command
	}
	if from == everyContainer || to == everyContainer {
		advice += "; * is every container of the network, so for only one, give it the endpoint option group=NAME, and write that name"
	}
	return advice
}

var errDenyRuleDecides = errors.New("a deny rule decides")

// allowCommand returns the command that sets the present policy of a network with one more allow rule.
func (f *Facts) allowCommand(n status.Network, rule string, receiver Side, port uint16) (string, error) {
	at := slices.IndexFunc(f.policies, func(p matrix.Network) bool { return p.ID == n.ID })
	if at < 0 {
		return "", errors.New("the plugin has not sent the policy")
	}
	changed := f.policies[at]
	rules, err := policy.Parse(changed.Policy + "\nallow " + rule)
	if err != nil {
		return "", err
	}
	changed.Policy = rules.String()
	question := matrix.Question{From: policyWord(f.From), To: policyWord(receiver), Proto: policy.ICMP}
	if port != 0 {
		if question.Proto, question.Port, err = matrix.ParsePorts([]string{f.proto(), fmt.Sprint(port)}); err != nil {
			return "", err
		}
	}
	switch verdict, err := matrix.Ask([]matrix.Network{changed}, question); {
	case err != nil:
		return "", err
	case strings.HasPrefix(verdict.By, "deny "):
		return "", errDenyRuleDecides
	case !verdict.Allowed:
		return "", errors.New("the rule does not suffice")
	}
	return remedy.SetPolicy(hoststatus.Title(n), changed.Policy), nil
}

// policyWord returns a side as an argument of weft policy test.
func policyWord(s Side) string {
	if s.Kind == ThisHost {
		return "host"
	}
	return s.Addr.String()
}

// remoteGroup is the placeholder for the group of a container on another host.
const remoteGroup = "GROUP"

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
		return remoteGroup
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
