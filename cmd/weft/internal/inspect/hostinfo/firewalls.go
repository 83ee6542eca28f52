package hostinfo

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nftchain"
	"github.com/weftnet/weft/internal/datapath"
)

// Chain is a chain of nftables that sees forwarded packets and drops those that no rule accepts.
type Chain struct {
	Table, Name string // Table includes its family, as in "inet filter"
	// Passes is set if a rule of the table mentions weft's mark or interfaces.
	Passes bool
	// AcceptsDNAT is set if the chain accepts all translated connections, as that of firewalld does.
	AcceptsDNAT bool
}

// families names the nftables families whose chains see forwarded IP packets.
var families = map[nftables.TableFamily]string{
	nftables.TableFamilyINet: "inet", nftables.TableFamilyIPv4: "ip", nftables.TableFamilyIPv6: "ip6", nftables.TableFamilyNetdev: "netdev",
}

// tables returns the names of weft's nftables tables, and the chains of other programs that may drop weft's packets.
func tables() (own []string, closed []Chain, err error) {
	c, err := nftables.New()
	if err != nil {
		return nil, nil, fmt.Errorf("open netfilter socket: %w", err)
	}
	all, err := c.ListTables()
	if err != nil {
		return nil, nil, fmt.Errorf("list nft tables: %w", err)
	}
	for _, t := range all {
		family, ok := families[t.Family]
		if ok && isWeftTable(t.Name) {
			own = append(own, family+" "+t.Name)
		}
	}
	chains, err := c.ListChains()
	if err != nil {
		return own, nil, fmt.Errorf("list nft chains: %w", err)
	}
	for _, x := range chains {
		if x.Hooknum == nil || *x.Hooknum != *nftables.ChainHookForward || x.Table.Family == nftables.TableFamilyNetdev ||
			families[x.Table.Family] == "" || knownChain(x) {
			continue
		}
		rules, err := nftchain.Rules(0, x)
		if err != nil {
			return own, closed, fmt.Errorf("list rules of nft table %s: %w", x.Table.Name, err)
		}
		drops := x.Policy != nil && *x.Policy == nftables.ChainPolicyDrop
		if !drops && (len(rules) == 0 || !refuses(rules[len(rules)-1])) {
			continue
		}
		passes, err := passes(chains, x.Table)
		if err != nil {
			return own, closed, err
		}
		closed = append(closed, Chain{families[x.Table.Family] + " " + x.Table.Name, x.Name, passes, slices.ContainsFunc(rules, acceptsDNAT)})
	}
	return own, closed, nil
}

// isWeftTable reports whether an nftables table belongs to a weft instance, or stores the records of a stopped
// instance.
func isWeftTable(table string) bool {
	rest, ok := strings.CutPrefix(table, datapath.TableName)
	return ok && (rest == "" || rest[0] == '_' || rest[0] == '.')
}

// knownChain reports whether a chain needs no check here: it belongs to weft, to iptables (see Host.Forward), or to
// the engine, which drops only packets to its own containers.
func knownChain(x *nftables.Chain) bool {
	n := x.Table.Name
	return isWeftTable(n) || n == "docker-bridges" ||
		n == "filter" && x.Name == "FORWARD" && x.Table.Family != nftables.TableFamilyINet
}

// refuses reports whether a rule drops or rejects every packet that reaches it.
func refuses(r *nftables.Rule) bool {
	for _, e := range r.Exprs {
		switch e := e.(type) {
		case *expr.Counter, *expr.Log, *expr.Limit:
		case *expr.Reject:
			return true
		case *expr.Verdict:
			return e.Kind == expr.VerdictDrop
		default:
			return false
		}
	}
	return false
}

// acceptsDNAT reports whether a rule is "ct status dnat accept".
func acceptsDNAT(r *nftables.Rule) bool {
	const statusDNAT = 1 << 5 // IPS_DST_NAT
	matches := false
	for _, e := range r.Exprs {
		switch e := e.(type) {
		case *expr.Counter, *expr.Cmp:
		case *expr.Ct:
			if e.Key != expr.CtKeySTATUS {
				return false
			}
		case *expr.Bitwise:
			matches = bytes.Equal(e.Mask, binary.NativeEndian.AppendUint32(nil, statusDNAT))
		case *expr.Verdict:
			return matches && e.Kind == expr.VerdictAccept
		default:
			return false
		}
	}
	return false
}

// passes reports whether a table has a rule about weft's mark or its interfaces.
func passes(chains []*nftables.Chain, t *nftables.Table) (bool, error) {
	mark := binary.NativeEndian.AppendUint32(nil, datapath.AcceptMark)
	for _, x := range chains {
		if x.Table.Name != t.Name || x.Table.Family != t.Family {
			continue
		}
		rules, err := nftchain.Rules(0, x)
		if err != nil {
			return false, fmt.Errorf("list rules of nft table %s: %w", t.Name, err)
		}
		for _, r := range rules {
			for _, e := range r.Exprs {
				switch e := e.(type) {
				case *expr.Bitwise:
					if bytes.Equal(e.Mask, mark) {
						return true, nil
					}
				case *expr.Cmp:
					if bytes.HasPrefix(e.Data, []byte("wf")) || bytes.Equal(e.Data, mark) {
						return true, nil
					}
				}
			}
		}
	}
	return false, nil
}
