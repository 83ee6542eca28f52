// Package nftchain reads the rules of any program's nftables chain, for the diagnosis.
package nftchain

import (
	"encoding/binary"
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// nfgenmsgSize is the size of the header that precedes the attributes in messages of nftables.
const nfgenmsgSize = 4

// Rules returns the handles and expressions of a chain's rules. ns is the file descriptor of a network namespace, or
// 0 for the caller's. An expression is nil unless decodeExpression knows it.
//
// Upstream: google/nftables 0.3.0 fails for the whole chain if one rule has "ct original" or "ct reply".
func Rules(ns int, chain *nftables.Chain) ([]*nftables.Rule, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{NetNS: ns})
	if err != nil {
		return nil, fmt.Errorf("open netfilter socket: %w", err)
	}
	defer func() { _ = conn.Close() }()
	encoder := netlink.NewAttributeEncoder()
	encoder.String(unix.NFTA_RULE_TABLE, chain.Table.Name)
	encoder.String(unix.NFTA_RULE_CHAIN, chain.Name)
	names, err := encoder.Encode()
	if err != nil {
		return nil, err
	}
	header := [nfgenmsgSize]byte{byte(chain.Table.Family)}
	messages, err := conn.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETRULE, Flags: netlink.Request | netlink.Dump},
		Data:   append(header[:], names...),
	})
	if err != nil {
		return nil, err
	}
	var rules []*nftables.Rule
	for _, m := range messages {
		if len(m.Data) < nfgenmsgSize {
			continue
		}
		rule, err := decodeRule(chain.Table.Family, m.Data[nfgenmsgSize:])
		if err != nil {
			return nil, err
		}
		rules = append(rules, rule)
	}
	return rules, nil
}

func decodeRule(family nftables.TableFamily, attributes []byte) (*nftables.Rule, error) {
	decoder, err := netlink.NewAttributeDecoder(attributes)
	if err != nil {
		return nil, err
	}
	decoder.ByteOrder = binary.BigEndian
	rule := new(nftables.Rule)
	for decoder.Next() {
		switch decoder.Type() {
		case unix.NFTA_RULE_HANDLE:
			rule.Handle = decoder.Uint64()
		case unix.NFTA_RULE_EXPRESSIONS:
			decoder.Nested(func(list *netlink.AttributeDecoder) error {
				for list.Next() {
					list.Nested(func(element *netlink.AttributeDecoder) error {
						rule.Exprs = append(rule.Exprs, decodeExpression(family, element))
						return nil
					})
				}
				return nil
			})
		}
	}
	return rule, decoder.Err()
}

// decodeExpression returns an expression of a kind that the diagnosis looks at, or else nil.
func decodeExpression(family nftables.TableFamily, element *netlink.AttributeDecoder) expr.Any {
	var name string
	var data []byte
	for element.Next() {
		switch element.Type() {
		case unix.NFTA_EXPR_NAME:
			name = element.String()
		case unix.NFTA_EXPR_DATA:
			data = element.Bytes()
		}
	}
	known := map[string]expr.Any{
		"bitwise": new(expr.Bitwise), "cmp": new(expr.Cmp), "counter": new(expr.Counter), "ct": new(expr.Ct),
		"immediate": new(expr.Immediate), "limit": new(expr.Limit), "log": new(expr.Log), "reject": new(expr.Reject),
	}
	e := known[name]
	if e == nil || expr.Unmarshal(byte(family), data, e) != nil {
		return nil
	}
	if immediate, ok := e.(*expr.Immediate); ok && immediate.Register == unix.NFT_REG_VERDICT {
		e = new(expr.Verdict)
		if expr.Unmarshal(byte(family), data, e) != nil {
			return nil
		}
	}
	return e
}
