package policy

import (
	"cmp"
	"slices"
	"strings"
)

// Equal reports whether two policies have the same options and rules. The order of the rules does not matter, nor
// whether a policy names its default egress_policy, or writes a denied range of addresses as subnets.
func (p Policy) Equal(q Policy) bool { return slices.Equal(p.lines(), q.lines()) }

// Diff returns the lines that only p has, and those that only q has. Both are empty if the policies are equal.
func (p Policy) Diff(q Policy) (onlyP, onlyQ []string) {
	return linesWithout(p.lines(), q.lines()), linesWithout(q.lines(), p.lines())
}

// lines returns the options and rules in one spelling, sorted.
func (p Policy) lines() []string {
	p.Egress = p.Leaving()
	p.Deny = ExpandRanges(p.Deny)
	lines := strings.Split(strings.TrimSpace(p.String()), "\n")
	slices.Sort(lines)
	return slices.Compact(lines)
}

func linesWithout(lines, sorted []string) []string {
	return slices.DeleteFunc(lines, func(line string) bool {
		_, found := slices.BinarySearch(sorted, line)
		return found
	})
}

// KeepingEgressLimit returns the policy that takes effect when `weft policy set` replaces old with p: limited egress
// stays limited, unless p says egress_policy=any.
func (p Policy) KeepingEgressLimit(old Policy) Policy {
	if p.Leaving() == EgressAny && old.Leaving() != EgressAny {
		p.Egress = cmp.Or(p.Egress, old.Leaving())
	}
	return p
}

// FileToReplace returns the text with which `weft policy set` replaces old with exactly p.
func (p Policy) FileToReplace(old Policy) string {
	if !p.KeepingEgressLimit(old).Equal(p) {
		p.Egress = EgressAny
	}
	return p.String()
}
