//go:build e2e

package harness

import (
	"os"
	"strings"
	"testing"
)

// CodeBlock returns the first code block of a documentation page that contains a given text.
func CodeBlock(tb testing.TB, page, with string) string {
	tb.Helper()
	b, err := os.ReadFile(page)
	if err != nil {
		tb.Fatal(err)
	}
	for i, block := range strings.Split(string(b), "\n```") {
		if i%2 == 1 && strings.Contains(block, with) {
			return block
		}
	}
	tb.Fatalf("%s has no block with %q", page, with)
	return ""
}
