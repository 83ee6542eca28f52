package suggest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/policy/matrix"
)

// Suggestion is a closed policy that allows the recorded connections. Its texts are single printable lines.
type Suggestion struct {
	Policy policy.Policy
	// Warnings say where the policy allows much more than was seen, or may cut what the containers need.
	Warnings []string
	// Notes explain its other options and rules.
	Notes   []string
	LeftOut []LeftOut
}

// LeftOut has the rules that would allow the recorded connections which a Suggestion refuses for one reason.
type LeftOut struct {
	Reason string
	Rules  []policy.Rule
}

// These are the reasons to leave a connection out.
const (
	wasRefused    = "a policy has refused them"
	wasUnanswered = "no server has accepted them"
	wasScan       = "their client has opened more connections than weft records, as a port scan does"
)

// doubt returns why a connection gets no rule, or "".
func (c seen) doubt() string {
	switch {
	case !c.Allowed:
		return wasRefused
	case c.unanswered():
		return wasUnanswered
	case c.limited:
		return wasScan
	}
	return ""
}

// Suggest returns the policy for the traffic. It keeps the deny rules of the present policy. It fails if the policy
// would be too large.
func (t Traffic) Suggest() (Suggestion, error) {
	n, p := newNaming(t), t.basePolicy()
	denies := t.judge(policy.Policy{Deny: p.Deny})
	wanted := slices.DeleteFunc(slices.Clone(t.seen), func(c seen) bool { return c.doubt() != "" || !denies(c).Allowed })

	// The gateway serves DNS without a rule if anything else may leave, so the other connections come first.
	base := p.Allow
	needRules := t.refusedBy(p, slices.DeleteFunc(slices.Clone(wanted), seen.isGatewayDNS))
	p.Allow = slices.Concat(base, n.rulesFor(needRules))
	if err := checkSize(p); err != nil {
		return Suggestion{}, err
	}
	needRules = append(needRules, t.refusedBy(p, wanted)...)
	rules := n.rulesFor(needRules)
	p.Allow = slices.Concat(base, rules)
	p.Deny = slices.Concat(p.Deny, t.closeUnusedPorts(rules, wanted))
	forRoute := t.ruleForDefaultRoute(p)
	p.Allow = append(p.Allow, forRoute...)
	if err := checkSize(p); err != nil {
		return Suggestion{}, err
	}

	refused := t.refusedBy(p, t.seen)
	warnings := slices.Concat(n.warnings(needRules, refused), t.leftOpen(rules))
	return Suggestion{Policy: p, Warnings: warnings, Notes: t.notes(forRoute), LeftOut: n.leftOut(refused)}, nil
}

// ruleForDefaultRoute returns a rule that leads out if p would take the default route from containers that have one now. A
// recording shows neither the DNS queries that Docker sends for them, nor which of their connections go to a published
// port at this host's address. The rule opens nothing that the present policy closes.
func (t Traffic) ruleForDefaultRoute(p policy.Policy) []policy.Rule {
	if !t.losesDefaultRoute(p) {
		return nil
	}
	var candidates []policy.Rule
	leaving := t.present.Leaving()
	if leaving == policy.EgressAny || leaving == policy.EgressLAN {
		candidates = append(candidates, policy.DNSRule(policy.KindLAN))
	}
	if leaving == policy.EgressAny || leaving == policy.EgressInternet {
		candidates = append(candidates, policy.DNSRule(policy.KindInternet))
	}
	for _, rule := range slices.Concat(candidates, t.present.Allow) {
		with := p
		with.Allow = append(slices.Clip(p.Allow), rule)
		if !t.losesDefaultRoute(with) {
			return []policy.Rule{rule}
		}
	}
	return nil
}

// losesDefaultRoute reports whether a policy closes the DNS queries of a container, and the present one does not.
func (t Traffic) losesDefaultRoute(p policy.Policy) bool {
	loses := func(m matrix.Member) bool { return p.ClosesDNS(m.Groups) && !t.present.ClosesDNS(m.Groups) }
	return loses(matrix.Member{}) || slices.ContainsFunc(t.network.Members, loses)
}

func (c seen) isGatewayDNS() bool { return c.To.Kind == connections.Gateway && c.Port == 53 }

func checkSize(p policy.Policy) error {
	if _, err := policy.Parse(p.String()); err != nil {
		return fmt.Errorf("no policy can hold these connections: %w", err)
	}
	return nil
}

// basePolicy returns the most closed policy that the network accepts.
func (t Traffic) basePolicy() policy.Policy {
	p := policy.Policy{Closed: true, Egress: policy.EgressNone, Deny: t.present.Deny}
	if t.network.EngineEgress {
		p.Allow = []policy.Rule{{From: lanAndInternet, To: allContainers}}
	}
	if t.network.EngineEgress || t.hasEgressAllow() {
		p.Egress = policy.EgressAny
	}
	return p
}

func (t Traffic) hasEgressAllow() bool {
	return slices.ContainsFunc(t.lists, func(n connections.Network) bool { return n.EgressAllow })
}

// closeUnusedPorts returns a deny rule for each allow rule without ports. Such a rule is the only way to allow a protocol
// that rules cannot name. The deny rule spares all wanted connections between its sides, also those of other rules.
func (t Traffic) closeUnusedPorts(allow []policy.Rule, wanted []seen) (deny []policy.Rule) {
	for _, r := range allow {
		if len(r.Ports) > 0 {
			continue
		}
		between := policy.Policy{Deny: []policy.Rule{r}}
		r.Ports = unusedPorts(t.refusedBy(between, wanted))
		isKnown := func(known policy.Rule) bool { return known.String() == r.String() }
		if len(r.Ports) > 0 && between.CheckGroupNames() == nil && !slices.ContainsFunc(t.present.Deny, isKnown) {
			deny = append(deny, r)
		}
	}
	return deny
}

// leftOut sorts the connections that the suggestion refuses by their reason.
func (n naming) leftOut(refused []seen) (list []LeftOut) {
	for _, reason := range []string{wasRefused, wasUnanswered, wasScan} {
		hasOtherReason := func(c seen) bool { return c.doubt() != reason }
		if rules := n.rulesFor(slices.DeleteFunc(slices.Clone(refused), hasOtherReason)); len(rules) > 0 {
			list = append(list, LeftOut{Reason: reason, Rules: rules})
		}
	}
	return list
}

// Comments returns all but the policy itself, as comments of a policy's file or of YAML.
func (s Suggestion) Comments() string {
	var text strings.Builder
	for _, warning := range s.Warnings {
		fmt.Fprintf(&text, "# warning: %s\n", warning)
	}
	for _, note := range s.Notes {
		fmt.Fprintf(&text, "# %s\n", note)
	}
	for _, left := range s.LeftOut {
		fmt.Fprintf(&text, "# left out, because %s:\n", left.Reason)
		for _, r := range left.Rules {
			fmt.Fprintf(&text, "#   allow %s\n", r)
		}
	}
	return text.String()
}
