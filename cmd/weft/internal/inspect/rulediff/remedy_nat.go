package rulediff

import (
	"fmt"
	"slices"
	"strings"
)

// earlierPriorities has a priority for each hook at which a chain for NAT precedes all of weft's.
var earlierPriorities = map[string]int{prerouting: -110, postrouting: 90}

// earlierNAT returns a command that repeats the administrator's NAT in a chain of nftables before weft's. iptables has
// no such chain. The command has all rules of the base chain that concern the network, because their order matters.
func (c *comparison) earlierNAT(x finding) (advice, command string) {
	hook := x.base.hook
	option := ""
	visits := slices.DeleteFunc(slices.Clone(c.natRules), func(v visit) bool { return v.base != x.base || v.rule.jumpTo != nil })
	if x.rule.verdict == snat && slices.Contains(c.local, x.rule.to.Addr()) {
		option = fmt.Sprintf("to give that address to all outgoing connections, set the option %s=%s; otherwise, ", sourceOption(c.family), x.rule.to.Addr())
	}
	advice = fmt.Sprintf("%srepeat the rule in a chain of nftables with the type nat and the priority %d", option, earlierPriorities[hook])
	slices.SortFunc(visits, func(a, b visit) int { return slices.Compare(a.position(), b.position()) })
	var rules []string
	for _, v := range visits {
		rule, ok := c.inWordsOfNft(v)
		if !ok {
			return advice, ""
		}
		rules = append(rules, rule+";")
	}
	if len(rules) == 0 {
		return advice, ""
	}
	table := string(c.family) + " local_nat"
	if t := x.base.table; !t.isIptables() { // The rules may use its sets.
		table = string(t.family) + " " + t.name
	}
	definition := fmt.Sprintf("table %s { chain %s_before_weft { type nat hook %[2]s priority %d; %s }; }",
		table, hook, earlierPriorities[hook], strings.Join(rules, " "))
	purpose := "to repeat the rule before weft's NAT"
	if x.aspect == inMasquerading && x.rule.verdict != snat {
		purpose = "to let them pass with the containers' own addresses"
	}
	return option + purpose, shellLine("nft", definition)
}

// position returns the places of the jumps that lead to a rule, and its own.
func (v *visit) position() (places []int) {
	for _, r := range append(slices.Clone(v.jumps), v.rule) {
		places = append(places, slices.Index(r.chain.rules, r))
	}
	return places
}

// inWordsOfNft writes a rule for NAT with the conditions of the jumps that lead to it.
func (c *comparison) inWordsOfNft(v visit) (text string, ok bool) {
	var words []string
	if v.base.hook == postrouting {
		words = append(words, "iifname "+c.network.Weft.nftPattern())
	}
	for _, r := range append(slices.Clone(v.jumps), v.rule) {
		for _, cond := range r.conditions {
			switch {
			case cond.implied:
			case cond.field.isLink() && cond.hasLink(c.network.Docker.Name):
				words = append(words, string(cond.field), operator(cond.negated), c.network.Weft.nftPattern())
			case cond.nft == "":
				return "", false
			default:
				words = append(words, maskNftMarks(cond.nft))
			}
		}
	}
	statement := c.natStatement(v)
	return strings.Join(append(words, statement), " "), statement != "" && len(v.rule.marks) == 0
}

// natStatement returns the statement with the effect that a rule has with Docker, or "".
func (c *comparison) natStatement(v visit) string {
	endsBaseChain := v.rule.verdict == accept || v.rule.verdict == back && len(v.jumps) == 0
	switch {
	case endsBaseChain && v.base.hook == postrouting && v.base.table.isIptables():
		// This skips Docker's masquerading. Only a translation, here to the same address, keeps later chains from theirs.
		return fmt.Sprintf("snat to %s saddr", c.family)
	case endsBaseChain:
		return "accept"
	}
	return v.rule.statement
}
