//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// restartHost is a host whose container web is on the networks a and b. The first by name has its published port.
type restartHost struct {
	*harness.Engine
	forgets bool // forgets is set if this engine forgets its containers' endpoints at each registration.
}

func newRestartHost(t *testing.T) restartHost {
	t.Helper()
	h := restartHost{harness.NewEngine(t, map[string]any{"live-restore": true}), harness.Suite.Version.Major >= 29}
	h.InstallPlugin(t)
	h.WeftNetwork(t, "a")
	h.WeftNetwork(t, "b")
	h.Run(t, "web", "--network", "a", "-p", "8080:80")
	h.Must(t, "network", "connect", "b", "web")
	return h
}

// weft returns both outputs of a command, and its error.
func (h restartHost) weft(args ...string) (string, error) {
	return h.AsUser(append([]string{"sh", "-c", `exec "$0" "$@" 2>&1`, harness.Suite.Weft}, args...)...)
}

// restartBy runs a command that restarts the plugin, and checks whether it warns that containers may need a
// restart.
func (h restartHost) restartBy(t *testing.T, wantWarning bool, args ...string) {
	t.Helper()
	out, err := h.weft(args...)
	if err != nil || strings.Contains(out, "connect or disconnect: web") != wantWarning {
		t.Fatalf("weft %q: %v, want a warning: %t\n%s", args, err, wantWarning, out)
	}
}

// change connects or disconnects network a, and checks the published port of web.
func (h restartHost) change(t *testing.T, verbs ...string) {
	t.Helper()
	for _, verb := range verbs {
		h.Must(t, "network", verb, "a", "web")
		h.Sees(t, h.LAN.Client, harness.Host4+":8080", harness.Client4)
		h.Sees(t, h.LAN.Client, "["+harness.Host6+"]:8080", "web")
	}
}

// wantReport checks whether the output of a command that reports problems has a text.
func (h restartHost) wantReport(t *testing.T, command, text string, want bool) {
	t.Helper()
	out, err := h.weft(command)
	if strings.Contains(fmt.Sprint(out, err), text) != want {
		t.Errorf("weft %s: %v, want %q: %t\n%s", command, err, text, want, out)
	}
}

func TestConnectAndDisconnectSurviveRestarts(t *testing.T) {
	t.Parallel()
	h := newRestartHost(t)
	h.checkPluginRestarts(t)
	h.checkLiveRestore(t)
	h.checkWrongProof(t)
}

func (h restartHost) checkPluginRestarts(t *testing.T) {
	t.Helper()
	h.restartBy(t, false, "set", "GRACE=1m")
	h.restartBy(t, false, "set", "--restart")
	killed := h.PluginPID(t)
	h.KillPlugin(t)
	waittest.Until(t, "the plugin has another process", func() bool { return h.PluginPID(t) != killed })
	h.WaitPlugin(t)
	h.wantReport(t, "doctor", "driver weft", false)
	h.change(t, "disconnect", "connect")
}

func (h restartHost) checkLiveRestore(t *testing.T) {
	t.Helper()
	h.WeftNetwork(t, "admin", "-o", "policy=closed")
	h.Run(t, "db", "--network", "admin", "-p", "8081:80")
	h.Must(t, "network", "connect", "b", "db")
	h.Kill(t)
	h.Start(t)
	h.WaitPlugin(t)
	h.change(t, "disconnect")

	h.Must(t, "network", "disconnect", "admin", "db")
	h.wantReport(t, "status", "docker restart db", h.forgets)
	if port, err := h.PublishedPort(t, h.PlaceOf(t, "db", "b").IPAddress, 80); h.forgets && err == nil {
		t.Errorf("port %d is open without its policy", port)
	}
	h.Must(t, "restart", "db")
	h.Sees(t, h.LAN.Client, harness.Host4+":8081", harness.Client4)
	h.wantReport(t, "status", "docker restart db", false)
}

// checkWrongProof makes the plugin believe that a new engine already has its driver.
func (h restartHost) checkWrongProof(t *testing.T) {
	t.Helper()
	h.RemoveAll(t)
	h.Must(t, "plugin", "disable", "-f", h.Plugin)
	h.Stop(t)
	h.Start(t)
	file := filepath.Join(h.State(t), "engine-registration")
	proof, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	sockets, err := os.ReadFile("/proc/" + h.PID() + "/net/unix")
	if err != nil {
		t.Fatal(err)
	}
	listener := regexp.MustCompile(`\d+ /.*/libnetwork/.*\.sock`)
	if err := os.WriteFile(file, listener.ReplaceAllLiteral(proof, listener.Find(sockets)), 0o600); err != nil {
		t.Fatal(err)
	}
	h.Must(t, "plugin", "enable", h.Plugin)
	h.wantReport(t, "doctor", "weft set --restart", true)
	h.restartBy(t, false, "set", "--restart")
	h.WeftNetwork(t, "a")
}
