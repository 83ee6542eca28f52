package install

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/release"
	"github.com/weftnet/weft/internal/safefile"
	"github.com/weftnet/weft/internal/testutil/enginetest"
)

func TestPluginDescriptionHasSourceVersion(t *testing.T) {
	config, err := os.ReadFile("../../../../../plugin.json")
	must(t, err)
	if got := versionNumber(config); got != release.Version {
		t.Errorf("plugin.json has the version %q, and internal/release has %s", got, release.Version)
	}
}

func TestOnlyLowerNumbersAreRefused(t *testing.T) {
	ascending := [][]string{
		{"weft", "weft dev", "weft 8b09e6bb", "weft 18690346"},
		{"weft 0.0.0-20260102030405-0123456789ab"},
		{"weft 1.0.0-rc.2"},
		{"weft 1.0.0-rc.10"},
		{"weft 1.0.0", "weft 1.0.0+site"},
		{"weft 1.0.1"},
		{"weft 1.9.0"},
		{"weft 1.10.0"},
		{"weft 2.0.0-rc.1"},
	}
	rank := map[string]int{}
	for i, equals := range ascending {
		for _, name := range equals {
			rank[name] = i
		}
	}
	for installed := range rank {
		for bundled := range rank {
			ofEngine := fmt.Appendf(nil, `{"Description":"%s: networks"}`, installed)
			ofBundle := fmt.Appendf(nil, `{"description":"%s: networks"}`, bundled)
			err := Installation{Name: "weft"}.refuseDowngrade(ofEngine, ofBundle)
			if (err != nil) != (rank[installed] > rank[bundled]) {
				t.Errorf("from %s to %s: %v", installed, bundled, err)
			}
		}
	}
}

func TestVersionsAreComparedUnderLock(t *testing.T) {
	root, bundle := t.TempDir(), t.TempDir()
	dir := filepath.Join(root, "plugins", "id")
	must(t, os.MkdirAll(dir, 0o700))
	must(t, os.WriteFile(filepath.Join(bundle, "config.json"), []byte(`{"description":"weft 1.1.0:"}`), 0o600))
	socket := enginetest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		number := "1.0.0"
		lock, err := safefile.LockDir(dir)
		lock.Unlock()
		if err != nil { // Another upgrade has ended just before the command took the lock.
			number = "1.2.0"
		}
		_, _ = fmt.Fprintf(w, `{"Id":"id","Config":{"Description":"weft %s:"},"DockerRootDir":%q}`, number, root)
	}))
	host := settings.Host{Docker: docker.NewClient(socket), Runner: steps.Runner{Out: io.Discard}, Warn: func(string) {}}
	_, err := Installation{Host: host, Name: "weft", Bundle: bundle}.Run(t.Context(), nil)
	if !strings.Contains(fmt.Sprint(err), "version 1.2.0 is newer") {
		t.Errorf("got %v, want a refusal", err)
	}
	lock, err := safefile.LockDir(dir)
	must(t, err)
	lock.Unlock()
}

func TestCommandStaysForNewerPlugin(t *testing.T) {
	t.Setenv("PATH", t.TempDir()) // No package owns the command.
	installed, program := weftProgram(t, "1"), weftProgram(t, "2")
	plugins := []Plugin{{Name: "unnumbered:latest"}, {Name: "weft:latest"}}
	plugins[1].Config.Description = "weft " + release.Version + ": networks"
	for version, stays := range map[string]bool{"0.9.0": true, "v0.9.0": true, release.Version: false, "next": false, "99.0.0": false} {
		c := Command{Path: installed, NewerPlugin: NewerPlugin(plugins, version)}
		list, note := c.Install(t.Context(), program)
		if (len(list) == 0) != stays || strings.Contains(note, "plugin weft is newer") != stays {
			t.Errorf("version %s: %d steps, note %q", version, len(list), note)
		}
		c.Path += ".missing"
		if list, _ := c.Install(t.Context(), program); len(list) == 0 {
			t.Errorf("version %s: a host without the command gets none", version)
		}
	}
}
