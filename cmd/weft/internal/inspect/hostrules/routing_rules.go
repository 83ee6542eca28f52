package hostrules

import (
	"fmt"
	"strings"
)

// ParseRoutingRules parses the output of ip -details rule show. family is -4 or -6.
func ParseRoutingRules(family, text string) (list []Rule) {
	for line := range strings.Lines(text) {
		priority, selectors, _ := strings.Cut(strings.TrimSpace(line), ":")
		selectors, protocol, _ := strings.Cut(selectors, " proto ")
		if protocol == "kernel" { // weft gives its own rules this protocol.
			continue
		}
		r := routingRule(family, priority, strings.Fields(strings.ReplaceAll(selectors, "[detached]", "")))
		if len(r.Matches) > 0 {
			list = append(list, r)
		}
	}
	return list
}

func routingRule(family, priority string, words []string) Rule {
	text := strings.Join(words, " ")
	r := Rule{
		Text:    fmt.Sprintf("ip %s rule add priority %s %s", family, priority, text),
		shape:   []string{"ip", family},
		permits: strings.Contains(text+" ", " lookup main "),
	}
	negated := strings.HasPrefix(text, "not ")
	previous := ""
	for _, word := range words {
		if previous == "iif" || previous == "oif" {
			r.add(Match{iface: word, Negated: negated, NoWildcard: true})
		} else {
			r.addWord(word, negated)
		}
		previous = word
	}
	return r
}
