package ruleset

import (
	"github.com/google/nftables"

	"github.com/weftnet/weft/internal/datapath"
)

// Support lists the optional parts of the kernel's nftables: socket lookup (nft_socket), matching packets that
// IPsec encrypts (XFRM), the bridge family, and rules that write into packets. Newer kernels refuse these writes
// outside the first user namespace. ForwardFIB is the lookup of a reverse path in the forward hook.
type Support struct{ Sockets, IPsec, Frames, Writes, ForwardFIB bool }

// FullSupport is the Support of a kernel that has everything.
var FullSupport = Support{Sockets: true, IPsec: true, Frames: true, Writes: true, ForwardFIB: true}

// Probe adds objects that need these parts to a transaction, and deletes them in the same one. The transaction fails
// if the kernel lacks one. For ForwardFIB, see [ProbeForwardFIB].
func (support Support) Probe(c *nftables.Conn) {
	const name = datapath.TableName + ".probe" // the name cannot clash with an instance's table, because no instance name has a dot
	t := c.AddTable(&nftables.Table{Name: name, Family: nftables.TableFamilyINet})
	chain := c.AddChain(&nftables.Chain{Name: "probe", Table: t})
	if support.Sockets {
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: hasListener()})
	}
	if support.IPsec {
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: isIPsec(true)})
	}
	if support.Writes {
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: append(concat(dport), setUDPPort())})
	}
	c.DelTable(t)
	if support.Frames {
		t := c.AddTable(&nftables.Table{Name: name, Family: nftables.TableFamilyBridge})
		c.AddChain(frameChains(t)[0])
		c.DelTable(t)
	}
}

// ProbeForwardFIB adds a table that needs ForwardFIB to a transaction. Its rule has no effect.
func ProbeForwardFIB(c *nftables.Conn, t *nftables.Table) {
	chain := c.AddChain(&nftables.Chain{
		Name: "probe", Table: c.AddTable(t), Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter,
	})
	c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: failsReversePath()})
}
