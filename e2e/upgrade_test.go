//go:build e2e

package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/release"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestUpgradeLosesNoTraffic installs an earlier release from a registry, and upgrades it under running containers, with
// the commands of docs/upgrade.md. After a bundle that fails, the earlier release runs again.
//
//tier:essential the upgrade from the last release
func TestUpgradeLosesNoTraffic(t *testing.T) {
	t.Parallel()
	releasetest.ForEach(t, upgradeUnderTraffic, releasetest.Last, releasetest.FourthStable, releasetest.ThirdStable)
}

func upgradeUnderTraffic(t *testing.T, commit string) {
	t.Helper()
	earlier := releasetest.Bundle(t, commit)
	e := harness.NewEngine(t, nil)
	hub := startRegistry(t, e.Machine, "127.0.0.1:5000")
	harness.NeedPlugin(t)
	e.Must(t, "plugin", "rm", harness.PluginName) // The prepared data root comes with the plugin.
	current := buildBundle(t, e, release.Version)
	pushPlugin(t, e, hub+"/weft:1.0.0", earlier)
	pushPlugin(t, e, hub+"/weft:"+release.Version, current)
	file := packBundle(t, e, current)
	begin := time.Now()
	typeCommands(t, e, "../docs/install.md", "docker plugin install", hub, "1.0.0")
	e.WaitPlugin(t)
	harness.Note("installed from a registry in %v", time.Since(begin).Round(100*time.Millisecond))

	dhcp := e.LAN.DHCPHost(t)
	e.WeftNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	e.Run(t, "web", "--network", "net1", "--restart", "always", "-p", "8080:80", "-p", "8053:53/udp")
	e.Run(t, "fixed", "--network", "net1", "--ip", "10.201.0.77")
	e.LeaseNetwork(t, "lan", "lan0", onMacvlan...)
	e.Run(t, "leased", "--network", "lan", "-p", "8081:80")
	lease := e.PlaceOf(t, "leased", "lan").IPAddress
	e.Sees(t, e.LAN.Client, lease+":80", "leased") // Wait until the container's server listens.

	was := pluginRecords(t, e)
	first, settings := was.Version, e.Settings(t)
	type change struct {
		to, version string
		do          func()
	}
	pull := func() { typeCommands(t, e, "../docs/upgrade.md", "docker plugin upgrade", hub, release.Version) }
	unpack := func() {
		runCodeBlock(t, e, "../docs/upgrade.md", "tar -xzf weft-plugin", file) // It ends with the dry run.
		runScript(t, e, "weft-plugin/weft install")
	}
	// The plugin first uses this capability after it has opened its files.
	failWithOpenState := func() { failsToUpgrade(t, e, "CAP_NET_ADMIN", "CAP_KILL", "operation not permitted") }
	changes := []change{{"a bundle that fails after it has opened the state", first, failWithOpenState}}
	if harness.Nightly(t.Name() + ": a bundle that does not start") {
		changes = append(changes, change{"a bundle that does not start", first, func() { failsToUpgrade(t, e, `"/weft"`, `"/missing"`, "/missing") }})
	}
	changes = append(changes,
		change{"this version in a bundle", release.Version, unpack},
		change{"this version in a registry", release.Version, pull})
	for _, c := range changes {
		next := c.to
		flows := map[string]*harness.Streamer{}
		for what, to := range map[string]string{"a published port": harness.Host4 + ":8053", "a LAN address": lease + ":53"} {
			flows[what] = harness.StartFlow(t, e.LAN.Client, to)
		}
		held := harness.StartStream(t, e.LAN.Client, harness.Host4+":8080")
		begin := time.Now()
		c.do()
		e.WaitPlugin(t)
		took := time.Since(begin)
		if now := e.Settings(t); now != settings {
			t.Errorf("change to %s: settings %s, were %s", next, now, settings)
		}
		was.Version = c.version
		if diff := cmp.Diff(was, pluginRecords(t, e)); diff != "" {
			t.Errorf("records before (-) and after (+) the change to %s:\n%s", next, diff)
		}
		for what, f := range flows {
			lost, outage := f.Lost(t)
			if lost > 0 {
				t.Errorf("change to %s: %d datagrams to %s were lost, up to %v in a row", next, lost, what, outage)
			}
			sent, _, _ := strings.Cut(f.Result(), " ")
			harness.Note("change to %s in %v: %d of %s datagrams to %s lost", next, took.Round(100*time.Millisecond), lost, sent, what)
		}
		held.Finish(t, "change to "+next)
		if forward := e.Net(t, "iptables-nft", "-S", "FORWARD"); strings.Count(forward, "0x10000000 -m comment") != 1 {
			t.Errorf("change to %s: FORWARD should have weft's rule once:\n%s", next, forward)
		}
		dhcp.Has(t, lease)
		oldAndNew(t, e)
		was = pluginRecords(t, e)
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}

// oldAndNew restarts a container and starts another one.
func oldAndNew(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.Must(t, "restart", "fixed")
	e.Sees(t, e.Machine, "10.201.0.77:80", "fixed")
	e.Run(t, "new", "--network", "net1", "-p", "8082:80")
	e.Sees(t, e.LAN.Client, harness.Host4+":8082", harness.Client4)
	e.Must(t, "rm", "-f", "new")
}

// pluginRecords returns what the plugin has on record. It fails if the plugin has lost the settings of its installation.
func pluginRecords(t *testing.T, e *harness.Engine) harness.Status {
	t.Helper()
	s, err := e.PrintedStatus(t)
	if err != nil {
		t.Fatal(err)
	}
	if env := e.Must(t, "plugin", "inspect", "-f", "{{.Settings.Env}}", harness.PluginName); !strings.Contains(env, "LOG_LEVEL=info") {
		t.Errorf("the settings are %s, without that of the installation", env)
	}
	if len(s.Networks) != 2 || len(s.Endpoints) != 3 {
		t.Errorf("%d networks and %d endpoints on record, want 2 and 3", len(s.Networks), len(s.Endpoints))
	}
	s.Drift = harness.Status{}.Drift
	return s
}

// startRegistry starts Debian's registry at an address of the machine, which it returns.
func startRegistry(tb testing.TB, m *harness.Machine, addr string) string {
	tb.Helper()
	conf := filepath.Join(m.Dir, "registry.yml")
	text := fmt.Sprintf("version: 0.1\nlog: {level: error}\nstorage: {filesystem: {rootdirectory: %s}}\nhttp: {addr: %q}\n",
		filepath.Join(m.Dir, "registry"), addr)
	if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
		tb.Fatal(err)
	}
	c := m.InNet("docker-registry", "serve", conf)
	var said strings.Builder
	c.Stdout, c.Stderr = &said, &said
	if err := c.Start(); err != nil {
		tb.Fatalf("needs docker-registry: %v", err)
	}
	tb.Cleanup(func() { harness.KillProcess(c) })
	waittest.For(tb, "registry", func() error {
		out, err := harness.Output(m.InNet(harness.Suite.Probe, "free", "tcp", addr))
		if err == nil && !strings.Contains(out, "in use") {
			err = net.ErrClosed
		}
		return err
	})
	return addr
}

