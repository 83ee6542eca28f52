//go:build e2e

package harness

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// InstallPlugin creates and enables build/plugin as a managed plugin.
func (e *Engine) InstallPlugin(tb testing.TB, settings ...string) {
	tb.Helper()
	e.CreatePlugin(tb)
	e.Must(tb, append([]string{"plugin", "set", e.Plugin, "LOG_LEVEL=debug"}, settings...)...)
	e.Must(tb, "plugin", "enable", e.Plugin)
}

// CreatePlugin creates a plugin from build/plugin, unless the engine's prepared data root already has it.
//
// The engine needs seconds to compress a plugin's files, for a copy that only docker plugin push reads. So it gets an
// almost empty root file system, which is filled afterwards. The tests of installations create plugins as users do.
func (e *Engine) CreatePlugin(tb testing.TB) {
	tb.Helper()
	NeedPlugin(tb)
	if err := e.Get("/plugins/"+e.Plugin+"/json", new(struct{})); err == nil {
		return
	}
	empty := filepath.Join(e.Dir, "empty-"+e.Plugin)
	// The engine rejects a plugin whose files equal another's, so one file has the plugin's name.
	e.Net(tb, "sh", "-ec", `mkdir -p "$1/rootfs"; touch "$1/rootfs/.$2"; cp "$3/config.json" "$1"`, "sh", empty, e.Plugin, Suite.Bundle)
	e.Must(tb, "plugin", "create", e.Plugin, empty)
	e.Net(tb, "cp", "-a", filepath.Join(Suite.Bundle, "rootfs"), filepath.Dir(e.State(tb)))
}

// NeedPlugin fails a test that needs the plugin if there is no bundle.
func NeedPlugin(tb testing.TB) {
	tb.Helper()
	if _, err := os.Stat(filepath.Join(Suite.Bundle, "config.json")); err != nil {
		tb.Fatalf("no plugin bundle: %v (run \"make plugin\")", err)
	}
}

func (e *Engine) PluginID(tb testing.TB) string {
	tb.Helper()
	var p struct{ ID string }
	if err := e.Get("/plugins/"+e.Plugin+"/json", &p); err != nil {
		tb.Fatal(err)
	}
	return p.ID
}

// State returns the path of the plugin's propagated mount on this machine.
func (e *Engine) State(tb testing.TB) string {
	tb.Helper()
	return filepath.Join(e.Data(), "plugins", e.PluginID(tb), "propagated-mount")
}

// processes is the directory with the engine's records of plugin processes.
const processes = "/run/docker/runtime-runc/plugins.moby"

// PluginPID returns the plugin's process ID inside the machine, or "" if it is not running.
func (e *Engine) PluginPID(tb testing.TB) string {
	tb.Helper()
	b, err := os.ReadFile(e.File(processes, e.PluginID(tb), "state.json"))
	if err != nil {
		return ""
	}
	var s struct {
		PID int `json:"init_process_pid"`
	}
	if err := json.Unmarshal(b, &s); err != nil || s.PID == 0 {
		return ""
	}
	return fmt.Sprint(s.PID)
}

// PluginLog returns the plugin's output, one entry per line, from the daemon's log.
func (e *Engine) PluginLog(tb testing.TB) []string {
	tb.Helper()
	b, err := os.ReadFile(e.Log())
	if err != nil {
		tb.Fatal(err)
	}
	var lines []string
	tag := "plugin=" + e.PluginID(tb)
	for l := range strings.SplitSeq(string(b), "\n") {
		if strings.Contains(l, tag) {
			lines = append(lines, l)
		}
	}
	return lines
}

// KillPlugin kills the plugin's process, like a crash.
func (e *Engine) KillPlugin(tb testing.TB) {
	tb.Helper()
	waittest.For(tb, "kill the plugin", func() error {
		pid := e.PluginPID(tb)
		if pid == "" {
			return errors.New("it has no process")
		}
		_, err := Output(e.Signal("KILL", pid))
		e.RecordKill()
		return err
	})
}

// WaitPlugin waits until the plugin serves calls and the engine has registered it.
func (e *Engine) WaitPlugin(tb testing.TB) {
	tb.Helper()
	waittest.For(tb, "plugin serves", func() error { return e.Serves(tb) })
}

