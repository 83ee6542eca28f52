//go:build e2e

package harness

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// These are the names of the plugin, the two drivers and the probe's image.
const (
	PluginName = "weft"
	Driver     = "weft:latest"
	Builtin    = "bridge"
	Image      = "weft-probe"
)

// Engine is a dockerd on a machine.
type Engine struct {
	*Machine
	LAN    *LAN
	Addrs  []string // the addresses of the host's network card
	Daemon *exec.Cmd
	Client []string // the docker command that matches the engine's version
	Config map[string]any
	Path   string // a directory that is searched for programs before all others
	Plugin string // the plugin's name on this engine, usually PluginName
	Gone   string // the reason, if any, why the host no longer exists when the test ends
	Board  *Board // the hardware that plugins see from the next boot on; usually none
	disks  []disk // the file systems that a power cut can damage; usually none
	seen   *seen  // the log checks, shared by all plugin instances on this host
}

// NewEngine creates a host on a LAN with an engine. config is added to its daemon.json.
func NewEngine(tb testing.TB, config map[string]any) *Engine {
	tb.Helper()
	return NewEngineWith(tb, config, func(*Engine) {})
}

// NewEngineWith lets the caller change the engine before it starts.
func NewEngineWith(tb testing.TB, config map[string]any, change func(*Engine)) *Engine {
	tb.Helper()
	return NewLAN(tb).Host(tb, "host", []string{Host4 + "/24", Host6 + "/64", Second4 + "/24", Second6 + "/64"}, config, change)
}

// Host adds a host with an engine to the LAN. The first of addrs, an IPv4 address, is the one by
// which other hosts know it.
func (l *LAN) Host(tb testing.TB, name string, addrs []string, config map[string]any, change func(*Engine)) *Engine {
	tb.Helper()
	return l.HostOf(tb, Suite.Version, name, addrs, config, change)
}

// HostOf adds a host with a given engine version to the LAN.
func (l *LAN) HostOf(tb testing.TB, v version, name string, addrs []string, config map[string]any, change func(*Engine)) *Engine {
	tb.Helper()
	e := &Engine{LAN: l, Machine: NewMachine(tb, name, v.Root), Addrs: addrs, Client: v.client, Config: map[string]any{}, Plugin: PluginName, seen: new(seen)}
	maps.Copy(e.Config, v.config)
	maps.Copy(e.Config, config)
	change(e)
	e.seed(tb, v)
	e.attachDisks(tb)
	tb.Cleanup(func() {
		if tb.Failed() {
			e.printLog(tb)
		}
	})
	tb.Cleanup(func() { e.checkSettled(tb) })
	e.Connect(tb)
	e.Start(tb)
	return e
}

// Connect gives a host its addresses after a boot.
func (e *Engine) Connect(tb testing.TB) {
	tb.Helper()
	e.LAN.Plug(tb, e.Machine, e.Addrs...)
}

func (e *Engine) Socket() string { return filepath.Join(e.Dir, "d.sock") }
func (e *Engine) Data() string   { return filepath.Join(e.Dir, "data") }
func (e *Engine) Log() string    { return filepath.Join(e.Dir, "dockerd.log") }

// Start runs dockerd and waits until it responds.
func (e *Engine) Start(tb testing.TB) {
	tb.Helper()
	e.describeBoard(tb)
	conf, err := json.Marshal(e.Config)
	if err != nil {
		tb.Fatal(err)
	}
	file := filepath.Join(e.Dir, "daemon.json")
	if err := os.WriteFile(file, conf, 0o644); err != nil {
		tb.Fatal(err)
	}
	logFile, err := os.OpenFile(e.Log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		tb.Fatal(err)
	}
	defer func() { _ = logFile.Close() }() // dockerd has its own copy of the descriptor.
	launch := func() error {
		_ = os.Remove(e.Socket())
		e.Daemon = e.Inside("dockerd", "--config-file", file, "--data-root", e.Data(), "--host", "unix://"+e.Socket(),
			"--pidfile", filepath.Join(e.Dir, "pid"), "--cgroup-parent", e.Cgroup())
		e.Daemon.Stdout, e.Daemon.Stderr = logFile, logFile
		e.Daemon.Env = append(HostEnv(), "PATH="+e.searchPath())
		e.Daemon.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		return e.Daemon.Start()
	}
	if err := launch(); err != nil {
		tb.Fatal(err)
	}
	tries := 1
	waittest.For(tb, "engine", func() error {
		err := e.Get("/_ping", nil)
		if err == nil || !ended(e.Daemon.Process.Pid) {
			return err
		}
		// dockerd gives containerd 15 s to start, however busy the machine is.
		end := e.Daemon.Wait()
		tries++
		if tries > 3*int(Suite.Slow) {
			e.printLog(tb)
			tb.Fatalf("dockerd does not start: %v", end)
		}
		return errors.Join(err, launch())
	})
}

// searchPath returns the PATH of dockerd. The wrapper of runc comes first.
func (e *Engine) searchPath() string {
	dirs := []string{wrapperDir()}
	if e.Path != "" {
		dirs = append(dirs, e.Path)
	}
	return strings.Join(append(dirs, os.Getenv("PATH")), ":")
}

// ended reports whether a child process has ended and is a zombie.
func ended(pid int) bool {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && strings.Contains(string(b), ") Z ")
}

// daemonPID is dockerd's process ID inside the machine.
func (e *Engine) daemonPID(tb testing.TB) string {
	tb.Helper()
	b, err := os.ReadFile(filepath.Join(e.Dir, "pid"))
	if err != nil {
		tb.Fatal(err)
	}
	return strings.TrimSpace(string(b))
}

// Kill sends SIGKILL to dockerd.
func (e *Engine) Kill(tb testing.TB) {
	tb.Helper()
	e.allowDeaths(tb)
	e.signalDaemon(tb, "KILL")
}

// Stop ends dockerd like a service manager.
func (e *Engine) Stop(tb testing.TB) {
	tb.Helper()
	e.signalDaemon(tb, "TERM")
}

// Signal returns a command that sends a signal to a process of the host. A minimal Debian has only
// the shell's kill.
func (e *Engine) Signal(name, pid string) *exec.Cmd {
	return e.Inside("sh", "-c", "kill -"+name+" "+pid)
}

func (e *Engine) signalDaemon(tb testing.TB, sig string) {
	tb.Helper()
	if out, err := e.Signal(sig, e.daemonPID(tb)).CombinedOutput(); err != nil {
		tb.Fatalf("kill -%s dockerd: %v %s", sig, err, out)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = e.Daemon.Wait() // The exit status only reports the signal.
	}()
	select {
	case <-done:
	case <-time.After(waittest.Timeout):
		tb.Fatalf("dockerd still runs %v after SIG%s", waittest.Timeout, sig)
	}
	_ = os.Remove(filepath.Join(e.Dir, "pid"))
}

// printLog prints the end of the daemon's log if the test failed.
func (e *Engine) printLog(tb testing.TB) {
	tb.Helper()
	b, err := os.ReadFile(e.Log())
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
	e.keepLog(tb, b)
}
