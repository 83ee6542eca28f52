package docker

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/weftnet/weft/internal/engine"
)

func TestMissingDirectoryStopsChangeButNotRemoval(t *testing.T) {
	plugin := &engine.Managed{Name: "weft:latest", Dir: filepath.Join(t.TempDir(), "missing")}
	if _, err := LockPlugin(t.Context(), plugin); !errors.Is(err, errNoAccess) {
		t.Errorf("got %v, want a refusal", err)
	}
	lock, err := LockPluginIfPossible(t.Context(), plugin)
	if err != nil {
		t.Fatal(err)
	}
	lock.Unlock()
}
