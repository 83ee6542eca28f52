package nft

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/coreos/go-iptables/iptables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/google/nftables/xt"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// maxEditTries limits how often a change of FORWARD is tried while other transactions overtake it.
const maxEditTries = 20

// nftForward is the FORWARD chain of iptables-nft in one family, reached by netlink: the program has no option that
// chooses how a match is encoded. It does not use the connection of google/nftables, which cannot read every rule of
// other programs, nor tie a transaction to a generation.
type nftForward struct{ family byte }

func nftForwardOf(proto iptables.Protocol) nftForward {
	if proto == iptables.ProtocolIPv6 {
		return nftForward{unix.NFPROTO_IPV6}
	}
	return nftForward{unix.NFPROTO_IPV4}
}

// kernelRule is a rule as the kernel has it.
type kernelRule struct {
	handle  uint64
	exprs   []expr.Any // nil stands for an expression that weft's rules do not have
	comment string
	// commentMatch is set if the comment is a match of xt_comment, and not in the user data. exprs omits that match.
	commentMatch bool
}

// add appends an expression.
func (r *kernelRule) add(e expr.Any) {
	if match, ok := e.(*expr.Match); ok {
		if comment, ok := match.Info.(*xt.Comment); ok {
			r.comment = string(*comment)
			r.commentMatch = true
			return
		}
	}
	r.exprs = append(r.exprs, e)
}

// ruleChange writes one rule. Without a handle, the rule becomes the first of the chain.
type ruleChange struct {
	exprs    []expr.Any
	comment  string
	after    uint64 // the handle of the rule that it follows
	replaces uint64 // the handle of the rule whose place it takes
}

// insert adds a rule in its xt form, at a position counted from 1.
func (c nftForward) insert(ctx context.Context, at int, rule acceptRule) error {
	return c.edit(ctx, func(have []kernelRule) []ruleChange {
		change := ruleChange{exprs: rule.xtExprs(), comment: rule.comment}
		if above := min(at-1, len(have)); above > 0 {
			change.after = have[above-1].handle
		}
		return []ruleChange{change}
	})
}

// convert rewrites the rules as weft writes them, in one transaction, if they have another form, as after a saved
// firewall is loaded.
func (c nftForward) convert(ctx context.Context, rules ...acceptRule) error {
	return c.edit(ctx, func(have []kernelRule) (changes []ruleChange) {
		for _, found := range have {
			if rule, ok := c.conversionOf(found, rules); ok {
				changes = append(changes, ruleChange{exprs: rule.xtExprs(), comment: rule.comment, replaces: found.handle})
			}
		}
		return changes
	})
}

// conversionOf returns the rule of which found is another form.
func (c nftForward) conversionOf(found kernelRule, rules []acceptRule) (acceptRule, bool) {
	hasForm := func(exprs []expr.Any) bool { return slices.EqualFunc(found.exprs, exprs, c.sameExpr) }
	for _, rule := range rules {
		if found.comment != rule.comment {
			continue
		}
		if found.commentMatch && hasForm(rule.xtExprs()) || slices.ContainsFunc(rule.restoredExprs(), hasForm) {
			return rule, true
		}
	}
	// This rule keeps iptables from listing the chain, so it cannot wait for its own instance. nft 1.0.6 saves it
	// without the comment, if that is in a match of xt_comment.
	established := acceptRule{comment: cmp.Or(found.comment, rules[0].comment), established: true}
	return established, instanceComment().MatchString(established.comment) && hasForm(established.nftExprs())
}

// has reports whether the chain has a rule with this comment and exactly these expressions.
func (c nftForward) has(ctx context.Context, comment string, exprs []expr.Any) (bool, error) {
	sock, err := dialNetfilter(ctx)
	if err != nil {
		return false, err
	}
	defer func() { _ = sock.Close() }()
	have, err := c.list(sock)
	return slices.ContainsFunc(have, func(r kernelRule) bool {
		return r.comment == comment && slices.EqualFunc(r.exprs, exprs, c.sameExpr)
	}), err
}

