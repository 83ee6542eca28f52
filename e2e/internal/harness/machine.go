//go:build e2e

package harness

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Machine is a process with its own namespaces. Everything started in it dies with that process,
// and its links vanish with the last process in it.
type Machine struct {
	Name string
	Dir  string // the machine's own files, which survive a reboot
	root string // the root file system; "" for that of the real machine
	Init *exec.Cmd
	hold io.Closer // Closing hold ends the machine's init process.

	// Nft, if set, is the program that InNet runs for nft.
	Nft string
}

// NewMachine starts a machine, which ends with the test.
func NewMachine(tb testing.TB, name, root string) *Machine {
	tb.Helper()
	dir, err := os.MkdirTemp(Suite.Dir, name+"-") //nolint:usetesting // its path would be too long for sockets
	if err != nil {
		tb.Fatal(err)
	}
	m := &Machine{Name: name, Dir: dir, root: root}
	tb.Cleanup(func() {
		if err := m.PowerOff(); err != nil {
			tb.Errorf("switch %s off: %v", name, err)
		}
		if err := os.RemoveAll(dir); err != nil {
			tb.Errorf("remove files of %s: %v", name, err)
		}
	})
	m.powerOn(tb)
	return m
}

// Cgroup is the parent of the machine's containers' control groups.
func (m *Machine) Cgroup() string { return "/" + filepath.Base(Suite.Dir) + "-" + filepath.Base(m.Dir) }

// removeCgroups removes the empty groups that killed containers leave behind.
func removeCgroups(name string) error {
	roots, err := filepath.Glob("/sys/fs/cgroup/*" + name)
	if err != nil {
		return err
	}
	roots = append(roots, "/sys/fs/cgroup"+name)
	for _, r := range roots {
		var dirs []string
		_ = filepath.WalkDir(r, func(p string, d os.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				dirs = append(dirs, p)
			}
			return nil
		})
		for _, d := range slices.Backward(dirs) {
			if err := rmdirSoon(d); err != nil {
				return err
			}
		}
	}
	return nil
}

// rmdirSoon waits until a control group can be removed: a killed process leaves its group only when the kernel has
// finished with it.
func rmdirSoon(dir string) error {
	return waittest.Poll(func() error {
		if err := os.Remove(dir); !os.IsNotExist(err) {
			return err
		}
		return nil
	})
}

// HostEnv returns the environment of programs on the test's machines. It lacks the user's proxies, language, and
// settings for Docker and weft.
func HostEnv() []string {
	var env []string
	for _, name := range []string{"PATH", "HOME", "TMPDIR", "GOGC"} {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		}
	}
	return env
}

// Inside returns a command that runs in all of m's namespaces, with m's file system.
func (m *Machine) Inside(args ...string) *exec.Cmd {
	c := exec.Command("nsenter", append([]string{"-t", m.PID(), "-n", "-m", "-u", "-i", "-p", "--"}, args...)...)
	c.Env = HostEnv()
	return c
}

// File returns the path at which the test process finds a file of m's file system.
func (m *Machine) File(path ...string) string {
	return filepath.Join("/proc", m.PID(), "root", filepath.Join(path...))
}

// Output runs c and returns its stdout; the error carries its stderr.
func Output(c *exec.Cmd) (string, error) {
	var stdout, stderr bytes.Buffer
	c.Stdout, c.Stderr = &stdout, &stderr
	if err := c.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s: %w: %s", strings.Join(c.Args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return stdout.String(), nil
}

// Serve starts the probe's server in the machine's network. It ends with the test.
func (m *Machine) Serve(tb testing.TB, specs ...string) *exec.Cmd {
	tb.Helper()
	c := m.InNet(append([]string{Suite.Probe, "serve"}, specs...)...)
	var stderr Transcript
	c.Stderr = &stderr
	if err := c.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { KillProcess(c) })
	// Until the server listens, datagrams and connections would be rejected.
	for _, s := range specs {
		proto, addr, _ := strings.Cut(s, ":")
		if !strings.Contains(addr, ":") {
			addr = ":" + addr
		}
		waittest.For(tb, "server on "+s, func() error {
			out, err := Output(m.InNet(Suite.Probe, "free", proto, addr))
			if err != nil {
				return err
			}
			if !strings.Contains(out, "in use") {
				return fmt.Errorf("nobody listens: %s", stderr.String())
			}
			return nil
		})
	}
	return c
}

