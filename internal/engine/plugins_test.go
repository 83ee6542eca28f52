package engine

import (
	"errors"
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

func TestManageDoesNotTakeShortNameForPluginID(t *testing.T) {
	const other = `{"Id":"db0123456789abcdef","Name":"sshfs:latest"}`
	client := NewClient(serve(t, map[string]string{
		"/plugins/db/json":           other, // The engine accepts any beginning of an ID.
		"/plugins/db0123456789/json": other,
		"/plugins/b:latest/json":     `{"Name":"b:latest"}`,
		"/info":                      `{}`,
	}))

	if plugin, err := client.Manage(t.Context(), "db"); !errors.Is(err, ErrNoPlugin) {
		t.Errorf("a name that begins another plugin's ID: got %+v, %v", plugin, err)
	}
	if plugin, err := client.Manage(t.Context(), "b"); err != nil || plugin.Name != "b:latest" {
		t.Errorf("a plugin's name: got %+v, %v", plugin, err)
	}
	if plugin, err := client.Manage(t.Context(), "db0123456789"); err != nil || plugin.Name != "sshfs:latest" {
		t.Errorf("the ID of docker plugin ls: got %+v, %v", plugin, err)
	}
}
