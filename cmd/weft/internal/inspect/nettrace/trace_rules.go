package nettrace

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// hooks are the tracer's chains. They start the trace and show which hooks a packet reached. Each runs before all
// other chains of its hook, or after them (last).
var hooks = []struct {
	name   string
	number uint32
	last   bool
}{
	{"arrived", unix.NF_INET_PRE_ROUTING, false},
	{"sent", unix.NF_INET_LOCAL_OUT, false},
	{"forwarding", unix.NF_INET_FORWARD, false},
	{"forwarded", unix.NF_INET_FORWARD, true},
	{"receiving", unix.NF_INET_LOCAL_IN, false},
	{"received", unix.NF_INET_LOCAL_IN, true},
	{"left", unix.NF_INET_POST_ROUTING, true},
}

// startChains lists the chains that start a trace. When a bridge passes a frame up to the host, the kernel ends the
// trace or changes its ID, so the forward and input hooks start the trace again.
//
// Upstream: Linux 6.1.195, 7.2.13: net/netfilter/nf_tables_trace.c, nft_trace_init.
var startChains = []string{"arrived", "sent", "forwarding", "receiving"}

// install creates the table of one family, in one transaction.
func (t *Tracer) install(family byte) error {
	msgs := []netlink.Message{message(unix.NFNL_MSG_BATCH_BEGIN, 0, unix.NFNL_SUBSYS_NFTABLES, nil)}
	add := func(kind uint16, fill func(*netlink.AttributeEncoder)) error {
		ae := netlink.NewAttributeEncoder()
		ae.ByteOrder = binary.BigEndian
		fill(ae)
		b, err := ae.Encode()
		m := message(unix.NFNL_SUBSYS_NFTABLES<<8|kind, family, 0, b)
		m.Header.Flags |= netlink.Acknowledge | netlink.Create | netlink.Append
		msgs = append(msgs, m)
		return err
	}
	err := add(unix.NFT_MSG_NEWTABLE, func(ae *netlink.AttributeEncoder) {
		ae.String(unix.NFTA_TABLE_NAME, t.table)
		ae.Uint32(unix.NFTA_TABLE_FLAGS, tableOwner)
	})
	for _, h := range hooks {
		priority := int32(-2000)
		if h.last {
			priority = 2000
		}
		err = errors.Join(err, add(unix.NFT_MSG_NEWCHAIN, func(ae *netlink.AttributeEncoder) {
			ae.String(unix.NFTA_CHAIN_TABLE, t.table)
			ae.String(unix.NFTA_CHAIN_NAME, h.name)
			ae.Nested(unix.NFTA_CHAIN_HOOK, func(ae *netlink.AttributeEncoder) error {
				ae.Uint32(unix.NFTA_HOOK_HOOKNUM, h.number)
				ae.Uint32(unix.NFTA_HOOK_PRIORITY, uint32(priority))
				return nil
			})
			ae.String(unix.NFTA_CHAIN_TYPE, "filter")
		}))
	}
	for _, chain := range startChains {
		for _, match := range t.probe.rules() {
			err = errors.Join(err, add(unix.NFT_MSG_NEWRULE, func(ae *netlink.AttributeEncoder) {
				ae.String(unix.NFTA_RULE_TABLE, t.table)
				ae.String(unix.NFTA_RULE_CHAIN, chain)
				ae.Nested(unix.NFTA_RULE_EXPRESSIONS, func(ae *netlink.AttributeEncoder) error {
					return begin(ae, family, match)
				})
			}))
		}
	}
	if err != nil {
		return err
	}
	msgs = append(msgs, message(unix.NFNL_MSG_BATCH_END, 0, unix.NFNL_SUBSYS_NFTABLES, nil))
	if _, err := t.rules.SendMessages(msgs); err != nil {
		return err
	}
	if err := t.rules.SetReadDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return err
	}
	for range msgs[2:] { // the kernel acknowledges all messages except the batch's begin and end
		if _, err := t.rules.Receive(); err != nil {
			return err
		}
	}
	return nil
}

