package nft

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// foundChain is a chain in the kernel, with the tags of its rules.
type foundChain struct {
	*nftables.Chain
	tags [][]byte
}

// checkRulesLocked compares the kernel's rules with those that the features in use need. It returns the features
// whose rules are there, or else the first difference.
//
// If another program has deleted the last element of a feature, the feature's rules are still there. That is no damage
// to the rules.
func (f *Firewall) checkRulesLocked(inUse ruleset.Features, nextDeadline func() time.Time) (installed ruleset.Features, damage string, err error) {
	found, err := f.chainsLocked(nextDeadline)
	if err != nil {
		return 0, "", err
	}
	if f.installed != inUse && f.installed.Has(inUse) && f.difference(found, f.installed) == "" {
		return f.installed, "", nil
	}
	return inUse, f.difference(found, inUse), nil
}

// chainsLocked reads the chains of the tables, by name. It reads the rules only of chains that the rule set has.
func (f *Firewall) chainsLocked(nextDeadline func() time.Time) (map[string]foundChain, error) {
	if err := f.sock.SetWriteDeadline(nextDeadline()); err != nil {
		return nil, err
	}
	found := map[string]foundChain{}
	for _, t := range f.rs.Tables {
		all, err := f.conn.ListChainsOfTableFamily(t.Family)
		if err != nil {
			return nil, fmt.Errorf("list chains: %w", err)
		}
		for _, c := range all {
			if c.Table.Name == f.rs.Name {
				found[c.Name] = foundChain{Chain: c}
			}
		}
	}
	for _, known := range f.rs.Chains {
		c, exists := found[known.Name]
		if !exists {
			continue
		}
		if err := f.sock.SetWriteDeadline(nextDeadline()); err != nil {
			return nil, err
		}
		tags, err := f.tagsLocked(known)
		if err != nil {
			return nil, fmt.Errorf("list rules of %s: %w", known.Name, err)
		}
		found[known.Name] = foundChain{c.Chain, tags}
	}
	return found, nil
}

// difference returns the first chain that is not as the features need it, or "". It compares rules by their tags: a
// rule that another program changed has lost its tag.
func (f *Firewall) difference(found map[string]foundChain, features ruleset.Features) string {
	selected := f.rs.Select(features)
	if len(found) != len(selected.Chains) {
		return fmt.Sprintf("%d chains instead of %d", len(found), len(selected.Chains))
	}
	isTagOf := func(tag []byte, rule int) bool { return bytes.Equal(tag, f.rs.Tag(rule)) }
	for _, want := range selected.Chains {
		c, exists := found[want.Name]
		if !exists || !sameChain(c.Chain, want) {
			return "chain " + want.Name
		}
		if !slices.EqualFunc(c.tags, selected.Rules[want.Name], isTagOf) {
			return "rules of chain " + want.Name
		}
	}
	return ""
}

func sameChain(c, want *nftables.Chain) bool {
	return c.Type == want.Type && samePtr(c.Hooknum, want.Hooknum) && samePtr(c.Priority, want.Priority) && samePtr(c.Policy, want.Policy)
}

func samePtr[T comparable](a, b *T) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}

// tagsLocked returns the tags of a chain's rules, in order. It parses the messages itself, because google/nftables
// cannot read rules with "ct direction".
func (f *Firewall) tagsLocked(chain *nftables.Chain) (tags [][]byte, err error) {
	ae := netlink.NewAttributeEncoder()
	ae.String(unix.NFTA_RULE_TABLE, chain.Table.Name)
	ae.String(unix.NFTA_RULE_CHAIN, chain.Name)
	about, err := ae.Encode()
	if err != nil {
		return nil, err
	}
	msgs, err := f.sock.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETRULE, Flags: netlink.Request | netlink.Dump},
		Data:   append([]byte{byte(chain.Table.Family), 0, 0, 0}, about...), // struct nfgenmsg comes first
	})
	if err != nil {
		return nil, err
	}
	for _, m := range msgs {
		if len(m.Data) < 4 {
			continue
		}
		ad, err := netlink.NewAttributeDecoder(m.Data[4:])
		if err != nil {
			return nil, err
		}
		var tag []byte
		for ad.Next() {
			if ad.Type() == unix.NFTA_RULE_USERDATA {
				tag = ad.Bytes()
			}
		}
		tags = append(tags, tag)
	}
	return tags, nil
}
