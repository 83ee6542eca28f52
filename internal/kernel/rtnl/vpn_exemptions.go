package rtnl

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtsock"
)

// Exemption is a routing rule that consults the main table ahead of another program's policy routing, such as a VPN's.
// Its fwmark is the instance's link group, which has AcceptMark set. The mask selects that bit or none, except with Probe.
type Exemption struct {
	// Net is the destination of the packets. With Replies it is their source, and they must have AcceptMark.
	Net     netip.Prefix
	Replies bool
	TCPOnly bool
	// Probe limits the rule to lookups with ProbeMark.
	Probe bool
	// UDPPorts, unless zero, limits the rule to UDP from this range of source ports.
	UDPPorts [2]uint16
	// Table, unless zero, is consulted instead of the main table, and before the other exemptions.
	Table uint32
	// NoDefault ignores the main table's default route.
	NoDefault bool
	// defaultCopy consults the copy of the default route instead of the main table.
	defaultCopy bool
}

const (
	// mainPriority is the priority of the kernel's own rule for the main table.
	mainPriority = 32766
	// defaultRouteBits is the longest prefix that counts as a default route. It covers the two /1 routes of some VPNs.
	// It must not be 0, because wg-quick deletes every rule with suppress_prefixlength 0 above its own.
	defaultRouteBits = 1
)

// isExemption reports whether the rule is an Exemption of any instance.
func (r ruleEntry) isExemption() bool {
	return uint32(r.mark)>>24 == datapath.Group>>24 && (r.mask&^datapath.AcceptMark == 0 || uint32(r.mask) == datapath.ProbeMask)
}

// overridesMain reports whether the rule is another program's, and consults a table of its own before the main table.
func (r ruleEntry) overridesMain() bool {
	standard := []int{unix.RT_TABLE_UNSPEC, unix.RT_TABLE_DEFAULT, unix.RT_TABLE_MAIN, unix.RT_TABLE_LOCAL} // the rule for VRFs names none
	return r.action == unix.FR_ACT_TO_TBL && r.priority < mainPriority && !slices.Contains(standard, r.table) && !r.ofWeft() && !r.isExemption()
}

// needsMark reports whether the rule applies only to packets that a firewall has marked for it, as for TPROXY. Such a
// choice is deliberate, so weft makes no exemption from it.
func (r ruleEntry) needsMark() bool { return r.mark&r.mask != 0 && !r.inverted }

// needsSource reports whether the rule applies only to certain source addresses, as on a multihomed host. weft makes no
// exemption from it: the rule may lead replies to a second router on the same link.
func (r ruleEntry) needsSource() bool { return r.hasSource && !r.inverted }

// PolicyRouting describes the routing rules of other programs.
type PolicyRouting struct {
	V4, V6 bool // whether the IP family needs exemptions
	ByMark bool // whether a rule of IPv4 overrides the main table for marked packets

	rules []ruleList // the rules as SetExemptions left them; nil if it failed
}

// changesPolicyRouting reports whether a message is about a rule that decides the priority of exemptions.
func changesPolicyRouting(msg []byte) bool {
	if len(msg) < unix.SizeofRtMsg {
		return false
	}
	e, err := parseRule(msg)
	return err != nil || e.overridesMain()
}

// exemptionPriority returns the priority just before the first rule that overrides the main table. It is never before
// the lookup of the table local, which has the gateways of the subnets. With a split default route, it leaves one
// priority free for the rules that lead to the copy.
func (x ruleList) exemptionPriority(split bool) (priority int, needed bool) {
	local := slices.IndexFunc(x.all, func(e ruleEntry) bool { return e.table == unix.RT_TABLE_LOCAL })
	if local < 0 {
		return 0, false
	}
	priority = mainPriority - 1
	for _, e := range x.all[local:] {
		if e.overridesMain() && !e.needsMark() && !e.needsSource() {
			priority, needed = e.priority-1, true
			break
		}
	}
	if split {
		priority--
	}
	return max(x.all[local].priority, priority), needed || split
}

