//go:build e2e

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/release"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

// renumberedBundle returns a copy of build/plugin with another number, and a program that differs by one byte.
func renumberedBundle(t *testing.T, number string) string {
	t.Helper()
	const script = `cp -a "$1" "$2"; echo >>"$2/rootfs/weft"; sed -i "2s/weft [^:]*:/weft $3:/" "$2/config.json"`
	dir := filepath.Join(t.TempDir(), "bundle")
	commandOutput(t, "sh", "-ec", script, "sh", harness.Suite.Bundle, dir, number)
	return dir
}

func TestInstallKeepsNewerPluginAndUpgradeGoesBack(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "five upgrades; before landing, see TestOnlyLowerNumbersAreRefused")
	const releaseWithoutNumber = "8b09e6bb"
	releasetest.ForEach(t, keepNewerAndGoBack, releasetest.Last, releasetest.ThirdStable, releasetest.SecondStable,
		releasetest.FirstStable, releaseWithoutNumber)
}

func keepNewerAndGoBack(t *testing.T, commit string) {
	t.Helper()
	earlier := releasetest.Bundle(t, commit)
	h := newInstallHost(t, nil)
	h.Must(t, "plugin", "create", harness.PluginName, renumberedBundle(t, release.Version))
	h.prints(t, "install", "+ weft upgrade") // Another build of the same number is replaced.

	runScript(t, h.Engine, "weft upgrade "+renumberedBundle(t, "99.0.0")) // This passes through a registry.
	const refusal = "exit status 1: weft: plugin weft: version 99.0.0 is newer than this bundle (" + release.Version + ")"
	before := h.Must(t, "plugin", "inspect", harness.PluginName)
	h.prints(t, "install --dry-run", refusal)
	h.prints(t, "install --docker-socket", refusal)
	if after := h.Must(t, "plugin", "inspect", harness.PluginName); after != before {
		t.Errorf("the refused command changed the plugin from %s to %s", before, after)
	}

	h.Must(t, "plugin", "disable", harness.PluginName)
	_, err := h.AsUser("env", h.busEnv(), filepath.Join(harness.Suite.Bundle, "weft"), "install", "--bin-dir", h.Home())
	if err == nil || !strings.Contains(err.Error(), refusal) {
		t.Fatalf("install over a disabled plugin: %v", err)
	}
	_, advice, _ := strings.Cut(err.Error(), "type: ")
	runScript(t, h.Engine, advice)
	h.prints(t, "install", "nothing is changed")

	goBack := harness.CodeBlock(t, "../docs/upgrade.md", "weft upgrade weft-plugin")
	if out := runScript(t, h.Engine, "ln -s "+earlier+" weft-plugin\n"+goBack); !strings.Contains(out, "runs version "+commit) {
		t.Fatalf("the way back printed:\n%s", out)
	}
	h.prints(t, "install", "runs version "+release.Version+" (commit ")
}