// sameExpr compares an expression of the kernel's with one of weft's, by their encoding.
func (c nftForward) sameExpr(found, want expr.Any) bool {
	if found == nil {
		return false
	}
	a, errA := expr.Marshal(c.family, found)
	b, errB := expr.Marshal(c.family, want)
	return errA == nil && errB == nil && bytes.Equal(a, b)
}

// edit reads the chain, and makes the changes that plan returns for it. If any table changes in between, it starts
// again: after iptables-restore, a handle may name another program's rule.
func (c nftForward) edit(ctx context.Context, plan func([]kernelRule) []ruleChange) error {
	sock, err := dialNetfilter(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = sock.Close() }()
	for range maxEditTries {
		gen, err := readGeneration(sock)
		if err != nil {
			return err
		}
		have, err := c.list(sock)
		if err != nil {
			return err
		}
		changes := plan(have)
		if len(changes) == 0 {
			return nil
		}
		if err := c.commit(sock, gen, changes); !errors.Is(err, unix.ERESTART) {
			return err
		}
	}
	return errors.New("the tables keep changing")
}

// dialNetfilter opens a socket in the calling thread's network namespace, for one call.
func dialNetfilter(ctx context.Context) (*netlink.Conn, error) {
	sock, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, fmt.Errorf("open netfilter socket: %w", err)
	}
	if err := sock.SetDeadline(deadline(ctx)); err != nil {
		return nil, errors.Join(err, sock.Close())
	}
	return sock, nil
}

// list returns the chain's rules; none if it does not exist.
func (c nftForward) list(sock *netlink.Conn) ([]kernelRule, error) {
	request, err := c.message(unix.NFT_MSG_GETRULE, netlink.Dump, forwardAttributes())
	if err != nil {
		return nil, err
	}
	msgs, err := sock.Execute(request)
	if err != nil {
		return nil, fmt.Errorf("list rules of FORWARD: %w", err)
	}
	var rules []kernelRule
	for _, m := range msgs {
		if len(m.Data) < 4 {
			continue
		}
		rule, err := c.parseRule(m.Data[4:])
		if err != nil {
			return nil, fmt.Errorf("parse a rule of FORWARD: %w", err)
		}
		rules = append(rules, rule)
	}
	return rules, nil
}

func (c nftForward) parseRule(attributes []byte) (rule kernelRule, err error) {
	ad, err := netlink.NewAttributeDecoder(attributes)
	if err != nil {
		return rule, err
	}
	ad.ByteOrder = binary.BigEndian
	for ad.Next() {
		switch ad.Type() {
		case unix.NFTA_RULE_HANDLE:
			rule.handle = ad.Uint64()
		case unix.NFTA_RULE_USERDATA:
			rule.comment = cmp.Or(rule.comment, commentIn(ad.Bytes()))
		case unix.NFTA_RULE_EXPRESSIONS:
			ad.Nested(func(list *netlink.AttributeDecoder) error {
				for list.Next() {
					rule.add(c.parseExpr(list.Bytes()))
				}
				return nil
			})
		}
	}
	return rule, ad.Err()
}

// commentIn returns the comment at the start of a rule's user data, or "". Other programs may store any bytes there, on
// which userdata.Get would panic.
func commentIn(data []byte) string {
	if len(data) < 2 || userdata.Type(data[0]) != userdata.TypeComment || len(data) < 2+int(data[1]) {
		return ""
	}
	return unix.ByteSliceToString(data[2 : 2+int(data[1])])
}

