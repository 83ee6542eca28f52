//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// These are the names of the plugin, the two drivers and the probe's image.
const (
	pluginName = "weft"
	ours       = "weft:latest"
	builtin    = "bridge"
	image      = "weft-probe"
)

// engine is a dockerd on a machine.
type engine struct {
	*machine
	lan    *lan
	addrs  []string // the addresses of the host's network card
	daemon *exec.Cmd
	client []string // the docker command that matches the engine's version
	config map[string]any
	path   string // a directory that is searched for programs before all others
	plugin string // the plugin's name on this engine, usually pluginName
	gone   string // the reason, if any, why the host no longer exists when the test ends
	seen   *seen  // the log checks, shared by all plugin instances on this host
}

// newEngine creates a host on a LAN with an engine. config is added to its daemon.json.
func newEngine(tb testing.TB, config map[string]any) *engine {
	tb.Helper()
	return newEngineWith(tb, config, func(*engine) {})
}

// newEngineWith lets the caller change the engine before it starts.
func newEngineWith(tb testing.TB, config map[string]any, change func(*engine)) *engine {
	tb.Helper()
	return newLAN(tb).host(tb, "host", []string{host4 + "/24", host6 + "/64", second4 + "/24", second6 + "/64"}, config, change)
}

// host adds a host with an engine to the LAN. The first of addrs, an IPv4 address, is the one by
// which other hosts know it.
func (l *lan) host(tb testing.TB, name string, addrs []string, config map[string]any, change func(*engine)) *engine {
	tb.Helper()
	return l.hostOf(tb, suite.version, name, addrs, config, change)
}

// hostOf adds a host with a given engine version to the LAN.
func (l *lan) hostOf(tb testing.TB, v version, name string, addrs []string, config map[string]any, change func(*engine)) *engine {
	tb.Helper()
	e := &engine{lan: l, machine: newMachine(tb, name, v.root), addrs: addrs, client: v.client, config: map[string]any{}, plugin: pluginName, seen: new(seen)}
	maps.Copy(e.config, v.config)
	maps.Copy(e.config, config)
	change(e)
	tb.Cleanup(func() {
		if tb.Failed() {
			e.printLog(tb)
		}
	})
	tb.Cleanup(func() { e.checkSettled(tb) })
	e.connect(tb)
	e.seed(tb, v)
	e.start(tb)
	return e
}

// connect gives a host its addresses after a boot.
func (e *engine) connect(tb testing.TB) {
	tb.Helper()
	e.lan.plug(tb, e.machine, e.addrs...)
}

func (e *engine) socket() string { return filepath.Join(e.dir, "d.sock") }
func (e *engine) data() string   { return filepath.Join(e.dir, "data") }
func (e *engine) log() string    { return filepath.Join(e.dir, "dockerd.log") }

// start runs dockerd and waits until it responds.
func (e *engine) start(tb testing.TB) {
	tb.Helper()
	conf, err := json.Marshal(e.config)
	if err != nil {
		tb.Fatal(err)
	}
	file := filepath.Join(e.dir, "daemon.json")
	if err := os.WriteFile(file, conf, 0o644); err != nil {
		tb.Fatal(err)
	}
	logFile, err := os.OpenFile(e.log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		tb.Fatal(err)
	}
	defer func() { _ = logFile.Close() }() // dockerd has its own copy of the descriptor.
	launch := func() error {
		_ = os.Remove(e.socket())
		e.daemon = e.inside("dockerd", "--config-file", file, "--data-root", e.data(), "--host", "unix://"+e.socket(),
			"--pidfile", filepath.Join(e.dir, "pid"), "--cgroup-parent", e.cgroup())
		e.daemon.Stdout, e.daemon.Stderr = logFile, logFile
		e.daemon.Env = append(hostEnv(), "PATH="+e.searchPath())
		e.daemon.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		return e.daemon.Start()
	}
	if err := launch(); err != nil {
		tb.Fatal(err)
	}
	tries := 1
	waittest.For(tb, "engine", func() error {
		err := e.get("/_ping", nil)
		if err == nil || !ended(e.daemon.Process.Pid) {
			return err
		}
		// dockerd gives containerd 15 s to start, however busy the machine is.
		end := e.daemon.Wait()
		tries++
		if tries > 3*int(suite.slow) {
			e.printLog(tb)
			tb.Fatalf("dockerd does not start: %v", end)
		}
		return errors.Join(err, launch())
	})
}

// searchPath returns the PATH of dockerd. The wrapper of runc comes first.
func (e *engine) searchPath() string {
	dirs := []string{wrapperDir()}
	if e.path != "" {
		dirs = append(dirs, e.path)
	}
	return strings.Join(append(dirs, os.Getenv("PATH")), ":")
}

