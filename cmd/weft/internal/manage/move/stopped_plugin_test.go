package move

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/internal/testutil/enginetest"
)

func TestUndoLocksDisabledPlugin(t *testing.T) {
	root := t.TempDir()
	if err := os.MkdirAll(filepath.Join(root, "plugins", "id"), 0o700); err != nil {
		t.Fatal(err)
	}
	socket := enginetest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"Id":"id","Name":"weft:latest","DockerRootDir":%q}`, root)
	}))
	leaves := &replacement{From: network{Driver: "weft:latest"}, To: network{Driver: "macvlan"}}
	first := Plan{options: Options{Undo: true, Docker: docker.NewClient(socket)}, move: journal{Networks: []*replacement{leaves, leaves}}}
	second := first
	defer second.Close()
	if err := first.prepareWayBack(t.Context()); err != nil || len(first.stopped.Notes) != 1 {
		t.Fatalf("got %v, %v; want one plugin", first.stopped.Notes, err)
	}
	if err := second.prepareWayBack(t.Context()); !strings.Contains(fmt.Sprint(err), "another weft command") {
		t.Errorf("got %v, want a refusal", err)
	}
	first.Close()
	if err := second.prepareWayBack(t.Context()); err != nil {
		t.Error(err)
	}
}
