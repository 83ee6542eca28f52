package ruletest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// Case is one packet of a file of cases.
type Case struct {
	Chain  string // the chain in which the case starts
	Packet string // the packet as the file describes it

	where    string // file, line and title, for messages
	packet   packet
	elements []element
	want     string
}

// ReadCases parses testdata/FAMILY.cases.
func (t Table) ReadCases(tb testing.TB) []Case {
	tb.Helper()
	return t.readCases(tb, t.casesFile())
}

func (t Table) casesFile() string { return "testdata/" + t.Family + ".cases" }

func (t Table) readCases(tb testing.TB, file string) (cases []Case) {
	tb.Helper()
	var common []element
	chain := ""
	for n, line := range strings.Split(string(must(os.ReadFile(file))), "\n") {
		where := fmt.Sprintf("%s:%d", file, n+1)
		reportPanic(tb, where, func() {
			switch line = strings.TrimSpace(line); {
			case line == "" || line[0] == '#':
			case line[0] == '@':
				common = append(common, t.parseElements(line)...)
			case strings.HasPrefix(line, "chain "):
				chain = strings.TrimPrefix(line, "chain ")
			default:
				columns := strings.Split(line, "|")
				require(len(columns) == 3, "line", line)
				text, _, _ := strings.Cut(columns[1], "@")
				cases = append(cases, Case{
					Chain: chain, Packet: text, where: where + ": " + strings.TrimSpace(columns[0]), packet: parsePacket(text),
					elements: append(t.parseElements(columns[1]), common...), want: strings.TrimSpace(columns[2]),
				})
			}
		})
	}
	return cases
}

// reportPanic calls do, and turns a panic into an error of the test.
func reportPanic(tb testing.TB, where string, do func()) {
	tb.Helper()
	defer func() {
		if err := recover(); err != nil {
			tb.Errorf("%s: %v", where, err)
		}
	}()
	do()
}

func (c Case) String() string { return c.where }

// Keeping returns the case with the elements of only some sets.
func (c Case) Keeping(keep func(set string) bool) Case {
	c.elements = slices.DeleteFunc(slices.Clone(c.elements), func(e element) bool { return !keep(e.set) })
	return c
}

// runCase sends a copy of the case's packet through a chain.
func (t Table) runCase(c Case, chain string) (steps []string, verdict string) {
	m := machine{Table: t, packet: c.packet.clone(), elements: c.elements}
	verdict = m.run(chain)
	return m.steps, verdict
}

// CasesOf runs the cases in a file, and returns the chains in which they start.
func (t Table) CasesOf(tb testing.TB, file string) map[string]bool {
	tb.Helper()
	tested := map[string]bool{}
	for _, c := range t.readCases(tb, file) {
		tested[c.Chain] = true
		reportPanic(tb, c.where, func() {
			steps, verdict := t.runCase(c, c.Chain)
			if !fits(steps, verdict, strings.Split(c.want, ", ")) {
				tb.Errorf("%s: chain %s:\n got %s\nwant %s", c, c.Chain, strings.Join(append(steps, verdict), ", "), c.want)
			}
		})
	}
	return tested
}

// Cases runs the cases in testdata/FAMILY.cases, and fails if a chain has none.
func (t Table) Cases(tb testing.TB) {
	tb.Helper()
	tested := t.CasesOf(tb, t.casesFile())
	for _, c := range t.Chains {
		if !tested[c.Name] {
			tb.Errorf("testdata/%s.cases: chain %s has no case", t.Family, c.Name)
		}
	}
}

// Effect returns what a base chain does to the packet of a case: its changes to the packet and to sets, and its verdict.
// It omits the chains that the packet passes. A missing chain accepts.
func (t Table) Effect(c Case, chain string) string {
	if !slices.ContainsFunc(t.Chains, func(x Chain) bool { return x.Name == chain }) {
		return "accept"
	}
	steps, verdict := t.runCase(c, chain)
	steps = slices.DeleteFunc(steps, func(step string) bool { return strings.HasPrefix(step, "goto ") || strings.HasPrefix(step, "jump ") })
	if verdict == "return" {
		verdict = "accept"
	}
	return strings.Join(append(steps, verdict), ", ")
}

// Hooks returns the base chains from which a packet can get to a chain.
func (t Table) Hooks(chain string) (hooks []string) {
	var leadsThere func(c Chain) bool
	leadsThere = func(c Chain) bool {
		return c.Name == chain || slices.ContainsFunc(c.Rules, func(r Rule) bool {
			target := r.target()
			return target != "" && leadsThere(t.chain(target))
		})
	}
	for _, c := range t.Chains {
		if c.Type != "" && leadsThere(c) {
			hooks = append(hooks, c.Name)
		}
	}
	return hooks
}

// parseElements parses what follows each "@" in a line.
func (t Table) parseElements(line string) (list []element) {
	for _, text := range strings.Split(line, "@")[1:] {
		key, data, _ := strings.Cut(text, "->")
		words := strings.Fields(key)
		s := t.set(words[0])
		e := element{set: s.Name}
		types, _ := layout(s.Key, 0)
		require(len(types) == len(words)-1, "key", text)
		for i, typ := range types {
			first, last := parseRange(typ, words[i+1])
			e.first, e.last = append(e.first, first), append(e.last, last)
		}
		for i, word := range strings.Fields(data) {
			e.data = append(e.data, parse(strings.Split(s.Data, " . ")[i], word))
		}
		list = append(list, e)
	}
	return list
}

// fits reports whether the steps and the verdict are the wanted outcome.
func fits(steps []string, verdict string, want []string) bool {
	rest := steps
	for _, w := range want[:len(want)-1] {
		w, forbidden := strings.CutPrefix(w, "!")
		is := func(step string) bool { return strings.HasPrefix(step+" ", w+" ") }
		if forbidden {
			if slices.ContainsFunc(steps, is) {
				return false
			}
			continue
		}
		i := slices.IndexFunc(rest, is)
		if i < 0 {
			return false
		}
		rest = rest[i+1:]
	}
	return verdict == want[len(want)-1]
}
