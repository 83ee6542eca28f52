package ruleset

import (
	"encoding/binary"
	"runtime"
	"slices"
	"time"

	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// This file has the matches and statements from which the rules are built.

// in builds a rule of a chain from matches and statements.
func in(chain string, parts ...[]expr.Any) Rule {
	var site [1]uintptr
	runtime.Callers(2, site[:])
	return Rule{Chain: chain, Exprs: slices.Concat(parts...), site: site[0]}
}

func suffix(name string, v6 bool) string {
	if v6 {
		return name + "6"
	}
	return name + "4"
}

// source loads a property of the packet into registers; regs is their number.
type source struct {
	load func(reg uint32) expr.Any
	regs uint32
}

func meta(key expr.MetaKey, regs uint32) source {
	return source{func(reg uint32) expr.Any { return &expr.Meta{Key: key, Register: reg} }, regs}
}

func payload(base expr.PayloadBase, offset, length uint32) source {
	return source{func(reg uint32) expr.Any {
		return &expr.Payload{DestRegister: reg, Base: base, Offset: offset, Len: length}
	}, (length + 3) / 4}
}

var (
	iif      = meta(expr.MetaKeyIIFNAME, 4)
	oif      = meta(expr.MetaKeyOIFNAME, 4)
	l4proto  = meta(expr.MetaKeyL4PROTO, 1)
	nfproto  = meta(expr.MetaKeyNFPROTO, 1)
	sport    = payload(expr.PayloadBaseTransportHeader, 0, 2)
	dport    = payload(expr.PayloadBaseTransportHeader, 2, 2)
	icmpType = payload(expr.PayloadBaseTransportHeader, 0, 1)
)

func saddr(v6 bool) source {
	if v6 {
		return payload(expr.PayloadBaseNetworkHeader, 8, 16)
	}
	return payload(expr.PayloadBaseNetworkHeader, 12, 4)
}

func daddr(v6 bool) source {
	if v6 {
		return payload(expr.PayloadBaseNetworkHeader, 24, 16)
	}
	return payload(expr.PayloadBaseNetworkHeader, 16, 4)
}

// concat loads the parts into consecutive registers.
func concat(parts ...source) []expr.Any {
	var es []expr.Any
	reg := uint32(firstRegister)
	for _, p := range parts {
		es = append(es, p.load(reg))
		reg += p.regs
	}
	return es
}

func isIn(set string, key ...source) []expr.Any {
	return append(concat(key...), &expr.Lookup{SourceRegister: firstRegister, SetName: set})
}

func isNotIn(set string, key ...source) []expr.Any {
	return append(concat(key...), &expr.Lookup{SourceRegister: firstRegister, SetName: set, Invert: true})
}

// addTo adds a key to a set that the rules fill. It does not renew an entry, so a scanner cannot keep its entries alive.
func addTo(set string, key []source, timeout time.Duration, with ...expr.Any) []expr.Any {
	return append(concat(key...), &expr.Dynset{SrcRegKey: firstRegister, SetName: set, Operation: unix.NFT_DYNSET_OP_ADD, Timeout: timeout, Exprs: with})
}

// renewIn adds a key to a set that the rules fill, or renews its entry.
func renewIn(set string, key []source, timeout time.Duration, with ...expr.Any) []expr.Any {
	return append(concat(key...), &expr.Dynset{SrcRegKey: firstRegister, SetName: set, Operation: unix.NFT_DYNSET_OP_UPDATE, Timeout: timeout, Exprs: with})
}

// overRate is the expression for [renewIn] that matches if the key has had more packets a second than the rate.
func overRate(rate uint64, burst uint32) expr.Any {
	return &expr.Limit{Type: expr.LimitTypePkts, Rate: rate, Unit: expr.LimitTimeSecond, Burst: burst, Over: true}
}

// hasKey matches if an IPv4 map has the key. The kernel requires a register for the result.
func hasKey(name string, key ...source) []expr.Any {
	n := nat(name, false, key...)
	return n[:len(n)-1]
}

func is(s source, value []byte) []expr.Any {
	return append(concat(s), &expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: value})
}

func isByte(s source, value byte) []expr.Any { return is(s, []byte{value}) }

func family(v6 bool) []expr.Any {
	if v6 {
		return isByte(nfproto, unix.NFPROTO_IPV6)
	}
	return isByte(nfproto, unix.NFPROTO_IPV4)
}

// TCP flags.
const (
	tcpFIN = 0x01
	tcpSYN = 0x02
	tcpRST = 0x04
	tcpACK = 0x10
)

// tcpFlags compares some of a segment's flags with a value.
func tcpFlags(mask byte, op expr.CmpOp, value byte) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: firstRegister, Base: expr.PayloadBaseTransportHeader, Offset: 13, Len: 1},
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 1, Mask: []byte{mask}, Xor: []byte{0}},
		&expr.Cmp{Op: op, Register: firstRegister, Data: []byte{value}},
	}
}