// Iface is one interface as "probe facts" prints it.
type Iface struct {
	Name        string
	MTU         int
	MAC         string
	Up          bool
	Promiscuous bool
	Addrs       []string
	Routes      []string
}

func ParseFacts(out string) ([]Iface, error) {
	var f []Iface
	return f, json.Unmarshal([]byte(out), &f)
}

// Transcript collects a process's output.
type Transcript struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (t *Transcript) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.buf.Write(b)
}

func (t *Transcript) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.buf.String()
}

// Net runs a command in the machine's network and returns its output.
func (m *Machine) Net(tb testing.TB, args ...string) string {
	tb.Helper()
	out, err := Output(m.InNet(args...))
	if err != nil {
		tb.Fatalf("%s: %v", m.Name, err)
	}
	return out
}

// InNet returns a command that runs in m's network namespace, with the file system of the test process. Such a command
// sees the real machine's Docker and weft, so weft commands that call a plugin must use Inside or Engine.AsUser.
func (m *Machine) InNet(args ...string) *exec.Cmd {
	if args[0] == "nft" && m.Nft != "" {
		args = append([]string{m.Nft}, args[1:]...)
	} else if args[0] == "nft" && Suite.Version.Major >= 29 && Suite.Version.Root != "" {
		// An older nft crashes on the sets that the engine's nftables backend creates with the tree's.
		args = append([]string{"chroot", Suite.Version.Root}, args...)
	}
	c := exec.Command("nsenter", append([]string{"-t", m.PID(), "-n", "-u", "--"}, args...)...)
	c.Env = append(HostEnv(), "XTABLES_LOCKFILE="+filepath.Join(m.Dir, "xtables.lock"))
	return c
}

// powerOn boots the machine: new namespaces, with only loopback.
func (m *Machine) powerOn(tb testing.TB) {
	tb.Helper()
	args := []string{"init", "-name", m.Name, "-resolv-conf", Suite.resolvConf}
	if m.root != "" {
		args = append(args, "-root", m.root, "-keep", Suite.Dir)
	}
	c := exec.Command(Suite.Probe, args...)
	c.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWUTS | syscall.CLONE_NEWPID | syscall.CLONE_NEWIPC,
		Setpgid:    true, // an interrupt at the terminal must reach only the test
	}
	c.Stderr = os.Stderr
	in, err := c.StdinPipe()
	if err != nil {
		tb.Fatal(err)
	}
	out, err := c.StdoutPipe()
	if err != nil {
		tb.Fatal(err)
	}
	if err := c.Start(); err != nil {
		tb.Fatalf("start machine %s: %v", m.Name, err)
	}
	m.Init, m.hold = c, in
	if line, err := bufio.NewReader(out).ReadString('\n'); err != nil || line != "ready\n" {
		tb.Fatalf("machine %s said %q: %v", m.Name, line, err)
	}
	m.Net(tb, "ip", "link", "set", "lo", "up")
}

// PowerOff cuts the power: the kernel kills every process of the machine.
func (m *Machine) PowerOff() error {
	if m.Init == nil {
		return nil
	}
	_ = m.hold.Close()
	_ = m.Init.Process.Kill()
	_ = m.Init.Wait() // Wait's error only says that the process was killed.
	m.Init = nil
	// An engine creates the control groups of its plugins outside --cgroup-parent.
	plugins, err := filepath.Glob(filepath.Join(m.Dir, "data/plugins/*/config.json"))
	for _, config := range plugins {
		id := filepath.Base(filepath.Dir(config))
		err = errors.Join(err, removeCgroups("/"+id), removeCgroups("/plugins.moby/"+id))
	}
	return errors.Join(err, removeCgroups(m.Cgroup()))
}

// KillProcess kills a process that the test started. nsenter replaces itself with the command, so there is
// no child process.
func KillProcess(c *exec.Cmd) {
	if c.Process != nil {
		_ = c.Process.Kill()
		_ = c.Wait() // Wait's error only says that the process was killed.
	}
}

func (m *Machine) PID() string { return strconv.Itoa(m.Init.Process.Pid) }
