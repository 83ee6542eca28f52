package rulediff

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// parseRoutingRules returns the rules of ip rule that look at the mark, as a chain that follows all others of the hook
// prerouting. It ignores their other selectors, which give the same result with both drivers.
func parseRoutingRules(fam family, text string) *table {
	t := &table{program: "ip -4", family: fam}
	if fam == ipv6 {
		t.program = "ip -6"
	}
	c := &chain{table: t, hook: prerouting, priority: math.MaxInt32}
	t.chains = []*chain{c}
	for line := range strings.Lines(text) {
		priority, selectors, _ := strings.Cut(line, ":")
		selectors, protocol, _ := strings.Cut(strings.TrimSpace(selectors), " proto ")
		words := strings.Fields(strings.ReplaceAll(selectors, "[detached]", ""))
		i := slices.Index(words, "fwmark")
		if i < 0 || i+1 == len(words) || protocol == "kernel" { // weft gives its own rules this protocol.
			continue
		}
		byMark, ok := markCondition(packetMark, false, words[i+1])
		if !ok {
			continue
		}
		r := &rule{chain: c, line: strings.Join(words, " "), conditions: []condition{byMark}, verdict: route}
		r.number, _ = strconv.Atoi(priority) // ip prints a number.
		r.text = fmt.Sprintf("%s rule add priority %d %s", t.program, r.number, r.line)
		c.rules = append(c.rules, r)
	}
	return t
}
