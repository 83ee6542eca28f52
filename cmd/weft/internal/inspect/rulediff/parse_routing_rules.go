package rulediff

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// mainPriority is that of the kernel's routing rule for the main table.
const mainPriority = 32766

// routingFields has the selectors of ip rule whose argument is a value of a field.
var routingFields = map[string]field{
	"from": srcAddr, "to": dstAddr, "iif": inLink, "oif": outLink, "ipproto": protocol, "sport": srcPort, "dport": dstPort,
}

// parseRouting returns the routing rules that precede the main table, as the chain of the hook routing. rules and routes
// are the output of ip -details rule show, and of ip route show table all.
func parseRouting(fam family, rules, routes string) *table {
	t := &table{program: "ip -4", family: fam, routes: parseRoutes(fam, routes)}
	if fam == ipv6 {
		t.program = "ip -6"
	}
	c := &chain{table: t, hook: routing}
	t.chains = []*chain{c}
	for line := range strings.Lines(rules) {
		priority, selectors, _ := strings.Cut(line, ":")
		selectors, protocol, _ := strings.Cut(strings.TrimSpace(selectors), " proto ")
		words := strings.Fields(strings.ReplaceAll(selectors, "[detached]", ""))
		r := rule{chain: c, line: strings.Join(words, " ")}
		r.number, _ = strconv.Atoi(priority) // ip prints a number.
		r.text = fmt.Sprintf("%s rule add priority %d %s", t.program, r.number, r.line)
		if protocol != "kernel" && r.number < mainPriority { // weft gives its own rules this protocol.
			c.rules = append(c.rules, r.withSelectors(words)...)
		}
	}
	// Two /1 routes that hide the default route have the effect of a VPN's rule.
	if half, found := t.routes.lookup(mainTable, distantPeers[fam]); found && half.to.Bits() == 1 {
		split := &rule{chain: c, text: t.program + " route add " + half.line, number: mainPriority, verdict: route}
		split.lookup = routeLookup{table: mainTable, isVPNs: true}
		c.rules = append(c.rules, split)
	}
	return t
}

// withSelectors returns a routing rule with its selectors and its action. A rule with "not" applies if any selector
// fails, so it becomes one rule for each.
func (r rule) withSelectors(words []string) (list []*rule) {
	for i, word := range words {
		value := strings.Join(words[i+1:min(i+2, len(words))], "")
		switch word {
		case "lookup":
			r.verdict, r.lookup.table = route, value
		case "suppress_prefixlength":
			longest, _ := strconv.Atoi(value) // ip prints a number.
			r.lookup.fewestBits = longest + 1
		case "prohibit", "unreachable", "blackhole":
			r.verdict = drop
		case "goto":
			r.verdict = unknown
		default:
			if c, found := routingCondition(word, value); found {
				r.conditions = append(r.conditions, c)
			}
		}
	}
	negated := slices.Contains(words, "not")
	selects := func(c condition) bool { return c.field == srcAddr || c.field == packetMark && c.numbers[0].first != 0 }
	ownTable := !slices.Contains([]string{"", "local", mainTable, "default", "[l3mdev-table]"}, r.lookup.table)
	r.lookup.isVPNs = ownTable && (negated || !slices.ContainsFunc(r.conditions, selects))
	if !negated {
		return []*rule{&r}
	}
	for _, c := range r.conditions {
		c.negated = true
		alternative := r
		alternative.conditions = []condition{c}
		list = append(list, &alternative)
	}
	return list
}

// routingCondition parses a selector of ip rule. It finds none in "from all".
func routingCondition(selector, value string) (c condition, found bool) {
	switch selector {
	case "fwmark":
		return markCondition(packetMark, false, value)
	case "tos", "dscp", "tun_id", "flowlabel":
		return condition{key: selector + " " + value}, true
	case "uidrange": // The kernel routes forwarded packets as root, who also runs docker-proxy.
		return condition{field: ipFamily, negated: strings.HasPrefix(value, "0-")}, true
	}
	name, known := routingFields[selector]
	if !known {
		return c, false
	}
	c, found = newCondition(name, false, []string{value})
	if name == inLink && value == "lo" { // That stands for the host's own packets.
		c.words = []string{""}
	}
	return c, found
}

// parseRoutes parses the output of ip route show table all. Of several routes to one destination, it keeps the first,
// which has the lowest metric.
func parseRoutes(fam family, text string) routeTables {
	tables := routeTables{}
	for line := range strings.Lines(strings.ReplaceAll(text, "\n\tnexthop", " nexthop")) {
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		r := routeEntry{line: strings.Join(words, " "), link: wordAfter(words, "dev")}
		r.to = parseDestination(fam, words[0])
		if !r.to.IsValid() {
			r.kind, r.to = words[0], parseDestination(fam, words[1])
		}
		key := routeKey{cmp.Or(wordAfter(words, "table"), mainTable), r.to}
		if _, known := tables[key]; !known {
			tables[key] = r
		}
	}
	return tables
}

func wordAfter(words []string, keyword string) string {
	if i := slices.Index(words, keyword); i >= 0 && i+1 < len(words) {
		return words[i+1]
	}
	return ""
}
