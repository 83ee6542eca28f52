package create

import (
	"strings"
	"testing"
)

func TestSummaryNamesRouterOnlyWithoutHostAccess(t *testing.T) {
	for value, want := range map[string]bool{"": true, "false": true, "true": false} {
		lines := lan{}.summary(network{options: map[string]string{"host_access": value}})
		if strings.Contains(strings.Join(lines, " "), "only through a router") != want {
			t.Errorf("host_access=%s: %q", value, lines)
		}
	}
}
