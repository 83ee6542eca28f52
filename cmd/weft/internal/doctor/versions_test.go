package doctor

import (
	"testing"

	"github.com/weftnet/weft/internal/release"
)

func TestBuildsOfOneVersionDifferByKnownCommits(t *testing.T) {
	for _, c := range []struct {
		command, plugin string
		findings        int
	}{
		{"abc", "abc", 0},
		{"abc", "def", 1},
		{"abc-dirty", "abc", 1},
		{release.UnknownCommit, "abc", 0},
		{"abc", release.UnknownCommit, 0},
	} {
		var p Plugin
		p.Version, p.Commit = "1.0.0", c.plugin
		if got := checkVersions(Facts{Version: "1.0.0", Commit: c.command, Plugins: []Plugin{p}}); len(got) != c.findings {
			t.Errorf("command %s, plugin %s: %v, want %d findings", c.command, c.plugin, got, c.findings)
		}
	}
}