// pushPlugin pushes a bundle to a registry and removes the plugin from the engine.
func pushPlugin(tb testing.TB, e *harness.Engine, name, bundle string) {
	tb.Helper()
	e.Must(tb, "plugin", "create", name, bundle)
	e.Must(tb, "plugin", "push", name)
	e.Must(tb, "plugin", "rm", name)
}

// buildBundle returns a bundle like build/plugin, with another version number.
func buildBundle(tb testing.TB, e *harness.Engine, version string) string {
	tb.Helper()
	bundle := filepath.Join(e.Dir, "bundle")
	if _, err := harness.Output(exec.Command("cp", "-a", harness.Suite.Bundle, bundle)); err != nil {
		tb.Fatal(err)
	}
	c := exec.Command("go", "build", "-trimpath", "-tags", "nosystemd,grpcnotrace", "-ldflags", "-s -w -X main.version="+version,
		"-o", filepath.Join(bundle, "rootfs/weft"), "../cmd/weft")
	c.Env = append(os.Environ(), "CGO_ENABLED=0")
	if _, err := harness.Output(c); err != nil {
		tb.Fatal(err)
	}
	return bundle
}

// typeCommands runs the docker commands of a documentation page's code block, with the given registry and version substituted.
func typeCommands(tb testing.TB, e *harness.Engine, page, with, hub, version string) {
	tb.Helper()
	for _, args := range dockerCommands(tb, page, with, hub, version) {
		e.Must(tb, args...)
	}
}

// dockerCommands returns the arguments of the docker commands in a block of the manual, for a version in a registry.
func dockerCommands(tb testing.TB, page, with, hub, version string) (commands [][]string) {
	tb.Helper()
	for l := range strings.Lines(strings.ReplaceAll(harness.CodeBlock(tb, page, with), "\\\n", " ")) {
		f := strings.Fields(l)
		for i, w := range f {
			if strings.HasPrefix(w, "REGISTRY/weft:") {
				f[i] = hub + "/weft:" + version
			}
		}
		if len(f) > 0 && f[0] == "docker" {
			commands = append(commands, f[1:])
		}
	}
	return commands
}
