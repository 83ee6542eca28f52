package main

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// These keys and this file name are part of the stored state, so they never change.
const (
	instanceKey = "instance"
	bootKey     = "host/boot"
	machineKey  = "host/machine"
	adoptedFile = "adopted"
)

// earlierBoot is the ID of a boot before the current one.
const earlierBoot = "11111111-2222-3333-4444-555555555555"

// legacyGlobalState returns a new directory with the state that commit 0c4fd87 wrote with SCOPE=global, before the setting
// INSTANCE existed. The state has a swarm network, and a container that ran during the given boot.
func legacyGlobalState(t *testing.T, boot string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for from, to := range map[string]string{"weft.db": "weft.db", "run.db": "run-" + boot + ".db"} {
		f, err := os.Open("testdata/global/" + from + ".gz")
		if err != nil {
			t.Fatal(err)
		}
		z, err := gzip.NewReader(f)
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(z)
		if err != nil {
			t.Fatal(err)
		}
		_ = f.Close()
		if err := os.WriteFile(filepath.Join(dir, to), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// deleteRecord deletes a record from a state.
func deleteRecord(t *testing.T, dir, key string) {
	t.Helper()
	db, err := store.Open(filepath.Join(dir, "weft.db"), store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(db.Delete(t.Context(), key), db.Close()); err != nil {
		t.Fatal(err)
	}
}

func thisBoot(t *testing.T) string {
	t.Helper()
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(id))
}

// markRebooted marks a state as last used in an earlier boot.
func markRebooted(t *testing.T, dir string) {
	t.Helper()
	recordsOf(t, filepath.Join(dir, "weft.db"), store.Record{Key: bootKey, Value: []byte(earlierBoot)})
	if err := os.Rename(filepath.Join(dir, "run-"+thisBoot(t)+".db"), filepath.Join(dir, "run-"+earlierBoot+".db")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, adoptedFile), []byte(earlierBoot), 0o600); err != nil {
		t.Fatal(err)
	}
}

// serveState starts a process with a state in a network namespace, and waits until it serves, or has
// failed.
func serveState(t *testing.T, ns *netnstest.NS, dir string, env ...string) (p *servetest.Plugin) {
	t.Helper()
	p = servetest.StartIn(t, ns, dir, env...)
	p.Call(t, "NetworkDriver.Leave", leaveNothing)
	return p
}

const bridgeNetwork = `{"NetworkID":"n1","Options":{},"IPv4Data":[{"Pool":"10.7.0.0/24","Gateway":"10.7.0.1/24"}]}`

// The test upgrades a plugin with SCOPE=global from a release without instances. Until the host reboots, the plugin
// runs as the default instance, which owns its containers' links. After that, its instance is global, whatever another
// plugin did meanwhile.
func TestLegacyStateRunsAsDefaultInstanceUntilReboot(t *testing.T) {
	t.Parallel()
	ns, dir := netnstest.New(t), legacyGlobalState(t, thisBoot(t))
	for range 2 { // The second start finds the links that the first start created.
		p := serveState(t, ns, dir, "SCOPE=global")
		if d := statusOf(t, p); d.Phase != "serving" || d.Instance != "local" || len(d.Networks) != 1 || len(d.Endpoints) != 1 {
			t.Errorf("in the same boot: %s %s, instance %s, %d networks, %d endpoints", d.Phase, d.Error, d.Instance, len(d.Networks), len(d.Endpoints))
		}
		p.Stop(t)
	}
	if links := ns.Exec("ip", "-o", "link"); !strings.Contains(links, " wfxf00df00df00d") {
		t.Errorf("its network is not in the kernel: %s", links)
	}

	p := serveState(t, ns, dir, "SCOPE=global")
	beside := serveState(t, ns, t.TempDir())
	beside.AwaitLog(t, "recovery failed") // Once the failure is logged, the status shows it too.
	if d := statusOf(t, beside); !strings.Contains(d.Error, "instance local runs already") {
		t.Errorf("a new plugin beside it: %s %s", d.Phase, d.Error)
	}
	beside.Stop(t)
	beside = serveState(t, ns, t.TempDir(), "INSTANCE=lab")
	beside.Must(t, "NetworkDriver.CreateNetwork", bridgeNetwork)
	beside.Stop(t)
	p.Stop(t)

	markRebooted(t, dir)
	ns = netnstest.New(t)
	beside = serveState(t, ns, t.TempDir())
	beside.Must(t, "NetworkDriver.CreateNetwork", bridgeNetwork)
	for range 2 {
		p = serveState(t, ns, dir, "SCOPE=global")
		if d := statusOf(t, p); d.Phase != "serving" || d.Instance != "global" || len(d.Networks) != 1 || len(d.Endpoints) != 0 {
			t.Errorf("after a reboot: %s %s, instance %s, %d networks, %d endpoints", d.Phase, d.Error, d.Instance, len(d.Networks), len(d.Endpoints))
		}
		p.Stop(t)
	}
	if d := statusOf(t, beside); len(d.Networks) != 1 || d.Drift.Repairs != 0 {
		t.Errorf("the plugin beside it: %d networks, repaired %v", len(d.Networks), d.Drift.Repaired)
	}
	beside.Stop(t)
}

// A legacy state has no objects in the kernel if the host rebooted during the upgrade or the state has no network. The
// plugin then leaves the default instance to another plugin.
func TestLegacyStateWithoutLinksRunsAsGlobalInstance(t *testing.T) {
	t.Parallel()
	ns := netnstest.New(t)
	beside := serveState(t, ns, t.TempDir())
	beside.Must(t, "NetworkDriver.CreateNetwork", bridgeNetwork)
	idle := legacyGlobalState(t, thisBoot(t))
	deleteRecord(t, idle, "network/"+netID)
	for name, dir := range map[string]string{"restarted": legacyGlobalState(t, earlierBoot), "idle": idle} {
		p := serveState(t, ns, dir, "SCOPE=global")
		if d := statusOf(t, p); d.Phase != "serving" || d.Instance != "global" {
			t.Errorf("%s: %s %s, instance %s", name, d.Phase, d.Error, d.Instance)
		}
		p.Stop(t)
	}
	beside.Stop(t)
}

// An unmanaged plugin with the state of an earlier release keeps its socket, and so its driver name. All other plugins
// use the paths of their instance.
func TestLegacyStateKeepsItsSocket(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		prepare func(t *testing.T, lib string) // prepare fills the test's /var/lib.
		socket  string
	}{
		"former": {func(t *testing.T, lib string) {
			t.Helper()
			rename(t, legacyGlobalState(t, thisBoot(t)), lib+"/weft")
		}, "weft.sock"},
		"restarted": {func(t *testing.T, lib string) {
			t.Helper()
			rename(t, legacyGlobalState(t, earlierBoot), lib+"/weft")
		}, "weft.sock"},
		"new": {func(*testing.T, string) {}, "weft-global.sock"},
		"has its own": {func(t *testing.T, lib string) {
			t.Helper()
			rename(t, legacyGlobalState(t, thisBoot(t)), lib+"/weft")
			rename(t, legacyGlobalState(t, earlierBoot), lib+"/weft-global")
		}, "weft-global.sock"},
		"another's": {func(t *testing.T, lib string) {
			t.Helper()
			dir := t.TempDir()
			p := serveState(t, netnstest.New(t), dir)
			p.Must(t, "NetworkDriver.CreateNetwork", bridgeNetwork)
			p.Stop(t)
			deleteRecord(t, dir, instanceKey) // Earlier releases did not write the instance record.
			rename(t, dir, lib+"/weft")
		}, "weft-global.sock"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, ns := t.TempDir(), netnstest.New(t)
			for _, d := range []string{"/var/lib", "/run/docker/plugins"} {
				if err := os.MkdirAll(dir+d, 0o755); err != nil {
					t.Fatal(err)
				}
			}
			c.prepare(t, dir+"/var/lib")
			if err := os.Symlink("run/docker/plugins/"+c.socket, dir+"/p.sock"); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				cmd := servetest.Command("serve", "--scope", "global")
				cmd.Env = servetest.Env(rootSetting + "=" + dir)
				var p *servetest.Plugin
				ns.Do(func() { p = servetest.StartCommand(t, dir, cmd) })
				p.Must(t, "NetworkDriver.Leave", leaveNothing)
				p.Stop(t)
			}
		})
	}
}

