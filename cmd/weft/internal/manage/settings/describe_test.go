package settings

import (
	"strings"
	"testing"
)

// A script has a terminal under ssh -t, so a search for = or for a setting's name must not find a comment.
func TestDescriptionsNameDefaultsAndLeaveSettingsAlone(t *testing.T) {
	plugin := pluginWith(t, "SECRET=password", "GRACE=1m")
	current, _, err := Read(plugin)
	must(t, err)
	lines, err := current.Described(plugin)
	must(t, err)
	for i, want := range current.Shown() {
		comment, line := lines[2*i], lines[2*i+1]
		if line != want || !strings.HasPrefix(comment, "# ") || !strings.Contains(comment, "; default: ") {
			t.Errorf("got %q and %q, want a comment with the default, and %q", comment, line, want)
		}
		for _, searched := range append(current.Names(), "=") {
			if strings.Contains(comment, searched) {
				t.Errorf("%q contains %s", comment, searched)
			}
		}
	}
}
