package divided

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestReleased reads the messages of earlier releases, one request or response per line. Never change these files: such
// hosts still run. This release must encode each message identically, which shows that it reads every field and omits
// its new fields while they are empty.
func TestReleased(t *testing.T) {
	files, err := filepath.Glob("testdata/*/questions.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no questions: %v", err)
	}
	for _, file := range files {
		all, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(all)) {
			line = strings.TrimSpace(line)
			var read any = &response{}
			if strings.HasPrefix(line, `{"Pool":`) {
				read = &request{}
			}
			if err := json.Unmarshal([]byte(line), read); err != nil {
				t.Errorf("%s: %v: %s", file, err, line)
			}
			if again, err := json.Marshal(read); err != nil || string(again) != line {
				t.Errorf("%s: %v: read\n%s\nand written\n%s", file, err, line, again)
			}
		}
	}
}
