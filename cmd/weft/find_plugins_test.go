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

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/internal/testutil/enginetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestPluginIsFoundIfBusyEngineMissesFirstQuery(t *testing.T) {
	root := t.TempDir()
	admin := filepath.Join(root, "plugins", "a", "propagated-mount", daemon.AdminSocket)
	if err := os.MkdirAll(filepath.Dir(admin), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(admin, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var queried atomic.Bool
	socket := enginetest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/info") && !queried.Swap(true) {
			<-r.Context().Done()
			return
		}
		_, _ = fmt.Fprintf(w, `{"DockerRootDir":%q}`, root)
	}))
	p := testProgram(t, map[string]string{"DOCKER_HOST": "unix://" + socket})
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