// runcWrapper is a script that runs runc, and gives each plugin the boot ID of its machine. %s is the probe.
const runcWrapper = `#!/bin/sh
PATH=${PATH#*:}
case "$*" in
*/plugins.moby*" create "*) runc "$@" || exit ;;
*) exec runc "$@" ;;
esac
while [ "$1" != --pid-file ]; do shift; done
exec '%s' boot-id "$(cat "$2")"
`

func wrapperDir() string { return filepath.Join(suite.dir, "wrapper") }

func writeRuncWrapper() error {
	if err := os.Mkdir(wrapperDir(), 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(wrapperDir(), "runc"), fmt.Appendf(nil, runcWrapper, suite.probe), 0o755)
}

// ended reports whether a child process has ended and is a zombie.
func ended(pid int) bool {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && strings.Contains(string(b), ") Z ")
}

// daemonPID is dockerd's process ID inside the machine.
func (e *engine) daemonPID(tb testing.TB) string {
	tb.Helper()
	b, err := os.ReadFile(filepath.Join(e.dir, "pid"))
	if err != nil {
		tb.Fatal(err)
	}
	return strings.TrimSpace(string(b))
}

// kill sends SIGKILL to dockerd. stop ends it like a service manager.
func (e *engine) kill(tb testing.TB) {
	tb.Helper()
	e.allowDeaths(tb)
	e.signalDaemon(tb, "KILL")
}

func (e *engine) stop(tb testing.TB) {
	tb.Helper()
	e.signalDaemon(tb, "TERM")
}

// signal returns a command that sends a signal to a process of the host. A minimal Debian has only
// the shell's kill.
func (e *engine) signal(name, pid string) *exec.Cmd {
	return e.inside("sh", "-c", "kill -"+name+" "+pid)
}

func (e *engine) signalDaemon(tb testing.TB, sig string) {
	tb.Helper()
	if out, err := e.signal(sig, e.daemonPID(tb)).CombinedOutput(); err != nil {
		tb.Fatalf("kill -%s dockerd: %v %s", sig, err, out)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = e.daemon.Wait() // The exit status only reports the signal.
	}()
	select {
	case <-done:
	case <-time.After(waittest.Timeout):
		tb.Fatalf("dockerd still runs %v after SIG%s", waittest.Timeout, sig)
	}
	_ = os.Remove(filepath.Join(e.dir, "pid"))
}

// reboot shuts the host down cleanly and boots it again: dockerd gets SIGTERM, and stops its containers and plugins.
func (e *engine) reboot(tb testing.TB) {
	tb.Helper()
	e.allowBoot(tb)
	e.stop(tb)
	e.boot(tb)
}

// cutPower kills every process of the host at once and boots it again with the same files. The boot functions stand in
// for the host's own network configuration.
func (e *engine) cutPower(tb testing.TB, boot ...func()) {
	tb.Helper()
	e.allowBoot(tb)
	e.boot(tb, boot...)
}

// boot is cutPower for a host whose plugin has nothing to restore, so it allows no repairs in the log. Every boot has
// another boot ID.
func (e *engine) boot(tb testing.TB, boot ...func()) {
	tb.Helper()
	if err := e.off(); err != nil {
		tb.Fatal(err)
	}
	_ = e.daemon.Wait() // dockerd was killed with the machine.
	_ = os.Remove(filepath.Join(e.dir, "pid"))
	// The switch port disappears with the host's namespace, which may happen before or while ip looks it up.
	if out, err := output(e.lan.wire.inNet("ip", "link", "del", "p-"+e.name)); err != nil &&
		!strings.Contains(err.Error(), "Cannot find") && !strings.Contains(err.Error(), "No such device") {
		tb.Fatalf("unplug: %v %s", err, out)
	}
	e.on(tb)
	e.connect(tb)
	for _, f := range boot {
		f()
	}
	e.start(tb)
}

// docker runs the CLI against this engine.
func (e *engine) docker(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), waittest.Timeout)
	defer cancel()
	all := slices.Concat(e.client[1:], []string{"-H", "unix://" + e.socket()}, args)
	c := exec.CommandContext(ctx, e.client[0], all...)
	c.Env = append(hostEnv(), "DOCKER_CONFIG="+e.dir, "DOCKER_CONTEXT=default")
	out, err := output(c)
	return strings.TrimSpace(out), err
}

// must runs the docker CLI and fails the test if the command fails.
func (e *engine) must(tb testing.TB, args ...string) string {
	tb.Helper()
	out, err := e.docker(args...)
	if err != nil {
		tb.Fatal(err)
	}
	return out
}

// run starts a container of the probe image. The engine stops it with SIGTERM, at which the probe exits.
func (e *engine) run(tb testing.TB, name string, args ...string) {
	tb.Helper()
	if err := e.tryRun(name, args...); err != nil {
		tb.Fatalf("container %s: %v", name, err)
	}
}

