package upgrade

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weftnet/weft/internal/engine"
)

// TestRunWithoutAnswer: the engine's answer to the upgrade is lost, so the earlier files must be installed again. A
// second upgrade meanwhile is refused.
func TestRunWithoutAnswer(t *testing.T) {
	config, err := os.ReadFile("../../plugin.json")
	if err != nil {
		t.Fatal(err)
	}
	root, bundle := t.TempDir(), newBundle(t, string(config), amd64)
	if err := os.CopyFS(filepath.Join(root, "plugins", "id"), os.DirFS(bundle)); err != nil {
		t.Fatal(err)
	}
	var restored atomic.Bool
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch action := filepath.Base(r.URL.Path); {
		case action == "privileges":
			_, _ = fmt.Fprint(w, "[{}]")
		case action == "upgrade" && strings.HasSuffix(r.URL.RawQuery, tagBundle):
			panic(http.ErrAbortHandler)
		case action == "upgrade":
			restored.Store(true)
		default:
			_, _ = fmt.Fprintf(w, `{"Id":"id","Name":"weft","DockerRootDir":%q,"Config":%s}`, root, config)
		}
	}))
	_ = s.Listener.Close()
	socket := filepath.Join(root, "s")
	if s.Listener, err = net.Listen("unix", socket); err != nil {
		t.Fatal(err)
	}
	s.Start()
	defer s.Close()
	plugin, err := engine.Manage(t.Context(), socket, "weft")
	if err != nil {
		t.Fatal(err)
	}
	err = Run(t.Context(), plugin, bundle, func(ctx context.Context) error {
		if err := Run(ctx, plugin, bundle, func(context.Context) error { return nil }); !strings.Contains(fmt.Sprint(err), "another weft upgrade") {
			t.Errorf("a second upgrade: %v", err)
		}
		return nil
	})
	if !strings.Contains(fmt.Sprint(err), "runs again") || !restored.Load() {
		t.Errorf("%v; the earlier files are back: %v", err, restored.Load())
	}
}
