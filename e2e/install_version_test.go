//go:build e2e

package e2e

import (
	"fmt"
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

func TestInstallKeepsNewerPlugin(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two upgrades; in make test-all, see TestOnlyLowerNumbersAreRefused")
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
	h.Must(t, "plugin", "enable", harness.PluginName) // The final check takes a disabled plugin for a crashed one.
}

func TestOldPluginIsUpgradedOnlyWithStoppedContainers(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "an upgrade from 1.0.0; in make test-all, see TestOldPluginIsRefusedOnlyUnderItsRunningContainers")
	earlier := releasetest.Bundle(t, releasetest.FirstStable)
	h := newInstallHost(t, nil)
	h.Must(t, "plugin", "create", harness.PluginName, earlier)
	h.Must(t, "plugin", "enable", harness.PluginName)
	h.WeftNetwork(t, "net1")
	h.Run(t, "web", "--network", "net1", "-p", "8080:80")
	h.Run(t, "bystander", "--network", "none")

	const stop = "docker stop web"
	const refusal = "exit status 1: weft: plugin weft: a version below 1.2.0 cannot be upgraded while its containers run; type `" + stop + "`"
	before := h.Must(t, "plugin", "inspect", harness.PluginName)
	h.prints(t, "install --dry-run", refusal)
	h.prints(t, "install", refusal)
	if _, err := h.AsUser(harness.Suite.Weft, "upgrade", harness.Suite.Bundle); !strings.Contains(fmt.Sprint(err), refusal) {
		t.Errorf("weft upgrade: got %v, want a refusal", err)
	}
	if after := h.Must(t, "plugin", "inspect", harness.PluginName); after != before {
		t.Errorf("the refused commands changed the plugin from %s to %s", before, after)
	}

	runScript(t, h.Engine, stop)
	h.prints(t, "install", "+ weft upgrade")
	h.Must(t, "start", "web")
	h.Sees(t, h.LAN.Client, harness.Host4+":8080", "web")
}

// The test types the commands of the manual for the backup, the upgrade and the way back.
func TestBackupFromBeforeUpgradeBringsBackLastRelease(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a backup, an upgrade and a reboot")
	earlier := releasetest.Bundle(t, releasetest.Last)
	h := newInstallHost(t, nil)
	installEarlier := h.busEnv() + " " + filepath.Join(earlier, "weft") + " install"
	runScript(t, h.Engine, installEarlier)
	h.WeftNetwork(t, "net1", "--subnet", net1)
	h.Run(t, "web", "--network", "net1", "--restart", "always", "-p", "8080:80")
	typeBackupBlock(t, h.Engine, harness.CodeBlock(t, backupGuide, "-czf"))

	h.prints(t, "install", "+ weft upgrade")
	h.WeftNetwork(t, "later")

	typeBackupBlock(t, h.Engine, harness.CodeBlock(t, "../docs/upgrade.md", "-xzf weft-backup"))
	const mostRestored = 1 + 25 + 1 // The table, one network and one endpoint, as Reboot counts them.
	h.Allow("restored: ", 1, mostRestored, "the backup has the records of a running network, whose links and tables end with the reboot")
	h.Boot(t)
	h.WaitPlugin(t)
	h.Sees(t, h.LAN.Client, harness.Host4+":8080", "web")
	if networks := h.Must(t, "network", "ls"); strings.Contains(networks, "later") {
		t.Errorf("the network from after the backup is left:\n%s", networks)
	}
	runScript(t, h.Engine, installEarlier)
	for _, command := range []string{"weft version", "weft status --json"} {
		if out := runScript(t, h.Engine, command); !strings.Contains(out, releasetest.Last) {
			t.Errorf("%s names another release:\n%s", command, out)
		}
	}
}
