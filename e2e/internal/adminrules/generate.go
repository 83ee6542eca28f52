//go:build e2e

package adminrules

import (
	"fmt"
	"math/rand/v2"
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

func (s Set) mentions(text string) bool {
	return slices.ContainsFunc(s.Commands, func(command string) bool { return strings.Contains(command, text) })
}

// NamesBridge reports whether a rule selects Docker's or weft's bridges by their names.
func (s Set) NamesBridge() bool { return s.mentions("br-") || s.mentions("wfb") }

// Generate returns different sets, always the same for a seed. They take the places in turns, so that each occurs.
func Generate(count int, seed uint64) (list []Set) {
	g := generator{rand.New(rand.NewPCG(seed, seed)), places()}
	shapes := []func(place) []string{g.single, g.markAndMatch, g.single, g.exception, g.markAndMatch, g.unrelatedPair, g.savedMark}
	known := map[string]bool{}
	for len(list) < count {
		n := len(list)
		s := Set{Name: fmt.Sprint("set ", n), IPv6: g.IntN(4) == 0, Commands: shapes[n%len(shapes)](g.places[n%len(g.places)])}
		if key := fmt.Sprint(s.IPv6, s.Commands); !known[key] {
			known[key] = true
			list = append(list, s)
		}
	}
	return list
}

type generator struct {
	*rand.Rand
	places []place
}

func pick[T any](g generator, list []T) T { return list[g.IntN(len(list))] }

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
	blocking := g.rule(p, pick(g, p.blockers()), g.IntN(2))
	if p.last {
		return []string{exempting, blocking}
	}
	return []string{blocking, exempting}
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
		g.rule(arriving, markers[0], g.IntN(2), phrase{"state", "-m conntrack --ctstate NEW", "ct state new"}),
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
