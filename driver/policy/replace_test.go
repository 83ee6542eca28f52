package policy

import (
	"slices"
	"testing"
)

func parsePair(t *testing.T, first, second string) (p, q Policy) {
	t.Helper()
	p, err := Parse(first)
	if err != nil {
		t.Fatal(err)
	}
	q, err = Parse(second)
	if err != nil {
		t.Fatal(err)
	}
	return p, q
}

func TestEqualPoliciesDifferOnlyInSpelling(t *testing.T) {
	for _, c := range []struct {
		first, second string
		equal         bool
	}{
		{"policy=open", "egress_policy=any", true},
		{"deny a -> b; c -> d", "deny c -> d; a -> b; c -> d", true},
		{"allow a -> lan", "allow a -> lan\negress_policy=none", true},
		{"deny * -> 10.0.0.4-7", "deny * -> 10.0.0.4/30", true},
		{"policy=open", "policy=closed", false},
		{"policy=closed\nallow a -> b", "policy=closed\ndeny a -> b", false},
		{"deny a -> b tcp 80", "deny a -> b tcp 81", false},
		{"allow a -> lan", "allow a -> lan\negress_policy=internet", false},
	} {
		if p, q := parsePair(t, c.first, c.second); p.Equal(q) != c.equal {
			t.Errorf("%q equals %q: %t", c.first, c.second, !c.equal)
		}
	}
}

func TestDiffListsLinesOfOnePolicy(t *testing.T) {
	p, q := parsePair(t, "policy=closed\nallow a -> b; c -> d", "policy=closed\nallow c -> d; c -> lan")
	onlyP, onlyQ := p.Diff(q)
	if !slices.Equal(onlyP, []string{"allow a -> b", "egress_policy=any"}) || !slices.Equal(onlyQ, []string{"allow c -> lan", "egress_policy=none"}) {
		t.Errorf("only the first has %q, and only the second %q", onlyP, onlyQ)
	}
}

func TestFileToReplaceGivesExactlyThePolicy(t *testing.T) {
	texts := []string{"policy=open", "policy=closed", "egress_policy=lan", "allow a -> lan", "deny * -> 10.0.0.4-7"}
	for _, before := range texts {
		for _, after := range texts {
			old, want := parsePair(t, before, after)
			file, err := ParseFile([]byte(want.FileToReplace(old)))
			if got := file.KeepingEgressLimit(old); err != nil || !got.Equal(want) {
				t.Errorf("from %q to %q: got %q, %v", before, after, got, err)
			}
		}
	}
}
