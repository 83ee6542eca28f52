package rtnl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtsock"
)

// A datapath.Rule is two rules of the kernel for each family, with the same priority: one looks up the table, and the
// next ends the search. An idle rule, one without a link, and one that falls through is a single rule. One with
// PortsOnly has a rule for the tag, and in IPv4 one for the source.
//
// systemd-networkd deletes rules of other programs unless their protocol is "kernel", so the protocol cannot mark a
// rule as weft's. Instead, weft stores the instance's link group in the bits of the rule's fwmark that the mask
// ignores.

// rulePart is what distinguishes the kernel's rules of one datapath.Rule.
type rulePart struct {
	action    byte
	mask      int
	hasSource bool // the rule has a source prefix
}

// ruleParts returns the kernel's rules for r in an IP family, in their order.
func ruleParts(r datapath.Rule, family byte) []rulePart {
	lookup := rulePart{action: unix.FR_ACT_TO_TBL, mask: datapath.AcceptMark}
	tagged := rulePart{action: unix.FR_ACT_TO_TBL, mask: datapath.TagMask}
	switch {
	case r.Idle:
		return []rulePart{{action: unix.FR_ACT_NOP, mask: datapath.AcceptMark}}
	case r.PortsOnly && family == unix.AF_INET:
		lookup.hasSource = true
		return []rulePart{tagged, lookup}
	case r.PortsOnly:
		return []rulePart{tagged}
	case r.From.IsValid() && r.From.Is4() != (family == unix.AF_INET):
		return nil
	case r.Link == "" || r.FallsThrough:
		lookup.hasSource = r.From.IsValid()
		return []rulePart{lookup}
	}
	return []rulePart{lookup, {action: unix.FR_ACT_UNREACHABLE, mask: datapath.AcceptMark}}
}

func (p rulePart) selectsTag() bool { return uint32(p.mask) == datapath.TagMask }

// fwmark returns the mark that the part has in the instance with a link group.
func (p rulePart) fwmark(group uint32) uint32 {
	if p.selectsTag() {
		return group&^datapath.TagMask | datapath.PortTag
	}
	return group &^ datapath.AcceptMark
}

// ruleRoom is how far weft's rules come after the lookup of the table local, unless another rule is closer. The
// priorities in between stay free, because the kernel puts a new rule without a priority before all others.
//
// Upstream: Linux 6.1.195, 7.2.13: net/core/fib_rules.c, fib_default_rule_pref.
const ruleRoom = 999

// ruleEntry is a rule of the kernel.
type ruleEntry struct {
	rulePart
	family                byte
	priority, table, mark int
	link                  string
	from                  netip.Addr // the source address, if the rule has a link
	inverted              bool       // the rule applies to the packets that do not match
	exemption             Exemption  // set if isExemption
}

// rule returns the key of the Rule of which the entry is a part.
func (r ruleEntry) rule() datapath.Rule {
	portsOnly := r.selectsTag() || r.hasSource && r.link == ""
	return datapath.Rule{Link: r.link, From: r.from, Table: uint32(r.table), Idle: r.action == unix.FR_ACT_NOP, PortsOnly: portsOnly}
}

// source returns the source prefix of one of weft's rules that has one.
func (r ruleEntry) source() netip.Prefix {
	if r.from.IsValid() {
		return netip.PrefixFrom(r.from, r.from.BitLen())
	}
	return datapath.HostLinkNet
}

// confinesLink reports whether one of weft's rules limits where the packets of a link go.
func (r ruleEntry) confinesLink() bool { return r.link != "" && r.action != unix.FR_ACT_NOP }

func (r ruleEntry) endsSearch() bool { return r.action == unix.FR_ACT_UNREACHABLE }

// ofGroup reports whether the rule belongs to the instance with that link group.
func (r ruleEntry) ofGroup(group uint32) bool {
	return (r.mask == datapath.AcceptMark || r.selectsTag()) && uint32(r.mark) == r.fwmark(group)
}

