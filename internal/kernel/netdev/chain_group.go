package netdev

import "slices"

// chainGroup describes chains that are created, compared and deleted together, such as those of one container.
type chainGroup struct {
	chains []nfChain // the targets of jumps come last
	rules  ruleList
	tag    string // the comment of each rule
	// ownSets are deleted with the chains. A repair keeps them, so that connections survive.
	ownSets []mapping
	// networkSets are created with the chains if they are missing, but their manager decides when to delete them.
	networkSets []mapping
}

// baseChain describes a chain that is attached to a hook of a link.
func baseChain(name, link string, hook uint32, priority int32) nfChain {
	return nfChain{name: name, kind: "filter", links: []string{link}, hook: hook, priority: uint32(priority)}
}

// create adds the group's own sets, and its chains with their rules.
func (g chainGroup) create(b *nfBatch, table string) {
	for _, m := range g.ownSets {
		b.set(table, m)
	}
	for _, c := range slices.Backward(g.chains) {
		if len(c.links) == 0 {
			b.regular(table, c.name)
		} else {
			b.chain(table, c.name, c.links[0], c.hook, int32(c.priority))
		}
	}
	for _, r := range g.rules {
		b.rule(table, r.chain, g.tag, r.exprs...)
	}
}

// intactIn reports whether the kernel has the group as create adds it.
func (g chainGroup) intactIn(have snapshot) bool {
	for _, want := range g.chains {
		want.rules = g.comments(want.name)
		if !want.equal(have.chains[want.name]) {
			return false
		}
	}
	for _, m := range g.ownSets {
		if !have.sets[m.name] {
			return false
		}
	}
	return true
}

// comments returns the comments of the rules in one of the group's chains.
func (g chainGroup) comments(chain string) (list []string) {
	for _, r := range g.rules {
		if r.chain == chain {
			list = append(list, g.tag)
		}
	}
	return list
}

// equal reports whether two chains have the same name, type, hook, priority, links and rule comments.
func (c nfChain) equal(other nfChain) bool {
	sameHook := c.kind == other.kind && c.hook == other.hook && c.priority == other.priority
	return c.name == other.name && sameHook && slices.Equal(c.links, other.links) && slices.Equal(c.rules, other.rules)
}
