package explain

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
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
func (w *pathCheck) allowRuleAdvice(network string, receiver Side, port uint16) string {
	var n status.Network
	if at := slices.IndexFunc(w.Networks, func(n status.Network) bool { return hoststatus.Title(n) == network }); at >= 0 {
		n = w.Networks[at]
	}
	if at := slices.IndexFunc(w.Endpoints, func(e status.Endpoint) bool { return e.Network == n.ID && len(e.Addrs) > 0 }); at >= 0 {
		w.advisedEndpoint = w.Endpoints[at].Addrs[0].Addr()
	}
	if advice, lost := w.lostGroupAdvice(n, receiver); lost {
		return advice
	}
	from, to := w.policyParty(n, w.From), w.policyParty(n, receiver)
	ports := "icmp"
	if port != 0 {
		ports = fmt.Sprintf("%s %d", w.proto(), port)
	}
	rule := fmt.Sprintf("%s -> %s %s", from, to, ports)
	advice := "for all rules: weft policy show " + network + "; "
	present, question := w.policyOf(n), w.policyQuestion(receiver, port)
	verdict, _ := matrix.Ask([]matrix.Network{present}, question) // After an error, there is no command either.
	switch command := allowCommand(present, rule, question); {
	case strings.HasPrefix(verdict.By, "deny "):
		return advice + "a deny rule decides, and no allow rule overrides it; narrow that rule (Compose: `deny:`; docs/policy.md)"
	case command == "" || verdict.Allowed || from == remoteGroup || to == remoteGroup:
		advice += "unless a deny rule decides, add `" + rule + "` to the network's allow rules (Compose: `allow:`; docs/policy.md)"
	default:
		where := ""
		if n.Mode == record.ModeOverlay {
			where = " on all hosts"
		}
		advice += "to add `" + rule + "` to its allow rules" + where + " (Compose: `allow:`), and keep the others: " + command
	}
	if from == everyContainer || to == everyContainer {
		advice += "; * is every container of the network, so for only one, give it the endpoint option group=NAME, and write that name"
	}
	return advice
}

// lostGroupAdvice returns the advice if a side has come back to a network without its group. Another rule would then
// open too much.
func (f *Facts) lostGroupAdvice(n status.Network, receiver Side) (advice string, lost bool) {
	isSide := func(p netip.Prefix) bool { return p.Addr() == f.From.Addr || p.Addr() == receiver.Addr }
	for _, e := range f.Endpoints {
		if e.Network == n.ID && len(e.FormerGroups) > 0 && slices.ContainsFunc(e.Addrs, isSide) {
			return fmt.Sprintf("the container at %s has lost its group %s, and with it those allow rules; to restore it, follow `weft doctor`",
				e.Addrs[0].Addr(), strings.Join(e.FormerGroups, ",")), true
		}
	}
	return "", false
}

// allowCommand returns the command that sets the present policy of a network with one more allow rule. It returns ""
// unless that rule opens the path, and changes nothing else.
func allowCommand(n matrix.Network, rule string, question matrix.Question) string {
	before, err := policy.Parse(n.Policy)
	if err != nil {
		return ""
	}
	after, err := policy.Parse(n.Policy + "\nallow " + rule)
	if err != nil || after.Leaving() != before.Leaving() {
		return ""
	}
	n.Policy = after.String()
	if verdict, err := matrix.Ask([]matrix.Network{n}, question); err != nil || !verdict.Allowed {
		return ""
	}
	return remedy.SetPolicy(n.Title(), n.Policy)
}

// policyQuestion returns the path from the sender to a port as a question of weft policy test.
func (f *Facts) policyQuestion(receiver Side, port uint16) matrix.Question {
	question := matrix.Question{From: policyWord(f.From), To: policyWord(receiver), Proto: datapath.TCP, Port: port}
	switch {
	case port == 0:
		question.Proto = policy.ICMP
	case f.UDP:
		question.Proto = datapath.UDP
	}
	return question
}

// policyOf returns the policy and the containers of a network. They are empty if the plugin has not sent them.
func (f *Facts) policyOf(n status.Network) (found matrix.Network) {
	if at := slices.IndexFunc(f.policies, func(p matrix.Network) bool { return p.ID == n.ID }); at >= 0 {
		found = f.policies[at]
	}
	found.Name = hoststatus.Title(n)
	return found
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
