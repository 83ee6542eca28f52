package nettrace

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// traceGroup is NFNLGRP_NFTRACE.
const traceGroup = 9

// eventBuffer is the size of the receive buffer for trace events, in bytes. The kernel doubles it.
const eventBuffer = 1 << 20

// maxEvents bounds one call of [Tracer.Seen] if events arrive as fast as they are read. It is more than the buffer
// holds, because the kernel charges over 256 bytes for each event.
const maxEvents = 2 * eventBuffer / 256

// Seen is the verdict of one nftables chain on a packet of the traced flow. This includes iptables, except
// iptables-legacy.
type Seen struct {
	Back    bool   // whether the packet is a reply
	Refuses bool   // whether the packet is a TCP reset
	Family  string // the table's family as nft writes it: ip, ip6, inet or bridge
	Table   string
	Chain   string
	Rule    int // the rule's position in the chain, from 1; 0 for the chain's policy, -1 if unknown
	Dropped bool
	UFW     bool // whether the packet has entered the chain of ufw's user rules, which exists while ufw is active
	// Hook is set for the tracer's own chains, which a packet passes first and last: see hooks.
	Hook string
	In   int // the index of the link on which the packet arrived
}

var families = map[byte]string{
	unix.NFPROTO_INET: "inet", unix.NFPROTO_IPV4: "ip", unix.NFPROTO_IPV6: "ip6",
	unix.NFPROTO_BRIDGE: "bridge", unix.NFPROTO_NETDEV: "netdev",
}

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

// Tracer follows one flow through the chains of a namespace.
type Tracer struct {
	rules, events *netlink.Conn
	rulePositions *rulePositions
	table         string
	probe         Probe
	packets       map[uint32]packet // the traced packets by trace ID
}

// packet has the properties that the kernel reports only once for each packet.
type packet struct {
	back, refuses bool
	in            int
	ours          bool
	ufw           bool
}

// traces numbers the tables of this process. A table can outlive [Tracer.Close] for a moment: a child process has a
// copy of the socket until it executes its program.
var traces atomic.Uint64

// Trace starts to trace a probe, which the caller sends afterwards. The tracer's table is owned by its socket, so
// the kernel deletes both together. This needs Linux 5.12.
func (p *Namespace) Trace(b Probe) (_ *Tracer, err error) {
	ns := int(p.file.Fd()) // the caller keeps the namespace open
	number := traces.Add(1)
	table := fmt.Sprintf("weft-explain-%d-%d", os.Getpid(), number)
	t := &Tracer{rulePositions: newRulePositions(ns), table: table, probe: b, packets: map[uint32]packet{}}
	defer func() {
		if err != nil {
			t.Close()
		}
	}()
	cfg := &netlink.Config{NetNS: ns}
	if t.events, err = netlink.Dial(unix.NETLINK_NETFILTER, cfg); err != nil {
		return nil, fmt.Errorf("open netfilter socket: %w", err)
	}
	if err := errors.Join(t.events.SetReadBuffer(eventBuffer), t.events.JoinGroup(traceGroup)); err != nil {
		return nil, fmt.Errorf("listen to traces: %w", err)
	}
	if t.rules, err = netlink.Dial(unix.NETLINK_NETFILTER, cfg); err != nil {
		return nil, fmt.Errorf("open netfilter socket: %w", err)
	}
	for _, family := range []byte{unix.NFPROTO_INET, unix.NFPROTO_BRIDGE} {
		if err := t.install(family); err != nil && family == unix.NFPROTO_INET { // the bridge family is optional; a few kernels lack it
			if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP) {
				return nil, fmt.Errorf("trace a probe, which needs Linux 5.12 or later: %w", err)
			}
			return nil, fmt.Errorf("trace a probe: %w", err)
		}
	}
	return t, nil
}

// Close ends the trace and removes its table.
func (t *Tracer) Close() {
	for _, c := range []*netlink.Conn{t.rules, t.events} {
		if c != nil {
			_ = c.Close()
		}
	}
}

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

