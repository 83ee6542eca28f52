//go:build e2e

package e2e

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// createCommand matches a command in the comment of an example, with its continuation lines.
var createCommand = regexp.MustCompile(`(?m)^#   (weft network create (\S+)(?:.*\\\n)*.*)`)

// createExampleNetworks gives each `weft network create` of an example to a shell, as it is written there. It returns
// the names of the networks.
func createExampleNetworks(t *testing.T, e *harness.Engine, file string) (names []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range createCommand.FindAllStringSubmatch(string(text), -1) {
		script := `weft() { "$0" "$@"; }; ` + strings.ReplaceAll(m[1], "\n#", "\n")
		out, err := harness.Output(e.Inside("env", "DOCKER_HOST=unix://"+e.Socket(), "sh", "-c", script, harness.Suite.Weft))
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		names = append(names, m[2])
	}
	return names
}

// startExample creates the networks that an example names, and starts it. flags are for Compose. stop removes the
// containers and the networks.
func startExample(t *testing.T, e *harness.Engine, file string, flags ...string) (stop func()) {
	t.Helper()
	networks := createExampleNetworks(t, e, file)
	if err := e.Compose(file, "example", append(flags, "up", "-d")...); err != nil {
		t.Fatal(err)
	}
	return func() {
		t.Helper()
		if err := e.Compose(file, "example", append(flags, "down")...); err != nil {
			t.Error(err)
		}
		if err := e.RemoveNetworks(t, networks); err != nil {
			t.Error(err)
		}
	}
}

// useRouter gives the host a default route until the test ends. --lan finds the LAN by it.
func useRouter(tb testing.TB, e *harness.Engine, router string) {
	tb.Helper()
	e.Net(tb, "ip", "route", "add", "default", "via", router)
	tb.Cleanup(func() { e.Net(tb, "ip", "route", "del", "default") })
}
