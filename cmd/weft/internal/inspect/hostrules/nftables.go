package hostrules

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// DockersTable is the name of the tables of Docker's nftables backend.
const DockersTable = "docker-bridges"

var (
	// weftsTable matches the nftables tables of any instance.
	weftsTable = lazyregexp.New(` weft([_.].*)?$`)
	// iptablesTable matches the nftables tables that iptables uses.
	iptablesTable = lazyregexp.New(`^ip6? (filter|nat|mangle|raw|security)$`)
	quotedComment = lazyregexp.New(` comment "(\\.|[^"])*"`)
	// permittingVerdict matches the verdicts that let a packet go on.
	permittingVerdict = lazyregexp.New(` (accept|return|masquerade|snat|dnat)( |$)`)
	droppingVerdict   = lazyregexp.New(` (drop|reject)( |$)`)
)

// IsIptablesTable reports whether iptables keeps its rules in a table of nftables, given by family and name.
func IsIptablesTable(table string) bool { return iptablesTable().MatchString(table) }

// ParseNftables parses the output of nft list table. It leaves out the chains that iptables-save has printed in saved.
func ParseNftables(table, text, saved string) (list []Rule) {
	chain, skipped := "", false
	for line := range strings.SplitSeq(text, "\n") {
		words := strings.Fields(line)
		if len(words) == 3 && words[2] == "{" {
			chain = words[1]
			skipped = IsIptablesTable(table) && strings.Contains(saved, "\n:"+chain+" ")
			continue
		}
		if skipped {
			continue
		}
		r := nftablesRule("nft " + table + " " + chain + ": " + strings.Join(words, " "))
		if table == "inet firewalld" { // Docker and weft install put their bridges into zones.
			r.Matches = slices.DeleteFunc(r.Matches, func(m Match) bool { return m.iface != "" })
		}
		if len(r.Matches) > 0 {
			list = append(list, r)
		}
	}
	return list
}

func nftablesRule(text string) Rule {
	bare := quotedComment().ReplaceAllString(text, "")
	r := Rule{Text: text, permits: permittingVerdict().MatchString(bare), drops: droppingVerdict().MatchString(bare)}
	negated, inSet := false, false
	for word := range strings.FieldsSeq(strings.ReplaceAll(bare, ",", " ")) {
		if strings.HasPrefix(word, `"`) {
			r.add(Match{iface: strings.Trim(word, `"`), Negated: negated})
		} else {
			r.addWord(word, negated)
		}
		inSet = word == "{" || inSet && word != "}"
		negated = word == "!=" || negated && inSet
	}
	return r
}
