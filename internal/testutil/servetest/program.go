package servetest

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netns"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// TestMain sets Program and ProgramEnv before any test runs.
var (
	// Program is the absolute path of the program under test.
	Program string
	// ProgramEnv has the variables that Program needs, such as one that makes a test binary run main.
	ProgramEnv []string
)

// Env returns a clean environment with these settings. Of the caller's variables, it has only those that find programs,
// name the time zone or tune Go's runtime.
func Env(settings ...string) []string {
	env := []string{"GORACE=atexit_sleep_ms=0"} // Without this option, a program with the race detector waits a second before it exits.
	for _, name := range []string{"PATH", "TZ", "TMPDIR", "GOGC", "GOCOVERDIR"} {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		}
	}
	return slices.Concat(env, ProgramEnv, settings)
}

// Command returns a command that runs [Program] with a clean environment.
func Command(args ...string) *exec.Cmd {
	cmd := exec.Command(Program, args...)
	cmd.Env = Env()
	return cmd
}

// ServeCommand returns the command `weft serve` with its state and its sockets in dir.
func ServeCommand(dir string, flags ...string) *exec.Cmd {
	return Command(append([]string{"serve", "--socket", dir + "/" + pluginSocket, "--state", dir}, flags...)...)
}

// Run runs a command to its end, isolated like a plugin, in the network namespace of the calling thread.
func Run(tb testing.TB, cmd *exec.Cmd) (code int, out, errs string) {
	tb.Helper()
	netnstest.NeedRoot(tb)
	here := currentNamespace(tb)
	defer func() { _ = here.Close() }()
	return runIn(tb, here, cmd)
}

func runIn(tb testing.TB, network netns.NsHandle, cmd *exec.Cmd) (code int, out, errs string) {
	tb.Helper()
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	ended, err := startIsolated(network, cmd)
	if err != nil {
		tb.Fatalf("start %q: %v", cmd.Args, err)
	}
	if err := <-ended; err != nil && !errors.As(err, new(*exec.ExitError)) {
		tb.Fatalf("%q: %v", cmd.Args, err)
	}
	if hasRaceReport(stderr.String()) {
		tb.Errorf("%q has a data race:\n%s", cmd.Args, stderr.String())
	}
	return cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()
}

func hasRaceReport(output string) bool {
	return strings.Contains(output, "WARNING: DATA RACE")
}

// currentNamespace opens the network namespace of the calling thread.
func currentNamespace(tb testing.TB) netns.NsHandle {
	tb.Helper()
	here, err := netns.GetFromPath("/proc/thread-self/ns/net")
	if err != nil {
		tb.Fatalf("open this thread's network namespace: %v", err)
	}
	return here
}
