//go:build e2e

package harness

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sort"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Suite is shared by all tests of a run. Main fills it in.
var Suite struct {
	Dir        string // the directory that holds every file of this run
	Probe      string // the probe's binary
	Image      string // the tar file of the probe image
	Bundle     string // the plugin bundle, build/plugin
	Weft       string // the bundle's program, for "weft status"
	resolvConf string // the /etc/resolv.conf of all machines
	Past       bool   // true if the bundle is of an earlier release than the tests
	Version    version
	Slow       time.Duration // the factor by which time limits are multiplied

	mu      sync.Mutex
	notes   []string
	figures []figure
}

// Note adds a line to the summary that is printed at the end of the run.
func Note(format string, args ...any) {
	Suite.mu.Lock()
	defer Suite.mu.Unlock()
	Suite.notes = append(Suite.notes, fmt.Sprintf(format, args...))
}

func runSuite(m *testing.M) (code int, err error) {
	if os.Getuid() != 0 {
		return 1, errors.New("namespaces, engines and links need root")
	}
	if err := enterMountNamespace(); err != nil {
		return 1, err
	}
	if Suite.Dir, err = makeRunDirectory(); err != nil {
		return 1, err
	}
	defer func() {
		err = errors.Join(err, leftovers(), os.RemoveAll(Suite.Dir))
	}()
	if Suite.Bundle, err = filepath.Abs("../build/plugin"); err != nil {
		return 1, err
	}
	Suite.Slow = waittest.Slowdown()
	if Suite.Version, err = ChooseVersion(os.Getenv("ENGINE")); err != nil {
		return 1, err
	}
	Suite.Probe = filepath.Join(Suite.Dir, "probe")
	if err := placeProbe(os.Getenv("E2E_PROBE")); err != nil {
		return 1, err
	}
	if err := writeRuncWrapper(); err != nil {
		return 1, err
	}
	if err := CopyWeft(); err != nil {
		return 1, err
	}
	Suite.resolvConf = filepath.Join(Suite.Dir, "resolv.conf")
	if err := os.WriteFile(Suite.resolvConf, []byte("nameserver "+NameServer+"\n"), 0o644); err != nil {
		return 1, err
	}
	Suite.Image = filepath.Join(Suite.Dir, "image.tar")
	if err := writeImage(Suite.Image); err != nil {
		return 1, err
	}
	code = m.Run()
	sort.Strings(Suite.notes)
	fmt.Printf("\n=== summary, engine %s\n%s\n%s", Suite.Version.Name, strings.Join(Suite.notes, "\n"), figures())
	return code, nil
}

// placeProbe builds the probe, or uses an existing binary, because the machine may have no compiler or be emulated.
func placeProbe(built string) error {
	if built != "" {
		return copyProgram(built, Suite.Probe)
	}
	build := exec.Command("go", "build", "-tags", "e2e", "-trimpath", "-ldflags", "-s -w", "-o", Suite.Probe, "./probe")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	_, err := Output(build)
	return err
}

// CopyWeft copies the bundle's program to a place that machines with another root can see.
func CopyWeft() error {
	Suite.Weft = filepath.Join(Suite.Dir, "weft")
	err := copyProgram(filepath.Join(Suite.Bundle, "rootfs/weft"), Suite.Weft)
	if errors.Is(err, os.ErrNotExist) {
		return nil // NeedPlugin reports a missing bundle with its remedy.
	}
	return err
}

func copyProgram(from, to string) error {
	b, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, b, 0o755)
}

// leftovers fails the run if something of it remains: processes in its namespaces, mounts, or
// control groups.
func leftovers() error {
	var left []error
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return err
	}
	if strings.Contains(string(mounts), Suite.Dir) {
		left = append(left, fmt.Errorf("left behind: mounts below %s", Suite.Dir))
	}
	for _, tree := range []string{"/sys/fs/cgroup/", "/sys/fs/cgroup/*/"} { // These are the layouts of cgroup v2 and v1.
		groups, err := filepath.Glob(tree + filepath.Base(Suite.Dir) + "-*")
		if err != nil {
			return err
		}
		if len(groups) > 0 {
			left = append(left, fmt.Errorf("left behind: control groups %v", groups))
		}
	}
	exes, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		return err
	}
	for _, x := range exes {
		b, err := os.ReadFile(x)
		if err == nil && strings.Contains(string(b), Suite.Dir+"/") {
			left = append(left, fmt.Errorf("left behind: process %s", strings.ReplaceAll(string(b), "\x00", " ")))
		}
	}
	return errors.Join(left...)
}

// Main prepares what all tests share, runs them, prints the summary and exits.
func Main(m *testing.M) {
	flag.Parse()
	code, err := runSuite(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		code = 1
	}
	os.Exit(code)
}
