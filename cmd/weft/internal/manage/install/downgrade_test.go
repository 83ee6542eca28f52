package install

import (
	"fmt"
	"os"
	"testing"

	source "github.com/weftnet/weft/internal/release"
)

func TestPluginDescriptionHasSourceVersion(t *testing.T) {
	config, err := os.ReadFile("../../../../../plugin.json")
	must(t, err)
	if got := versionNumber(config); got != source.Version {
		t.Errorf("plugin.json has the version %q, and internal/release has %s", got, source.Version)
	}
}

func TestOnlyLowerNumbersAreRefused(t *testing.T) {
	ascending := [][]string{
		{"weft", "weft dev", "weft 8b09e6bb", "weft 18690346"},
		{"weft 0.0.0-20260102030405-0123456789ab"},
		{"weft 1.0.0-rc.2"},
		{"weft 1.0.0-rc.10"},
		{"weft 1.0.0", "weft 1.0.0+site"},
		{"weft 1.0.1"},
		{"weft 1.9.0"},
		{"weft 1.10.0"},
		{"weft 2.0.0-rc.1"},
	}
	rank := map[string]int{}
	for i, equals := range ascending {
		for _, name := range equals {
			rank[name] = i
		}
	}
	for installed := range rank {
		for bundled := range rank {
			ofEngine := fmt.Appendf(nil, `{"Description":"%s: networks"}`, installed)
			ofBundle := fmt.Appendf(nil, `{"description":"%s: networks"}`, bundled)
			err := Installation{Name: "weft"}.refuseDowngrade(ofEngine, ofBundle)
			if (err != nil) != (rank[installed] > rank[bundled]) {
				t.Errorf("from %s to %s: %v", installed, bundled, err)
			}
		}
	}
}
