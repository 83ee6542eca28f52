package nettrace

import (
	"slices"

	"github.com/google/nftables"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nftchain"
)

// chainID names a chain of nftables.
type chainID struct {
	family       nftables.TableFamily
	table, chain string
}

// rulePositions turns the handle of a rule, which a trace reports, into the rule's position in its chain, which
// iptables shows. It dumps each chain once, however many packets the chain drops.
type rulePositions struct {
	dump    func(chainID) []uint64 // dump returns the handles of a chain's rules, in order
	handles map[chainID][]uint64   // the cached results of dump
}

// newRulePositions reads the chains of the network namespace with this file descriptor.
func newRulePositions(ns int) *rulePositions {
	return &rulePositions{
		dump:    func(c chainID) []uint64 { return dumpHandles(ns, c) },
		handles: map[chainID][]uint64{},
	}
}

// position returns the position of a rule, counted from 1, or -1 if it is unknown.
func (p *rulePositions) position(c chainID, handle uint64) int {
	handles, dumped := p.handles[c]
	if !dumped {
		handles = p.dump(c)
		p.handles[c] = handles
	}
	i := slices.Index(handles, handle)
	if i < 0 {
		return -1
	}
	return i + 1
}

// forget discards the dumps, because rules may have been added or deleted since.
func (p *rulePositions) forget() { clear(p.handles) }

// dumpHandles returns the handles of a chain's rules, or none if the chain cannot be read.
func dumpHandles(ns int, c chainID) []uint64 {
	table := &nftables.Table{Name: c.table, Family: c.family}
	rules, err := nftchain.Rules(ns, &nftables.Chain{Name: c.chain, Table: table})
	if err != nil {
		return nil
	}
	handles := make([]uint64, len(rules))
	for i, r := range rules {
		handles[i] = r.Handle
	}
	return handles
}
