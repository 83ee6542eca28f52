package rulediff

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
)

var (
	// nftWord matches a quoted text, a list in braces, or a word.
	nftWord = lazyregexp.New(`"[^"]*"|\{[^{}]*\}|\S+`)
	// passiveStatement matches the statements that only describe, count or log.
	passiveStatement = lazyregexp.New(`(^| )(comment "[^"]*"|counter( name "[^"]*"| packets \d+ bytes \d+)?|` +
		`log( prefix "[^"]*"| (level|group|snaplen|queue-threshold) \S+| flags (tcp |ip )?\S+)*)( |$)`)
)

func nftWords(rule string) []string {
	for passiveStatement().MatchString(rule) {
		rule = passiveStatement().ReplaceAllString(rule, " ")
	}
	return nftWord().FindAllString(rule, -1)
}

// selector is an expression of nft. Some hold only for one IP family or protocol.
type selector struct {
	field   field
	implies field
	implied string
}

var selectors = map[string]selector{
	"ip saddr": {srcAddr, ipFamily, "ipv4"}, "ip6 saddr": {srcAddr, ipFamily, "ipv6"},
	"ip daddr": {dstAddr, ipFamily, "ipv4"}, "ip6 daddr": {dstAddr, ipFamily, "ipv6"},
	"ct original ip saddr": {origSrcAddr, ipFamily, "ipv4"}, "ct original ip6 saddr": {origSrcAddr, ipFamily, "ipv6"},
	"ct original ip daddr": {origDstAddr, ipFamily, "ipv4"}, "ct original ip6 daddr": {origDstAddr, ipFamily, "ipv6"},
	"ip protocol": {protocol, ipFamily, "ipv4"}, "ip6 nexthdr": {protocol, ipFamily, "ipv6"},
	"tcp sport": {srcPort, protocol, "tcp"}, "udp sport": {srcPort, protocol, "udp"}, "sctp sport": {srcPort, protocol, "sctp"},
	"tcp dport": {dstPort, protocol, "tcp"}, "udp dport": {dstPort, protocol, "udp"}, "sctp dport": {dstPort, protocol, "sctp"},
	"icmp type": {opaque, protocol, "icmp"}, "icmpv6 type": {opaque, protocol, "ipv6-icmp"},
	"th sport": {field: srcPort}, "th dport": {field: dstPort}, "ct original proto-dst": {field: origDstPort},
	"meta mark": {field: packetMark}, "ct mark": {field: connMark},
	"iifname": {field: inLink}, "iif": {field: inLink}, "oifname": {field: outLink}, "oif": {field: outLink},
	"meta nfproto": {field: ipFamily}, "meta l4proto": {field: protocol},
	"ct state": {field: connState}, "ct status": {field: connState}, "ct direction": {field: direction},
	"fib saddr type": {field: srcType}, "fib daddr type": {field: dstType},
}

// selectorAt returns the selector with which the words begin, and the number of its words, or 0.
func selectorAt(words []string) (s selector, length int) {
	const longest = 4
	for length := min(longest, len(words)); length > 0; length-- {
		if s, found := selectors[strings.Join(words[:length], " ")]; found {
			return s, length
		}
	}
	return s, 0
}

var nftVerdicts = map[string]verdict{
	"accept": accept, "drop": drop, "reject": drop, "return": back, "continue": goOn, "jump": jump, "goto": goTo,
	"dnat": dnat, "snat": snat, "masquerade": masquerade, "redirect": redirect, "tproxy": redirect, "notrack": notrack,
	"queue": unknown, "synproxy": unknown, "fwd": unknown,
}

var familyWords = map[string]string{"ip": "ipv4", "ip6": "ipv6"}

func isVerdict(word string) bool {
	_, found := nftVerdicts[word]
	return found
}

// parseRule fills in a rule's conditions and statements.
func (t nftTable) parseRule(r *rule, words []string) {
	for len(words) > 0 && !isVerdict(words[0]) {
		s, length := selectorAt(words)
		if s.field.isMark() && length < len(words) && words[length] == "set" {
			var write markWrite
			write, words = parseMarkStatement(s.field, words[length+1:])
			r.marks = append(r.marks, write)
			continue
		}
		c, used := t.parseMatch(s.field, words, length)
		if used == 0 {
			used = opaqueLength(words)
			c = condition{key: strings.Join(words[:used], " ")}
		}
		if s.implies != opaque {
			r.conditions = append(r.conditions, condition{field: s.implies, words: []string{s.implied}, implied: true})
		}
		c.nft = strings.Join(words[:used], " ")
		r.conditions = append(r.conditions, c)
		words = words[used:]
	}
	if len(words) > 0 {
		t.setVerdict(r, words)
	}
}

