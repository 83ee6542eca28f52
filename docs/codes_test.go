package docs

import (
	"regexp"
	"strings"
	"testing"
)

// The program has no meanings for the codes of weft explain, so their table is written by hand. It must have every code.
func TestReferenceListsEveryCodeOfExplain(t *testing.T) {
	table, _, _ := strings.Cut(read(t, "reference/codes.md"), "## Codes of doctor")
	source := read(t, "../cmd/weft/internal/inspect/explain/answer.go")
	codes := regexp.MustCompile(`health\.Code = "([a-z-]+)"`).FindAllStringSubmatch(source, -1)
	if len(codes) == 0 {
		t.Fatal("answer.go declares no codes")
	}
	for _, m := range codes {
		if !strings.Contains(table, "`"+m[1]+"`") {
			t.Errorf("reference/codes.md lacks the code %s of weft explain", m[1])
		}
	}
}
