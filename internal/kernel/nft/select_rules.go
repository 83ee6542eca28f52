package nft

import (
	"slices"

	"github.com/google/nftables"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// usageOf counts the elements of each feature.
func usageOf(els map[datapath.Element]bool) (usage ruleset.Usage) {
	for e := range els {
		usage.Count(e, 1)
	}
	return usage
}

// queueRulesLocked appends to the transaction what turns one selection of rules into another. It rewrites only the
// chains that differ, and touches no set: recorded flows and the drop counters of ports stay.
func (f *Firewall) queueRulesLocked(from, to ruleset.Selection) {
	differs := func(c *nftables.Chain) bool { return !slices.Equal(from.Rules[c.Name], to.Rules[c.Name]) }
	for _, c := range to.Chains {
		if !from.Has(c.Name) {
			f.conn.AddChain(c)
		}
	}
	for _, c := range from.Chains {
		if differs(c) {
			f.conn.FlushChain(c)
		}
	}
	for _, c := range to.Chains {
		if !differs(c) {
			continue
		}
		for _, n := range to.Rules[c.Name] {
			f.queueRuleLocked(c, n)
		}
	}
	// The kernel deletes a chain only after the rules that lead to it.
	for _, c := range from.Chains {
		if !to.Has(c.Name) {
			f.conn.DelChain(c)
		}
	}
}

func (f *Firewall) queueRuleLocked(c *nftables.Chain, n int) {
	f.conn.AddRule(&nftables.Rule{Table: c.Table, Chain: c, Exprs: f.rs.Rules[n].Exprs, UserData: f.rs.Tag(n)})
}

// queueLayoutLocked queues the changes after which the tables have these sets, and the rules of these features.
func (f *Firewall) queueLayoutLocked(inUse ruleset.Features, sets map[string]bool) error {
	if inUse == f.installed && len(sets) == len(f.sets) {
		return nil
	}
	if err := f.queueSetsLocked(func(name string) bool { return sets[name] && !f.sets[name] }); err != nil {
		return err
	}
	f.queueRulesLocked(f.rs.Select(f.installed), f.rs.Select(inUse))
	for _, d := range f.rs.Sets { // The kernel deletes a set only after the rules that use it.
		if f.sets[d.Name()] && !sets[d.Name()] {
			f.conn.DelSet(d.NFT())
		}
	}
	return nil
}