// ofWeft reports whether the rule is part of a datapath.Rule of any instance. An Exemption is not, so these rules
// come before it.
func (r ruleEntry) ofWeft() bool {
	return r.ofGroup(datapath.Group&^0xffffff | uint32(r.mark)&0xffffff)
}

// ruleList has the kernel's rules of one family, in their order.
type ruleList struct {
	family   byte
	all      []ruleEntry
	mine     map[datapath.Rule][]ruleEntry // the instance's rules, by Rule.Key
	priority int                           // the priority that weft's rules should have
	last     int                           // the priority that weft's rules would have without the rules of other programs
}

// intact reports whether all parts of a rule are there, once, in their order and at the right priority. A rule for all
// links must also come after those that confine a link, of any instance: it would lead that link's packets past them.
func (x ruleList) intact(r datapath.Rule) bool {
	parts := x.mine[r.Key()]
	if r.Link == "" && len(parts) > 0 {
		later := x.all[slices.Index(x.all, parts[0]):]
		if slices.ContainsFunc(later, func(e ruleEntry) bool {
			return e.ofWeft() && e.priority == x.priority && e.confinesLink()
		}) {
			return false
		}
	}
	return slices.EqualFunc(parts, ruleParts(r, x.family), func(e ruleEntry, p rulePart) bool { return e.rulePart == p && e.priority == x.priority })
}

// firstPriority returns a priority after the lookup of the table local, and before the rules of other programs that
// follow it. last is the priority if there are no such rules.
func firstPriority(all []ruleEntry) (priority, last int) {
	local := 0
	if i := slices.IndexFunc(all, func(e ruleEntry) bool { return e.table == unix.RT_TABLE_LOCAL }); i >= 0 {
		local, all = all[i].priority, all[i+1:]
	}
	last = local + ruleRoom
	for _, e := range all {
		if !e.ofWeft() {
			return max(local, min(e.priority-1, last)), last
		}
	}
	return last, last
}

// watchRules makes Watch report the changes that may displace the instance's rules.
func (l *Links) watchRules(lists []ruleList) {
	l.lastPriority.Store(int64(max(lists[0].last, lists[len(lists)-1].last)))
}

// displacesRules reports whether a message is about one of the instance's rules, or about one that decides their
// priority.
func (l *Links) displacesRules(msg []byte) bool {
	last := l.lastPriority.Load()
	if last == 0 || len(msg) < unix.SizeofRtMsg {
		return false
	}
	e, err := parseRule(msg)
	return err != nil || int64(e.priority) <= last
}

// rules returns the rules of IPv4, and those of IPv6 if the kernel has any.
func (l *Links) rules(ctx context.Context) ([]ruleList, error) {
	msgs, err := rtsock.Dump(ctx, func() ([][]byte, error) {
		req := nl.NewNetlinkRequest(unix.RTM_GETRULE, unix.NLM_F_DUMP)
		req.AddData(&nl.RtMsg{}) // RtMsg has the size of struct fib_rule_hdr
		return l.dumps.Execute(req, unix.RTM_NEWRULE)
	})
	if err != nil && !errors.Is(err, unix.EOPNOTSUPP) { // a kernel without policy routing returns EOPNOTSUPP, and has no rules
		return nil, fmt.Errorf("list routing rules: %w", err)
	}
	lists := []ruleList{{family: unix.AF_INET}, {family: unix.AF_INET6}}
	for i := range lists {
		x := &lists[i]
		x.mine = map[datapath.Rule][]ruleEntry{}
		for _, msg := range msgs {
			if len(msg) < unix.SizeofRtMsg || msg[0] != x.family {
				continue
			}
			e, err := parseRule(msg)
			if err != nil {
				return nil, fmt.Errorf("list routing rules: %w", err)
			}
			x.all = append(x.all, e)
			if e.ofGroup(l.dumps.group) {
				r := e.rule()
				x.mine[r] = append(x.mine[r], e)
			}
		}
		x.priority, x.last = firstPriority(x.all)
	}
	if len(lists[1].all) == 0 {
		return lists[:1], nil
	}
	return lists, nil
}

