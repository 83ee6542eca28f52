package rulediff

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/internal/lazyregexp"
)

var (
	baseChainLine = lazyregexp.New(`^type (\w+) hook (\w+) .*priority (-?\w+)(?: ([-+]) (\d+))?;(?: policy (\w+);)?`)

	namedPriorities = map[string]int{"raw": -300, "mangle": -150, "dstnat": -100, "filter": 0, "security": 50, "srcnat": 100}
)

// nftBlock is a chain, set or map of a listing.
type nftBlock struct {
	kind, name string
	lines      []string
}

// splitBlocks returns the parts of a table. An anonymous chain becomes a chain of its own.
func splitBlocks(listing string) (blocks []*nftBlock) {
	var open []*nftBlock // the table, and the blocks within it that the line is in
	for line := range strings.Lines(listing) {
		line = strings.TrimSpace(line)
		bare, _, _ := strings.Cut(line, " # handle ")
		words := strings.Fields(bare)
		switch {
		case strings.HasPrefix(bare, "}"):
			open = open[:max(len(open)-1, 0)]
		case !strings.HasSuffix(bare, "{"):
			if len(open) > 0 {
				open[len(open)-1].lines = append(open[len(open)-1].lines, line)
			}
		case len(open) < 2:
			open = append(open, &nftBlock{kind: words[0], name: strings.Trim(words[max(len(words)-2, 0)], `"`)})
			blocks = append(blocks, open[len(open)-1])
		default:
			outer := open[len(open)-1]
			inner := &nftBlock{kind: "chain", name: fmt.Sprintf("%s%s%d", outer.name, anonymousSuffix, len(outer.lines))}
			outer.lines = append(outer.lines, strings.TrimSuffix(bare, "{")+inner.name)
			open = append(open, inner)
			blocks = append(blocks, inner)
		}
	}
	return blocks
}

// anonymousSuffix is in the names that anonymous chains get here. No command can name such a chain.
const anonymousSuffix = "(anonymous)"

// elements returns the elements of a set or map, in braces.
func (b nftBlock) elements() string {
	_, text, _ := strings.Cut(strings.Join(b.lines, " "), "elements = ")
	return text[:strings.LastIndex(text, "}")+1]
}

// nftTable is a table that is being parsed.
type nftTable struct {
	*table
	elements map[string]string // of the sets and maps, by @NAME
	sets     map[string]*addressSet
}

// parseNftables parses the output of nft --handle list table. It returns nil for a table that cannot make a difference.
func (f *Firewall) parseNftables(listing hostrules.NftablesListing) *table {
	familyName, name, _ := strings.Cut(listing.Table, " ")
	seesIP := slices.Contains([]family{ipv4, ipv6, inet}, family(familyName))
	hasZones := name == "firewalld" // Docker and weft install put their bridges into zones that accept.
	if !seesIP || hasZones || strings.Contains(listing.Text, "\n\tflags dormant") {
		return nil
	}
	t := nftTable{
		table:    &table{program: "nft", family: family(familyName), name: name, created: f.created[listing.Table]},
		elements: map[string]string{}, sets: map[string]*addressSet{},
	}
	blocks := splitBlocks(listing.Text)
	for _, b := range blocks {
		if b.kind == "set" || b.kind == "map" {
			t.elements["@"+b.name] = b.elements()
		}
	}
	for _, b := range blocks {
		if b.kind == "chain" && !f.leftToIptables(t.table, b.name) {
			t.addChain(b)
		}
	}
	return t.table
}

// leftToIptables reports whether iptables-save has listed a chain of nftables. That includes FORWARD in any case:
// weft's hook gets there only through iptables.
func (f *Firewall) leftToIptables(t *table, chainName string) bool {
	if !hostrules.IsIptablesTable(string(t.family) + " " + t.name) {
		return false
	}
	listed := func(o *table) bool {
		return o.isIptables() && !o.legacy && o.family == t.family && o.name == t.name && o.chain(chainName) != nil
	}
	return slices.ContainsFunc(f.tables, listed) || t.name == "filter" && chainName == "FORWARD"
}

func (t nftTable) addChain(b *nftBlock) {
	c := t.ensureChain(b.name)
	place := "nft " + string(t.family) + " " + t.name + " " + c.name + ": "
	for _, line := range b.lines {
		body, handle, _ := strings.Cut(line, " # handle ")
		if base := baseChainLine().FindStringSubmatch(body); base != nil {
			c.nat, c.hook = base[1] == "nat", base[2]
			c.priority = parsePriority(base[3], base[4]+base[5])
			if base[6] == "drop" {
				c.policy = &rule{chain: c, text: place + "policy drop", verdict: drop}
			}
			continue
		}
		for _, words := range t.expand(nftWords(body)) {
			r := &rule{chain: c, text: place + strings.Join(strings.Fields(body), " "), line: body}
			r.number, _ = strconv.Atoi(handle) // Without one, no command can replace the rule.
			if t.name == hostrules.DockersTable {
				r.owner = docker
			}
			t.parseRule(r, words)
			c.rules = append(c.rules, r)
		}
	}
}

