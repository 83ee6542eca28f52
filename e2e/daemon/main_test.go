//go:build e2e

package daemon

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/servetest"
	"github.com/weftnet/weft/internal/waittest"
)

const (
	netID = "f00df00df00df00df00df00df00df00df00df00df00df00df00df00df00df00d"
	epID  = "cafecafecafecafecafecafecafecafecafecafecafecafecafecafecafecafe"
)

// window is how long a test watches for something that must not happen, or waits in one of many attempts. A stall
// during it cannot fail a test.
const window = 500 * time.Millisecond

// programDir has the programs under test.
var programDir string

func TestMain(m *testing.M) {
	code, err := buildAndRun(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func buildAndRun(m *testing.M) (code int, err error) {
	if programDir, err = os.MkdirTemp("", "weft-daemon-"); err != nil {
		return 0, err
	}
	defer func() { _ = os.RemoveAll(programDir) }()
	if hasRaceDetector() {
		servetest.Program, err = build("weft-race", "CGO_ENABLED=1", "-race")
	} else {
		servetest.Program, err = buildShipped()
	}
	if err != nil {
		return 0, err
	}
	return waittest.Run(m), nil
}

func hasRaceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// build builds weft with a variable and a flag for the compiler, and returns its path.
func build(name, variable, flag string) (string, error) {
	path := filepath.Join(programDir, name)
	cmd := exec.Command("go", "build", "-tags=nosystemd", "-buildvcs=false", flag, "-o", path, "github.com/weftnet/weft/cmd/weft")
	cmd.Env = append(os.Environ(), variable)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build weft: %w\n%s", err, out)
	}
	return path, nil
}

// buildShipped builds as make build does, to reuse its build cache.
var buildShipped = sync.OnceValues(func() (string, error) { return build("weft", "CGO_ENABLED=0", "-trimpath") })

// shippedProgram returns the program without the race detector, with which deriving a key from a password takes longer
// than a call may.
func shippedProgram(t *testing.T) string {
	t.Helper()
	path, err := buildShipped()
	if err != nil {
		t.Fatal(err)
	}
	return path
}
