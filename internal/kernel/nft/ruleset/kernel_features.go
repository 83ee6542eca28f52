package ruleset

import (
	"github.com/google/nftables"

	"github.com/weftnet/weft/internal/datapath"
)

// Able says what the kernel's nftables can do that others cannot: look for sockets (nft_socket), know whether IPsec
// encrypts a packet (XFRM), and judge the frames in a bridge.
type Able struct{ Sockets, IPsec, Frames bool }

// TryIn adds something that needs all this to a transaction, and removes it in the same.
func (can Able) TryIn(c *nftables.Conn) {
	const name = datapath.TableName + ".probe" // no instance name has a dot
	t := c.AddTable(&nftables.Table{Name: name, Family: nftables.TableFamilyINet})
	chain := c.AddChain(&nftables.Chain{Name: "probe", Table: t})
	if can.Sockets {
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: isHeard()})
	}
	if can.IPsec {
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: isWrapped(true)})
	}
	c.DelTable(t)
	if can.Frames {
		t := c.AddTable(&nftables.Table{Name: name, Family: nftables.TableFamilyBridge})
		c.AddChain(frameChains(t)[0])
		c.DelTable(t)
	}
}