// parsePriority parses a number, or a name with an offset such as -1.
func parsePriority(base, offset string) int {
	priority, named := namedPriorities[base]
	if !named {
		priority, _ = strconv.Atoi(base) // nft prints no other form.
	}
	added, _ := strconv.Atoi(offset) // It may be empty.
	return priority + added
}

// expand returns simpler rules that together have the effect of one.
func (t nftTable) expand(words []string) (rules [][]string) {
	for _, rule := range t.expandVerdictMap(words) {
		for _, simpler := range t.expandMarkMap(t.withMapKeys(rule)) {
			rules = append(rules, t.expandConcatenation(simpler)...)
		}
	}
	return rules
}

// withMapKeys adds a condition to a rule such as "dnat to tcp dport map { 2222 : … }", which applies only to the keys.
func (t nftTable) withMapKeys(words []string) []string {
	statement, to, end := slices.IndexFunc(words, isVerdict), slices.Index(words, "to"), slices.Index(words, "map")
	if statement < 0 || to < statement || end < to || end+1 == len(words) {
		return words
	}
	var keys []string
	for _, element := range t.values(words[end+1]) {
		key, _, _ := strings.Cut(element, " : ")
		keys = append(keys, key)
	}
	return slices.Concat(words[:statement], words[to+1:end], []string{"{ " + strings.Join(keys, ", ") + " }"}, words[statement:])
}

// expandMarkMap returns a rule for each element in "meta mark set tcp dport map { 80 : 1 }", or the rule itself.
func (t nftTable) expandMarkMap(words []string) (rules [][]string) {
	set, end := slices.Index(words, "set"), slices.Index(words, "map")
	if set < 2 || words[set-1] != "mark" || end < set+2 || end+1 == len(words) {
		return [][]string{words}
	}
	before, statement, key, after := words[:set-2], words[set-2:set+1], words[set+1:end], words[end+2:]
	for _, element := range t.values(words[end+1]) {
		value, mark, _ := strings.Cut(element, " : ")
		rules = append(rules, slices.Concat(before, key, []string{"{ " + value + " }"}, statement, []string{mark}, after))
	}
	return rules
}

// expandConcatenation returns a rule for each element of a match such as "ip daddr . tcp dport { … }", or the rule itself
// if the match is of another form, or has very many elements or none.
func (t nftTable) expandConcatenation(words []string) (rules [][]string) {
	const mostElements = 256
	unchanged := [][]string{words}
	start := 0
	for ; start < len(words) && !isVerdict(words[start]); start++ {
		if _, length := selectorAt(words[start:]); length > 0 && start+length < len(words) && words[start+length] == "." {
			break
		}
	}
	var parts [][]string
	next := start
	for {
		_, length := selectorAt(words[next:])
		if length == 0 || next+length == len(words) {
			return unchanged
		}
		parts = append(parts, words[next:next+length])
		next += length + 1
		if words[next-1] != "." {
			break
		}
	}
	elements := t.values(words[next-1])
	if len(elements) == 0 || len(elements) > mostElements {
		return unchanged
	}
	for _, element := range elements {
		values := strings.Split(element, " . ")
		if len(values) != len(parts) {
			return unchanged
		}
		rule := slices.Clone(words[:start])
		for i, part := range parts {
			rule = slices.Concat(rule, part, []string{values[i]})
		}
		rules = append(rules, append(rule, words[next:]...))
	}
	return rules
}

// expandVerdictMap returns a rule for each element of a rule's vmap, or the rule itself.
func (t nftTable) expandVerdictMap(words []string) (rules [][]string) {
	i := slices.Index(words, "vmap")
	if i < 0 || i+1 == len(words) {
		return [][]string{words}
	}
	for _, element := range t.values(words[i+1]) {
		key, verdict, _ := strings.Cut(element, " : ")
		rules = append(rules, slices.Concat(words[:i], []string{"{ " + key + " }"}, nftWords(verdict)))
	}
	return rules
}

// values returns the single values in a word: those of a named set, of a list in braces, or between commas.
func (t nftTable) values(word string) (list []string) {
	if elements, named := t.elements[word]; named {
		word = elements
	}
	for value := range strings.SplitSeq(strings.Trim(word, "{}"), ",") {
		if value = strings.TrimSpace(value); value != "" {
			list = append(list, value)
		}
	}
	return list
}

// addressSet returns a named set of addresses.
func (t nftTable) addressSet(name string) *addressSet {
	if t.sets[name] != nil {
		return t.sets[name]
	}
	set := &addressSet{name: string(t.family) + " " + t.name + " " + name}
	for _, element := range t.values(name) {
		address, _, _ := strings.Cut(element, " ") // A timeout or a comment may follow.
		if r, ok := parseAddressRange(address); ok {
			set.members.AddRange(r)
		}
	}
	t.sets[name] = set
	return set
}