func rename(t *testing.T, from, to string) {
	t.Helper()
	if err := os.Rename(from, to); err != nil {
		t.Fatal(err)
	}
}

// The state of a release from before the setting INSTANCE belongs to the default instance.
func TestLegacyStateBelongsToDefaultInstance(t *testing.T) {
	t.Parallel()
	netnstest.Enter(t)
	dir := t.TempDir()
	begin := func(args ...string) *servetest.Plugin {
		return servetest.StartCommand(t, dir, servetest.ServeCommand(dir, args...))
	}
	p := begin("--scope", "local")
	p.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"n1","Options":{},"IPv4Data":[{"Pool":"10.7.0.0/24","Gateway":"10.7.0.1/24"}]}`)
	p.Stop(t)
	db, err := store.Open(dir+"/weft.db", store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(db.Delete(t.Context(), instanceKey), db.Close()); err != nil {
		t.Fatal(err)
	}
	p = begin("--scope", "global")
	status, m := p.Call(t, "NetworkDriver.Leave", leaveNothing)
	if text := fmt.Sprint(m["Err"]); status != 500 || !strings.Contains(text, "belongs to instance local") || !strings.Contains(text, "set INSTANCE=local") {
		t.Errorf("the state of before: %d %v", status, m)
	}
	p.Stop(t)
	p = begin("--scope", "global", "--instance", "local")
	p.Must(t, "NetworkDriver.Leave", leaveNothing)
	p.Stop(t)
}
