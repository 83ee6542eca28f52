package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/testutil/enginetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// addManagedSocket creates the admin socket of a plugin in an engine's data directory.
func addManagedSocket(t *testing.T, root string) string {
	t.Helper()
	admin := filepath.Join(root, "plugins", "a", "propagated-mount", daemon.AdminSocket)
	if err := os.MkdirAll(filepath.Dir(admin), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(admin, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return admin
}

func TestChosenEngineHidesPluginsOfOthers(t *testing.T) {
	host, root := t.TempDir(), t.TempDir()
	other := addManagedSocket(t, filepath.Join(host, defaultDataRoot))
	p := programWithEngine(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"DockerRootDir":%q}`, root)
	}))
	p.root, p.superuser = host, true
	if found, err := p.findSockets(t.Context(), ""); err == nil {
		t.Errorf("found %q for an engine without a plugin", found)
	}
	own := addManagedSocket(t, root)
	if found, err := p.findSockets(t.Context(), ""); !slices.Equal(found, []string{own}) {
		t.Errorf("found %q, %v; want %s", found, err, own)
	}
	p.env = func(string) string { return "" }
	if found, err := p.findSockets(t.Context(), ""); !slices.Equal(found, []string{other}) {
		t.Errorf("without DOCKER_HOST: found %q, %v; want %s", found, err, other)
	}
}

func TestInstanceReachesPluginOfAnyEngine(t *testing.T) {
	root := t.TempDir()
	p := programWithEngine(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"DockerRootDir":%q}`, root)
	}))
	p.superuser = true
	c := new(cobra.Command)
	c.SetContext(t.Context())
	flags := c.Flags()
	find := p.socketFlags(c, flags)
	if err := flags.Set("instance", "lab"); err != nil {
		t.Fatal(err)
	}
	// At first only another engine has such a plugin, and then the chosen one too.
	for _, dir := range []string{p.hostPath(defaultDataRoot), root} {
		want := addManagedSocket(t, dir)
		if err := os.WriteFile(filepath.Join(dir, "plugins/a/config.json"), []byte(`{"plugin":{"Name":"lab:latest"}}`), 0o600); err != nil {
			t.Fatal(err)
		}
		waittest.For(t, "--instance finds "+want, func() error { // The query for the engine's directory can time out.
			got, err := find()
			if err == nil && got != want {
				return fmt.Errorf("found %s", got)
			}
			return err
		})
	}
}

func TestPluginIsFoundIfBusyEngineMissesFirstQuery(t *testing.T) {
	root := t.TempDir()
	admin := addManagedSocket(t, root)
	var queried atomic.Bool
	socket := enginetest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/info") && !queried.Swap(true) {
			<-r.Context().Done()
			return
		}
		_, _ = fmt.Fprintf(w, `{"DockerRootDir":%q}`, root)
	}))
	p := testProgram(t, nil)
	p.root = t.TempDir()
	usual := p.hostPath(engine.Socket)
	if err := os.MkdirAll(filepath.Dir(usual), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(socket, usual); err != nil {
		t.Fatal(err)
	}
	p.superuser = true
	var found []string
	waittest.For(t, "the plugin is found by the second query", func() (err error) {
		queried.Store(false)
		found, err = p.findSockets(t.Context(), "")
		return err
	})
	if !slices.Equal(found, []string{admin}) {
		t.Errorf("found %q, want %s", found, admin)
	}
}