// SetExemptions replaces the instance's exemptions. It calls wanted for each IP family in which another program has
// policy routing; the other families get none. It adds rules before it deletes any. Given its last result, it dumps
// no rules. Given the zero value, it dumps them and renews the copy of the default route, which reads the main table.
func (l *Links) SetExemptions(ctx context.Context, last PolicyRouting, wanted func(v6 bool) []Exemption) (found PolicyRouting, err error) {
	lists := last.rules
	renewCopy := lists == nil
	if renewCopy {
		lists, err = l.rules(ctx)
	}
	for _, x := range lists {
		needed, failure := l.setFamilyExemptions(ctx, &x, renewCopy, wanted)
		found.rules = append(found.rules, x)
		err = errors.Join(err, failure)
		if x.family == unix.AF_INET6 {
			found.V6 = needed
			continue
		}
		found.V4 = needed
		found.ByMark = slices.ContainsFunc(x.all, func(e ruleEntry) bool { return e.overridesMain() && e.needsMark() })
	}
	if err != nil {
		found.rules = nil
	}
	return found, err
}

// setFamilyExemptions is SetExemptions for one IP family. It reports whether that family needs exemptions.
func (l *Links) setFamilyExemptions(ctx context.Context, x *ruleList, renewCopy bool, wanted func(v6 bool) []Exemption) (needed bool, err error) {
	split := l.hasSplitDefault(x.internet())
	priority, needed := x.exemptionPriority(split)
	var want []Exemption
	if needed {
		want = wanted(x.family == unix.AF_INET6)
	}
	if split {
		want = withDefaultCopy(want)
	}
	// The copy exists only while a rule leads to it.
	hasCopy := slices.ContainsFunc(x.all, func(e ruleEntry) bool { return e.exemption.defaultCopy && uint32(e.mark) == l.dumps.group })
	if slices.ContainsFunc(want, func(e Exemption) bool { return e.defaultCopy }) {
		if err := l.replaceExemptions(x, want, priority); err != nil {
			return needed, err
		}
		if hasCopy && !renewCopy {
			return needed, nil
		}
		return needed, l.copyDefault(ctx, x.internet())
	}
	if hasCopy {
		if err := l.replaceCopies(ctx, x.internet(), nil); err != nil {
			return needed, err
		}
	}
	return needed, l.replaceExemptions(x, want, priority)
}

// replaceExemptions replaces the exemptions of one IP family, in the kernel and in x.
func (l *Links) replaceExemptions(x *ruleList, want []Exemption, priority int) error {
	type placed struct {
		Exemption
		priority int
	}
	unwanted := map[placed]bool{}
	var after []ruleEntry
	for _, e := range x.all {
		if e.isExemption() && uint32(e.mark) == l.dumps.group {
			unwanted[placed{e.exemption, e.priority}] = true
		} else {
			after = append(after, e)
		}
	}
	for _, e := range want {
		rule := placed{e, priority}
		if e.defaultCopy {
			rule.priority++ // the copy must not take packets to containers
		}
		if e.Table != 0 {
			rule.priority = max(0, priority-1)
		}
		after = append(after, ruleEntry{exemption: e, priority: rule.priority, mark: int(l.dumps.group), table: unix.RT_TABLE_MAIN})
		if unwanted[rule] {
			delete(unwanted, rule)
			continue
		}
		if err := l.change.changeExemption(unix.RTM_NEWRULE, e, rule.priority); err != nil {
			return fmt.Errorf("add the routing rule for %s: %w", e.Net, err)
		}
	}
	for e := range unwanted {
		if err := l.change.changeExemption(unix.RTM_DELRULE, e.Exemption, e.priority); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("remove the routing rule for %s: %w", e.Net, err)
		}
	}
	x.all = after
	return nil
}