// parseRule parses an RTM_NEWRULE message without its netlink header.
func parseRule(msg []byte) (ruleEntry, error) {
	e := ruleEntry{family: msg[0], hasSource: msg[2] > 0, action: msg[7]}
	e.inverted = nl.DeserializeRtMsg(msg).Flags&unix.FIB_RULE_INVERT != 0
	numbers := map[uint16]*int{unix.FRA_PRIORITY: &e.priority, unix.FRA_TABLE: &e.table, unix.FRA_FWMARK: &e.mark, unix.FRA_FWMASK: &e.mask}
	var source netip.Addr
	err := rtsock.EachAttr(msg[unix.SizeofRtMsg:], func(kind uint16, b []byte) error {
		switch {
		case kind == unix.FRA_IIFNAME:
			e.link = unix.ByteSliceToString(b)
		case kind == unix.FRA_SRC:
			source, _ = netip.AddrFromSlice(b)
		case numbers[kind] != nil:
			return intAttr(b, numbers[kind])
		}
		return nil
	})
	if e.link != "" {
		e.from = source
	}
	if err == nil && e.isExemption() {
		e.exemption, err = parseExemption(msg, e)
	}
	return e, err
}

// changeRule adds a rule after the others of its priority, or deletes the first such rule.
func (c *conn) changeRule(kind int, e ruleEntry) error {
	flags := unix.NLM_F_ACK
	if kind == unix.RTM_NEWRULE {
		flags |= unix.NLM_F_CREATE
	}
	req := nl.NewNetlinkRequest(kind, flags)
	header := &nl.RtMsg{Family: e.family, Type: e.action}
	req.AddData(header)
	if e.hasSource {
		header.Src_len = uint8(e.source().Bits())
		req.AddData(nl.NewRtAttr(unix.FRA_SRC, e.source().Addr().AsSlice()))
	}
	req.AddData(nl.NewRtAttr(unix.FRA_PRIORITY, nl.Uint32Attr(uint32(e.priority))))
	req.AddData(nl.NewRtAttr(unix.FRA_TABLE, nl.Uint32Attr(uint32(e.table))))
	req.AddData(nl.NewRtAttr(unix.FRA_FWMARK, nl.Uint32Attr(e.fwmark(c.group))))
	req.AddData(nl.NewRtAttr(unix.FRA_FWMASK, nl.Uint32Attr(uint32(e.mask))))
	if e.link != "" {
		req.AddData(nl.NewRtAttr(unix.FRA_IIFNAME, nl.ZeroTerminated(e.link)))
	}
	req.AddData(nl.NewRtAttr(unix.FRA_PROTOCOL, []byte{unix.RTPROT_KERNEL}))
	_, err := c.Execute(req, 0)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT) {
		return fmt.Errorf("this kernel has no policy routing (CONFIG_IP_MULTIPLE_TABLES); "+
			"use another kernel, or do without the option egress, mode=routed, and -p on a LAN network that lacks host_access: %w", err)
	}
	return err
}

// ensureRules creates or repairs routing rules. It adds the new parts of a rule before it deletes the old ones, so that
// no packet bypasses the rule.
func (l *Links) ensureRules(ctx context.Context, want []datapath.Rule, d *datapath.Done) error {
	if len(want) == 0 {
		return nil
	}
	lists, err := l.rules(ctx)
	if err != nil {
		return err
	}
	l.watchRules(lists)
	var forAll []datapath.Rule // the rules for all links, including existing ones; they are placed last
	for _, r := range slices.Concat(want, slices.Collect(maps.Keys(lists[0].mine))) {
		if r.Link == "" && !slices.Contains(forAll, r) {
			forAll = append(forAll, r)
		}
	}
	want = slices.DeleteFunc(slices.Clone(want), func(r datapath.Rule) bool { return r.Link == "" })
	if err := l.placeRules(ctx, lists, want, d); err != nil || len(forAll) == 0 {
		return err
	}
	if lists, err = l.rules(ctx); err != nil {
		return err
	}
	return l.placeRules(ctx, lists, forAll, d)
}