// Serves returns an error unless the plugin serves calls and the engine has registered its process, which is the
// engine's last step. If the plugin were killed before that, the engine would disable it as one that crashes in a loop.
func (e *Engine) Serves(tb testing.TB) error {
	tb.Helper()
	s, err := e.Status()
	if err != nil {
		return err
	}
	if s.Phase != "serving" {
		return fmt.Errorf("phase %q: %s", s.Phase, s.Error)
	}
	if s.Cluster.KeyPending {
		return errors.New("it is deriving the cluster's key")
	}
	id := e.PluginID(tb)
	began, err := os.Stat(e.File(processes, id, "state.json"))
	if err != nil {
		return err
	}
	registered, err := os.Stat(filepath.Join(e.Data(), "plugins", id, "config.json"))
	if err == nil && registered.ModTime().Before(began.ModTime()) {
		err = errors.New("the engine has not registered it")
	}
	return err
}

// Instance installs another plugin on the host, and returns a copy of the engine whose methods address that plugin.
func (e *Engine) Instance(tb testing.TB, plugin string, settings ...string) *Engine {
	tb.Helper()
	other := *e
	other.Plugin = plugin
	other.InstallPlugin(tb, settings...)
	return &other
}

// Settings returns the plugin's environment and mount sources, which `docker plugin set` can change.
func (e *Engine) Settings(tb testing.TB) string {
	tb.Helper()
	return e.Must(tb, "plugin", "inspect", "-f", "{{.Settings.Env}}{{range .Config.Mounts}} {{.Source}}{{end}}", e.Plugin)
}

// Weft runs the weft command against the running plugin.
func (e *Engine) Weft(tb testing.TB, args ...string) (string, error) {
	tb.Helper()
	out, err := Output(e.Inside(append([]string{Suite.Weft, args[0], "--socket", filepath.Join(e.State(tb), "admin.sock")}, args[1:]...)...))
	return strings.TrimSpace(out), err
}

// AsUser runs a command among the host's processes and in its network, with its engine. It sees the files of the test
// process, such as bundles, except those of the real machine's Docker and weft.
func (e *Engine) AsUser(args ...string) (string, error) {
	return Output(e.userCommand(e.Socket(), args...))
}

// UserCommand returns the command that AsUser would run.
func (e *Engine) UserCommand(args ...string) *exec.Cmd { return e.userCommand(e.Socket(), args...) }

func (e *Engine) userCommand(dockerSocket string, args ...string) *exec.Cmd {
	apart := []string{"-t", e.PID(), "-n", "-u", "-p", "--", Suite.Probe, "apart"}
	c := exec.Command("nsenter", append(apart, args...)...)
	c.Env = append(HostEnv(), "DOCKER_HOST=unix://"+dockerSocket, "DOCKER_CONFIG="+e.Dir)
	return c
}

// Home returns the working directory of the host's user. It also stands in for /usr/local/bin.
func (e *Engine) Home() string { return filepath.Join(e.Dir, "home") }

// SetPolicy replaces a network's policy on a host.
func (e *Engine) SetPolicy(tb testing.TB, network, policy string) {
	tb.Helper()
	if err := e.PolicySetter(tb, network)(policy); err != nil {
		tb.Fatal(err)
	}
}

// ForgetPolicies deletes the policies that removed networks have left, so that they stop no container of a later test.
func (e *Engine) ForgetPolicies(tb testing.TB) {
	tb.Helper()
	for _, plugin := range e.plugins(tb) {
		status, err := plugin.Status()
		if err != nil {
			tb.Fatal(err)
		}
		for _, p := range status.RemovedPolicies {
			if _, err := plugin.Weft(tb, "policy", "forget", p.Name); err != nil {
				tb.Fatal(err)
			}
		}
	}
}

// PolicySetter returns a function that replaces a network's policy. The function does not call the engine or fail the
// test.
func (e *Engine) PolicySetter(tb testing.TB, network string) func(policy string) error {
	tb.Helper()
	file, socket, id := filepath.Join(e.Dir, "policy"), filepath.Join(e.State(tb), "admin.sock"), e.NetworkID(tb, network)
	return func(policy string) error {
		if err := os.WriteFile(file, []byte(policy), 0o600); err != nil {
			return err
		}
		_, err := Output(e.Inside(Suite.Weft, "policy", "--socket", socket, "set", id, file))
		return err
	}
}
