package main

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy/matrix"
)

func TestHistoryIsFilteredBySpaceOrTenant(t *testing.T) {
	const all = `[{"space":"weft-local"},{"space":"tenant=red"},{"space":"blocks=s..tenant-red"},{"space":"tenant=blue"}]`
	for name, want := range map[string]int{"tenant=red": 2, "s..tenant-red": 1, "weft-local": 1, "tenant=": 0} {
		got, err := tenuresInSpace([]byte(all), name)
		if err != nil || strings.Count(string(got), `"space"`) != want {
			t.Errorf("%s: %s, %v", name, got, err)
		}
	}
}

func TestPolicyNoteAdvisesTenantsToUseInternal(t *testing.T) {
	if note := engineEgressNote(matrix.Network{Tenant: "red", EngineEgress: true}); !strings.Contains(note, "--internal") {
		t.Error(note)
	}
}
