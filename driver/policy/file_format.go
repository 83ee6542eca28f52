package policy

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
)

// String returns the rule in the form that ParseRules reads.
func (r Rule) String() string {
	var s strings.Builder
	s.WriteString(join(r.From) + " -> " + join(r.To))
	for i, p := range r.Ports {
		if i > 0 && p.Proto == r.Ports[i-1].Proto && p.First > 0 && r.Ports[i-1].First > 0 {
			s.WriteString("," + p.numbers())
			continue
		}
		s.WriteString(" " + ProtocolName(p.Proto))
		if p.First > 0 {
			s.WriteString(" " + p.numbers())
		}
	}
	return s.String()
}

// ProtocolName returns the word for a protocol in rules.
func ProtocolName(p datapath.Proto) string {
	if p == ICMP {
		return "icmp"
	}
	return p.String()
}

func (x Ports) numbers() string {
	if x.First == x.Last {
		return fmt.Sprint(x.First)
	}
	return fmt.Sprintf("%d-%d", x.First, x.Last)
}

func join(peers []Peer) string {
	list := make([]string, len(peers))
	for i, p := range peers {
		list[i] = p.String()
	}
	return strings.Join(list, ",")
}

// String returns the Peer as users write it.
func (p Peer) String() string {
	switch {
	case p.Kind == KindGroup:
		return p.Group
	case p.Kind == KindNet && p.Net.IsSingleIP():
		return p.Net.Addr().String()
	case p.Kind == KindNet:
		return p.Net.String()
	}
	for word, k := range words {
		if k == p.Kind {
			return word
		}
	}
	return ""
}

// Unused returns a warning that no container has the groups, or "" if there are none. It suggests the keyword that a
// group resembles, because the group may be a misspelling.
func Unused(groups []string) string {
	if len(groups) == 0 {
		return ""
	}
	list := slices.Clone(groups)
	for i, g := range groups {
		if near := plugin.Nearest(g, []string{"any", "host", "internet", "lan"}); near != "" {
			list[i] += " (did you mean " + near + "?)"
		}
	}
	return "no container has group " + strings.Join(list, ", ")
}

// MarshalText implements encoding.TextMarshaler.
func (r Rule) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *Rule) UnmarshalText(text []byte) error {
	rules, err := ParseRules(string(text))
	if err == nil && len(rules) != 1 {
		err = errors.New("expected exactly one rule")
	}
	if err == nil {
		*r = rules[0]
	}
	return err
}

// String returns the policy in the form that Parse reads: options and rules, one a line.
func (p Policy) String() string {
	var b strings.Builder
	if p.Closed {
		b.WriteString("policy=closed\n")
	} else {
		b.WriteString("policy=open\n")
	}
	if p.Egress != "" {
		fmt.Fprintf(&b, "egress_policy=%s\n", p.Egress)
	}
	for _, r := range p.Allow {
		fmt.Fprintf(&b, "allow %s\n", r)
	}
	for _, r := range p.Deny {
		fmt.Fprintf(&b, "deny %s\n", r)
	}
	return b.String()
}

// Parse reads a whole policy, as from a file: the options policy=… and egress_policy=…, and rules
// after the words allow and deny, one a line. A # starts a comment.
func Parse(text string) (p Policy, err error) {
	seen := map[string]bool{}
	for n, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		if err := p.line(line, seen); err != nil {
			return Policy{}, fmt.Errorf("line %d: %w", n+1, err)
		}
	}
	if len(seen) == 0 {
		return Policy{}, errors.New("the policy is empty; write policy=open if everybody may talk to everybody")
	}
	return p, p.Check()
}

func (p *Policy) line(line string, seen map[string]bool) (err error) {
	key, v, option := strings.Cut(line, "=")
	option = option && !strings.ContainsAny(key, " ->")
	switch {
	case option && (key == "allow" || key == "deny"): // as with -o
		line = key + " " + v
	case option:
		if seen[key] {
			return fmt.Errorf("%s appears twice; remove one", key)
		}
		seen[key] = true
		switch key {
		case "policy":
			p.Closed, err = ParseDefault(v)
		case "egress_policy":
			p.Egress, err = ParseEgress(v)
		default:
			err = fmt.Errorf("%q is not a policy option; write policy=closed or egress_policy=none", clip(key))
		}
		return err
	}
	word, rest, _ := strings.Cut(line, " ")
	to := map[string]*[]Rule{"allow": &p.Allow, "deny": &p.Deny}[strings.ToLower(word)]
	if to == nil {
		return fmt.Errorf("a line cannot start with %q; write allow or deny before a rule, as allow %s", clip(word), example)
	}
	seen[word] = true
	rules, err := ParseRules(rest)
	if *to = append(*to, rules...); len(*to) > maxRules {
		return fmt.Errorf("more than %d rules; use fewer, or larger groups", maxRules)
	}
	return err
}

// Check rejects rules without any effect, and too many of them.
func (p Policy) Check() error {
	for _, r := range p.Allow {
		switch in, out := r.leadsIn(), r.leadsOut(); {
		case in && !out && !p.Closed:
			return fmt.Errorf("allow %s: has no effect, because the policy is open; add policy=closed", r)
		case out && !in && p.Leaving() == EgressAny:
			return fmt.Errorf("allow %s: has no effect with egress_policy=any; remove one of the two", r)
		}
	}
	return p.checkSize()
}
