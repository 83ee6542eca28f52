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

// installed returns a plugin on a fake engine, and a bundle of the same version. The engine calls before with the last
// word of each request's path.
func installed(t *testing.T, before func(action string, r *http.Request)) (plugin *engine.Managed, bundle string) {
	t.Helper()
	config, err := os.ReadFile("../../../../../plugin.json")
	if err != nil {
		t.Fatal(err)
	}
	root, bundle := t.TempDir(), newBundle(t, string(config), amd64)
	if err := os.CopyFS(filepath.Join(root, "plugins", "id"), os.DirFS(bundle)); err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		action := filepath.Base(r.URL.Path)
		before(action, r)
		switch action {
		case "privileges":
			_, _ = fmt.Fprint(w, "[{}]")
		case "upgrade":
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
	t.Cleanup(s.Close)
	plugin, err = engine.NewClient(socket).Manage(t.Context(), "weft")
	if err != nil {
		t.Fatal(err)
	}
	return plugin, bundle
}

func TestEarlyInterruptLeavesPluginUnchanged(t *testing.T) {
	plugin, bundle := installed(t, func(action string, _ *http.Request) {
		if action == "disable" || action == "upgrade" {
			t.Errorf("the engine got the request %s", action)
		}
	})
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	say := func(line string) { t.Errorf("the command said %q", line) }
	err := Run(ctx, plugin, bundle, func(context.Context) error { return nil }, say)
	if want := "interrupted; nothing is changed"; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %q", err, want)
	}
}

// The engine's response to the upgrade is lost, so the earlier files must be installed again. A concurrent second
// upgrade is refused.
func TestLostUpgradeResponseRollsBack(t *testing.T) {
	var restored atomic.Bool
	plugin, bundle := installed(t, func(action string, r *http.Request) {
		if action != "upgrade" {
			return
		}
		if strings.HasSuffix(r.URL.RawQuery, tagBundle) {
			panic(http.ErrAbortHandler)
		}
		restored.Store(true)
	})
	say := func(line string) { t.Errorf("the command said %q", line) }
	err := Run(t.Context(), plugin, bundle, func(ctx context.Context) error {
		if err := Run(ctx, plugin, bundle, func(context.Context) error { return nil }, say); !strings.Contains(fmt.Sprint(err), "another weft command") {
			t.Errorf("a second upgrade: %v", err)
		}
		return nil
	}, say)
	if !strings.Contains(fmt.Sprint(err), "runs again") || !restored.Load() {
		t.Errorf("%v; the earlier files are back: %v", err, restored.Load())
	}
}

func TestDamagedVersionIsNeitherSavedNorRestored(t *testing.T) {
	plugin, _ := installed(t, func(action string, r *http.Request) {
		if action == "upgrade" && strings.HasSuffix(r.URL.RawQuery, tagEarlier) {
			t.Error("the damaged version was installed again")
		}
	})
	if err := os.Truncate(filepath.Join(plugin.Dir, "rootfs/weft"), 0); err != nil {
		t.Fatal(err)
	}
	machine, err := machineOf("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	bundle := newBundle(t, string(plugin.Config), amd64[:len(amd64)-len(machine)]+machine)
	err = Run(t.Context(), plugin, bundle, func(context.Context) error { return os.ErrDeadlineExceeded }, func(string) {})
	if !strings.Contains(fmt.Sprint(err), "the earlier version was damaged") || Unfinished(plugin.Dir) {
		t.Errorf("%v; a version is saved: %v", err, Unfinished(plugin.Dir))
	}
}
