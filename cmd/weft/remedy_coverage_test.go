package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
)

const remediesNotTyped = "../../e2e/testdata/remedies-not-typed.txt"

// TestEachRemedyIsTypedOrListed fails for a new finding of doctor or cause of explain, until a case of
// e2e/remedies_*_test.go types its remedy, or the list says why none does.
func TestEachRemedyIsTypedOrListed(t *testing.T) {
	codes, typed, reasons := adviceCodes(t), typedRemedies(t), reasonsNotToType(t)
	for code := range codes {
		if !typed[code] && reasons[code] == "" {
			t.Errorf("%s: add a case to e2e/remedies_*_test.go, or a reason to %s", code, remediesNotTyped)
		}
	}
	withCommand := len(typed)
	for code, reason := range reasons {
		if typed[code] || !codes[code] {
			t.Errorf("%s has a case, or does not exist: remove it from %s", code, remediesNotTyped)
		}
		if !strings.HasPrefix(reason, "no command") {
			withCommand++
		}
	}
	t.Logf("of %d codes, %d print a command, and tests type %d", len(codes), withCommand, len(typed))
}

// adviceCodes returns the codes of doctor as "finding CODE", and those of explain as "cause CODE".
func adviceCodes(t *testing.T) map[string]bool {
	t.Helper()
	codes := map[string]bool{}
	findings := map[string]string{}
	for _, k := range health.Kinds() {
		codes["finding "+string(k.Code)] = true
	}
	for _, m := range matchesInSources(t, "internal/report/health/kinds_*.go", `(\w+) +Code = "([a-z-]+)"`) {
		findings[m[1]] = m[2]
	}
	// explain has its own codes, and borrows those of some findings.
	for _, m := range matchesInSources(t, "internal/inspect/explain/*.go", `health\.(\w+)(?: = "([a-z-]+)")?`) {
		if code := m[2] + findings[m[1]]; code != "" {
			codes["cause "+code] = true
		}
	}
	return codes
}

func typedRemedies(t *testing.T) map[string]bool {
	t.Helper()
	typed := map[string]bool{}
	for _, m := range matchesIn(t, "../../e2e/remedies_*_test.go", `\b(finding|cause): +"([a-z-]+)"`, func(string) bool { return true }) {
		typed[m[1]+" "+m[2]] = true
	}
	return typed
}

func reasonsNotToType(t *testing.T) map[string]string {
	t.Helper()
	reasons := map[string]string{}
	for _, m := range matchesInSources(t, remediesNotTyped, `(?m)^(\w+ [a-z-]+): (.+)`) {
		reasons[m[1]] = m[2]
	}
	return reasons
}

// matchesInSources returns the matches of a pattern in files, except in tests.
func matchesInSources(t *testing.T, glob, pattern string) [][]string {
	t.Helper()
	return matchesIn(t, glob, pattern, func(file string) bool { return !strings.HasSuffix(file, "_test.go") })
}

func matchesIn(t *testing.T, glob, pattern string, include func(file string) bool) (matches [][]string) {
	t.Helper()
	files, err := filepath.Glob(glob)
	if err != nil || len(files) == 0 {
		t.Fatalf("no file matches %s: %v", glob, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if include(file) {
			matches = append(matches, regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1)...)
		}
	}
	return matches
}
