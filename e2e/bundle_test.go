//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/internal/testutil/releasetest"
)

// TestBundleInstallsAndUpgradesOnSwarmLeader installs the bundle with Docker's own commands, and again for a swarm.
// Then `weft upgrade` moves the swarm leader, whose records have no copy in the kernel, to an earlier release and back
// while a service's tasks run.
func TestBundleInstallsAndUpgradesOnSwarmLeader(t *testing.T) {
	t.Parallel()
	needPlugin(t)
	earlier := releasetest.Bundle(t, laterRelease)
	all := newMembers(t, 2)
	one, two := all[0], all[1]
	one.initSwarm(t)
	two.joinSwarm(t, one, "worker")
	one.must(t, "plugin", "rm", pluginName) // The engine's prepared data root already has the plugin installed.
	one.shell(t, "../docs/install.md", "docker plugin create", one.pack(t, suite.bundle, "1.0.0"))
	one.waitPlugin(t)
	one.oursNetwork(t, "net1")
	one.must(t, "network", "rm", "net1")
	if _, err := one.installed("upgrade", "--plugin", "other", earlier); err == nil || !strings.Contains(err.Error(), "plugin other: not installed") {
		t.Errorf("upgrade of a missing plugin: %v", err)
	}
	one.must(t, "plugin", "rm", "-f", pluginName)
	if _, err := one.installed("uninstall"); err != nil {
		t.Fatal(err)
	}
	one.must(t, "plugin", "create", pluginName, filepath.Join(one.home(), "weft-plugin"))
	for _, e := range all {
		e.installPlugin(t, "SCOPE=global", "engine.source="+e.socket())
	}
	one.must(t, "network", "create", "-d", ours, "--ipam-driver", ours, "--subnet", "10.45.0.0/16", "green")
	one.globalService(t, "web", "green", "--endpoint-mode", "vip")
	tasks := all.tasks(t, "web", "green")
	all.talk(t, tasks)
	one.finds(t, tasks[0].container, "web")

	kept := func() []any {
		s, err := one.printedStatus(t)
		if err != nil {
			t.Fatal(err)
		}
		return []any{s.Instance, s.Endpoints, s.Pools, one.settings(t)}
	}
	was := kept()
	for _, next := range []string{earlier, suite.bundle} {
		c, err := two.in(tasks[1].container, "/probe", "flow", tasks[0].addr+":53")
		if err != nil {
			t.Fatal(err)
		}
		flow := startUntilClosed(t, c)
		if next == suite.bundle { // An interrupted upgrade leaves the plugin disabled.
			one.must(t, "plugin", "disable", "-f", pluginName)
		}
		if out, err := one.installed("upgrade", next); err != nil || strings.Contains(out, "runs version "+laterRelease) != (next == earlier) {
			t.Fatalf("upgrade to %s: %q, %v", next, out, err)
		}
		all.awaitEntries(t, "green")
		if diff := cmp.Diff(was, kept()); diff != "" {
			t.Errorf("records and settings before (-) and after (+) the change to %s:\n%s", next, diff)
		}
		if lost, outage := flow.lost(t); lost > 0 {
			t.Errorf("change to %s: %d datagrams between the nodes were lost, up to %v in a row", next, lost, outage)
		}
	}
	one.globalService(t, "later", "green", "--endpoint-mode", "vip")
	later := all.tasks(t, "later", "green")
	all.talk(t, later)
	one.finds(t, later[0].container, "later") // Resolving the name needs the engine's socket.
}

// settings returns the plugin's environment and mount sources, which `docker plugin set` can change.
func (e *engine) settings(tb testing.TB) string {
	tb.Helper()
	return e.must(tb, "plugin", "inspect", "-f", "{{.Settings.Env}}{{range .Config.Mounts}} {{.Source}}{{end}}", e.plugin)
}

// home returns the working directory of the host's user. It also stands in for /usr/local/bin.
func (e *engine) home() string { return filepath.Join(e.dir, "home") }

