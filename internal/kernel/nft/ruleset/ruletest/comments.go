package ruletest

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// source has the lines of the package under test, without indentation, by file name.
type source struct {
	tb    testing.TB
	files map[string][]string
}

func readSource(tb testing.TB) *source {
	tb.Helper()
	s := &source{tb, map[string][]string{}}
	for _, name := range must(filepath.Glob("*.go")) {
		for line := range strings.Lines(string(must(os.ReadFile(name)))) {
			s.files[name] = append(s.files[name], strings.TrimSpace(line))
		}
	}
	return s
}

// chain returns the comment that starts with "Chain NAME".
func (s *source) chain(name string) string {
	for _, lines := range s.files {
		for i, line := range lines {
			if strings.HasPrefix(line, "// Chain "+name+" ") {
				for i++; strings.HasPrefix(lines[i], "//") && !strings.HasPrefix(lines[i], "// Chain "); i++ {
					line += "\n" + lines[i]
				}
				return slashes.ReplaceAllString(line, "")
			}
		}
	}
	s.tb.Errorf("no comment starts with \"Chain %s \": say there what the chain is for", name)
	return ""
}

var (
	slashes  = regexp.MustCompile(`(?m)^// ?`)
	funcName = regexp.MustCompile(`^func (?:\(\w+ (\w+)\) )?(\w+)`)
	// preamble matches lines that may stand between a rule and its comment.
	preamble = regexp.MustCompile(`^(for|if) .*\{$|append\(rs,$|\[\]Rule\{$|^[\w, ]+ := .*[^{,]$`)
)

// rule returns the function that built a rule, that function's doc comment, and the rule's own comment.
func (s *source) rule(site uintptr) (function, doc, why string) {
	frame, _ := runtime.CallersFrames([]uintptr{site}).Next()
	lines, at := pick(s.files, "source file", filepath.Base(frame.File)), frame.Line-1
	above := func(i int) (text string) {
		for i--; strings.HasPrefix(lines[i], "//") || text == "" && preamble.MatchString(lines[i]); i-- {
			if strings.HasPrefix(lines[i], "//") {
				text = slashes.ReplaceAllString(lines[i], "") + "\n" + text
			}
		}
		return text
	}
	why = above(at)
	if _, behind, ok := strings.Cut(lines[at], " // "); ok {
		why += behind
	}
	for !funcName.MatchString(lines[at]) {
		at--
	}
	name := funcName.FindStringSubmatch(lines[at])
	return strings.TrimPrefix(name[1]+"."+name[2], "."), above(at), why
}
