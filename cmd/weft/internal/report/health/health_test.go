package health

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Each kind of finding needs all its texts, a code that is usable as a metric label, and causes that exist.
func TestEveryFindingKindIsComplete(t *testing.T) {
	for _, k := range Kinds() {
		if !regexp.MustCompile(`^[a-z]+(-[a-z]+)*$`).MatchString(string(k.Code)) {
			t.Errorf("code %q", k.Code)
		}
		if strings.Contains(k.Do, "detail") {
			t.Errorf("%s says to do %q, which is no remedy", k.Code, k.Do)
		}
		if k.Title == "" || k.Follows == "" || k.Do == "" || !slices.Contains([]Severity{Error, Warning, Note}, k.Severity) {
			t.Errorf("%s is not complete: %+v", k.Code, k)
		}
		for _, c := range k.From {
			if _, ok := kinds()[c]; !ok {
				t.Errorf("%s follows from %s, which does not exist", k.Code, c)
			}
		}
	}
}

func TestFindingStringHasSubjectDetailAndRemedy(t *testing.T) {
	f := NetworkCut.Of("network abc", "parent %s is down", "eth0").Doing("ip link set %s up", "eth0")
	want := "network abc: " + f.Title + ": parent eth0 is down; ip link set eth0 up"
	if f.String() != want || f.Code != NetworkCut || f.Severity != Error {
		t.Errorf("got %s, want %s", f, want)
	}
}
