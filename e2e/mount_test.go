//go:build e2e

package e2e

import (
	"strings"
	"testing"
)

// TestMountMissing covers a missing path in engine.source, which crashes Docker at each start. `weft doctor` must
// warn of it beforehand, and explain afterwards how to start Docker again.
func TestMountMissing(t *testing.T) {
	t.Parallel()
	everydayOn(t, 20)
	e := newEngine(t, nil)
	const file = "/run/proxy.sock" // each host has /run to itself, in memory
	sh := func(script string) {
		t.Helper()
		if out, err := output(e.inside("sh", "-ec", script)); err != nil {
			t.Fatal(err, out)
		}
	}
	sh("touch " + file)
	e.installPlugin(t, "engine.source="+file)
	e.oursNetwork(t, "net1")
	// This is where the command looks for the engine's files while Docker is down.
	sh(`mkdir -p /etc/docker; mount -t tmpfs none /etc/docker; echo '{"data-root":"` + e.data() + `"}' > /etc/docker/daemon.json`)
	doctor := func(want string) {
		t.Helper()
		out, _ := output(e.inside("env", "DOCKER_HOST=unix://"+e.socket(), suite.weft, "doctor")) // the machine's kernel may lack something
		if !strings.Contains(out, "\nchecked: ") || strings.Contains(out, "engine.source") != (want != "") || !strings.Contains(out, want) {
			t.Errorf("weft doctor does not say %q:\n%s", want, out)
		}
	}
	doctor("may be missing when Docker starts (engine.source=" + file)
	e.stop(t)
	sh("rm " + file)
	doctor("touch " + file + "; start Docker; then docker plugin disable -f weft; docker plugin set weft engine.source=")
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
	if !strings.Contains(disabled, "do: docker plugin enable weft\n") || !strings.Contains(removed, "do: install the plugin again") {
		t.Errorf("weft doctor, with a disabled plugin:\n%s\nwithout one:\n%s", disabled, removed)
	}
}
