package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestInterruptedUpgradeIsAdvisedToBeRepeated(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "plugins", "p1")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct{ file, want string }{
		{"config.json", "docker plugin enable weft"},
		{"weft-earlier-version.json", "repeat `weft install`"},
	} {
		if err := os.WriteFile(filepath.Join(dir, step.file), []byte(`{"plugin":{"Name":"weft:latest"}}`), 0o600); err != nil {
			t.Fatal(err)
		}
		f := Facts{Engine: &engine.Engine{}, Roots: []string{root}, Drivers: map[string]string{"p1": "weft:latest"}, Plugins: []Plugin{{Error: "no socket"}}}
		f.halfUpgraded = f.halfUpgradedPlugins()
		if list := checkPlugins(f); len(list) != 1 || !strings.Contains(list[0].Do, step.want) {
			t.Errorf("with %s: found %v, want %q", step.file, list, step.want)
		}
	}
}

func TestMissingSocketIsReportedIfOtherHostsHaveIt(t *testing.T) {
	for name, c := range map[string]struct {
		source     string
		namesThere []string
		want       health.Code
	}{
		"only the others have it": {os.DevNull, []string{"shop-db-1", "db"}, health.SocketMissing},
		"no host has it":          {os.DevNull, []string{"shop-db-1"}, ""},
		"all hosts have it":       {engine.Socket, []string{"shop-db-1", "db"}, ""},
	} {
		p := Plugin{Host: hoststatus.Empty(), Socket: "/plugins/p1/propagated-mount/admin.sock"}
		p.Networks = []status.Network{{ID: "n1", Mode: "overlay", Options: map[string]string{"dns": "true"}}}
		p.Members = map[string][]matrix.Member{"n1": {{Host: "host2", Names: c.namesThere}}}
		f := Facts{Plugins: []Plugin{p}, Drivers: map[string]string{"p1": "weft:latest"}, Mounts: []Mount{{Plugin: "weft:latest", Path: c.source}}}
		wantOnlyCode(t, name, checkNameSocket(f), c.want)
	}
}