// placeRules puts the rules that are not intact after the others of their priority.
func (l *Links) placeRules(ctx context.Context, lists []ruleList, want []datapath.Rule, d *datapath.Done) error {
	return each(ctx, want, func(r datapath.Rule) error {
		if !slices.ContainsFunc(lists, func(x ruleList) bool { return len(x.mine[r.Key()]) > 0 }) {
			if err := tableIsFree(lists, r); err != nil && !r.Idle {
				return err
			}
			if !l.exists(r.Link) { // if the link exists, this is a repair, and an undo would let its packets bypass the rule
				d.Made.Rules = append(d.Made.Rules, r)
			}
		}
		for _, x := range lists {
			if x.intact(r) {
				continue
			}
			for _, part := range ruleParts(r, x.family) {
				e := ruleEntry{family: x.family, rulePart: part, priority: x.priority, table: int(r.Table), link: r.Link, from: r.From}
				if err := l.change.changeRule(unix.RTM_NEWRULE, e); err != nil {
					return fmt.Errorf("add the routing rule of %s: %w", r.Link, err)
				}
			}
			if err := l.deleteRules(x.mine[r.Key()]); err != nil {
				return err
			}
			d.Say("%s: routing rule for table %d at priority %d", cmp.Or(r.Link, "all links"), r.Table, x.priority)
		}
		return nil
	})
}

// tableIsFree returns an error if another rule leads to the table of r. The rules for the addresses of one endpoint
// share a table.
func tableIsFree(lists []ruleList, r datapath.Rule) error {
	conflicts := func(e ruleEntry) bool {
		shares := r.From.IsValid() && e.ofWeft() && e.link == r.Link
		return uint32(e.table) == r.Table && !e.isExemption() && !shares
	}
	for _, x := range lists {
		if slices.ContainsFunc(x.all, conflicts) {
			return fmt.Errorf("routing table %d is in use (`ip rule` shows it); create the network again, which chooses another", r.Table)
		}
	}
	return nil
}

func (l *Links) deleteRules(list []ruleEntry) error {
	for _, e := range list {
		if err := l.change.changeRule(unix.RTM_DELRULE, e); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("remove the routing rule of %s: %w", e.link, err)
		}
	}
	return nil
}

// removeRules deletes rules, wherever they are.
func (l *Links) removeRules(ctx context.Context, gone []datapath.Rule) error {
	if len(gone) == 0 {
		return nil
	}
	lists, err := l.rules(ctx)
	for _, x := range lists {
		for _, r := range gone {
			err = errors.Join(err, l.deleteRules(x.mine[r.Key()]))
		}
	}
	return err
}

// ownedRules returns the instance's rules.
func (l *Links) ownedRules(ctx context.Context) (owned []datapath.Rule, err error) {
	lists, err := l.rules(ctx)
	seen := map[datapath.Rule]bool{}
	for _, x := range lists {
		for _, e := range x.all {
			r := e.rule()
			if !e.ofGroup(l.dumps.group) || seen[r] {
				continue
			}
			seen[r] = true
			r.FallsThrough = e.confinesLink() && !slices.ContainsFunc(x.mine[r], ruleEntry.endsSearch)
			r.Altered = slices.ContainsFunc(lists, func(x ruleList) bool { return !x.intact(r) })
			owned = append(owned, r)
		}
	}
	if len(owned) > 0 {
		l.watchRules(lists)
	}
	return owned, err
}
