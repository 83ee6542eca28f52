package doctor

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/health"
)

func TestFirewalldRemedySuitsTheInstallation(t *testing.T) {
	managed := Plugin{Socket: "/plugins/id/propagated-mount/admin.sock"}
	for _, c := range []struct {
		plugin     Plugin
		name, want string
	}{
		{managed, "weft:latest", ": weft install"},
		{managed, "second:latest", ": weft install --plugin second"},
		{Plugin{Socket: "/var/lib/weft/admin.sock"}, "", ": docs/firewall.md, firewalld"},
	} {
		f := Facts{Plugins: []Plugin{c.plugin}, Drivers: map[string]string{"id": c.name}}
		if got := f.firewalldRemedy(); !strings.HasSuffix(got, c.want) {
			t.Errorf("got %q, want %q at its end", got, c.want)
		}
	}
}

func TestIdentityRemedyChoosesAmongSeveralPlugins(t *testing.T) {
	moved := Plugin{Socket: "/run/b"}
	moved.FormerDUIDs = []string{"0004ab"}
	var remedy string
	for _, finding := range checkPlugins(Facts{Plugins: []Plugin{{Socket: "/run/a"}, moved}}) {
		if finding.Code == health.IdentityChanged {
			remedy = finding.Do
		}
	}
	if !strings.Contains(remedy, "`weft identity --socket /run/b adopt 0004ab`") {
		t.Errorf("got %q", remedy)
	}
}
