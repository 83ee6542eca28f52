package tiertest

import (
	"os"
	"path/filepath"
	"testing"
)

func TestEnvironmentSelectsShortOrFullTestRun(t *testing.T) {
	variables := []string{"WEFT_TEST_ALL", "WEFT_NIGHTLY", "WEFT_SOAK"}
	for _, name := range variables {
		t.Setenv(name, "")
	}
	if got := Size(t, "all", "short"); got != "short" {
		t.Errorf("without a variable, the size is %s", got)
	}
	for _, name := range variables {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "1")
			if got := Size(t, "all", "short"); got != "all" {
				t.Errorf("the size is %s", got)
			}
		})
	}
}

func TestShortenedTestsAreListedWithTheirPackage(t *testing.T) {
	list := filepath.Join(t.TempDir(), "list")
	t.Setenv("WEFT_SHORTENED", list)
	t.Setenv("WEFT_NIGHTLY", "")
	t.Setenv("WEFT_SOAK", "")
	for _, all := range []string{"0", "1"} {
		t.Setenv("WEFT_TEST_ALL", all)
		t.Run("sweep", func(t *testing.T) { Size(t, 2, 1) })
		t.Run("long", func(t *testing.T) { OnlyAll(t, "slow") })
	}
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	line := t.Name() + " " + dir + "\n"
	got, err := os.ReadFile(list)
	if err != nil || string(got) != line+line {
		t.Errorf("the list is %q, want %q twice: %v", got, line, err)
	}
}

func TestNightlyTestEitherRunsOrIsListed(t *testing.T) {
	list := filepath.Join(t.TempDir(), "list")
	t.Setenv("WEFT_LEFT_OUT", list)
	t.Setenv("WEFT_TEST_ALL", "1")
	t.Setenv("WEFT_SOAK", "")
	for _, nightly := range []string{"0", "1"} {
		ran := false
		t.Run(nightly, func(t *testing.T) {
			t.Setenv("WEFT_NIGHTLY", nightly)
			OnlyNightly(t, "slow")
			ran = true
		})
		if ran != (nightly == "1") {
			t.Errorf("WEFT_NIGHTLY=%s: the test ran: %v", nightly, ran)
		}
	}
	got, err := os.ReadFile(list)
	if want := t.Name() + "/0: slow\n"; err != nil || string(got) != want {
		t.Errorf("the list is %q, want %q: %v", got, want, err)
	}
}