// parseMatch parses the mask, operator and value that follow a selector. It returns the number of words with those of
// the selector, or 0 for another form.
func (t nftTable) parseMatch(name field, words []string, next int) (c condition, used int) {
	at := func(i int) string {
		if i >= len(words) {
			return ""
		}
		return words[i]
	}
	mask, ok := ^uint32(0), name != opaque
	if name.isMark() && at(next) == "&" {
		mask, ok = parseNumber(at(next + 1))
		next += 2
	}
	negated := at(next) == "!="
	if negated || at(next) == "==" {
		next++
	}
	value := at(next)
	if limit, isNumber := parseNumber(at(next + 1)); isNumber && (name.isPort() || name.isMark()) {
		upTo, below := numberRange{0, limit}, numberRange{0, limit - 1}
		ranges := map[string]numberRange{"<=": upTo, ">": upTo, "<": below, ">=": below}
		if r, compares := ranges[value]; compares && ok && limit > 0 {
			return condition{field: name, negated: value[0] == '>', numbers: []numberRange{r}, mask: mask}, next + 2
		}
	}
	if !ok || slices.Contains([]string{"", ".", "!", "&", "<", ">", "<=", ">="}, value) {
		return c, 0
	}
	if name.isAddress() && strings.HasPrefix(value, "@") {
		return condition{field: name, negated: negated, set: t.addressSet(value)}, next + 1
	}
	c, ok = newCondition(name, negated, t.values(value))
	if !ok {
		return c, 0
	}
	c.mask = mask
	return c, next + 1
}

// opaqueLength returns the number of words before the next known selector or verdict.
func opaqueLength(words []string) int {
	_, length := selectorAt(words)
	for i := max(length, 1); i < len(words); i++ {
		_, found := selectorAt(words[i:])
		concatenated := words[i-1] == "."
		if isVerdict(words[i]) || found > 0 && !concatenated {
			return i
		}
	}
	return len(words)
}

// parseMarkStatement parses what follows "meta mark set" or "ct mark set", and returns the remaining words.
func parseMarkStatement(target field, words []string) (w markWrite, rest []string) {
	w.connection = target == connMark
	source, length := selectorAt(words)
	switch {
	case len(words) == 0:
		return w, nil
	case source.field == target:
		w.keep = ^uint32(0)
	case source.field.isMark():
		w.take = ^uint32(0)
	default:
		value, ok := parseNumber(words[0])
		w.flip, w.unknown = value, !ok
		return w, words[opaqueLength(words):]
	}
	for rest = words[length:]; len(rest) >= 2; rest = rest[2:] {
		operand, _ := parseNumber(rest[1]) // It counts only after one of these operators.
		switch rest[0] {
		case "&":
			w.keep, w.take, w.flip = w.keep&operand, w.take&operand, w.flip&operand
		case "|":
			w.keep, w.take, w.flip = w.keep&^operand, w.take&^operand, w.flip|operand
		case "^":
			w.flip ^= operand
		default:
			return w, rest
		}
	}
	return w, rest
}

// setVerdict reads the last statement of a rule.
func (t nftTable) setVerdict(r *rule, words []string) {
	r.verdict = nftVerdicts[words[0]]
	switch r.verdict {
	case jump, goTo:
		if len(words) < 2 {
			r.verdict = unknown
			return
		}
		r.jumpTo = t.ensureChain(strings.Trim(words[1], `"`))
	case dnat, snat, masquerade, redirect:
		r.statement = strings.Join(words, " ")
		if i := slices.Index(words, "to"); i >= 0 && i+1 < len(words) {
			r.to = parseNATTarget(words[i+1])
		}
		if len(words) > 1 && familyWords[words[1]] != "" { // In a table inet, "snat ip" leaves IPv6 alone.
			r.conditions = append(r.conditions, condition{field: ipFamily, words: []string{familyWords[words[1]]}, implied: true})
		}
	default:
	}
}
