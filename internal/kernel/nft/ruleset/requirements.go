package ruleset

import (
	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Module is a kernel module with an expression that the base rules use, which are those that every network gets.
type Module struct {
	Name       string
	Expression string // as nft writes it
	rule       []expr.Any
}

// BaseModules lists what the base rules need besides nf_tables itself and its NAT chains.
func BaseModules() []Module {
	return []Module{
		{"nft_ct", "ct", []expr.Any{&expr.Ct{Register: firstRegister, Key: expr.CtKeySTATUS}}},
		{"nft_fib_inet", "fib", []expr.Any{&expr.Fib{Register: firstRegister, ResultADDRTYPE: true, FlagDADDR: true}}},
		{"nft_masq", "masquerade", []expr.Any{&expr.Masq{}}},
		{"nft_nat", "dnat", []expr.Any{&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4}}},
	}
}

// Probe adds a rule with the expression to a transaction. The transaction fails with ENOENT without the module.
func (m Module) Probe(c *nftables.Conn, t *nftables.Table) {
	chain := c.AddChain(&nftables.Chain{Name: m.Name, Table: t})
	c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: m.rule})
}
