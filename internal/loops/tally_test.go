package loops

import "testing"

func TestTally(t *testing.T) {
	t.Parallel()
	var work Tally[string]
	work.Begin("a", 2)
	if !work.Begin("a", 2) || work.Begin("a", 2) || !work.Begin("b", 2) {
		t.Error("the limit is not one for each client")
	}
	if work.End("a"); !work.Begin("a", 2) || work.Begin("a", 2) {
		t.Error("an end makes room for one, not for two")
	}
	if work.End("b"); len(work.n) != 1 {
		t.Error("an idle client stays on record")
	}
}