// pack packs a plugin bundle into a release archive and returns the archive's path.
func (e *engine) pack(tb testing.TB, bundle, version string) string {
	tb.Helper()
	file := filepath.Join(e.dir, "weft-plugin-"+version+"-amd64.tar.gz")
	if _, err := output(exec.Command("../hack/bundle.sh", bundle, file)); err != nil {
		tb.Fatal(err)
	}
	return file
}

// shell runs the first code block of a documentation page that contains a given text. The working directory contains
// file.
func (e *engine) shell(tb testing.TB, page, with, file string) {
	tb.Helper()
	e.script(tb, "ln -f "+file+" ."+codeBlock(tb, page, with))
}

// script runs shell commands in the user's directory, and returns their output. That directory takes the place of
// /usr/local/bin, which belongs to the real machine.
func (e *engine) script(tb testing.TB, commands string) string {
	tb.Helper()
	writeLauncher(tb, filepath.Join(e.home(), "docker"), e.client)
	binDir := " --bin-dir " + e.home()
	redirect := strings.NewReplacer("/usr/local/bin", e.home(),
		"weft install", "weft install"+binDir, "weft uninstall --all", "weft uninstall --all"+binDir)
	out, err := e.asUser("bash", "-ec", fmt.Sprintf("cd %s; PATH=$PWD:$PATH\n%s", e.home(), redirect.Replace(commands)))
	if err != nil {
		tb.Fatalf("%v\n%s", err, out)
	}
	return out
}

// writeLauncher writes a script that passes its arguments to a command. Another process writes it, because a child of
// a parallel test could inherit the open file, which then cannot be executed.
func writeLauncher(tb testing.TB, file string, command []string) {
	tb.Helper()
	program, err := exec.LookPath(command[0])
	if err != nil {
		tb.Fatal(err)
	}
	c := exec.Command("install", "-D", "/dev/stdin", file)
	c.Stdin = strings.NewReader(fmt.Sprintf("#!/bin/sh\nexec %s %s \"$@\"\n", program, strings.Join(command[1:], " ")))
	if _, err := output(c); err != nil {
		tb.Fatal(err)
	}
}

// installed runs the weft binary that the manual's commands have installed in the user's directory.
func (e *engine) installed(args ...string) (string, error) {
	return e.asUser(append([]string{filepath.Join(e.home(), "weft")}, args...)...)
}

// asUser runs a command among the host's processes and in its network, with its engine. It sees the files of the test
// process, such as bundles, except those of the real machine's Docker and weft.
func (e *engine) asUser(args ...string) (string, error) {
	apart := []string{"-t", e.pid(), "-n", "-u", "-p", "--", suite.probe, "apart"}
	c := exec.Command("nsenter", append(apart, args...)...)
	c.Env = append(hostEnv(), "DOCKER_HOST=unix://"+e.socket(), "DOCKER_CONFIG="+e.dir)
	return output(c)
}

// failsToUpgrade upgrades to a copy of build/plugin with a replacement in its config.json, which must fail for that
// reason and bring the earlier version back.
func (e *engine) failsToUpgrade(tb testing.TB, old, replacement, reason string) {
	tb.Helper()
	dir := tb.TempDir()
	if _, err := output(exec.Command("sh", "-ec", `ln -s "$1/rootfs" "$2"; sed "s|$3|$4|" "$1/config.json" >"$2/config.json"`,
		"sh", suite.bundle, dir, old, replacement)); err != nil {
		tb.Fatal(err)
	}
	_, err := e.installed("upgrade", dir)
	if err == nil || !strings.Contains(err.Error(), "exit status 1") || !strings.Contains(err.Error(), reason) ||
		!strings.HasSuffix(err.Error(), "the earlier version runs again") {
		tb.Fatalf("upgrade with %s: %v, want %q and the earlier version", replacement, err, reason)
	}
	tb.Log(err)
}