// parseExemption parses the RTM_NEWRULE message of an exemption, without its netlink header. r has its table and mark.
func parseExemption(msg []byte, r ruleEntry) (Exemption, error) {
	e := Exemption{Net: netip.PrefixFrom(netip.IPv4Unspecified(), 0)}
	if msg[0] == unix.AF_INET6 {
		e.Net = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	}
	e.defaultCopy = r.table == r.mark
	if !e.defaultCopy && r.table != unix.RT_TABLE_MAIN {
		e.Table = uint32(r.table)
	}
	err := rtsock.EachAttr(msg[unix.SizeofRtMsg:], func(kind uint16, b []byte) error {
		addr, _ := netip.AddrFromSlice(b)
		switch kind {
		case unix.FRA_DST:
			e.Net = netip.PrefixFrom(addr, int(msg[1]))
		case unix.FRA_SRC:
			e.Net = netip.PrefixFrom(addr, int(msg[2]))
		case unix.FRA_IP_PROTO:
			e.TCPOnly = slices.Equal(b, []byte{unix.IPPROTO_TCP})
		case unix.FRA_SUPPRESS_PREFIXLEN:
			e.NoDefault = slices.Equal(b, nl.Uint32Attr(defaultRouteBits))
		case unix.FRA_SPORT_RANGE:
			_, err := binary.Decode(b, binary.NativeEndian, e.UDPPorts[:])
			return err
		case unix.FRA_FWMASK:
			e.Probe = slices.Equal(b, nl.Uint32Attr(datapath.ProbeMask))
			e.Replies = slices.Equal(b, nl.Uint32Attr(datapath.AcceptMark))
		}
		return nil
	})
	return e, err
}

// changeExemption adds an exemption after the other rules of its priority, or deletes it.
func (c *conn) changeExemption(kind int, e Exemption, priority int) error {
	flags := unix.NLM_F_ACK
	if kind == unix.RTM_NEWRULE {
		flags |= unix.NLM_F_CREATE
	}
	header := unix.RtMsg{Family: unix.AF_INET, Type: unix.FR_ACT_TO_TBL, Table: unix.RT_TABLE_MAIN}
	if e.Net.Addr().Is6() {
		header.Family = unix.AF_INET6
	}
	selector, mask := unix.FRA_DST, uint32(0)
	if e.Replies {
		selector, mask = unix.FRA_SRC, datapath.AcceptMark
		header.Src_len = uint8(e.Net.Bits())
	} else {
		header.Dst_len = uint8(e.Net.Bits())
	}
	if e.Probe {
		mask = datapath.ProbeMask
	}
	req := nl.NewNetlinkRequest(kind, flags)
	req.AddData(&nl.RtMsg{RtMsg: header})
	req.AddData(nl.NewRtAttr(selector, e.Net.Addr().AsSlice()))
	req.AddData(nl.NewRtAttr(unix.FRA_PRIORITY, nl.Uint32Attr(uint32(priority))))
	req.AddData(nl.NewRtAttr(unix.FRA_FWMARK, nl.Uint32Attr(c.group)))
	req.AddData(nl.NewRtAttr(unix.FRA_FWMASK, nl.Uint32Attr(mask)))
	req.AddData(nl.NewRtAttr(unix.FRA_PROTOCOL, []byte{unix.RTPROT_KERNEL}))
	if e.defaultCopy {
		req.AddData(nl.NewRtAttr(unix.FRA_TABLE, nl.Uint32Attr(c.group)))
	}
	if e.Table != 0 {
		req.AddData(nl.NewRtAttr(unix.FRA_TABLE, nl.Uint32Attr(e.Table)))
	}
	if first, last := e.UDPPorts[0], e.UDPPorts[1]; first != 0 {
		req.AddData(nl.NewRtAttr(unix.FRA_IP_PROTO, []byte{unix.IPPROTO_UDP}))
		req.AddData(nl.NewRtAttr(unix.FRA_SPORT_RANGE, slices.Concat(nl.Uint16Attr(first), nl.Uint16Attr(last))))
	}
	if e.TCPOnly {
		req.AddData(nl.NewRtAttr(unix.FRA_IP_PROTO, []byte{unix.IPPROTO_TCP}))
	}
	if e.NoDefault {
		req.AddData(nl.NewRtAttr(unix.FRA_SUPPRESS_PREFIXLEN, nl.Uint32Attr(defaultRouteBits)))
	}
	_, err := c.Execute(req, 0)
	return err
}
