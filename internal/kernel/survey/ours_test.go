package survey

import "testing"

// TestOurs: the tables of an instance count as weft's, including those of a stopped instance.
func TestOurs(t *testing.T) {
	for table, want := range map[string]bool{"weft": true, "weft_lab": true, "weft.records": true, "weft_lab.records": true, "weftlike": false, "filter": false} {
		if got := ours(table); got != want {
			t.Errorf("%s: %t", table, got)
		}
	}
}
