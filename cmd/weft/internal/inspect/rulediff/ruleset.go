package rulediff

import (
	"cmp"
	"slices"
)

// ruleset is the firewall of one IP family, with one driver's rules for a network.
type ruleset struct {
	bridge   string
	network  Network
	byHook   map[string][]*chain // the base chains, in the order in which a packet passes them
	replaced map[*chain][]*rule  // the chains whose rules differ from the host's
	wefts    *table              // nil with Docker's rules
}

func (f *Firewall) newRuleset(fam family, bridge string) *ruleset {
	rs := &ruleset{bridge: bridge, byHook: map[string][]*chain{}, replaced: map[*chain][]*rule{}}
	for _, t := range f.tables {
		if t.filters(fam) {
			rs.add(t)
		}
	}
	return rs
}

func (rs *ruleset) add(t *table) {
	for _, c := range t.chains {
		if c.hook != "" {
			rs.byHook[c.hook] = append(rs.byHook[c.hook], c)
			slices.SortStableFunc(rs.byHook[c.hook], compareChains)
		}
	}
}

// compareChains orders the base chains of a hook. All chains for NAT run at one priority, and their own only orders
// them among each other. Of two chains with the same priority, the newer comes first.
//
// Upstream: seen on Linux 6.18.
func compareChains(a, b *chain) int {
	inHook := func(c *chain) int {
		if c.nat {
			return natPriority(c.hook)
		}
		return c.priority
	}
	return cmp.Or(cmp.Compare(inHook(a), inHook(b)), cmp.Compare(a.priority, b.priority), cmp.Compare(b.table.created, a.table.created))
}

// sharesPriorityWithWeft reports whether only their ages decide the order of a base chain and one of weft's.
func (rs *ruleset) sharesPriorityWithWeft(c *chain) bool {
	return slices.ContainsFunc(rs.wefts.chains, func(own *chain) bool { return own.hook == c.hook && own.nat == c.nat && own.priority == c.priority })
}

func (rs *ruleset) rulesOf(c *chain) []*rule {
	if rules, found := rs.replaced[c]; found {
		return rules
	}
	return c.rules
}

// remove takes rules out of all chains of a table.
func (rs *ruleset) remove(t *table, unwanted func(*rule) bool) {
	for _, c := range t.chains {
		if rules := rs.rulesOf(c); slices.ContainsFunc(rules, unwanted) {
			rs.replaced[c] = slices.DeleteFunc(slices.Clone(rules), unwanted)
		}
	}
}

// iptablesTables returns a table of iptables, once for each variant that has it.
func (f *Firewall) iptablesTables(fam family, name string) (list []*table) {
	for _, t := range f.tables {
		if t.isIptables() && t.family == fam && t.name == name {
			list = append(list, t)
		}
	}
	return list
}

// dockersTable returns the table of iptables that has Docker's chains, or nil.
func (f *Firewall) dockersTable(fam family, name string) *table {
	for _, t := range f.iptablesTables(fam, name) {
		if t.chain("DOCKER") != nil {
			return t
		}
	}
	return nil
}
