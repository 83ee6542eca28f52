package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/project"
	"github.com/weftnet/weft/internal/engine"
)

func TestOnlyMigratedProjectIsRepairedByMigrate(t *testing.T) {
	const mark = " # added by weft migrate"
	for _, c := range []struct{ driver, comment, version, want string }{
		{"weft:latest", "", "2.40.3", "docker compose -f compose.yaml -p shop up -d --force-recreate"},
		{"weft:latest", "", "1.29.2", "docker-compose -f compose.yaml -p shop up -d --force-recreate"},
		{"weft:latest", mark, "2.40.3", "weft migrate -f compose.yaml -p shop"},
		{"second:latest", mark, "2.40.3", "weft migrate -f compose.yaml -p shop --plugin second"},
	} {
		dir := t.TempDir()
		text := "networks:\n  default:\n    driver: " + c.driver + c.comment + "\n"
		if err := os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		files, ok := project.FindProject(engine.ComposeProject{Name: "shop", Dir: dir, Files: []string{"compose.yaml"}})
		if !ok {
			t.Fatal("the project was not found")
		}
		var network engine.Network
		network.Labels.ComposeProject = "shop"
		network.Labels.ComposeVersion = c.version
		list := checkProjects(Facts{
			Engine:   &engine.Engine{Networks: []engine.Network{network}},
			Drivers:  map[string]string{"id": c.driver},
			Plugins:  []Plugin{{Socket: "/plugins/id/propagated-mount/admin.sock"}},
			Projects: []Project{{Project: files, Nameless: []string{"db"}}},
		})
		if len(list) != 1 || !strings.HasSuffix(list[0].Do, c.want) {
			t.Errorf("%+v: found %v", c, list)
		}
	}
}
