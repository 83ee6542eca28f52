package upgradenotes

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestNotesAreOnlyForUpgradesPastTheLastRelease(t *testing.T) {
	for _, c := range []struct {
		installed, bundled string
		want               bool
	}{
		{lastRelease, "1.100.0", true},
		{lastRelease, lastRelease, true},
		{"1.2.0", lastRelease, true},
		{"", lastRelease, true},
		{"1.100.0", "1.100.1", false},
		{lastRelease, "1.2.0", false},
		{lastRelease, "", false},
	} {
		if got := Concerns(c.installed, c.bundled); got != c.want {
			t.Errorf("from %q to %q: got %v, want %v", c.installed, c.bundled, got, c.want)
		}
	}
}

func TestUncheckedReleasesAreTheLaterSectionsOfTheChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../../../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	_, older, _ := strings.Cut(string(changelog), "\n## "+lastRelease)
	sections := []string{lastRelease}
	for _, heading := range regexp.MustCompile(`(?m)^## (\S+)`).FindAllStringSubmatch(older, -1) {
		sections = append(sections, heading[1])
	}
	slices.Reverse(sections)
	if got := UncheckedReleases(""); !slices.Equal(got, sections) {
		t.Errorf("from a build without a number: got %q, want %q", got, sections)
	}
	for i, installed := range sections {
		if got, want := UncheckedReleases(installed), sections[i+1:]; !slices.Equal(got, want) {
			t.Errorf("from %s: got %q, want %q", installed, got, want)
		}
	}
}
