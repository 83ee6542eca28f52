package hostrules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/iptrule"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// WidenCommand returns the command that applies a rule for one interface to others too, or "" if there is none. rule
// is a Rule's Text. others is a name, or its beginning and a plus. The commands for several rules work in any order.
func (l Listings) WidenCommand(rule, name, others string) string {
	switch {
	case strings.Contains(rule, LineBreak):
		return ""
	case strings.HasPrefix(rule, "nft "):
		return l.widenNftables(rule, name, strings.Replace(others, "+", "*", 1))
	}
	return widenIptables(rule, name, others)
}

// widenIptables inserts a copy behind the rule. The first line of iptables -S is that of the chain itself.
func widenIptables(rule, name, others string) string {
	place, rest, found := strings.Cut(rule, " -A ")
	words := iptrule.Words(rest)
	replaced := false
	for i := 2; i < len(words); i++ {
		if (words[i-1] != "-i" && words[i-1] != "-o") || !(Match{iface: words[i]}).HasInterface(name) {
			continue
		}
		if words[i-2] == "!" { // A copy does not keep a rule for "all but this" from matching.
			return ""
		}
		words[i], replaced = others, true
	}
	if !found || !replaced {
		return ""
	}
	chain := words[0]
	position := fmt.Sprintf("$(%s | %s | cut -d: -f1)", steps.Line(place, "-S", chain), steps.Line("grep -nxFm1 --", "-A "+rest))
	return steps.Line(steps.Line(place, "-I", chain)+" "+position, words[1:]...)
}

// widenNftables adds an element to the rule's sets of interfaces, or else a copy behind the rule.
func (l Listings) widenNftables(rule, name, others string) string {
	place, text, _ := strings.Cut(strings.TrimPrefix(rule, "nft "), ": ")
	handle := l.handleOf(place, text)
	hasMap, hasOwnChain := strings.Contains(text, " : "), strings.HasSuffix(text, "{")
	if handle == "" || hasMap || hasOwnChain {
		return ""
	}
	names := func(quoted string) bool { return Match{iface: strings.Trim(quoted, `"`)}.HasInterface(name) }
	widened := anonymousSet().ReplaceAllStringFunc(text, func(set string) string {
		if !slices.ContainsFunc(quotedWord().FindAllString(set, -1), names) {
			return set
		}
		return fmt.Sprintf(`%s, "%s" }`, strings.TrimSuffix(set, " }"), others)
	})
	// The command replace aborts for a set with wildcards.
	// Upstream: seen on nft 1.0.6.
	if widened != text {
		return steps.Line("nft", fmt.Sprintf("add rule %s position %s %s; delete rule %[1]s handle %[2]s", place, handle, widened))
	}
	if slices.ContainsFunc(nftablesRule(text).Matches, func(m Match) bool { return m.Negated && m.HasInterface(name) }) {
		return ""
	}
	copied := quotedWord().ReplaceAllStringFunc(text, func(quoted string) string {
		if !names(quoted) {
			return quoted
		}
		return `"` + others + `"`
	})
	return steps.Line("nft", fmt.Sprintf("add rule %s position %s %s", place, handle, copied))
}

var (
	anonymousSet = lazyregexp.New(`\{ [^{}]* \}`)
	quotedWord   = lazyregexp.New(`"[^"]*"`)
)

// handleOf returns the handle of a rule of nftables, or "". place has the family, the table and the chain.
func (l Listings) handleOf(place, text string) string {
	for _, listing := range l.Nftables {
		chain := ""
		for line := range strings.Lines(listing.Text) {
			rule, handle, _ := strings.Cut(strings.Join(strings.Fields(line), " "), " # handle ")
			if name, found := strings.CutPrefix(rule, "chain "); found {
				chain = strings.TrimSuffix(name, " {")
			}
			if listing.Table+" "+chain == place && rule == text {
				return handle
			}
		}
	}
	return ""
}
