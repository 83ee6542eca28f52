//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/release"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

// TestBundleInstallsAndUpgradesOnSwarmLeader installs the bundle with Docker's own commands, and then an earlier release
// for a swarm. `weft upgrade` replaces that on the swarm leader, whose records have no copy in the kernel,
// while a service's tasks run.
//
//tier:essential the upgrade of a swarm from the last release
func TestBundleInstallsAndUpgradesOnSwarmLeader(t *testing.T) {
	t.Parallel()
	releasetest.ForEach(t, upgradeSwarmLeader, releasetest.Last, releasetest.FourthStable, releasetest.ThirdStable)
}

func upgradeSwarmLeader(t *testing.T, commit string) {
	t.Helper()
	harness.NeedPlugin(t)
	earlier := releasetest.Bundle(t, commit)
	all := harness.NewMembers(t, 2)
	one, two := all[0], all[1]
	one.InitSwarm(t)
	two.JoinSwarm(t, one, "worker")
	one.Must(t, "plugin", "rm", harness.PluginName) // The engine's prepared data root already has the plugin installed.
	runCodeBlock(t, one, "../docs/install.md", "docker plugin create", packBundle(t, one, harness.Suite.Bundle))
	one.WaitPlugin(t)
	one.WeftNetwork(t, "net1")
	one.Must(t, "network", "rm", "net1")
	if _, err := runInstalled(one, "upgrade", "--plugin", "other", earlier); err == nil || !strings.Contains(err.Error(), "plugin other: not installed") {
		t.Errorf("upgrade of a missing plugin: %v", err)
	}
	one.Must(t, "plugin", "rm", "-f", harness.PluginName)
	if _, err := runInstalled(one, "uninstall"); err != nil {
		t.Fatal(err)
	}
	one.Must(t, "plugin", "create", harness.PluginName, earlier)
	for _, e := range all {
		e.InstallPlugin(t, "SCOPE=global", "engine.source="+e.Socket())
	}
	one.Must(t, "network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, "--subnet", "10.45.0.0/16", "green")
	one.GlobalService(t, "web", "green", "--endpoint-mode", "vip")
	tasks := all.Tasks(t, "web", "green")
	all.Talk(t, tasks)
	one.Finds(t, tasks[0].Container, "web")

	snapshot := func() []any {
		s, err := one.PrintedStatus(t)
		if err != nil {
			t.Fatal(err)
		}
		return []any{s.Instance, s.Endpoints, s.Pools, one.Settings(t)}
	}
	was := snapshot()
	c, err := two.In(tasks[1].Container, "/probe", "flow", tasks[0].Addr+":53")
	if err != nil {
		t.Fatal(err)
	}
	flow := harness.StartUntilClosed(t, c)
	one.Must(t, "plugin", "disable", "-f", harness.PluginName) // An interrupted upgrade leaves the plugin disabled.
	if out, err := runInstalled(one, "upgrade", harness.Suite.Bundle); err != nil || strings.Contains(out, "runs version "+commit) {
		t.Fatalf("upgrade: %q, %v", out, err)
	}
	all.AwaitEntries(t, "green")
	if diff := cmp.Diff(was, snapshot()); diff != "" {
		t.Errorf("records and settings before (-) and after (+) the upgrade:\n%s", diff)
	}
	if lost, outage := flow.Lost(t); lost > 0 {
		t.Errorf("%d datagrams between the nodes were lost, up to %v in a row", lost, outage)
	}
	one.GlobalService(t, "later", "green", "--endpoint-mode", "vip")
	later := all.Tasks(t, "later", "green")
	all.Talk(t, later)
	one.Finds(t, later[0].Container, "later") // Resolving the name needs the engine's socket.
}

// packBundle packs a plugin bundle into a release archive and returns the archive's path.
func packBundle(tb testing.TB, e *harness.Engine, bundle string) string {
	tb.Helper()
	file := filepath.Join(e.Dir, "weft-plugin-"+release.Version+"-amd64.tar.gz")
	if _, err := harness.Output(exec.Command("../hack/bundle.sh", bundle, file)); err != nil {
		tb.Fatal(err)
	}
	return file
}

// runCodeBlock runs the first code block of a documentation page that contains a given text. The working directory contains
// file.
func runCodeBlock(tb testing.TB, e *harness.Engine, page, with, file string) {
	tb.Helper()
	runScript(tb, e, "ln -f "+file+" ."+harness.CodeBlock(tb, page, with))
}

// runScript runs shell commands in the user's directory, and returns their output. That directory takes the place of
// /usr/local/bin, which belongs to the real machine.
func runScript(tb testing.TB, e *harness.Engine, commands string) string {
	tb.Helper()
	writeLauncher(tb, filepath.Join(e.Home(), "docker"), e.Client)
	binDir := " --bin-dir " + e.Home()
	redirect := strings.NewReplacer("/usr/local/bin", e.Home(),
		"weft install", "weft install"+binDir, "weft uninstall --all", "weft uninstall --all"+binDir)
	out, err := e.AsUser("bash", "-ec", fmt.Sprintf("cd %s; PATH=$PWD:$PATH\n%s", e.Home(), redirect.Replace(commands)))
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
	if _, err := harness.Output(c); err != nil {
		tb.Fatal(err)
	}
}

// runInstalled runs the weft binary that the manual's commands have installed in the user's directory.
func runInstalled(e *harness.Engine, args ...string) (string, error) {
	return e.AsUser(append([]string{filepath.Join(e.Home(), "weft")}, args...)...)
}

// failsToUpgrade upgrades to a copy of build/plugin with a replacement in its config.json, which must fail for that
// reason and bring the earlier version back.
func failsToUpgrade(tb testing.TB, e *harness.Engine, old, replacement, reason string) {
	tb.Helper()
	dir := tb.TempDir()
	if _, err := harness.Output(exec.Command("sh", "-ec", `ln -s "$1/rootfs" "$2"; sed "s|$3|$4|" "$1/config.json" >"$2/config.json"`,
		"sh", harness.Suite.Bundle, dir, old, replacement)); err != nil {
		tb.Fatal(err)
	}
	_, err := e.AsUser(harness.Suite.Weft, "upgrade", dir)
	if err == nil || !strings.Contains(err.Error(), "exit status 1") || !strings.Contains(err.Error(), reason) ||
		!strings.HasSuffix(err.Error(), "the earlier version runs again") {
		tb.Fatalf("upgrade with %s: %v, want %q and the earlier version", replacement, err, reason)
	}
	tb.Log(err)
}