// Seen returns the verdicts on the flow since the last call. It does not wait: the kernel queues an event while the
// packet passes the chain. If the socket has overflowed, the verdicts that did not fit are missing.
func (t *Tracer) Seen() ([]Seen, error) {
	t.rulePositions.forget()
	var out []Seen
	for range maxEvents {
		pending, err := readable(t.events)
		if err != nil {
			return out, fmt.Errorf("read a trace: %w", err)
		}
		if !pending {
			break
		}
		msgs, err := t.events.Receive()
		if errors.Is(err, unix.ENOBUFS) {
			continue // the kernel queues events again once the socket is drained
		}
		if err != nil {
			return out, fmt.Errorf("read a trace: %w", err)
		}
		for _, m := range msgs {
			s, ok, err := t.parse(m)
			if err != nil {
				return out, err
			}
			if ok {
				out = append(out, s)
			}
		}
	}
	return out, nil
}

// readable reports whether a socket has a message or an error to read.
func readable(conn *netlink.Conn) (bool, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return false, err
	}
	var ready int
	var pollErr error
	err = raw.Control(func(fd uintptr) {
		pollErr = unix.EINTR
		for errors.Is(pollErr, unix.EINTR) {
			ready, pollErr = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		}
	})
	return ready > 0, errors.Join(err, pollErr)
}

// parse decodes one trace event. ok is false if the event carries no verdict of interest, such as a rule that did not
// decide.
func (t *Tracer) parse(m netlink.Message) (s Seen, ok bool, err error) {
	if int(m.Header.Type) != unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_TRACE || len(m.Data) < 4 {
		return s, false, nil
	}
	ad, err := netlink.NewAttributeDecoder(m.Data[4:])
	if err != nil {
		return s, false, fmt.Errorf("read a trace: %w", err)
	}
	ad.ByteOrder = binary.BigEndian
	const drop = 0
	verdict, kind, id, in := uint32(1), uint32(0), uint32(0), 0
	var network, transport []byte
	var handle uint64
	var jumpTarget string
	for ad.Next() {
		switch ad.Type() {
		case unix.NFTA_TRACE_TABLE:
			s.Table = sanitize(ad.String())
		case unix.NFTA_TRACE_CHAIN:
			s.Chain = sanitize(ad.String())
		case unix.NFTA_TRACE_RULE_HANDLE:
			handle = ad.Uint64()
		case unix.NFTA_TRACE_TYPE:
			kind = ad.Uint32()
		case unix.NFTA_TRACE_ID:
			id = ad.Uint32()
		case unix.NFTA_TRACE_POLICY:
			verdict = ad.Uint32()
		case unix.NFTA_TRACE_IIF:
			in = int(ad.Uint32())
		case unix.NFTA_TRACE_NETWORK_HEADER:
			network = ad.Bytes()
		case unix.NFTA_TRACE_TRANSPORT_HEADER:
			transport = ad.Bytes()
		case unix.NFTA_TRACE_VERDICT:
			ad.Nested(func(ad *netlink.AttributeDecoder) error {
				for ad.ByteOrder = binary.BigEndian; ad.Next(); {
					if ad.Type() == unix.NFTA_VERDICT_CODE {
						verdict = ad.Uint32()
					}
					if ad.Type() == unix.NFTA_VERDICT_CHAIN {
						jumpTarget = ad.String()
					}
				}
				return nil
			})
		}
	}
	if err := ad.Err(); err != nil {
		return s, false, fmt.Errorf("read a trace: %w", err)
	}
	if len(transport) >= 8 {
		// NAT rewrites addresses later, so the first chain decides whether the packet belongs to the probe.
		ours := t.packets[id].ours
		if s.Table == t.table && slices.Contains(startChains, s.Chain) {
			ours = ours || t.probe.has(network, transport)
		}
		back := t.probe.isReply(network, transport) || t.probe.isTranslatedReply(network)
		t.packets[id] = packet{back: back, refuses: refuses(network, transport), in: in, ours: ours}
	}
	if !t.packets[id].ours {
		return s, false, nil // another program traces this packet
	}
	s.Family, s.Back, s.In, s.Dropped = families[m.Data[0]], t.packets[id].back, t.packets[id].in, verdict == drop
	if strings.HasPrefix(jumpTarget, "ufw-user-") || strings.HasPrefix(jumpTarget, "ufw6-user-") {
		p := t.packets[id]
		p.ufw = true
		t.packets[id] = p
	}
	s.UFW = t.packets[id].ufw
	s.Refuses = t.packets[id].refuses
	if s.Table == t.table {
		s.Hook = s.Chain
		return s, kind == unix.NFT_TRACETYPE_POLICY, nil
	}
	if s.Dropped && handle != 0 {
		s.Rule = t.rulePositions.position(chainID{nftables.TableFamily(m.Data[0]), s.Table, s.Chain}, handle)
	}
	return s, s.Dropped, nil
}

