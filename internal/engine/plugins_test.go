package engine

import (
	"testing"
	"time"
)

func TestPluginQueriesWaitForBusyEngine(t *testing.T) {
	usual := responseTimeout
	responseTimeout = time.Nanosecond // Every response is too late for a short query.
	t.Cleanup(func() { responseTimeout = usual })
	client := NewClient(serve(t, map[string]string{
		"/plugins":           `[{"Name":"weft:latest"}]`,
		"/plugins/weft/json": `{"Name":"weft:latest"}`,
		"/info":              `{}`,
	}))

	var plugins []Plugin
	if err := client.ListPlugins(t.Context(), &plugins); err != nil || len(plugins) != 1 {
		t.Errorf("list: got %+v, %v", plugins, err)
	}
	if plugin, err := client.Manage(t.Context(), "weft"); err != nil || plugin.Name != "weft:latest" {
		t.Errorf("look up: got %+v, %v", plugin, err)
	}
}