// parseExpr parses the kinds of expressions that weft's rules have, and returns nil for all others. Counters are zero.
func (c nftForward) parseExpr(attributes []byte) expr.Any {
	ad, err := netlink.NewAttributeDecoder(attributes)
	if err != nil {
		return nil
	}
	var name string
	var data []byte
	for ad.Next() {
		switch ad.Type() {
		case unix.NFTA_EXPR_NAME:
			name = ad.String()
		case unix.NFTA_EXPR_DATA:
			data = ad.Bytes()
		}
	}
	var e expr.Any
	switch name {
	case "counter":
		return &expr.Counter{}
	case "meta":
		e = &expr.Meta{}
	case "ct":
		e = &expr.Ct{}
	case "bitwise":
		e = &expr.Bitwise{}
	case "cmp":
		e = &expr.Cmp{}
	case "match":
		e = &expr.Match{}
	case "immediate":
		e = &expr.Verdict{}
	default:
		return nil
	}
	if expr.Unmarshal(c.family, data, e) != nil {
		return nil
	}
	return e
}

// commit makes the changes in one transaction. It fails with ERESTART if the generation is no longer gen, because after
// a reload a rule's handle may be another rule's.
func (c nftForward) commit(sock *netlink.Conn, gen uint32, changes []ruleChange) error {
	condition, err := netlink.MarshalAttributes([]netlink.Attribute{{Type: unix.NFNL_BATCH_GENID, Data: binary.BigEndian.AppendUint32(nil, gen)}})
	if err != nil {
		return err
	}
	batch := []netlink.Message{batchDelimiter(unix.NFNL_MSG_BATCH_BEGIN, condition)}
	for _, change := range changes {
		m, err := c.changeMessage(change)
		if err != nil {
			return err
		}
		batch = append(batch, m)
	}
	batch = append(batch, batchDelimiter(unix.NFNL_MSG_BATCH_END, nil))
	if _, err := sock.SendMessages(batch); err != nil {
		return fmt.Errorf("write rule: %w", err)
	}
	for range changes {
		if _, err := sock.Receive(); err != nil {
			return fmt.Errorf("write rule: %w", err)
		}
	}
	return nil
}

// batchDelimiter returns the first or last message of a transaction.
func batchDelimiter(kind netlink.HeaderType, attributes []byte) netlink.Message {
	return netlink.Message{
		Header: netlink.Header{Type: kind, Flags: netlink.Request},
		Data:   append([]byte{unix.AF_UNSPEC, 0, 0, unix.NFNL_SUBSYS_NFTABLES}, attributes...), // struct nfgenmsg comes first
	}
}

func (c nftForward) changeMessage(change ruleChange) (netlink.Message, error) {
	ae := forwardAttributes()
	flags := netlink.Create
	switch {
	case change.replaces != 0:
		flags = netlink.Replace
		ae.Uint64(unix.NFTA_RULE_HANDLE, change.replaces)
	case change.after != 0:
		flags |= netlink.Append
		ae.Uint64(unix.NFTA_RULE_POSITION, change.after)
	}
	ae.Nested(unix.NFTA_RULE_EXPRESSIONS, func(list *netlink.AttributeEncoder) error {
		for _, e := range change.exprs {
			list.Do(netlink.Nested|unix.NFTA_LIST_ELEM, func() ([]byte, error) { return expr.Marshal(c.family, e) })
		}
		return nil
	})
	ae.Bytes(unix.NFTA_RULE_USERDATA, userdata.AppendString(nil, userdata.TypeComment, change.comment))
	return c.message(unix.NFT_MSG_NEWRULE, flags|netlink.Acknowledge, ae)
}

// forwardAttributes returns an encoder with the attributes that name the chain.
func forwardAttributes() *netlink.AttributeEncoder {
	ae := netlink.NewAttributeEncoder()
	ae.ByteOrder = binary.BigEndian
	ae.String(unix.NFTA_RULE_TABLE, "filter")
	ae.String(unix.NFTA_RULE_CHAIN, "FORWARD")
	return ae
}

func (c nftForward) message(kind netlink.HeaderType, flags netlink.HeaderFlags, ae *netlink.AttributeEncoder) (netlink.Message, error) {
	attributes, err := ae.Encode()
	return netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | kind, Flags: netlink.Request | flags},
		Data:   append([]byte{c.family, 0, 0, 0}, attributes...), // struct nfgenmsg comes first
	}, err
}
