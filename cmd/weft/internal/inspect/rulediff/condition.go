package rulediff

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/internal/datapath"
)

// field is what a condition looks at. Its value is the expression of nft for it.
type field string

const (
	srcAddr     field = "saddr"
	dstAddr     field = "daddr"
	origSrcAddr field = "ct original saddr"
	origDstAddr field = "ct original daddr"
	srcPort     field = "th sport"
	dstPort     field = "th dport"
	origDstPort field = "ct original proto-dst"
	packetMark  field = "meta mark"
	connMark    field = "ct mark"
	inLink      field = "iifname"
	outLink     field = "oifname"
	ipFamily    field = "meta nfproto"
	protocol    field = "meta l4proto"
	connState   field = "ct state" // with snat and dnat, as in iptables
	direction   field = "ct direction"
	srcType     field = "fib saddr type"
	dstType     field = "fib daddr type"
	// opaque stands for everything else, such as a rate limit or a country. A sample says whether it holds.
	opaque field = ""
)

func (f field) isAddress() bool {
	return f == srcAddr || f == dstAddr || f == origSrcAddr || f == origDstAddr
}

func (f field) isPort() bool { return f == srcPort || f == dstPort || f == origDstPort }
func (f field) isMark() bool { return f == packetMark || f == connMark }
func (f field) isLink() bool { return f == inLink || f == outLink }

// condition is one match of a rule. It holds if the field has any of the values.
type condition struct {
	field   field
	negated bool

	addresses []netipx.IPRange
	set       *addressSet
	numbers   []numberRange
	mask      uint32   // for a mark
	words     []string // in lower case; the name of an interface may end with *
	key       string   // identifies an opaque condition

	nft     string // the condition in the words of nft, or "" if it cannot be written there
	implied bool   // whether the words of another condition include this one
}

type numberRange struct{ first, last uint32 }

func (r numberRange) has(n uint32) bool { return r.first <= n && n <= r.last }

func (c *condition) holds(p *packet) bool {
	var found bool
	switch {
	case c.field == opaque:
		found = p.assumed.has(c.key)
	case (p.early || p.untracked) && c.field != connState && strings.HasPrefix(string(c.field), "ct "):
		return false
	case c.field.isAddress():
		addr := p.address(c.field)
		found = c.hasAddress(addr) || c.set != nil && addr == p.peer && p.assumed.has(c.set.name)
	case c.field.isPort():
		found = c.hasNumber(uint32(p.port(c.field)))
	case c.field == packetMark:
		found = c.hasNumber(p.mark & c.mask)
	case c.field == connMark:
		found = c.hasNumber(p.connMark & c.mask)
	case c.field.isLink():
		found = c.hasLink(p.link(c.field))
	default:
		found = slices.ContainsFunc(c.words, func(word string) bool { return p.has(c.field, word) })
	}
	return found != c.negated
}

func (c *condition) hasAddress(addr netip.Addr) bool {
	if c.set != nil {
		return c.set.has(addr)
	}
	for i := range c.addresses {
		// Most of a comparison's time is spent here, and IPRange.Contains validates the range at each call.
		if r := &c.addresses[i]; addr.Compare(r.From()) >= 0 && addr.Compare(r.To()) <= 0 {
			return true
		}
	}
	return false
}

func (c *condition) hasNumber(n uint32) bool {
	return slices.ContainsFunc(c.numbers, func(r numberRange) bool { return r.has(n) })
}

func (c *condition) hasLink(name string) bool {
	return slices.ContainsFunc(c.words, func(pattern string) bool {
		start, wildcard := strings.CutSuffix(pattern, "*")
		return name == pattern || wildcard && name != "" && strings.HasPrefix(name, start)
	})
}

// namesWeft reports whether the condition was written for weft: it asks for weft's bit of the mark, or its interfaces.
func (c *condition) namesWeft() bool {
	if c.field == packetMark {
		return c.mask == datapath.AcceptMark
	}
	return c.field.isLink() && slices.ContainsFunc(c.words, func(name string) bool { return strings.HasPrefix(name, "wf") })
}

