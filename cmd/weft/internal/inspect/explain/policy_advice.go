package explain

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/terminal"
)

// policyCause returns the cause for a path that the policy of a network refuses.
func (w *pathCheck) policyCause(network string) cause {
	why := fmt.Sprintf("the policy of network %s does not allow it", network)
	if rule := w.refusingRule(network); rule != "" {
		why += " (" + rule + ")"
	}
	return cause{Policy, network, why, w.policyAdvice(network)}
}

// refusingRule returns the rule or option by which the policy of a network refuses the path, or "".
func (f *Facts) refusingRule(network string) string {
	rules := f.policyOf(f.networkNamed(network))
	verdict, err := matrix.Ask([]matrix.Network{rules}, f.policyQuestion(f.policyReceiver()))
	if err != nil || verdict.Allowed {
		return ""
	}
	return terminal.Printable(verdict.By)
}

// policyAdvice returns the advice for a path that the policy of a network refuses.
func (w *pathCheck) policyAdvice(network string) string {
	to, port := w.policyReceiver()
	return w.policyTestCommand() + "; " + w.allowRuleAdvice(network, to, port)
}

// policyReceiver returns the receiver and its port as rules match them: the container's, not the published ones.
func (f *Facts) policyReceiver() (Side, uint16) {
	if target, published := f.publishedTarget(); published {
		return Side{Kind: Address, Addr: target.Addr()}, target.Port()
	}
	return f.To, f.Port
}

// networkNamed returns the network with a title, or the zero value.
func (f *Facts) networkNamed(title string) status.Network {
	if at := slices.IndexFunc(f.Networks, func(n status.Network) bool { return hoststatus.Title(n) == title }); at >= 0 {
		return f.Networks[at]
	}
	return status.Network{}
}

// allowRuleAdvice names the narrowest rule with which the policy of a network lets the sender reach a port.
func (w *pathCheck) allowRuleAdvice(network string, receiver Side, port uint16) string {
	n := w.networkNamed(network)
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
	advice := "`weft policy show " + network + "` prints the policy as a file; "
	present, question := w.policyOf(n), w.policyQuestion(receiver, port)
	verdict, _ := matrix.Ask([]matrix.Network{present}, question) // After an error, there is no command either.
	if strings.HasPrefix(verdict.By, "deny ") {
		return advice + "a deny rule decides, and no allow rule overrides it; narrow that rule, " + applyAdvice(network)
	}
	ungrouped := from == everyContainer || to == everyContainer
	if ungrouped {
		client, server := ruleSide{w.From, from}, ruleSide{receiver, to}
		advice += newGroupsAdvice(present, client, server, ports, question) + "; or "
	}
	switch {
	case len(present.OtherPolicies) > 0:
		advice += "the hosts have different policies, and both must allow `" + rule + "`; to make them agree, follow `weft doctor`"
	case !opensOnly(present, rule, question) || verdict.Allowed || from == remoteGroup || to == remoteGroup:
		advice += "unless a deny rule decides, add the line `allow " + rule + "` to the policy file (docs/policy.md), " + applyAdvice(network)
	default:
		advice += "add the line `allow " + rule + "` to the policy file, " + applyAdvice(network)
	}
	if ungrouped {
		advice += "; * is every container of the network"
	}
	return advice
}

func applyAdvice(network string) string { return "and run `weft policy set " + network + " FILE`" }

// ruleSide is a sender or a receiver with its word in a rule.
type ruleSide struct {
	Side
	word string
}

// newGroupsAdvice says how containers without a group get a rule that covers no others.
func newGroupsAdvice(n matrix.Network, client, server ruleSide, ports string, question matrix.Question) string {
	var changes []string
	giveGroup := func(s *ruleSide, fallback string) {
		if s.word != everyContainer {
			return
		}
		s.word = strings.ToLower(cmp.Or(s.alias, s.Name))
		if !isGroup(s.word) {
			s.word = fallback
		}
		changes = append(changes, cmp.Or(s.Name, s.Addr.String())+" the endpoint option group="+s.word)
		m, _ := remoteMember(n, s.Addr)
		grouped := matrix.Member{Groups: []string{s.word}, Addrs: []netip.Addr{s.Addr}, Host: m.Host}
		n.Members = append([]matrix.Member{grouped}, n.Members...) // The first container with an address counts.
	}
	giveGroup(&client, "client")
	giveGroup(&server, "server")
	advice := "give " + strings.Join(changes, " and ")
	if verdict, _ := matrix.Ask([]matrix.Network{n}, question); verdict.Allowed {
		return advice
	}
	return fmt.Sprintf("%s, and add the line `allow %s -> %s %s`", advice, client.word, server.word, ports)
}

// isGroup reports whether a rule takes a word for one group.
func isGroup(word string) bool {
	groups, err := policy.ParseGroups(word)
	return err == nil && slices.Equal(groups, []string{word})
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
	for _, a := range []netip.Addr{f.From.Addr, receiver.Addr} {
		m, _ := remoteMember(f.policyOf(n), a)
		if _, former := policy.SplitFormer(m.Groups); len(former) > 0 {
			return fmt.Sprintf("the container at %s has lost its group %s, and with it those allow rules; to restore it, follow `weft doctor` on host %s",
				a, strings.Join(former, ","), terminal.Word(m.Host)), true
		}
	}
	return "", false
}

// opensOnly reports whether one more allow rule opens the path, and changes nothing else in the policy of a network.
func opensOnly(n matrix.Network, rule string, question matrix.Question) bool {
	before, err := policy.Parse(n.Policy)
	if err != nil {
		return false
	}
	after, err := policy.Parse(n.Policy + "\nallow " + rule)
	if err != nil || after.Leaving() != before.Leaving() {
		return false
	}
	n.Policy = after.String()
	verdict, err := matrix.Ask([]matrix.Network{n}, question)
	return err == nil && verdict.Allowed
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

// remoteGroup is the placeholder for the group of a container that no other host has advertised.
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
			return f.smallestGroup(n, e.Groups)
		}
	}
	if m, ok := remoteMember(f.policyOf(n), s.Addr); ok {
		if m.IsHost {
			return "host"
		}
		return f.smallestGroup(n, slices.DeleteFunc(slices.Clone(m.Groups), func(group string) bool { return !isGroup(group) }))
	}
	if slices.ContainsFunc(n.Subnets, func(subnet status.Subnet) bool { return subnet.Pool.Contains(s.Addr) }) {
		return remoteGroup
	}
	return s.Addr.String()
}

// smallestGroup returns the one of a container's groups that has the fewest containers on a network.
func (f *Facts) smallestGroup(n status.Network, groups []string) string {
	if len(groups) == 0 {
		return everyContainer
	}
	members := map[string]int{}
	count := func(groups []string) {
		for _, group := range groups {
			members[group]++
		}
	}
	for _, e := range f.Endpoints {
		if e.Network == n.ID {
			count(e.Groups)
		}
	}
	for _, m := range f.policyOf(n).Members {
		if m.Host != "" {
			count(m.Groups)
		}
	}
	return slices.MinFunc(groups, func(a, b string) int { return members[a] - members[b] })
}
