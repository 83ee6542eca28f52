package ruletest

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Cases runs the cases in testdata/FAMILY.cases, and fails if a chain has none.
func (t Table) Cases(tb testing.TB) {
	tb.Helper()
	file := "testdata/" + t.Family + ".cases"
	var common []element
	chain, tested := "", map[string]bool{}
	for n, line := range strings.Split(string(must(os.ReadFile(file))), "\n") {
		func() {
			defer func() {
				if err := recover(); err != nil {
					tb.Errorf("%s:%d: %v", file, n+1, err)
				}
			}()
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
				m := machine{Table: t, packet: parsePacket(text), elements: append(t.parseElements(columns[1]), common...)}
				verdict, want := m.run(chain), strings.TrimSpace(columns[2])
				if !fits(m.steps, verdict, strings.Split(want, ", ")) {
					tb.Errorf("%s:%d: chain %s: %s:\n got %s\nwant %s", file, n+1, chain, strings.TrimSpace(columns[0]),
						strings.Join(append(m.steps, verdict), ", "), want)
				}
				tested[chain] = true
			}
		}()
	}
	for _, c := range t.Chains {
		if !tested[c.Name] {
			tb.Errorf("%s: chain %s has no case", file, c.Name)
		}
	}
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
