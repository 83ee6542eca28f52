package rulediff

import (
	"fmt"
	"reflect"
	"slices"
)

// longList is the number of rules in a row from which a list of sources counts as one rule.
const longList = 16

// mergeSourceLists replaces each long run of rules that differ only in their source, such as the bans of fail2ban, with
// one rule for a set. It leaves the rules that may need a remedy of their own: those for NAT or marks, and those in
// Docker's chains.
func (c *chain) mergeSourceLists() {
	if c.isDockers() || c.nat || c.table.name == "nat" {
		return
	}
	var merged []*rule
	for rest := c.rules; len(rest) > 0; {
		length := 1
		for length < len(rest) && differOnlyInSource(rest[0], rest[length]) {
			length++
		}
		if length >= longList {
			merged = append(merged, ruleForAllSources(rest[:length]))
		} else {
			merged = append(merged, rest[:length]...)
		}
		rest = rest[length:]
	}
	c.rules = merged
}

func isSourceList(c condition) bool { return c.field == srcAddr && !c.negated && c.set == nil }

func differOnlyInSource(a, b *rule) bool {
	alike := func(x, y condition) bool {
		return isSourceList(x) && isSourceList(y) || !x.field.isMark() && reflect.DeepEqual(x, y)
	}
	filters := a.verdict == accept || a.verdict == drop || a.verdict == back
	sources := slices.DeleteFunc(slices.Clone(a.conditions), func(c condition) bool { return !isSourceList(c) })
	return filters && a.verdict == b.verdict && a.owner == b.owner && len(a.marks)+len(b.marks) == 0 &&
		len(sources) == 1 && slices.EqualFunc(a.conditions, b.conditions, alike)
}

// ruleForAllSources returns the first of the rules, with the sources of all.
func ruleForAllSources(rules []*rule) *rule {
	i := slices.IndexFunc(rules[0].conditions, isSourceList)
	set := &addressSet{name: rules[0].text}
	for _, r := range rules {
		for _, addresses := range r.conditions[i].addresses {
			set.members.AddRange(addresses)
		}
	}
	all := *rules[0]
	all.conditions = slices.Clone(all.conditions)
	all.conditions[i] = condition{field: srcAddr, set: set}
	return &all
}

// expectBans adds a ban to each empty chain to which the administrator jumps from a chain of Docker's. Such a chain
// waits for a program such as fail2ban to fill it.
func (c *chain) expectBans() {
	if !c.isDockers() || c.table.name != "filter" {
		return
	}
	decides := func(r *rule) bool { return r.hasEffect() && r.verdict != back }
	for _, r := range c.rules {
		if r.owner != administrator || r.jumpTo == nil || slices.ContainsFunc(r.jumpTo.rules, decides) {
			continue
		}
		text := fmt.Sprintf("a later rule in %s", r.jumpTo.name)
		ban := &rule{chain: r.jumpTo, text: text, verdict: drop, conditions: []condition{{field: srcAddr, set: &addressSet{name: text}}}}
		r.jumpTo.rules = slices.Insert(r.jumpTo.rules, 0, ban)
	}
}