// tableOwner is NFT_TABLE_F_OWNER: the kernel deletes the table when the socket that created it closes.
const tableOwner = 2

func message(kind uint16, family byte, resource uint16, attrs []byte) netlink.Message {
	head := binary.BigEndian.AppendUint16([]byte{family, unix.NFNETLINK_V0}, resource)
	return netlink.Message{Header: netlink.Header{Type: netlink.HeaderType(kind), Flags: netlink.Request}, Data: append(head, attrs...)}
}

// rules returns the matches that start the trace of a packet, one for each direction.
func (b Probe) rules() [][]expr.Any {
	if b.Any {
		all := [][]expr.Any{b.between(b.From, b.To, 2, b.At), b.between(b.To, b.From, 0, b.At)}
		if at := b.Behind; at.IsValid() { // also match the container's port, because a trace may begin after DNAT
			all = append(all, b.between(b.From, at.Addr(), 2, at.Port()), b.between(at.Addr(), b.From, 0, at.Port()))
		}
		return all
	}
	if b.Proto == "icmp" { // echo request and reply carry the identifier at the same offset
		return [][]expr.Any{limited(b.port(4, b.Port))}
	}
	there, back := b.port(0, b.Port), b.port(2, b.Port)
	if !b.Translated {
		there, back = append(there, portAt(2, b.At)...), append(back, portAt(0, b.At)...)
	}
	return [][]expr.Any{limited(there), limited(back)}
}

// register is the nftables register that all tracing rules use.
const register = 1

func equals(load expr.Any, data []byte) []expr.Any {
	return []expr.Any{load, &expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: data}}
}

// port matches packets of the probe's protocol with a port at an offset of the transport header.
func (b Probe) port(offset uint32, port uint16) []expr.Any {
	proto := byte(unix.IPPROTO_ICMP)
	switch {
	case b.Proto == "tcp":
		proto = unix.IPPROTO_TCP
	case b.Proto == "udp":
		proto = unix.IPPROTO_UDP
	case b.To.Is6():
		proto = unix.IPPROTO_ICMPV6
	}
	return append(equals(&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: register}, []byte{proto}), portAt(offset, port)...)
}

func portAt(offset uint32, port uint16) []expr.Any {
	load := &expr.Payload{DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: 2}
	return equals(load, binary.BigEndian.AppendUint16(nil, port))
}

// between matches packets from one address to another. If port is not 0, the packets must also have that port at the
// given offset of the transport header.
func (b Probe) between(from, to netip.Addr, offset uint32, port uint16) []expr.Any {
	protocol, source, size := uint16(unix.ETH_P_IP), uint32(12), uint32(4)
	if to.Is6() {
		protocol, source, size = unix.ETH_P_IPV6, 8, 16
	}
	at := func(offset uint32) expr.Any {
		return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: size}
	}
	out := slices.Concat(equals(&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: register}, binary.BigEndian.AppendUint16(nil, protocol)),
		equals(at(source), from.AsSlice()), equals(at(source+size), to.AsSlice()))
	if port != 0 {
		out = append(out, portAt(offset, port)...)
	}
	return limited(out)
}

// limited adds a limit of 1000 packets a second to a match, so that tracing does not slow down heavy traffic.
func limited(match []expr.Any) []expr.Any {
	return append(match, &expr.Limit{Type: expr.LimitTypePkts, Rate: 1000, Unit: expr.LimitTimeSecond, Burst: 5})
}

// begin writes a rule that traces the packets that it matches.
func begin(ae *netlink.AttributeEncoder, family byte, match []expr.Any) error {
	for _, e := range append(match,
		&expr.Immediate{Register: register, Data: []byte{1}},
		&expr.Meta{Key: expr.MetaKeyNFTRACE, Register: register, SourceRegister: true},
	) {
		raw, err := expr.Marshal(family, e)
		if err != nil {
			return err
		}
		ae.Bytes(unix.NLA_F_NESTED|unix.NFTA_LIST_ELEM, raw)
	}
	return nil
}