// loopback matches an address in 127.0.0.0/8 at an offset in the header.
func loopback(offset uint32) []expr.Any {
	return slices.Concat(family(false), isByte(payload(expr.PayloadBaseNetworkHeader, offset, 1), 127))
}

func isPort(p uint16) []expr.Any { return is(dport, binary.BigEndian.AppendUint16(nil, p)) }

func isV6Loopback() []expr.Any {
	return slices.Concat(family(true), is(daddr(true), append(make([]byte, 15), 1)))
}

// isV6LinkLocal matches if the destination is in fe80::/10.
func isV6LinkLocal() []expr.Any {
	return slices.Concat(family(true), concat(payload(expr.PayloadBaseNetworkHeader, 24, 2)), []expr.Any{
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 2, Mask: []byte{0xff, 0xc0}, Xor: []byte{0, 0}},
		&expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: []byte{0xfe, 0x80}},
	})
}

// isLoopback matches packets that arrive on a loopback interface.
func isLoopback() []expr.Any {
	return is(meta(expr.MetaKeyIIFTYPE, 1), binaryutil.NativeEndian.PutUint16(unix.ARPHRD_LOOPBACK))
}

// isBridge matches if the link is a bridge, whoever created it.
func isBridge(key expr.MetaKey) []expr.Any { return isKind(key, "bridge") }

// inGroup matches if the link is in a link group.
func inGroup(key expr.MetaKey, group uint32) []expr.Any {
	return is(meta(key, 1), binaryutil.NativeEndian.PutUint32(group))
}

// isIPsec matches packets that IPsec is about to encrypt or, if the argument on is false, all other packets.
func isIPsec(on bool) []expr.Any {
	value := []byte{0}
	if on {
		value[0] = 1
	}
	return is(source{func(reg uint32) expr.Any { return &expr.Rt{Register: reg, Key: rtXFRM} }, 1}, value)
}

// isEncryptingLink matches if the packet's link is a WireGuard device or XFRM interface of weft's.
func isEncryptingLink(link source) []expr.Any { return is(link, []byte(datapath.EncryptedLinkPrefix)) }

// isPlainLink matches if the packet's link is not one of weft's WireGuard devices or XFRM interfaces.
func isPlainLink(link source) []expr.Any {
	return append(concat(link), &expr.Cmp{Op: expr.CmpOpNeq, Register: firstRegister, Data: []byte(datapath.EncryptedLinkPrefix)})
}

// isUser matches if a user other than root sent the packet from a socket of this network namespace, and it lacks weft's
// mark. A tunnel's outer packet inherits the socket and the mark of the inner one. So the mark, which only root can
// set, tells tunneled packets from those that the user sent directly.
func isUser() []expr.Any {
	return slices.Concat(concat(meta(expr.MetaKeySKUID, 1)), []expr.Any{&expr.Cmp{Op: expr.CmpOpNeq, Register: firstRegister, Data: make([]byte, 4)}},
		mark(expr.CmpOpEq))
}

// isKind matches if the link has the named kind, such as "bridge".
func isKind(key expr.MetaKey, name string) []expr.Any {
	kind := make([]byte, unix.IFNAMSIZ)
	copy(kind, name)
	return is(meta(key, 4), kind)
}

// toHost matches if the destination is an address of the host.
func toHost() []expr.Any { return addressed(unix.RTN_LOCAL) }

// addressed matches if the destination has the given route type (RTN_*).
func addressed(kind uint32) []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: firstRegister, ResultADDRTYPE: true, FlagDADDR: true},
		&expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: binaryutil.NativeEndian.PutUint32(kind)},
	}
}

// toLink matches if the destination is an address of the link on which the packet arrived.
func toLink() []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: firstRegister, ResultADDRTYPE: true, FlagDADDR: true, FlagIIF: true},
		&expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)},
	}
}

// failsReversePath matches if the host's route to the source leads through another link than the one on
// which the packet arrived.
func failsReversePath() []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: firstRegister, ResultOIF: true, FlagSADDR: true, FlagIIF: true, FlagPRESENT: true},
		&expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: make([]byte, 4)},
	}
}

// oneOf matches one packet in n, at random.
func oneOf(n uint32) []expr.Any {
	return []expr.Any{
		&expr.Numgen{Register: firstRegister, Modulus: n, Type: unix.NFT_NG_RANDOM},
		&expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: make([]byte, 4)},
	}
}

// hasListener matches if a socket of the host would receive the packet. For a packet that the host sends, it finds the
// sender's socket.
func hasListener() []expr.Any {
	return []expr.Any{
		&expr.Socket{Key: expr.SocketKeyTransparent, Register: firstRegister},
		&expr.Cmp{Op: expr.CmpOpLte, Register: firstRegister, Data: []byte{1}},
	}
}

// ctBits matches if a conntrack field of the connection has one of the bits set.
func ctBits(key expr.CtKey, bits uint32) []expr.Any { return compareCtBits(key, bits, expr.CmpOpNeq) }