func (e *engine) tryRun(name string, args ...string) error {
	all := slices.Concat([]string{"run", "-d", "--name", name, "--hostname", name}, args)
	if !slices.Contains(all, image) {
		all = append(all, image)
	}
	_, err := e.docker(all...)
	return err
}

// in returns a command in a container's network and files, without the 100 ms that the engine needs
// for an exec.
func (e *engine) in(container string, args ...string) (*exec.Cmd, error) {
	c, err := e.tryInspect(container)
	if err != nil {
		return nil, err
	}
	return e.enter(strconv.Itoa(c.State.Pid), args...), nil
}

// enter returns a command in the namespaces of a process of this host. The first nsenter gives
// access to the host's /proc, where the process ID is valid.
func (e *engine) enter(pid string, args ...string) *exec.Cmd {
	return e.inside(append([]string{"nsenter", "-t", pid, "-n", "-m", "-u", "--"}, args...)...)
}

// installPlugin creates and enables build/plugin as a managed plugin.
func (e *engine) installPlugin(tb testing.TB, settings ...string) {
	tb.Helper()
	e.createPlugin(tb)
	e.must(tb, append([]string{"plugin", "set", e.plugin, "LOG_LEVEL=debug"}, settings...)...)
	e.must(tb, "plugin", "enable", e.plugin)
}

// bundle returns the directory from which the plugin is created. The engine rejects a plugin whose files equal
// another's, so a second plugin gets a modified copy, as documented.
func (e *engine) bundle(tb testing.TB) string {
	tb.Helper()
	if e.plugin == pluginName {
		return suite.bundle
	}
	dir := filepath.Join(e.dir, e.plugin)
	if _, err := output(exec.Command("cp", "-a", suite.bundle, dir)); err != nil {
		tb.Fatal(err)
	}
	if err := os.Chtimes(filepath.Join(dir, "rootfs/weft"), time.Time{}, time.Now()); err != nil {
		tb.Fatal(err)
	}
	return dir
}

// needPlugin fails a test that needs the plugin if there is no bundle.
func needPlugin(tb testing.TB) {
	tb.Helper()
	if _, err := os.Stat(filepath.Join(suite.bundle, "config.json")); err != nil {
		tb.Fatalf("no plugin bundle: %v (run \"make plugin\")", err)
	}
}

func (e *engine) pluginID(tb testing.TB) string {
	tb.Helper()
	var p struct{ ID string }
	if err := e.get("/plugins/"+e.plugin+"/json", &p); err != nil {
		tb.Fatal(err)
	}
	return p.ID
}

// state returns the path of the plugin's propagated mount on this machine.
func (e *engine) state(tb testing.TB) string {
	tb.Helper()
	return filepath.Join(e.data(), "plugins", e.pluginID(tb), "propagated-mount")
}

// processes is the directory with the engine's records of plugin processes.
const processes = "/run/docker/runtime-runc/plugins.moby"

// pluginPID returns the plugin's process ID inside the machine, or "" if it is not running.
func (e *engine) pluginPID(tb testing.TB) string {
	tb.Helper()
	b, err := os.ReadFile(e.file(processes, e.pluginID(tb), "state.json"))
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

// pluginLog returns the plugin's output, one entry per line, from the daemon's log.
func (e *engine) pluginLog(tb testing.TB) []string {
	tb.Helper()
	b, err := os.ReadFile(e.log())
	if err != nil {
		tb.Fatal(err)
	}
	var lines []string
	tag := "plugin=" + e.pluginID(tb)
	for l := range strings.SplitSeq(string(b), "\n") {
		if strings.Contains(l, tag) {
			lines = append(lines, l)
		}
	}
	return lines
}

// printLog prints the end of the daemon's log if the test failed.
func (e *engine) printLog(tb testing.TB) {
	tb.Helper()
	b, err := os.ReadFile(e.log())
	if err != nil {
		tb.Logf("daemon log: %v", err)
		return
	}
	var lines []string
	for l := range strings.SplitSeq(string(b), "\n") {
		noise := strings.Contains(l, "cleaning up after shim") || strings.Contains(l, "cleanup warnings") || strings.Contains(l, "debug: call done")
		if !noise && strings.Contains(l, "plugin=") || strings.Contains(l, "level=error") || !noise && strings.Contains(l, "level=warning") {
			lines = append(lines, l)
		}
	}
	tb.Logf("end of the daemon's log:\n%s", strings.Join(lines[max(0, len(lines)-40):], "\n"))
	if keep := os.Getenv("E2E_LOGS"); keep != "" {
		name := strings.ReplaceAll(tb.Name(), "/", "_") + ".log"
		if err := errors.Join(os.MkdirAll(keep, 0o755), os.WriteFile(filepath.Join(keep, name), b, 0o644)); err != nil {
			tb.Log(err)
		}
	}
}
