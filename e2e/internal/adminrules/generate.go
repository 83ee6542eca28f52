//go:build e2e

package adminrules

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// Set is the rules of one administrator, as commands with the variables of [Site.script].
type Set struct {
	Name     string
	IPv6     bool
	Commands []string
}

func (s Set) String() string {
	return fmt.Sprintf("%s (IPv6: %t):\n    %s", s.Name, s.IPv6, strings.Join(s.Commands, "\n    "))
}

func (s Set) family() int {
	if s.IPv6 {
		return 1
	}
	return 0
}

// mentions reports whether the commands have any of the texts.
func (s Set) mentions(texts ...string) bool {
	script := strings.Join(s.Commands, "\n")
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(script, text) })
}

// NamesBridge reports whether a rule selects Docker's or weft's bridges by their names.
func (s Set) NamesBridge() bool { return s.mentions("br-", "br+", "br*", "$BRIDGE", "wfb") }

// NamesContainer reports whether a rule may have the address of a container. Many of Docker's rules do, and those that
// are edited or copied outlast their network.
func (s Set) NamesContainer() bool {
	return s.mentions("SERVER", "$SIBLINGS", "narrow_rules", "copy_rules")
}

// ChangesDockersRules reports whether the set does more than add rules beside those of Docker.
func (s Set) ChangesDockersRules() bool { return s.mentions(" -F", "_rules ") }

// forwardChange matches the commands that change the chain FORWARD of the table filter, where the plugin has its rules.
var forwardChange = regexp.MustCompile(`(IPTABLES|-t filter) (-[AIFP] FORWARD|-F$)|_rules filter .*[ "]FORWARD`)

func (s Set) changesForward() bool { return slices.ContainsFunc(s.Commands, forwardChange.MatchString) }

// ChangesRouting reports whether the set has routing rules.
func (s Set) ChangesRouting() bool { return s.mentions("$IPROUTE") }

// filterBridges is the command that lets the rules see the packets between siblings too.
const filterBridges = "filter_bridges 1"

// Generate returns different sets, always the same for a seed. They take the shapes and places in turns, so that each
// occurs.
func Generate(count int, seed uint64) (list []Set) {
	g := generator{rand.New(rand.NewPCG(seed, seed)), places()}
	shapes := []struct {
		name     string
		commands func(place) []string
	}{
		{"single", g.single},
		{"flush", g.flush},
		{"mark", g.markAndMatch},
		{"routing", g.routing},
		{"exception", g.exception},
		{"address", g.containerAddress},
		{"single", g.single},
		{"edit", g.deleteOrNarrow},
		{"mark", g.markAndMatch},
		{"bridge", g.bridgeUnderDropPolicy},
		{"pair", g.unrelatedPair},
		{"copy", g.copyRules},
		{"saved mark", g.savedMark},
		{"admit", g.admit},
	}
	known := map[string]bool{}
	for len(list) < count {
		n := len(list)
		shape := shapes[n%len(shapes)]
		s := Set{Name: fmt.Sprintf("set %d, %s", n, shape.name), IPv6: g.IntN(4) == 0, Commands: shape.commands(g.places[n%len(g.places)])}
		if n%5 == 4 {
			s.Commands = append(s.Commands, filterBridges)
		}
		for known[s.key()] { // Some shapes have few forms.
			s.Commands = append(s.Commands, g.single(g.placeWhere(place.isNft))...)
		}
		known[s.key()] = true
		list = append(list, s)
	}
	return list
}

func (s Set) key() string { return fmt.Sprint(s.IPv6, s.Commands) }

type generator struct {
	*rand.Rand
	places []place
}

func pick[T any](g generator, list []T) T { return list[g.IntN(len(list))] }

// some returns each element with a chance of one half.
func some[T any](g generator, list []T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(T) bool { return g.IntN(2) == 0 })
}

// placeWhere returns any of the places that pass a test.
func (g generator) placeWhere(test func(place) bool) place {
	return pick(g, slices.DeleteFunc(slices.Clone(g.places), func(p place) bool { return !test(p) }))
}

func (g generator) single(p place) []string {
	return []string{g.rule(p, pick(g, p.targets()), g.IntN(3))}
}

func (g generator) unrelatedPair(p place) []string {
	return append(g.single(p), g.single(pick(g, g.places))...)
}

// exception returns a rule that blocks, and one above it that exempts some packets.
func (g generator) exception(p place) []string {
	exempting := g.rule(p, pick(g, []phrase{accept, back}), 1)
	return p.inOrder(exempting, g.rule(p, pick(g, p.blockers()), g.IntN(2)))
}

// inOrder sorts two commands so that the first one's rule ends up above the other's.
func (p place) inOrder(upper, lower string) []string {
	if p.last {
		return []string{upper, lower}
	}
	return []string{lower, upper}
}

// markAndMatch returns a rule that marks packets before or while they are forwarded, and one that asks for the mark.
func (g generator) markAndMatch(p place) []string {
	marker := pick(g, markers)
	early := g.placeWhere(func(o place) bool { return o.hook == "prerouting" || o.hook == "forward" })
	return []string{g.rule(early, marker, g.IntN(2)), g.rule(p, pick(g, p.blockers()), 0, pick(g, markMatches[marker.kind]))}
}

// savedMark returns rules that mark new connections, save the mark when they leave, and restore it for later packets.
func (g generator) savedMark(p place) []string {
	arriving := g.placeWhere(func(o place) bool { return o.table == "mangle" && o.hook == "prerouting" && o.last })
	leaving := g.placeWhere(func(o place) bool { return o.hook == "postrouting" && !o.nat })
	asking := pick(g, slices.Concat(markMatches["mark"], markMatches["connmark"]))
	return []string{
		g.rule(arriving, restoreMark, 0),
		g.rule(arriving, markers[0], g.IntN(2), newConnection),
		g.rule(leaving, saveMark, 0),
		g.rule(p, pick(g, p.blockers()), g.IntN(2), asking),
	}
}

// rule returns a command that adds a rule with the given matches, and a number of further ones.
func (g generator) rule(p place, target phrase, further int, given ...phrase) string {
	has := func(kind string) bool {
		return slices.ContainsFunc(given, func(m phrase) bool { return m.kind == kind })
	}
	for wanted := len(given) + further; len(given) < wanted; {
		m := pick(g, matches)
		namesInterface := m.kind == "-i" || m.kind == "-o"
		if !has(m.kind) && (!namesInterface || p.seesInterface(m.kind)) {
			given = append(given, m)
		}
	}
	if target.kind == "tcp" && !has("port") {
		given = append(given, phrase{"port", "-p tcp", "meta l4proto tcp"})
	}
	var words []string
	for _, part := range append(given, target) {
		if p.isNft() {
			words = append(words, part.nft)
		} else {
			words = append(words, part.iptables)
		}
	}
	return p.command(strings.Join(words, " "))
}

func (p place) command(rule string) string {
	if p.isNft() {
		kind := "filter"
		if p.nat {
			kind = "nat"
		}
		return fmt.Sprintf(`nft_rule %s %s %d "%s"`, kind, p.hook, p.priority, rule)
	}
	flag := "-I"
	if p.last {
		flag = "-A"
	}
	return fmt.Sprintf("$IPTABLES -t %s %s %s %s", p.table, flag, p.chain, rule)
}
