// Package docs has only tests of the pages: links resolve, examples are those that the tests run, and options, settings
// and errors match the program.
package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

// pages returns the text of all Markdown files, by their path from the repository's root.
func pages(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, pattern := range []string{"../*.md", "*.md", "design/*.md", "guides/*.md", "reference/*.md", "../examples/*.md", "../.github/*.md", "../contrib/*/*.md"} {
		files, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			all[filepath.Join("docs", f)] = read(t, f)
		}
	}
	return all
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// Pages wrap at 100 columns, code blocks at 80. Exempt are tables, the output after a "$ " command, and a line without
// a space, which cannot be wrapped.
func TestDocsLinesFitTheColumnLimit(t *testing.T) {
	for page, text := range pages(t) {
		code, printed := false, false
		for i, l := range strings.Split(text, "\n") {
			if strings.HasPrefix(l, "```") {
				code, printed = !code, false
			}
			limit := 100
			if code {
				limit = 80
			}
			exempt := printed || strings.HasPrefix(l, "|") || !strings.Contains(strings.TrimSpace(l), " ")
			if n := utf8.RuneCountInString(l); n > limit && !exempt {
				t.Errorf("%s:%d: %d columns, at most %d", page, i+1, n, limit)
			}
			printed = printed || code && strings.HasPrefix(l, "$ ")
		}
	}
}

// The files and packages that pages name in backticks must exist.
func TestDocsNameOnlyExistingPaths(t *testing.T) {
	path := regexp.MustCompile("`((?:cmd|contrib|docs|driver|e2e|examples|hack|internal|ipam|overlay)/[a-z0-9_./-]+)`")
	for page, text := range pages(t) {
		for _, m := range path.FindAllStringSubmatch(text, -1) {
			if page == "docs/design/formats.md" && strings.HasPrefix(m[1], "ipam/") {
				continue // a stored key, not a path
			}
			if _, err := os.Stat(filepath.Join("..", m[1])); err != nil {
				t.Errorf("%s: there is no %s", page, m[1])
			}
		}
	}
}

var (
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
	example = regexp.MustCompile("(?s)\\[`[a-z/-]*\\.yaml`\\]\\(([^)]+)\\)[^\n]*\n+(?:[^\n]+\n+)?```yaml\n(.*?)```")
	nothing = regexp.MustCompile(`[^a-z0-9 _-]`)
)

// anchor returns the anchor that GitHub derives from a heading.
func anchor(s string) string {
	s = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`).ReplaceAllString(s, "$1")
	return strings.ReplaceAll(nothing.ReplaceAllString(strings.ToLower(s), ""), " ", "-")
}

func TestDocsLinksAndAnchorsResolve(t *testing.T) {
	all := pages(t)
	for page, text := range all {
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			path, fragment, _ := strings.Cut(m[1], "#")
			if strings.Contains(path, "://") {
				continue
			}
			target := page
			if path != "" {
				target = filepath.Join(filepath.Dir(page), path)
			}
			if _, err := os.Stat(filepath.Join("..", target)); err != nil {
				t.Errorf("%s: %s leads nowhere", page, m[1])
				continue
			}
			found := fragment == ""
			for _, h := range heading.FindAllStringSubmatch(all[target], -1) {
				found = found || anchor(h[1]) == fragment
			}
			if !found {
				t.Errorf("%s: %s has no such heading", page, m[1])
			}
		}
	}
}

func TestDocsShowExampleFilesVerbatim(t *testing.T) {
	shown := 0
	for page, text := range pages(t) {
		for _, m := range example.FindAllStringSubmatch(text, -1) {
			shown++
			if want := read(t, filepath.Join("..", filepath.Dir(page), m[1])); m[2] != want {
				t.Errorf("%s shows another %s than the tests run", page, m[1])
			}
		}
	}
	if shown == 0 {
		t.Errorf("%d examples in all pages", shown)
	}
}

// These messages come from the engine, so they are not in weft's source.
var engineSays = map[string]bool{
	"could not resolve driver weft in registry":              true,
	"invalid key/value pair format in driver options":        true,
	"invalid ipam driver: weft":                              true,
	"plugin is in use":                                       true,
	"server gave HTTP response to HTTPS client":              true,
	"invalid CIDR address":                                   true,
	"conflicts with existing route":                          true,
	"IPv4 forwarding is disabled. Networking will not work.": true,
	"user specified IP address is supported only when connecting to networks with user configured subnets": true,
	"all predefined address pools have been fully subnetted":                                               true,
	"could not resolve driver … in registry":                                                               true,
	"remote network driver: endpoint … not found":                                                          true,
	"network … not found":                                                                                  true,
	"content sha256:… already exists":                                                                      true,
	"dial unix /run/docker/plugins/…/weft.sock: connect: no such file or directory":                        true,
}

func TestTroubleshootingQuotesErrorsFromTheSource(t *testing.T) {
	var source strings.Builder
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "build" || d.Name() == ".git" || d.Name() == "e2e"):
			return fs.SkipDir
		case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go"):
			source.WriteString(read(t, path))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	entries := 0
	for l := range strings.SplitSeq(strings.ReplaceAll(read(t, "troubleshooting.md"), "\n  ", " "), "\n") {
		if !strings.HasPrefix(l, "- `") {
			continue
		}
		entries++
		head, _, _ := strings.Cut(l, "`: ")
		for i, quote := range strings.Split(head+"`", "`") {
			if i%2 == 0 || engineSays[quote] {
				continue
			}
			for piece := range strings.SplitSeq(quote, "…") {
				if piece = strings.Trim(piece, ` "`); len(piece) > 4 && !strings.Contains(source.String(), piece) {
					t.Errorf("no error of ours says %q (%s)", piece, quote)
				}
			}
		}
	}
	if entries < 15 {
		t.Errorf("%d errors in troubleshooting.md", entries)
	}
}
