package hostrules

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
	"github.com/weftnet/weft/internal/iptrule"
)

// WidenCommand returns the command that applies a rule for one interface to others too, or "" if there is none. others
// is a name, or its beginning and a plus. The commands for several rules work in any order.
func (rs Rules) WidenCommand(r Rule, name, others string) string {
	switch {
	case strings.Contains(r.Text, LineBreak):
		return ""
	case strings.HasPrefix(r.Text, "nft "):
		return rs.widenNftables(r, name, strings.Replace(others, "+", "*", 1))
	}
	return widenIptables(r, name, others)
}

// widenIptables inserts a copy behind the rule. The first line of iptables -S is that of the chain itself.
func widenIptables(r Rule, name, others string) string {
	place, rest, found := strings.Cut(r.Text, " -A ")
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
func (rs Rules) widenNftables(r Rule, name, others string) string {
	place, text, _ := strings.Cut(strings.TrimPrefix(r.Text, "nft "), ": ")
	handle := rs.handleOf(place, text)
	if handle == "" || strings.Contains(text, " : ") { // An element of a map needs a value.
		return ""
	}
	names := func(quoted string) bool { return Match{iface: strings.Trim(quoted, `"`)}.HasInterface(name) }
	widened := anonymousSet.ReplaceAllStringFunc(text, func(set string) string {
		if !slices.ContainsFunc(quotedWord.FindAllString(set, -1), names) {
			return set
		}
		return fmt.Sprintf(`%s, "%s" }`, strings.TrimSuffix(set, " }"), others)
	})
	// The command replace aborts for a set with wildcards.
	// Upstream: seen on nft 1.0.6.
	if widened != text {
		return steps.Line("nft", fmt.Sprintf("add rule %s position %s %s; delete rule %[1]s handle %[2]s", place, handle, widened))
	}
	if slices.ContainsFunc(r.Matches, func(m Match) bool { return m.Negated && m.HasInterface(name) }) {
		return ""
	}
	copied := quotedWord.ReplaceAllStringFunc(text, func(quoted string) string {
		if !names(quoted) {
			return quoted
		}
		return `"` + others + `"`
	})
	return steps.Line("nft", fmt.Sprintf("add rule %s position %s %s", place, handle, copied))
}

var (
	anonymousSet = regexp.MustCompile(`\{ [^{}]* \}`)
	quotedWord   = regexp.MustCompile(`"[^"]*"`)
)

// handleOf returns the handle of a rule of nftables, or "". place has the family, the table and the chain.
func (rs Rules) handleOf(place, text string) string {
	for _, listing := range rs.Nftables {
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
