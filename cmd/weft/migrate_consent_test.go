package main

import (
	"strings"
	"testing"
)

func TestDryRunSaysThatYesWouldRefuse(t *testing.T) {
	var out strings.Builder
	const yes, dryRun = true, true
	err := program{out: &out}.confirmPathChanges(t.Context(), yes, dryRun)
	if err != nil || !strings.Contains(out.String(), "--yes would refuse") {
		t.Errorf("got %q and the error %v", out.String(), err)
	}
}
