//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// TestDoctorWarnsOfMissingEngineSource covers a missing path in engine.source, which crashes Docker at each start.
// `weft doctor` must warn of it beforehand, and explain afterwards how to start Docker again.
func TestDoctorWarnsOfMissingEngineSource(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	const file = "/run/proxy.sock" // Each host has its own /run, in memory.
	sh := func(script string) {
		t.Helper()
		if out, err := harness.Output(e.Inside("sh", "-ec", script)); err != nil {
			t.Fatal(err, out)
		}
	}
	sh("touch " + file)
	e.InstallPlugin(t, "engine.source="+file)
	e.WeftNetwork(t, "net1")
	// While Docker is down, weft doctor finds the engine's data root through daemon.json.
	sh(`mkdir -p /etc/docker; mount -t tmpfs none /etc/docker; echo '{"data-root":"` + e.Data() + `"}' > /etc/docker/daemon.json`)
	doctor := func(want string) {
		t.Helper()
		// Ignore the exit code, because doctor may report that the machine's kernel lacks a feature.
		out, _ := harness.Output(e.Inside("env", "DOCKER_HOST=unix://"+e.Socket(), harness.Suite.Weft, "doctor"))
		if !strings.Contains(out, "\nchecked: ") || strings.Contains(out, "engine.source") != (want != "") || !strings.Contains(out, want) {
			t.Errorf("weft doctor does not say %q:\n%s", want, out)
		}
	}
	doctor("may be missing when Docker starts (engine.source=" + file)
	e.Stop(t)
	sh("rm " + file)
	doctor("touch " + file + "; start Docker; then remove the path with `weft set engine.source=`")
	sh("touch " + file)
	e.Start(t)
	e.Must(t, "plugin", "disable", "-f", harness.PluginName)
	e.Must(t, "plugin", "set", harness.PluginName, "engine.source="+e.Socket())
	e.Must(t, "plugin", "enable", harness.PluginName)
	e.WaitPlugin(t)
	e.Stop(t)
	e.Start(t) // the engine creates its own socket at each start
	e.WaitPlugin(t)
	doctor("")
	e.RemoveAll(t)
	e.Must(t, "plugin", "disable", harness.PluginName)
	disabled, _ := harness.Output(e.Inside("env", "DOCKER_HOST=unix://"+e.Socket(), harness.Suite.Weft, "doctor"))
	e.Must(t, "plugin", "rm", harness.PluginName)
	removed, _ := harness.Output(e.Inside("env", "DOCKER_HOST=unix://"+e.Socket(), harness.Suite.Weft, "doctor"))
	if !strings.Contains(disabled, "do: docker plugin enable weft\n") || !strings.Contains(removed, "do: run `weft install` again") {
		t.Errorf("weft doctor, with a disabled plugin:\n%s\nwithout one:\n%s", disabled, removed)
	}
}