// addressSet is an ipset, or a named set of nftables. Programs add to such sets, so any peer may be a member.
type addressSet struct {
	name    string
	members netipx.IPSetBuilder
	built   *netipx.IPSet
	ranges  []netipx.IPRange // of built
}

// build is due once all members are added.
func (s *addressSet) build() {
	if s.built == nil {
		s.built, _ = s.members.IPSet() // It has left out what is no address.
		s.ranges = s.built.Ranges()
	}
}

func (s *addressSet) has(addr netip.Addr) bool {
	s.build()
	return s.built.Contains(addr)
}

// within returns the members that overlap a subnet.
func (s *addressSet) within(subnet netip.Prefix) []netipx.IPRange {
	s.build()
	endsBefore := func(r netipx.IPRange, addr netip.Addr) int { return r.To().Compare(addr) }
	first, _ := slices.BinarySearchFunc(s.ranges, subnet.Addr(), endsBefore)
	end := first
	for end < len(s.ranges) && s.ranges[end].Overlaps(netipx.RangeOfPrefix(subnet)) {
		end++
	}
	return s.ranges[first:end]
}

// parseAddressRange parses an address, a subnet, or two addresses with a hyphen.
func parseAddressRange(word string) (r netipx.IPRange, ok bool) {
	if prefix := hostrules.ParsePrefix(word); prefix.IsValid() {
		return netipx.RangeOfPrefix(prefix), true
	}
	r, err := netipx.ParseIPRange(word)
	return r, err == nil
}

// parseNumberRange parses a number, or two with a colon or a hyphen.
func parseNumberRange(word string) (r numberRange, ok bool) {
	first, last, isRange := strings.Cut(strings.Replace(word, ":", "-", 1), "-")
	if !isRange {
		last = first
	}
	from, fromOK := parseNumber(first)
	to, toOK := parseNumber(last)
	return numberRange{from, to}, fromOK && toOK
}

func parseNumber(word string) (n uint32, ok bool) {
	wide, err := strconv.ParseUint(word, 0, 32)
	return uint32(wide), err == nil
}

// protocolNames has the protocols that programs print as numbers if /etc/protocols is missing.
var protocolNames = map[string]string{"6": "tcp", "17": "udp", "132": "sctp"}

// knownStates are the words of connState that a sample has or lacks for certain.
var knownStates = []string{"new", "established", "related", "invalid", "untracked", "snat", "dnat"}

// newCondition parses the values of a field. It fails if one of them is of an unknown form.
func newCondition(f field, negated bool, values []string) (c condition, ok bool) {
	c = condition{field: f, negated: negated, mask: ^uint32(0)}
	for _, value := range values {
		if !c.add(value) {
			return c, false
		}
	}
	return c, len(values) > 0
}

func (c *condition) add(value string) bool {
	switch {
	case c.field.isAddress():
		r, ok := parseAddressRange(value)
		c.addresses = append(c.addresses, r)
		return ok
	case c.field.isPort(), c.field.isMark():
		r, ok := parseNumberRange(value)
		c.numbers = append(c.numbers, r)
		return ok
	case c.field.isLink():
		c.words = append(c.words, strings.Trim(value, `"`))
		return true
	}
	word := strings.ToLower(value)
	if name, numeric := protocolNames[word]; numeric {
		word = name
	}
	c.words = append(c.words, word)
	return c.field != connState || slices.Contains(knownStates, word)
}

// assumptions lists the opaque conditions that hold for a sample, and the sets that its peer is in. Each key has a
// line of its own. It is a string, so that samples can be compared.
type assumptions string

func (a assumptions) has(key string) bool {
	return a != "" && strings.Contains(string(a), "\n"+key+"\n")
}

// toggled adds a key, or takes it out.
func (a assumptions) toggled(key string) assumptions {
	entry := "\n" + key + "\n"
	if a.has(key) {
		return assumptions(strings.Replace(string(a), entry, "", 1))
	}
	return a + assumptions(entry)
}
