package docs

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// glob returns the files that match a pattern, and fails the test if there are none.
func glob(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	return files
}

// Each guide must have an engine test, which takes its commands and files from the page.
func TestGuidesHaveEngineTests(t *testing.T) {
	tests := glob(t, "../e2e/*_test.go")
	for _, guide := range glob(t, "guides/*.md") {
		path := `"../docs/` + guide + `"`
		if !slices.ContainsFunc(tests, func(test string) bool { return strings.Contains(read(t, test), path) }) {
			t.Errorf("no test in e2e reads %s", path)
		}
	}
}
