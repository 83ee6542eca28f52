package netdev

import (
	"runtime"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// rule is a rule and the name of its chain.
type rule struct {
	chain string
	exprs []any   // the rule's expressions: those of google/nftables, or fwd
	site  uintptr // the source line that builds the rule; testdata/netdev.nft copies the comment at that line
}

type ruleList []rule

// add appends a rule that is made of matches and statements.
func (l *ruleList) add(chain string, parts ...[]any) {
	var site [1]uintptr
	runtime.Callers(2, site[:])
	*l = append(*l, rule{chain, slices.Concat(parts...), site[0]})
}

var accept = []any{&expr.Verdict{Kind: expr.VerdictAccept}}

// Expressions keep their values in 16 registers of 4 bytes. A longer value continues in the next register.
const firstRegister = 8 // NFT_REG32_00 of linux/netfilter/nf_tables.h

func register(n uint32) uint32 { return firstRegister + n }

const (
	frame     = expr.PayloadBaseLLHeader
	packet    = expr.PayloadBaseNetworkHeader
	transport = expr.PayloadBaseTransportHeader
)

func load(base expr.PayloadBase, offset, size, to uint32) expr.Any {
	return &expr.Payload{OperationType: expr.PayloadLoad, Base: base, Offset: offset, Len: size, DestRegister: register(to)}
}

func write(base expr.PayloadBase, offset, size, from uint32) expr.Any {
	return &expr.Payload{OperationType: expr.PayloadWrite, Base: base, Offset: offset, Len: size, SourceRegister: register(from)}
}

// writeAddr writes an IPv4 address, and corrects the checksums of IP, TCP and UDP.
func writeAddr(offset, from uint32) expr.Any {
	return &expr.Payload{
		OperationType: expr.PayloadWrite, Base: packet, Offset: offset, Len: 4, SourceRegister: register(from),
		CsumType: expr.CsumTypeInet, CsumOffset: 10, CsumFlags: unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR,
	}
}

func meta(key expr.MetaKey, to uint32) expr.Any { return &expr.Meta{Key: key, Register: register(to)} }

func is(op expr.CmpOp, in uint32, data ...byte) expr.Any {
	return &expr.Cmp{Op: op, Register: register(in), Data: data}
}

func set(to uint32, data ...byte) expr.Any {
	return &expr.Immediate{Register: register(to), Data: data}
}

// linkIndex loads an interface index, from a counter that has only this value. nft would save a constant as the link's
// name, and refuse the whole file at boot, when the link is missing. After a boot, a saved index may be another link's.
// That does no harm: the rule matches only LAN containers' packets for the host, and is replaced before a container starts.
func linkIndex(to uint32, index int) expr.Any {
	return &expr.Numgen{Register: register(to), Type: unix.NFT_NG_INCREMENTAL, Modulus: 1, Offset: uint32(index)}
}

// viaMark copies the task register to the packet's mark and back. nft(8) fails an assertion, even in `nft list
// ruleset`, if the result of a map or a hash is the key of another map. The mark is free: a container's packets arrive
// without one, and packets to it lose theirs.
func viaMark() []any {
	return []any{setMark(task), loadMark(task)}
}

// setMark sets the packet's mark.
func setMark(from uint32) expr.Any {
	return &expr.Meta{Key: expr.MetaKeyMARK, Register: register(from), SourceRegister: true}
}

// loadMark loads the packet's mark.
func loadMark(to uint32) expr.Any { return meta(expr.MetaKeyMARK, to) }

// clearMark clears the packet's mark.
func clearMark(scratch uint32) []any {
	return []any{set(scratch, 0, 0, 0, 0), setMark(scratch)}
}

// The function and masks one byte in register 0 (bitwise AND).
func and(bits byte) expr.Any {
	return &expr.Bitwise{SourceRegister: register(0), DestRegister: register(0), Len: 1, Mask: []byte{bits}, Xor: []byte{0}}
}

// lookup loads a map's value for a key, and ends the rule if the map has no such key.
func lookup(name string, key, to uint32) expr.Any {
	return &expr.Lookup{SourceRegister: register(key), DestRegister: register(to), IsDestRegSet: true, SetName: name}
}

// updateEntry adds an entry, or renews its timeout. It ends the rule if the map is full.
func updateEntry(name string, key, data uint32, timeout time.Duration) expr.Any {
	return &expr.Dynset{SrcRegKey: register(key), SrcRegData: register(data), SetName: name, Operation: unix.NFT_DYNSET_OP_UPDATE, Timeout: timeout}
}

const dynsetDelete = 2 // NFT_DYNSET_OP_DELETE of linux/netfilter/nf_tables.h

// replaceEntry adds a map entry or replaces its data; updateEntry would keep the old data.
func replaceEntry(name string, key, data uint32, timeout time.Duration) []any {
	return []any{deleteEntry(name, key, data), updateEntry(name, key, data, timeout)}
}

// deleteEntry deletes an entry if it exists. The kernel requires a data register even for that.
//
// Upstream: Linux 6.1.195, 7.2.13: net/netfilter/nft_dynset.c, nft_dynset_init.
func deleteEntry(name string, key, data uint32) expr.Any {
	return &expr.Dynset{SrcRegKey: register(key), SrcRegData: register(data), SetName: name, Operation: dynsetDelete}
}

// fwd is the expression that sends a frame to the link whose index is in a register. google/nftables lacks it.
type fwd struct{ from uint32 }

// regular creates a chain without a hook.
func (b *nfBatch) regular(table, name string) {
	b.add(unix.NFT_MSG_NEWCHAIN, netlink.Create|netlink.Excl, func(ae *netlink.AttributeEncoder) {
		ae.String(unix.NFTA_CHAIN_TABLE, table)
		ae.String(unix.NFTA_CHAIN_NAME, name)
	})
}

// rule appends a rule with a comment. Its expressions are those of google/nftables, and fwd.
func (b *nfBatch) rule(table, chain, comment string, list ...any) {
	b.add(unix.NFT_MSG_NEWRULE, netlink.Create|netlink.Append, func(ae *netlink.AttributeEncoder) {
		ae.String(unix.NFTA_RULE_TABLE, table)
		ae.String(unix.NFTA_RULE_CHAIN, chain)
		ae.Nested(unix.NFTA_RULE_EXPRESSIONS, func(ae *netlink.AttributeEncoder) error {
			for _, e := range list {
				if x, ok := e.(expr.Any); ok {
					raw, err := expr.Marshal(unix.NFPROTO_NETDEV, x)
					if err != nil {
						return err
					}
					ae.Bytes(unix.NLA_F_NESTED|unix.NFTA_LIST_ELEM, raw)
					continue
				}
				ae.Nested(unix.NFTA_LIST_ELEM, func(ae *netlink.AttributeEncoder) error {
					ae.String(unix.NFTA_EXPR_NAME, "fwd")
					ae.Nested(unix.NFTA_EXPR_DATA, func(ae *netlink.AttributeEncoder) error {
						ae.Uint32(unix.NFTA_FWD_SREG_DEV, register(e.(fwd).from))
						return nil
					})
					return nil
				})
			}
			return nil
		})
		ae.Bytes(unix.NFTA_RULE_USERDATA, userdata.AppendString(nil, userdata.TypeComment, comment))
	})
}
