package ruleset

import (
	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/internal/datapath"
)

// Hold returns the only rules of two chains that drop all frames from and to containers on bridges. They are in no
// Selection, and exist only while the tables are built in several transactions. Without the bridge table, there are none.
func (rs *Tables) Hold() (rules []*nftables.Rule) {
	if len(rs.Tables) < 2 {
		return nil
	}
	for _, side := range []struct {
		chain string
		hook  *nftables.ChainHook
		port  expr.MetaKey
	}{{"hold_in", nftables.ChainHookPrerouting, expr.MetaKeyIIFGROUP}, {"hold_out", nftables.ChainHookPostrouting, expr.MetaKeyOIFGROUP}} {
		chain := &nftables.Chain{
			Name: side.chain, Table: rs.Tables[1], Type: nftables.ChainTypeFilter, Hooknum: side.hook, Priority: new(nftables.ChainPriority(-300)),
		}
		rules = append(rules, &nftables.Rule{Table: chain.Table, Chain: chain, Exprs: append(inGroup(side.port, datapath.GroupOfTable(rs.Name)), drop()...)})
	}
	return rules
}
