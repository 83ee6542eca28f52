package docs

import (
	"net/netip"
	"path/filepath"
	"regexp"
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

// A reader can follow the guides one after the other, so no two may create networks that overlap.
func TestGuidesHaveSubnetsOfTheirOwn(t *testing.T) {
	subnet := regexp.MustCompile(`subnet:? (\d[\d.]+/\d+)`)
	owners := map[netip.Prefix]string{}
	for _, guide := range glob(t, "guides/*.md") {
		for _, m := range subnet.FindAllStringSubmatch(read(t, guide), -1) {
			prefix := netip.MustParsePrefix(m[1])
			for other, owner := range owners {
				if owner != guide && other.Overlaps(prefix) {
					t.Errorf("%s of %s overlaps %s of %s", prefix, guide, other, owner)
				}
			}
			owners[prefix] = guide
		}
	}
}
