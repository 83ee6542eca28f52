package record

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/plugin"
)

// A name with the prefix of former groups would give sites to the containers that have lost a group.
func TestEgressAllowNamesOnlyGroupsThatContainersCanHave(t *testing.T) {
	for value, want := range map[string]string{
		"lan -> pypi.org":  "is a keyword in rules",
		"_app -> pypi.org": "is not a group",
		"app: -> pypi.org": "stands before an arrow",
	} {
		raw := map[string]any{plugin.OptionGeneric: map[string]any{"egress_allow": value}}
		if _, err := ParseNetworkOptions(raw, []string{ModeBridge}, ModeBridge); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", value, err, want)
		}
	}
}
