package hostinfo

import (
	"errors"
	"fmt"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// Nftables is the feature without which the plugin fails every call.
var Nftables = Feature{Name: "nf_tables"}

var inetNAT = Feature{Name: "nf_tables with NAT in the family inet"}

// probeTimeout limits a transaction, including the modules that the kernel loads for it.
const probeTimeout = time.Minute

// MissingNftables returns the parts of nftables that the base rules need and the kernel lacks. An error means that
// this is unknown.
func MissingNftables() ([]Feature, error) { return inNewNamespace(missingNftablesHere) }

func missingNftablesHere() (list []Feature, err error) {
	table := &nftables.Table{Name: "one", Family: nftables.TableFamilyINet}
	err = transact(func(c *nftables.Conn) { c.AddTable(table) })
	if unsupported(err) {
		return []Feature{Nftables}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("make an nftables table: %w", err)
	}
	err = transact(func(c *nftables.Conn) {
		c.AddChain(&nftables.Chain{
			Name: "nat", Table: table, Type: nftables.ChainTypeNAT,
			Hooknum: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityNATSource,
		})
	})
	if err != nil {
		list = append(list, inetNAT)
	}
	for _, m := range ruleset.BaseModules() {
		err := transact(func(c *nftables.Conn) { m.Probe(c, table) })
		if unsupported(err) {
			list = append(list, Feature{Name: fmt.Sprintf("the nftables expression %s (%s)", m.Expression, m.Name)})
		}
	}
	return list, nil
}

// transact sends one transaction on a socket of its own.
func transact(queue func(*nftables.Conn)) error {
	limit := func(c *netlink.Conn) error { return c.SetWriteDeadline(time.Now().Add(probeTimeout)) }
	c, err := nftables.New(nftables.WithSockOptions(limit))
	if err != nil {
		return err
	}
	queue(c)
	return c.Flush()
}

// unsupported reports whether an error means that the kernel lacks nfnetlink, nf_tables, a family or an expression.
func unsupported(err error) bool {
	return errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP) ||
		errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.ENOENT)
}