// lacksCtBits matches if it has none of them set.
func lacksCtBits(key expr.CtKey, bits uint32) []expr.Any {
	return compareCtBits(key, bits, expr.CmpOpEq)
}

func compareCtBits(key expr.CtKey, bits uint32, toZero expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: key, Register: firstRegister},
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 4,
			Mask: binaryutil.NativeEndian.PutUint32(bits), Xor: make([]byte, 4)},
		&expr.Cmp{Op: toZero, Register: firstRegister, Data: make([]byte, 4)},
	}
}

// setAcceptMark sets weft's bit in the packet's mark.
func setAcceptMark() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: firstRegister},
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 4,
			Mask: binaryutil.NativeEndian.PutUint32(^uint32(datapath.AcceptMark)), Xor: binaryutil.NativeEndian.PutUint32(datapath.AcceptMark)},
		&expr.Meta{Key: expr.MetaKeyMARK, Register: firstRegister, SourceRegister: true},
	}
}

// setConnAcceptMark sets weft's bit in the connection's mark.
func setConnAcceptMark() []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: expr.CtKeyMARK, Register: firstRegister},
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 4,
			Mask: binaryutil.NativeEndian.PutUint32(^uint32(datapath.AcceptMark)), Xor: binaryutil.NativeEndian.PutUint32(datapath.AcceptMark)},
		&expr.Ct{Key: expr.CtKeyMARK, Register: firstRegister, SourceRegister: true},
	}
}

// allowed matches if weft's bit in the packet's mark is set.
func allowed() []expr.Any { return mark(expr.CmpOpNeq) }

// mark compares weft's bit in the packet's mark with zero.
func mark(zero expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: firstRegister},
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 4,
			Mask: binaryutil.NativeEndian.PutUint32(datapath.AcceptMark), Xor: make([]byte, 4)},
		&expr.Cmp{Op: zero, Register: firstRegister, Data: make([]byte, 4)},
	}
}

func verdict(kind expr.VerdictKind) []expr.Any { return []expr.Any{&expr.Verdict{Kind: kind}} }

// untracked excludes the packet from connection tracking.
func untracked() []expr.Any { return []expr.Any{&expr.Notrack{}} }

// counter counts the packets that get this far in the rule.
func counter() []expr.Any { return []expr.Any{&expr.Counter{}} }

func drop() []expr.Any { return verdict(expr.VerdictDrop) }

func goTo(chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}}
}

func masquerade() []expr.Any { return []expr.Any{&expr.Masq{}} }

// dnat translates the destination to the address and port in the map.
func dnat(name string, v6 bool, key ...source) []expr.Any {
	n := nat(name, v6, key...)
	n[len(n)-1].(*expr.NAT).Type = expr.NATTypeDestNAT
	n[len(n)-1].(*expr.NAT).RegProtoMin = firstRegister + daddr(v6).regs
	return n
}

// dnatAddress translates the destination to the address in the map, and keeps the port.
func dnatAddress(name string, v6 bool, key ...source) []expr.Any {
	n := nat(name, v6, key...)
	n[len(n)-1].(*expr.NAT).Type = expr.NATTypeDestNAT
	return n
}

// snat translates the source to the address in the map.
func snat(name string, v6 bool, key ...source) []expr.Any {
	n := nat(name, v6, key...)
	n[len(n)-1].(*expr.NAT).Type = expr.NATTypeSourceNAT
	return n
}

func nat(name string, v6 bool, key ...source) []expr.Any {
	return append(concat(key...),
		&expr.Lookup{SourceRegister: firstRegister, DestRegister: firstRegister, IsDestRegSet: true, SetName: suffix(name, v6)},
		&expr.NAT{Family: natFamily(v6), RegAddrMin: firstRegister},
	)
}

func natFamily(v6 bool) uint32 {
	if v6 {
		return unix.NFPROTO_IPV6
	}
	return unix.NFPROTO_IPV4
}

// keepSource translates the source to itself, so that no other rule translates it.
func keepSource(v6 bool) []expr.Any {
	return append(concat(saddr(v6)), &expr.NAT{Type: expr.NATTypeSourceNAT, Family: natFamily(v6), RegAddrMin: firstRegister})
}

// Keys of the meta expression (Linux 5.6) that golang.org/x/sys/unix lacks, from enum nft_meta_keys
// in linux/netfilter/nf_tables.h.
const (
	metaSecpath expr.MetaKey = 25
	metaIIFKind expr.MetaKey = 26
	metaOIFKind expr.MetaKey = 27
)

// rtXFRM is a key of the rt expression (Linux 4.20) that golang.org/x/sys/unix lacks, from enum nft_rt_keys in
// linux/netfilter/nf_tables.h.
const rtXFRM expr.RtKey = 4

// Bits of a connection's status, from linux/netfilter/nf_conntrack_common.h.
const (
	ctStatusSNAT = 1 << 4
	ctStatusDNAT = 1 << 5
)

// firstRegister is NFT_REG32_00, the first of sixteen registers of 4 bytes.
const firstRegister = 8
