// Package hostrules reads the rules of the host: those of iptables with their ipsets, of nftables, and of policy
// routing. It finds the addresses and interfaces that each names. Package rulediff follows packets through them.
package hostrules

import (
	"net/netip"
	"slices"
	"strings"
)

// Rules has the rules of the host.
type Rules struct {
	Listings
	List   []Rule // all except Docker's and weft's own
	Unread string // why rules may be missing, or ""
	Hidden string // why the host's programs may not show all rules, or ""
}

// Rule is a rule of iptables, nftables or ip rule, or a line with elements of an nftables set.
type Rule struct {
	Text    string
	shape   []string // the words without the values of the matches
	Matches []Match

	ipsets  []ipsetReference
	drops   bool // whether it is known to block the packets that it matches
	permits bool // whether it is known not to block or divert the packets that it matches
}

// Match is a condition of a rule, with either a prefix or an interface.
type Match struct {
	Prefix     netip.Prefix
	iface      string // a name, or its beginning and a wildcard
	Negated    bool
	NoWildcard bool // whether the rule can name an interface only in full
	position   int  // the number of words of the shape before it, which the elements of a set share
}

// OpensWithout reports whether more traffic may pass once packets lack the address or interface of a match. A rule that
// leads to a chain or a routing table may do either.
func (r Rule) OpensWithout(m Match) bool {
	if m.Negated {
		return !r.drops
	}
	return !r.permits
}

func (r *Rule) add(m Match) {
	m.position = len(r.shape)
	r.Matches = append(r.Matches, m)
}

// addWord adds an address to the matches, or any other word to the shape. An address range counts as its two ends.
func (r *Rule) addWord(word string, negated bool) {
	ends := strings.SplitN(word, "-", 2)
	if !ParsePrefix(ends[0]).IsValid() {
		r.shape = append(r.shape, word)
		return
	}
	for _, end := range ends {
		r.add(Match{Prefix: ParsePrefix(end), Negated: negated})
	}
}

// HasInterface reports whether the match names an interface, exactly or with a wildcard.
func (m Match) HasInterface(name string) bool {
	if start := strings.TrimRight(m.iface, "+*"); start != m.iface {
		return strings.HasPrefix(name, start)
	}
	return m.iface == name
}

// CoversAll reports whether the rule's match number i, or a copy of it, covers the subnets of its IP family.
func (rs Rules) CoversAll(r Rule, i int, subnets []netip.Prefix) bool {
	for _, subnet := range subnets {
		sameFamily := subnet.Addr().Is4() == r.Matches[i].Prefix.Addr().Is4()
		if sameFamily && !rs.AlsoMatches(r, i, func(m Match) bool { return Covers(m.Prefix, subnet) }) {
			return false
		}
	}
	return true
}

// AlsoMatches reports whether the rule's match number i has a wanted alternative: in its own set, or in a copy of the
// rule that differs only in that value.
func (rs Rules) AlsoMatches(r Rule, i int, wanted func(Match) bool) bool {
	old := r.Matches[i]
	if slices.ContainsFunc(r.Matches, func(m Match) bool { return m.position == old.position && m.Negated == old.Negated && wanted(m) }) {
		return true
	}
	isOld := func(m Match) bool { return m.iface == old.iface && m.Prefix == old.Prefix }
	if !slices.ContainsFunc(r.Matches, func(m Match) bool { return isOld(m) && !m.Negated }) {
		return false // A copy does not keep a rule for "all but this" from matching.
	}
	replaces := func(m, copied Match) bool {
		if isOld(m) {
			return wanted(copied)
		}
		return m == copied
	}
	return slices.ContainsFunc(rs.List, func(o Rule) bool {
		return slices.Equal(o.shape, r.shape) && slices.EqualFunc(r.Matches, o.Matches, replaces)
	})
}

// Covers reports whether all addresses of inner are in outer.
func Covers(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

// ParsePrefix parses a subnet or an address. It returns the zero Prefix for any other word.
func ParsePrefix(word string) netip.Prefix {
	if addr, err := netip.ParseAddr(word); err == nil {
		return netip.PrefixFrom(addr, addr.BitLen())
	}
	prefix, _ := netip.ParsePrefix(word)
	return prefix
}
