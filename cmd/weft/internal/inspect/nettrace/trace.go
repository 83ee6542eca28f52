package nettrace

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"unicode"

	"github.com/google/nftables"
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
	// Connection describes the packet as it was when its trace began.
	Connection Connection
}

var families = map[byte]string{
	unix.NFPROTO_INET: "inet", unix.NFPROTO_IPV4: "ip", unix.NFPROTO_IPV6: "ip6",
	unix.NFPROTO_BRIDGE: "bridge", unix.NFPROTO_NETDEV: "netdev",
}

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
	connection    Connection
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
		ours, connection := t.packets[id].ours, t.packets[id].connection
		if s.Table == t.table && slices.Contains(startChains, s.Chain) {
			ours = ours || t.probe.has(network, transport)
			connection = connectionOf(network, transport)
		}
		back := t.probe.isReply(network, transport) || t.probe.isTranslatedReply(network)
		t.packets[id] = packet{back: back, refuses: refuses(network, transport), in: in, ours: ours, connection: connection}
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
	s.Connection = t.packets[id].connection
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
