//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// TestRolloutScriptUpgradesAllSwarmNodes installs and upgrades weft on both nodes of a swarm with contrib/rollout.sh.
// The nodes are reached by their names, through a stand-in for ssh that knows their sockets.
func TestRolloutScriptUpgradesAllSwarmNodes(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a rollout from a registry to two nodes")
	harness.NeedPlugin(t)
	l := harness.NewLAN(t)
	hub := startRegistry(t, l.Client, harness.Client4+":5000")
	var all harness.Members
	for i := range 2 {
		config := map[string]any{"insecure-registries": []string{hub}}
		e := l.Host(t, fmt.Sprintf("host%d", i+1), []string{harness.UnderlayAddr(i+1) + "/24"}, config, func(*harness.Engine) {})
		e.Must(t, "plugin", "rm", harness.PluginName) // The prepared data root comes with the plugin.
		all = append(all, e)
	}
	one, two := all[0], all[1]
	one.InitSwarm(t)
	two.JoinSwarm(t, one, "worker")
	pushPlugin(t, one, hub+"/weft:1.1.0", harness.Suite.Bundle)
	pushPlugin(t, one, hub+"/weft:9.8.7", buildBundle(t, one, "9.8.7"))
	ssh := ssh(t, all)
	again := "it has " + hub + "/weft:1.1.0 again; stopped here"

	for i, x := range []struct {
		args string
		want string // the expected output for each host
		fail string
	}{
		{args: "weft:1.1.0 HISTORY=1h", want: "installed " + hub + "/weft:1.1.0"},
		{args: "weft:1.1.0 HISTORY=1h", want: "has " + hub + "/weft:1.1.0"},
		{args: "weft:9.9.9", fail: "host1: no upgrade to " + hub + "/weft:9.9.9; " + again},
		{args: "weft:9.8.7 HISTORY=2h NOSUCH=1", fail: "host1: settings refused; " + again},
		{args: "weft:9.8.7 HISTORY=2h GOSSIP_PORT=none", fail: "host1: " + hub + "/weft:9.8.7 does not work; " + again},
		{args: "weft:1.1.0 HISTORY=1h", want: "has " + hub + "/weft:1.1.0"}, // the failed rollouts above have changed nothing
		{args: "weft:9.8.7 HISTORY=2h", want: "changed from " + hub + "/weft:1.1.0 to " + hub + "/weft:9.8.7"},
	} {
		c := exec.Command("../contrib/rollout.sh", strings.Fields(hub+"/"+x.args)...)
		c.Env = append(harness.HostEnv(), "PATH="+ssh+":"+os.Getenv("PATH"), "DOCKER_CONFIG="+one.Dir, "DOCKER_CONTEXT=", "DOCKER_HOST=unix://"+one.Socket())
		out, err := harness.Output(c)
		if x.fail != "" {
			if err == nil || !strings.Contains(err.Error(), x.fail) || out != "" {
				t.Errorf("%s: %q %v, want %q", x.args, out, err, x.fail)
			}
			continue
		}
		for _, e := range all {
			if err != nil || !strings.Contains(out, e.Name+": "+x.want+"\n") {
				t.Fatalf("%s: %q %v, want %q of %s", x.args, out, err, x.want, e.Name)
			}
		}
		if i == 0 { // From here on, the plugin is in use.
			two.WeftNetwork(t, "net1", "--subnet", net1)
			one.Must(t, "plugin", "disable", harness.PluginName)
			one.Must(t, "plugin", "set", harness.PluginName, "engine.source="+one.Socket())
			one.Must(t, "plugin", "enable", harness.PluginName)
		}
	}
	if s := one.Settings(t); !strings.Contains(s, one.Socket()) {
		t.Errorf("engine.source is lost: %s", s)
	}
	for _, e := range all {
		s, err := e.Status()
		env := e.Must(t, "plugin", "inspect", "-f", "{{.Settings.Env}}", harness.PluginName)
		if err != nil || s.Version != "9.8.7" || !strings.Contains(env, "HISTORY=2h") {
			t.Errorf("%s has weft %s with %s: %v", e.Name, s.Version, env, err)
		}
	}
	two.Run(t, "alpha", "--network", "net1")
	two.RemoveAll(t)
}

// ssh returns a directory with a program ssh that connects docker to the engines, by host name.
func ssh(tb testing.TB, all harness.Members) string {
	tb.Helper()
	dir := filepath.Join(all[0].Dir, "bin")
	text := "#!/bin/sh\nfor a; do case $a in\n"
	for _, e := range all {
		text += fmt.Sprintf("%s) exec docker -H unix://%s system dial-stdio ;;\n", e.Name, e.Socket())
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		tb.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(text+"esac; done\nexit 255\n"), 0o755); err != nil {
		tb.Fatal(err)
	}
	return dir
}
