//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

// powerCutHost is a host whose power cuts lose unwritten data.
type powerCutHost struct{ installHost }

func newPowerCutHost(t *testing.T, config map[string]any) powerCutHost {
	t.Helper()
	harness.NeedPlugin(t)
	return powerCutHost{installHost{harness.NewEngineWith(t, config, harness.OnDisks)}}
}

// command returns the arguments that run the bundle's weft.
func (h powerCutHost) command(args ...string) []string {
	return slices.Concat([]string{"env", h.busEnv(), filepath.Join(harness.Suite.Bundle, "weft")}, args)
}

func (h powerCutHost) weft(t *testing.T, args ...string) string {
	t.Helper()
	out, err := h.AsUser(h.command(args...)...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

func (h powerCutHost) pluginDir(t *testing.T) string {
	t.Helper()
	return filepath.Dir(h.State(t))
}

// useLastRelease replaces the files of the plugin, which must be disabled.
func (h powerCutHost) useLastRelease(t *testing.T) {
	t.Helper()
	h.Net(t, "cp", "-a", filepath.Join(releasetest.Bundle(t, releasetest.Last), "rootfs"), h.pluginDir(t))
}

// startWorkload enables the plugin, and gives it settings and records. Only these say that web has the second address.
func (h powerCutHost) startWorkload(t *testing.T) {
	t.Helper()
	h.InstallPlugin(t, "HISTORY=48h", "engine.source="+h.Socket())
	h.WeftNetwork(t, "net1", "--subnet", "10.77.0.0/24")
	h.weft(t, "address", "reserve", "printer", "10.77.0.2")
	h.Run(t, "web", "--network", "net1", "--restart", "always", "-p", "8080:80")
}

func (h powerCutHost) wantWorkload(t *testing.T) {
	t.Helper()
	h.wantSettings(t, "HISTORY=48h", h.Socket())
	const state = "{{.State.Running}} {{.NetworkSettings.Networks.net1.IPAddress}}{{.State.Error}}"
	got := h.Must(t, "inspect", "-f", state, "web")
	keepsAddress := harness.Suite.Version.Major >= 29
	if !strings.HasPrefix(got, "true") || keepsAddress && got != "true 10.77.0.3" {
		t.Fatalf("the container's state and address: %s", got)
	}
	h.Sees(t, h.LAN.Client, harness.Host4+":8080", "web")
	_, err := h.AsUser(h.command("address", "reserve", "scanner", "10.77.0.2")...)
	if !strings.Contains(fmt.Sprint(err), "printer") {
		t.Errorf("the reservation is lost: %v", err)
	}
}

func (h powerCutHost) wantSettings(t *testing.T, settings ...string) {
	t.Helper()
	got := h.Settings(t)
	for _, want := range settings {
		if !strings.Contains(got, want) {
			t.Errorf("the settings lack %s: %s", want, got)
		}
	}
}

// wantBundleRuns checks that the plugin serves with all files of the bundle, and that no upgrade has left anything.
func (h powerCutHost) wantBundleRuns(t *testing.T) {
	t.Helper()
	const compare = `cd "$1"; find rootfs -type f | while read -r file; do cmp "$file" "$2/$file"; done`
	h.Net(t, "sh", "-ec", compare, "sh", harness.Suite.Bundle, h.pluginDir(t))
	if got := h.Net(t, "ls", "-m", h.pluginDir(t)); got != "config.json, propagated-mount, rootfs\n" {
		t.Errorf("the plugin's directory has %s", got)
	}
	if h.Must(t, "plugin", "inspect", "-f", "{{.Enabled}}", h.Plugin) != "true" {
		t.Fatal("the plugin is disabled")
	}
	h.WaitPlugin(t)
}

func (h powerCutHost) wantCommand(t *testing.T) {
	t.Helper()
	h.Net(t, "cmp", harness.Suite.Weft, filepath.Join(h.Home(), "weft"))
}

// sweep boots the host from a power cut after each step of a command, and checks the result. It repeats the command
// only if that had not ended.
func (h powerCutHost) sweep(t *testing.T, loss harness.Loss, check func(*testing.T), args ...string) {
	t.Helper()
	cuts := h.RecordPowerCuts(t, loss, h.command(args...)...)
	harness.Note("%s: %d power cuts", t.Name(), len(cuts))
	for _, cut := range cuts {
		t.Run("after "+filepath.Base(cut.After), func(t *testing.T) {
			h.BootFrom(t, cut)
			cut.Discard()
			if !cut.Reported {
				h.repeat(t, args...)
			}
			check(t)
		})
	}
}

// repeat runs an interrupted command again. With Docker 20.10, it may first have to follow the command's advice.
func (h powerCutHost) repeat(t *testing.T, args ...string) {
	t.Helper()
	out, err := h.AsUser(h.command(args...)...)
	if err == nil {
		return
	}
	advice := regexp.MustCompile("`sudo (ctr .*?)`").FindStringSubmatch(err.Error())
	if advice == nil || harness.Suite.Version.Major > 20 {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Log(err)
	const address = "CONTAINERD_ADDRESS=/run/docker/containerd/containerd.sock" // AsUser does not see the host's /run.
	if _, err := harness.Output(h.Inside("env", address, "sh", "-c", advice[1])); err != nil {
		t.Fatal(err)
	}
	h.weft(t, args...)
}

// forEachLoss runs a nightly test with both kinds of loss.
func forEachLoss(t *testing.T, test func(*testing.T, harness.Loss)) {
	t.Helper()
	harness.OnlyNightly(t, "a power cut after each step")
	t.Parallel()
	for _, loss := range harness.Losses {
		t.Run(string(loss), func(t *testing.T) {
			t.Parallel()
			test(t, loss)
		})
	}
}

func TestReportedUpgradeSurvivesPowerCut(t *testing.T) {
	t.Parallel()
	h := newPowerCutHost(t, nil)
	h.useLastRelease(t)
	h.startWorkload(t)
	h.FlushDisks(t)
	h.weft(t, "install", "--bin-dir", h.Home())
	h.BootFrom(t, h.RecordPowerCut(t, harness.LoseAll))
	h.wantBundleRuns(t)
	h.wantCommand(t)
	h.wantWorkload(t)
}

func TestInstallReplacesDamagedPlugin(t *testing.T) {
	t.Parallel()
	damages := []string{"find rootfs -type f -exec truncate -s 0 {} +"}
	if harness.Nightly(t.Name() + ": further kinds of damage") {
		damages = append(damages, "truncate -s 8M rootfs/weft", "truncate -s 0 rootfs/usr/sbin/xtables-nft-multi", "mv rootfs rootfs-old",
			"head -c 8M /dev/zero >rootfs/weft")
	}
	h := newPowerCutHost(t, nil)
	h.startWorkload(t)
	for _, damage := range damages {
		h.Must(t, "plugin", "disable", "-f", h.Plugin)
		h.Net(t, "env", "-C", h.pluginDir(t), "sh", "-ec", damage)
		h.wantDamageMended(t)
	}
}

// Release 1.0.0 flushes nothing, so Docker boots with an enabled plugin whose files are empty.
func TestInstallMendsPowerCutAfterUnflushedUpgrade(t *testing.T) {
	harness.OnlyNightly(t, "Docker waits for the damaged plugin")
	t.Parallel()
	earlier := releasetest.Bundle(t, releasetest.FirstStable)
	h := newPowerCutHost(t, nil)
	h.startWorkload(t)
	h.FlushDisks(t)
	if out, err := h.AsUser(filepath.Join(earlier, "weft"), "upgrade", earlier); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	program := filepath.Join(h.pluginDir(t), "rootfs/weft")
	emptyProgram := func() { h.Net(t, "truncate", "-s", "0", program) } // On a slow machine, the kernel has written it.
	h.BootFrom(t, h.RecordPowerCut(t, harness.LoseData), emptyProgram)
	h.wantDamageMended(t)
}

func (h powerCutHost) wantDamageMended(t *testing.T) {
	t.Helper()
	report, err := h.AsUser(h.command("doctor")...)
	if err == nil || !strings.Contains(report, "files are damaged") || strings.Contains(report, "docker plugin enable") {
		t.Errorf("weft doctor: %v\n%s", err, report)
	}
	if _, err := h.AsUser(harness.Suite.Weft, "install", "--bin-dir", h.Home()); !strings.Contains(fmt.Sprint(err), "unpack") {
		t.Errorf("weft install without a bundle: %v", err)
	}
	if out := h.weft(t, "install", "--bin-dir", h.Home()); strings.Contains(out, "files are damaged") {
		t.Errorf("after the repair:\n%s", out)
	}
	h.wantBundleRuns(t)
	h.wantWorkload(t)
}

func TestPowerCutDuringFirstInstall(t *testing.T) {
	forEachLoss(t, func(t *testing.T, loss harness.Loss) {
		t.Helper()
		pools := []map[string]any{{"base": "10.200.0.0/16", "size": 24}}
		h := newPowerCutHost(t, map[string]any{"default-address-pools": pools})
		h.Must(t, "plugin", "rm", h.Plugin)
		check := func(t *testing.T) {
			t.Helper()
			h.wantBundleRuns(t)
			h.wantCommand(t)
			h.wantSettings(t, "HISTORY=48h", "POOLS=10.200.")
		}
		h.sweep(t, loss, check, "install", "--bin-dir", h.Home(), "HISTORY=48h")
	})
}

func TestPowerCutDuringInstallOverLastRelease(t *testing.T) {
	forEachLoss(t, func(t *testing.T, loss harness.Loss) {
		t.Helper()
		h := newPowerCutHost(t, nil)
		h.useLastRelease(t)
		h.Net(t, "cp", filepath.Join(h.pluginDir(t), "rootfs/weft"), h.Home())
		h.startWorkload(t)
		check := func(t *testing.T) {
			t.Helper()
			h.wantBundleRuns(t)
			h.wantCommand(t)
			h.wantWorkload(t)
		}
		h.sweep(t, loss, check, "install", "--bin-dir", h.Home())
	})
}

func TestPowerCutDuringUpgrade(t *testing.T) {
	forEachLoss(t, func(t *testing.T, loss harness.Loss) {
		t.Helper()
		h := newPowerCutHost(t, nil)
		h.useLastRelease(t)
		h.startWorkload(t)
		check := func(t *testing.T) {
			t.Helper()
			h.wantBundleRuns(t)
			h.wantWorkload(t)
		}
		h.sweep(t, loss, check, "upgrade", harness.Suite.Bundle)
	})
}

func TestPowerCutDuringSet(t *testing.T) {
	const metrics = "METRICS=0.0.0.0:9793" // The plugin creates a token for this address.
	forEachLoss(t, func(t *testing.T, loss harness.Loss) {
		t.Helper()
		h := newPowerCutHost(t, nil)
		h.startWorkload(t)
		check := func(t *testing.T) {
			t.Helper()
			h.wantBundleRuns(t)
			h.wantSettings(t, metrics)
			h.wantWorkload(t)
			if token, err := os.ReadFile(filepath.Join(h.State(t), "page-token")); len(token) == 0 {
				t.Errorf("the page's token is empty: %v", err)
			}
		}
		h.sweep(t, loss, check, "set", metrics)
	})
}

func TestPowerCutDuringClusterJoin(t *testing.T) {
	forEachLoss(t, func(t *testing.T, loss harness.Loss) {
		t.Helper()
		h := newPowerCutHost(t, nil)
		h.startWorkload(t)
		first := powerCutHost{installHost{h.LAN.Host(t, "first", []string{harness.UnderlayAddr(5) + "/24"}, nil, harness.OnDisks)}}
		first.InstallPlugin(t, "UNDERLAY=lan0")
		first.FlushDisks(t)
		token := first.weft(t, "cluster", "token")
		first.BootFrom(t, first.RecordPowerCut(t, loss)) // A printed token stays valid.
		first.WaitPlugin(t)
		check := func(t *testing.T) {
			t.Helper()
			h.wantBundleRuns(t)
			h.wantWorkload(t)
			if out := h.weft(t, "cluster", "join", token); !strings.Contains(out, "Already joined first") {
				t.Errorf("the host had not joined:\n%s", out)
			}
		}
		h.sweep(t, loss, check, "cluster", "join", token, "UNDERLAY=lan0")
	})
}

func TestPowerCutDuringUninstall(t *testing.T) {
	forEachLoss(t, func(t *testing.T, loss harness.Loss) {
		t.Helper()
		h := newPowerCutHost(t, nil)
		h.weft(t, "install", "--bin-dir", h.Home())
		h.sweep(t, loss, h.wantNoWeft, "uninstall", "--all", "--bin-dir", h.Home())
	})
}
