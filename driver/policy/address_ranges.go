package policy

import (
	"fmt"
	"slices"

	"github.com/weftnet/weft/internal/input"
)

// An IPv4 range such as 192.168.1.200-220 is also a valid name of a group, and a stored or advertised rule may have it
// as one. So ParseRules returns such a group too. The functions in this file turn it into addresses:
//
//   - In deny rules, the range always applies, because that only blocks more. The rule keeps its text, since hosts
//     compare policies by their text.
//   - In allow rules, the range applies only when a user types it, because a stored rule must not begin to allow more.
//     Such a rule is stored with subnets.

// ExpandRanges returns the rules with subnets in place of each address range.
func ExpandRanges(rules []Rule) []Rule {
	expanded := slices.Clone(rules)
	for i, rule := range rules {
		expanded[i].From = withoutRangeText(resolveRanges(rule.From))
		expanded[i].To = withoutRangeText(resolveRanges(rule.To))
	}
	return expanded
}

// WithDeniedRanges returns the policy with the address ranges of its deny rules in effect. A rule or policy that would
// become invalid stays unchanged, and Misreads reports it.
func (p Policy) WithDeniedRanges() Policy {
	resolved := p
	resolved.Deny = slices.Clone(p.Deny)
	changed := false
	for i, rule := range p.Deny {
		if !slices.ContainsFunc(rule.From, Peer.isRangeName) && !slices.ContainsFunc(rule.To, Peer.isRangeName) {
			continue
		}
		rule.From = resolveRanges(rule.From)
		rule.To = resolveRanges(rule.To)
		if rule.concernsNetwork() {
			resolved.Deny[i] = rule
			changed = true
		}
	}
	if !changed || resolved.checkSize() != nil {
		return p
	}
	return resolved
}

// isRangeName reports whether the Peer is a group with an address range as its name.
func (p Peer) isRangeName() bool { return p.Kind == KindGroup && input.IsRange(p.Group) }

// resolveRanges replaces each group whose name is a valid address range with the subnets of that range.
func resolveRanges(side []Peer) []Peer {
	var resolved []Peer
	for _, peer := range side {
		if !peer.isRangeName() {
			resolved = append(resolved, peer)
			continue
		}
		addresses, err := input.Range(peer.Group)
		if err != nil {
			resolved = append(resolved, peer)
			continue
		}
		for _, subnet := range addresses.Prefixes() {
			resolved = append(resolved, Peer{Kind: KindNet, Net: subnet, Range: peer.Group})
		}
	}
	return resolved
}

func withoutRangeText(side []Peer) []Peer {
	for i := range side {
		side[i].Range = ""
	}
	return side
}

// Misreads returns an error for each group in the rules that was probably meant as an address, and so matches nothing,
// and for each rule that covers more ports than it appears to.
func (p Policy) Misreads() []error {
	return slices.Concat(misreadRules("allow", p.Allow), misreadRules("deny", p.Deny))
}

func misreadRules(option string, rules []Rule) []error {
	var misreads []error
	for _, rule := range rules {
		for _, peer := range slices.Concat(rule.From, rule.To) {
			if peer.Kind == KindGroup && input.LooksLikeAddress(peer.Group) {
				misreads = append(misreads, fmt.Errorf("%s %s: %w", option, clip(rule.String()), whyNoAddress(peer.Group)))
			}
		}
		if err := rule.checkAmbiguousPorts(); err != nil {
			misreads = append(misreads, fmt.Errorf("%s %s: %w", option, clip(rule.String()), err))
		}
	}
	return misreads
}

// whyNoAddress explains why a word that looks like an address or a range is parsed as a group instead.
func whyNoAddress(word string) error {
	if !input.IsRange(word) {
		_, err := input.Address(word)
		return err
	}
	addresses, err := input.Range(word)
	if err != nil {
		return err
	}
	var subnets []Peer
	for _, subnet := range addresses.Prefixes() {
		subnets = append(subnets, Peer{Kind: KindNet, Net: subnet})
	}
	return fmt.Errorf("the range %s is taken for a group here; write it as %s", word, join(subnets))
}
