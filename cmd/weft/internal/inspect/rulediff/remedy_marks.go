package rulediff

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/iptrule"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// otherBits is the mask for all of a mark but weft's bit.
const otherBits = ^uint32(datapath.AcceptMark)

var (
	quotedText = lazyregexp.New(`"(\\.|[^"\\])*"`)
	// maskedValue matches an option of iptables or a selector of ip rule with a mark and its mask.
	maskedValue = lazyregexp.New(`(--mark|--set-xmark|fwmark) (0x[0-9a-f]+|0)(/0x[0-9a-f]+)?`)
	// copyMask matches the masks with which CONNMARK copies a mark.
	copyMask = lazyregexp.New(`(--nfmask|--ctmask) (0x[0-9a-f]+)`)
	// nftMarkMatch matches a comparison of a mark up to its operator, or to the beginning of its value.
	nftMarkMatch = lazyregexp.New(`((?:meta|ct) mark)(?: & (0x[0-9a-f]+))? (0x|\{|@|==|!=|<|>|vmap)`)
	// nftMarkConstant matches a statement that overwrites the packet's mark.
	nftMarkConstant = lazyregexp.New(`meta mark set (0x[0-9a-f]+)`)
)

// maskedReplacement returns the commands that replace a rule with one that leaves weft's bit alone.
func maskedReplacement(r *rule) (advice, command string) {
	const purpose = "to replace it with one that has a mask"
	t := r.chain.table
	masked := outsideQuotes(r.line, maskIptablesMarks)
	if t.program == "nft" {
		masked = outsideQuotes(r.line, maskNftMarks)
	}
	switch {
	case masked == r.line, !r.canBeNamed():
		return fmt.Sprintf("give the mark the mask %#x", otherBits), ""
	case t.program == "nft":
		// Upstream: seen on nft 1.0.6: "replace rule" aborts for a rule with a set of subnets.
		old := fmt.Sprintf("rule %s %s %s handle %d", t.family, t.name, r.chain.name, r.number)
		return purpose, shellLine("nft", fmt.Sprintf("insert %s %s; delete %[1]s", old, masked))
	case t.isIptables():
		// -R would replace another rule if the numbers have changed meanwhile. The other remedies do not change them.
		insert := fmt.Sprintf("%s -I %s %d %s", t.command(), shellLine(r.chain.name), r.number, shellLine(iptrule.Words(masked)[2:]...))
		return purpose, fmt.Sprintf("%s && %s -D %s", insert, t.command(), shellLine(iptrule.Words(r.line)[1:]...))
	}
	change := func(verb, line string) string {
		return fmt.Sprintf("%s rule %s priority %d %s", t.program, verb, r.number, shellLine(strings.Fields(line)...))
	}
	return purpose, change("add", masked) + " && " + change("del", r.line)
}

// canBeNamed reports whether a command can repeat a rule.
func (r *rule) canBeNamed() bool {
	return !strings.Contains(r.chain.name+r.line, anonymousSuffix) && !strings.Contains(r.line, hostrules.LineBreak)
}

// outsideQuotes changes a rule, but not its comments.
func outsideQuotes(line string, change func(string) string) string {
	var changed strings.Builder
	end := 0
	for _, text := range quotedText().FindAllStringIndex(line, -1) {
		changed.WriteString(change(line[end:text[0]]))
		changed.WriteString(line[text[0]:text[1]])
		end = text[1]
	}
	return changed.String() + change(line[end:])
}

// maskIptablesMarks takes weft's bit out of the masks in a rule of iptables or of ip rule.
func maskIptablesMarks(line string) string {
	line = maskedValue().ReplaceAllStringFunc(line, func(option string) string {
		flag, text, _ := strings.Cut(option, " ")
		value, mask, _ := parseMaskedValue(text) // The pattern matches only numbers.
		if mask&datapath.AcceptMark == 0 {
			return option
		}
		return fmt.Sprintf("%s %#x/%#x", flag, value&otherBits, mask&otherBits)
	})
	return copyMask().ReplaceAllStringFunc(line, func(option string) string {
		flag, text, _ := strings.Cut(option, " ")
		mask, _ := parseNumber(text)
		return fmt.Sprintf("%s %#x", flag, mask&otherBits)
	})
}

// maskNftMarks makes a rule of nftables ignore and keep weft's bit.
func maskNftMarks(line string) string {
	line = nftMarkMatch().ReplaceAllStringFunc(line, func(match string) string {
		parts := nftMarkMatch().FindStringSubmatch(match)
		mask, _ := parseNumber(cmp.Or(parts[2], "0xffffffff"))
		if mask&datapath.AcceptMark == 0 {
			return match
		}
		rest := parts[3]
		if rest == "0x" || rest == "{" || rest == "@" {
			rest = "== " + rest
		}
		return fmt.Sprintf("%s & %#x %s", parts[1], mask&otherBits, rest)
	})
	return nftMarkConstant().ReplaceAllString(line, fmt.Sprintf("meta mark set meta mark & %#x | $1", datapath.AcceptMark))
}
