//go:build e2e

package e2e

import (
	"strings"
	"testing"
)

// TestDoctorWarnsOfMissingEngineSource covers a missing path in engine.source, which crashes Docker at each start.
// `weft doctor` must warn of it beforehand, and explain afterwards how to start Docker again.
func TestDoctorWarnsOfMissingEngineSource(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	const file = "/run/proxy.sock" // Each host has its own /run, in memory.
	sh := func(script string) {
		t.Helper()
		if out, err := output(e.inside("sh", "-ec", script)); err != nil {
			t.Fatal(err, out)
		}
	}
	sh("touch " + file)
	e.installPlugin(t, "engine.source="+file)
	e.oursNetwork(t, "net1")
	// While Docker is down, weft doctor finds the engine's data root through daemon.json.
	sh(`mkdir -p /etc/docker; mount -t tmpfs none /etc/docker; echo '{"data-root":"` + e.data() + `"}' > /etc/docker/daemon.json`)
	doctor := func(want string) {
		t.Helper()
		// Ignore the exit code, because doctor may report that the machine's kernel lacks a feature.
		out, _ := output(e.inside("env", "DOCKER_HOST=unix://"+e.socket(), suite.weft, "doctor"))
		if !strings.Contains(out, "\nchecked: ") || strings.Contains(out, "engine.source") != (want != "") || !strings.Contains(out, want) {
			t.Errorf("weft doctor does not say %q:\n%s", want, out)
		}
	}
	doctor("may be missing when Docker starts (engine.source=" + file)
	e.stop(t)
	sh("rm " + file)
	doctor("touch " + file + "; start Docker; then weft set engine.source=")
	sh("touch " + file)
	e.start(t)
	e.must(t, "plugin", "disable", "-f", pluginName)
	e.must(t, "plugin", "set", pluginName, "engine.source="+e.socket())
	e.must(t, "plugin", "enable", pluginName)
	e.waitPlugin(t)
	e.stop(t)
	e.start(t) // the engine creates its own socket at each start
	e.waitPlugin(t)
	doctor("")
	e.removeAll(t)
	e.must(t, "plugin", "disable", pluginName)
	disabled, _ := output(e.inside("env", "DOCKER_HOST=unix://"+e.socket(), suite.weft, "doctor"))
	e.must(t, "plugin", "rm", pluginName)
	removed, _ := output(e.inside("env", "DOCKER_HOST=unix://"+e.socket(), suite.weft, "doctor"))
	if !strings.Contains(disabled, "do: docker plugin enable weft\n") || !strings.Contains(removed, "do: run weft install again") {
		t.Errorf("weft doctor, with a disabled plugin:\n%s\nwithout one:\n%s", disabled, removed)
	}
}
