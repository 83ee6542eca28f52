package rulediff

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
)

var (
	baseChainLine = regexp.MustCompile(`^type (\w+) hook (\w+) .*priority (-?\w+)(?: ([-+]) (\d+))?;(?: policy (\w+);)?`)

	namedPriorities = map[string]int{"raw": -300, "mangle": -150, "dstnat": -100, "filter": 0, "security": 50, "srcnat": 100}
)

// nftBlock is a chain, set or map of a listing.
type nftBlock struct {
	kind, name string
	lines      []string
}

// splitBlocks returns the parts of a table. It leaves out the rules of anonymous chains.
func splitBlocks(listing string) (blocks []nftBlock) {
	const inTable, inBlock = 1, 2
	depth := 0
	for line := range strings.Lines(listing) {
		line = strings.TrimSpace(line)
		bare, _, _ := strings.Cut(line, " # handle ")
		words := strings.Fields(bare)
		opens := strings.HasSuffix(bare, "{")
		switch {
		case strings.HasPrefix(bare, "}"):
			depth--
		case depth == inTable && opens:
			blocks = append(blocks, nftBlock{kind: words[0], name: strings.Trim(words[max(len(words)-2, 0)], `"`)})
		case depth == inBlock && len(blocks) > 0:
			last := &blocks[len(blocks)-1]
			last.lines = append(last.lines, line)
		}
		if opens {
			depth++
		}
	}
	return blocks
}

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
		return o.isIptables() && o.created == t.created && o.chain(chainName) != nil
	}
	return slices.ContainsFunc(f.tables, listed) || t.name == "filter" && chainName == "FORWARD"
}

func (t nftTable) addChain(b nftBlock) {
	c := t.ensureChain(b.name)
	place := "nft " + string(t.family) + " " + t.name + " " + c.name + ": "
	for _, line := range b.lines {
		body, handle, _ := strings.Cut(line, " # handle ")
		if base := baseChainLine.FindStringSubmatch(body); base != nil {
			c.nat, c.hook = base[1] == "nat", base[2]
			c.priority = parsePriority(base[3], base[4]+base[5])
			if base[6] == "drop" {
				c.policy = &rule{chain: c, text: place + "policy drop", verdict: drop}
			}
			continue
		}
		for _, words := range t.expandVerdictMap(nftWords(body)) {
			r := &rule{chain: c, text: place + strings.Join(strings.Fields(body), " "), line: body}
			r.number, _ = strconv.Atoi(handle) // Without a handle, no command can replace the rule.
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
