//go:build e2e

package harness

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// seeds has prepared data roots, keyed by the engine's file system. Each contains the image and the plugin, not yet
// enabled. Importing the image and creating the plugin take longer than starting an engine.
var seeds struct {
	mu   sync.Mutex
	dirs map[string]string
}

// copySeed is a script that copies the directory $1 to $2. Programs and blobs, which no engine changes, become hard
// links: that saves 70 MB for each host.
const copySeed = `
cp -al "$1" "$2"
cd "$1"
find . -path './plugins/*/rootfs' -prune -o -type f \( -size -1024k -o -name '*.db' \) \
	-exec cp -a --parents --remove-destination -t "$2" {} +
`

// seed copies the prepared data root of the engine's version to the engine's own data root.
func (e *Engine) seed(tb testing.TB, v version) {
	tb.Helper()
	dir, err := v.seed(tb)
	if err == nil {
		_, err = Output(exec.Command("sh", "-ec", copySeed, "sh", dir, e.Data()))
	}
	if err == nil {
		err = e.renamePlugin()
	}
	if err != nil {
		tb.Fatalf("data of an engine %s: %v", v.Name, err)
	}
}

// renamePlugin gives the seed's plugin an ID that is unique among the engines. The ID names its
// control group, and all engines of this machine create these groups in one place. With the same
// ID, an engine's action on its plugin would affect the others'.
func (e *Engine) renamePlugin() error {
	files, err := filepath.Glob(filepath.Join(e.Data(), "plugins/*/config.json"))
	if err != nil || len(files) == 0 { // Without a bundle, there is no plugin to rename.
		return err
	}
	b, err := os.ReadFile(files[0])
	if err != nil {
		return err
	}
	dir := filepath.Dir(files[0])
	id := fmt.Sprintf("%x", sha256.Sum256([]byte(e.Dir)))
	b = bytes.ReplaceAll(b, []byte(filepath.Base(dir)), []byte(id))
	if err := os.WriteFile(files[0], b, 0o600); err != nil {
		return err
	}
	return os.Rename(dir, filepath.Join(filepath.Dir(dir), id))
}

// seed returns the initial data root for engines of this version. The first caller creates it.
func (v version) seed(tb testing.TB) (string, error) {
	tb.Helper()
	seeds.mu.Lock()
	defer seeds.mu.Unlock()
	if dir, ok := seeds.dirs[v.Root]; ok {
		return dir, nil
	}
	e := &Engine{Machine: NewMachine(tb, "seed", v.Root), Client: v.client, Config: v.config, Plugin: PluginName}
	defer func() { _ = e.PowerOff() }() // Stop the machine now instead of at the end of the test, also after an error.
	e.Start(tb)
	if _, err := e.Docker("import", "--change", `CMD ["/probe","serve","tcp:80","udp:53"]`, Suite.Image, Image); err != nil {
		return "", err
	}
	if _, err := os.Stat(filepath.Join(Suite.Bundle, "config.json")); err == nil { // NeedPlugin reports a missing bundle.
		if _, err := e.Docker("plugin", "create", e.Plugin, Suite.Bundle); err != nil {
			return "", err
		}
	}
	e.Stop(tb)
	// Remove what must differ between engines: the identity and the objects on the host.
	for _, own := range []string{"engine-id", "network", "volumes", "swarm", "containers"} {
		if err := os.RemoveAll(filepath.Join(e.Data(), own)); err != nil {
			return "", err
		}
	}
	dir := filepath.Join(Suite.Dir, fmt.Sprintf("seed-%d", len(seeds.dirs)))
	if seeds.dirs == nil {
		seeds.dirs = map[string]string{}
	}
	seeds.dirs[v.Root] = dir
	return dir, os.Rename(e.Data(), dir)
}
