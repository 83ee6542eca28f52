package policy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/input"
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
	var list []string
	for i, p := range peers {
		sameRange := i > 0 && p.Range != "" && p.Range == peers[i-1].Range
		if !sameRange {
			list = append(list, p.String())
		}
	}
	return strings.Join(list, ",")
}

// String returns the Peer as users write it.
func (p Peer) String() string {
	switch {
	case p.Kind == KindGroup:
		return p.Group
	case p.Range != "":
		return p.Range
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

// Unused returns a warning that no container has the given groups, or "" if the list is empty. The warning suggests the
// keyword that a group resembles, because the group may be a misspelling.
func Unused(groups []string) string {
	if len(groups) == 0 {
		return ""
	}
	list := slices.Clone(groups)
	for i, g := range groups {
		near := cmp.Or(synonyms[g], input.Nearest(g, []string{"any", "host", "internet", "lan"}))
		if near != "" {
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

// String returns the policy in the form that Parse reads, with one option or rule per line.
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

// Check rejects a policy that has a rule without any effect, or that is too large.
func (p Policy) Check() error {
	for _, r := range p.Allow {
		switch in, out := r.leadsIn(), r.leadsOut(); {
		case in && !out && !p.Closed:
			return fmt.Errorf("allow %s: has no effect, because the policy is open; add policy=closed", clip(r.String()))
		case out && !in && p.Leaving() == EgressAny:
			return fmt.Errorf("allow %s: has no effect with egress_policy=any; remove one of the two", clip(r.String()))
		}
	}
	return p.checkSize()
}