// sanitize makes an nftables name safe to use as one word in a shell command for the user. The name may come from a
// container and contain any bytes.
func sanitize(s string) string {
	return strings.Map(func(r rune) rune {
		if r < 0x80 && (unicode.IsLetter(r) || unicode.IsDigit(r)) || strings.ContainsRune("_.-", r) {
			return r
		}
		return '_'
	}, s)
}

// has reports whether a packet with these headers belongs to the probe. An outside receiver may reply to an address
// of this host, because the probe was masqueraded.
func (b Probe) has(network, transport []byte) bool {
	from, to := b.addresses(network)
	if !from.IsValid() || !b.hasPorts(network, transport) {
		return false
	}
	if b.isReply(network, transport) {
		return to == b.From || from == b.To && b.Outside
	}
	return from == b.From && (to == b.To || b.Translated || b.Behind.IsValid() && to == b.Behind.Addr())
}

// addresses returns the source and destination in an IP header, or zero addresses if it is too short.
func (b Probe) addresses(network []byte) (from, to netip.Addr) {
	at, size := 12, 4
	if b.To.Is6() {
		at, size = 8, 16
	}
	if len(network) < at+2*size {
		return from, to
	}
	from, _ = netip.AddrFromSlice(network[at : at+size])
	to, _ = netip.AddrFromSlice(network[at+size : at+2*size])
	return from, to
}

// isTranslatedReply reports whether a traced packet returns from a published port to the sender. After NAT, its source
// is whichever address of the host the sender has contacted.
func (b Probe) isTranslatedReply(network []byte) bool {
	from, to := b.addresses(network)
	return b.Behind.IsValid() && to == b.From && from != b.From
}

// hasPorts reports whether a packet has the probe's ports, or its ping identifier. The check is needed because another
// program may trace other packets.
func (b Probe) hasPorts(network, transport []byte) bool {
	from, to := binary.BigEndian.Uint16(transport), binary.BigEndian.Uint16(transport[2:])
	switch {
	case b.Any && b.At == 0:
		return true
	case b.Any:
		at := to
		if b.isReply(network, transport) {
			at = from
		}
		return at == b.At || b.Behind.IsValid() && at == b.Behind.Port()
	case b.Proto == "icmp":
		return binary.BigEndian.Uint16(transport[4:]) == b.Port
	}
	return from == b.Port && (to == b.At || b.Translated) || to == b.Port && (from == b.At || b.Translated)
}

// isReply reports whether a packet with these headers is a reply to the probe.
func (b Probe) isReply(network, transport []byte) bool {
	source := func(a netip.Addr) bool {
		at, end := 12, 16
		if a.Is6() {
			at, end = 8, 24
		}
		return len(network) >= end && string(network[at:end]) == string(a.AsSlice())
	}
	switch {
	case b.Any:
		return source(b.To) || b.Behind.IsValid() && source(b.Behind.Addr())
	case b.Proto != "icmp":
		return binary.BigEndian.Uint16(transport[2:]) == b.Port
	}
	return transport[0] == echo[b.To.Is6()][1]
}

// refuses reports whether a packet with these headers resets a TCP connection.
func refuses(network, transport []byte) bool {
	const protocol4, protocol6, flags, reset = 9, 6, 13, 4
	if len(network) <= protocol4 || len(transport) <= flags {
		return false
	}
	protocol := network[protocol4]
	if network[0]>>4 == 6 {
		protocol = network[protocol6]
	}
	return protocol == unix.IPPROTO_TCP && transport[flags]&reset != 0
}
