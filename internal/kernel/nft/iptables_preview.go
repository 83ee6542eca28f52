package nft

import (
	"slices"
	"strings"
)

// WithAcceptRules returns the output of iptables -S FORWARD as it is once an instance has a network, and has put the
// hook and the rule for established connections in their places. comment names the instance.
func WithAcceptRules(lines []string, comment string) []string {
	hook := acceptRule{comment: comment}.args()
	established := acceptRule{comment: comment, established: true}.args()
	var c forwardChain
	c.read(lines, hook)
	if !c.correct() {
		lines = moveRule(lines, hook, c.place)
	}
	if p := placeEstablished(lines, established, hook); !p.correct {
		lines = moveRule(lines, established, p.at)
	}
	return lines
}

// moveRule deletes all copies of a rule, and inserts one at a position counted from 1, unless that is 0.
func moveRule(lines, rule []string, position int) []string {
	const prefix = "-A FORWARD "
	lines = slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return isHookRule(strings.TrimPrefix(line, prefix), rule) })
	if position == 0 {
		return lines
	}
	first := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, prefix) })
	if first < 0 {
		first = len(lines)
	}
	return slices.Insert(lines, first+position-1, prefix+strings.Join(rule, " "))
}
