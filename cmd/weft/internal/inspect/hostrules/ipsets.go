package hostrules

import (
	"slices"
	"strings"
)

// ipsetReference is a --match-set of an iptables rule.
type ipsetReference struct {
	name     string
	negated  bool
	position int // as in Match
}

// ipsetEntry is a line "add" of ipset save.
type ipsetEntry struct {
	value    string // its dimensions with commas between them, or in a list:set the name of a set
	nomatch  bool   // whether it is an exception from a wider entry
	wildcard bool   // whether its interface is only the beginning of a name
}

// ExpandIPSets gives each rule a match for every address and interface in its sets. text is the output of ipset save.
func (rs *Rules) ExpandIPSets(text string) {
	sets := parseIPSets(text)
	for i, r := range rs.List {
		for _, reference := range r.ipsets {
			for _, entry := range sets[reference.name] {
				members, isSet := sets[entry.value]
				if !isSet {
					members = []ipsetEntry{entry}
				}
				for _, member := range members {
					rs.List[i].Matches = append(rs.List[i].Matches, member.matches(reference)...)
				}
			}
		}
	}
}

func parseIPSets(text string) map[string][]ipsetEntry {
	sets := map[string][]ipsetEntry{}
	for line := range strings.Lines(text) {
		words := strings.Fields(quotedComment().ReplaceAllString(line, ""))
		if len(words) < 3 || words[0] != "add" {
			continue
		}
		name, flags := words[1], words[3:]
		sets[name] = append(sets[name], ipsetEntry{words[2], slices.Contains(flags, "nomatch"), slices.Contains(flags, "wildcard")})
	}
	return sets
}

// matches returns a match for each dimension. A port or a MAC address passes for an interface, which no bridge matches.
func (e ipsetEntry) matches(reference ipsetReference) (list []Match) {
	for value := range strings.SplitSeq(e.value, ",") {
		m := Match{Prefix: ParsePrefix(value), Negated: reference.negated != e.nomatch, NoWildcard: !e.wildcard, position: reference.position}
		switch {
		case m.Prefix.IsValid():
		case e.wildcard:
			m.iface = value + "+"
		default:
			m.iface = value
		}
		list = append(list, m)
	}
	return list
}
