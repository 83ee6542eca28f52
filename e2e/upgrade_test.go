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

	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// lastRelease is the release that most hosts run.
const lastRelease = "3d8bfdb"

// laterRelease is the last release without `weft upgrade`.
const laterRelease = "278611b"

// TestUpgradeAndDowngradeLoseNoTraffic installs the last release from a registry, and upgrades and downgrades it under
// running containers, from the registry and from bundles, with the commands of docs/upgrade.md. A bundle that fails
// leaves the version as it is.
func TestUpgradeAndDowngradeLoseNoTraffic(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	hub := e.registry(t, "127.0.0.1:5000")
	needPlugin(t)
	e.must(t, "plugin", "rm", pluginName) // The prepared data root comes with the plugin.
	last, current := releasetest.Bundle(t, lastRelease), e.build(t, "1.1.0")
	e.publish(t, hub+"/weft:1.0.0", last)
	e.publish(t, hub+"/weft:1.1.0", current)
	file := e.pack(t, current, "1.1.0")
	begin := time.Now()
	e.typed(t, "../docs/install.md", "docker plugin install", hub, "1.0.0")
	e.waitPlugin(t)
	note("installed from a registry in %v", time.Since(begin).Round(100*time.Millisecond))

	dhcp := e.lan.dhcpHost(t)
	e.oursNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	e.run(t, "web", "--network", "net1", "--restart", "always", "-p", "8080:80", "-p", "8053:53/udp")
	e.run(t, "fixed", "--network", "net1", "--ip", "10.201.0.77")
	e.leaseNetwork(t, "lan", "lan0", onMacvlan...)
	e.run(t, "leased", "--network", "lan", "-p", "8081:80")
	lease := e.placeOf(t, "leased", "lan").IPAddress
	e.sees(t, e.lan.client, lease+":80", "leased") // Wait until the container's server listens.

	was := e.records(t)
	first, settings := was.Version, e.settings(t)
	type change struct {
		to, version string
		do          func()
	}
	pull := func(tag string) func() {
		return func() { e.typed(t, "../docs/upgrade.md", "docker plugin upgrade", hub, tag) }
	}
	unpack := func() { e.shell(t, "../docs/upgrade.md", "weft install", file) }
	changes := []change{
		{"1.1.0 in a registry", "1.1.0", pull("1.1.0")},
		{"1.0.0 in a registry", first, pull("1.0.0")},
		{"1.1.0 in a bundle", "1.1.0", unpack},
		{"a bundle that does not serve", "1.1.0", func() { e.failsToUpgrade(t, `"serve",`, `"serve", "--gossip-port=none",`, "none") }},
	}
	if nightly(t.Name() + ": back by a bundle, and a bundle that does not start") {
		changes = append(changes, change{"1.0.0 in a bundle", first, func() {
			if _, err := e.installed("upgrade", last); err != nil {
				t.Fatal(err)
			}
		}}, change{"a bundle that does not start", first, func() { e.failsToUpgrade(t, `"/weft"`, `"/missing"`, "/missing") }},
			change{"1.1.0 in a bundle again", "1.1.0", unpack})
	}
	for _, c := range changes {
		next := c.to
		flows := map[string]*streamer{}
		for what, to := range map[string]string{"a published port": host4 + ":8053", "a LAN address": lease + ":53"} {
			flows[what] = startFlow(t, e.lan.client, to)
		}
		held := startStream(t, e.lan.client, host4+":8080")
		begin := time.Now()
		c.do()
		e.waitPlugin(t)
		took := time.Since(begin)
		if now := e.settings(t); now != settings {
			t.Errorf("change to %s: settings %s, were %s", next, now, settings)
		}
		was.Version = c.version
		if diff := cmp.Diff(was, e.records(t)); diff != "" {
			t.Errorf("records before (-) and after (+) the change to %s:\n%s", next, diff)
		}
		for what, f := range flows {
			lost, outage := f.lost(t)
			if lost > 0 {
				t.Errorf("change to %s: %d datagrams to %s were lost, up to %v in a row", next, lost, what, outage)
			}
			sent, _, _ := strings.Cut(f.result(), " ")
			note("change to %s in %v: %d of %s datagrams to %s lost", next, took.Round(100*time.Millisecond), lost, sent, what)
		}
		held.finish(t, "change to "+next)
		dhcp.has(t, lease)
		e.oldAndNew(t)
		was = e.records(t)
	}
	e.removeAll(t)
	e.checkClean(t)
}

// oldAndNew restarts a container and starts another one.
func (e *engine) oldAndNew(t *testing.T) {
	t.Helper()
	e.must(t, "restart", "fixed")
	e.sees(t, e.machine, "10.201.0.77:80", "fixed")
	e.run(t, "new", "--network", "net1", "-p", "8082:80")
	e.sees(t, e.lan.client, host4+":8082", client4)
	e.must(t, "rm", "-f", "new")
}

// records returns what the plugin has on record. It fails if the plugin has lost the settings of its installation.
func (e *engine) records(t *testing.T) status {
	t.Helper()
	s, err := e.printedStatus(t)
	if err != nil {
		t.Fatal(err)
	}
	if env := e.must(t, "plugin", "inspect", "-f", "{{.Settings.Env}}", pluginName); !strings.Contains(env, "LOG_LEVEL=info") {
		t.Errorf("the settings are %s, without that of the installation", env)
	}
	if len(s.Networks) != 2 || len(s.Endpoints) != 3 {
		t.Errorf("%d networks and %d endpoints on record, want 2 and 3", len(s.Networks), len(s.Endpoints))
	}
	s.Drift = status{}.Drift
	return s
}

// registry starts Debian's registry at an address of the machine, which it returns.
func (m *machine) registry(tb testing.TB, addr string) string {
	tb.Helper()
	conf := filepath.Join(m.dir, "registry.yml")
	text := fmt.Sprintf("version: 0.1\nlog: {level: error}\nstorage: {filesystem: {rootdirectory: %s}}\nhttp: {addr: %q}\n",
		filepath.Join(m.dir, "registry"), addr)
	if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
		tb.Fatal(err)
	}
	c := m.inNet("docker-registry", "serve", conf)
	var said strings.Builder
	c.Stdout, c.Stderr = &said, &said
	if err := c.Start(); err != nil {
		tb.Fatalf("needs docker-registry: %v", err)
	}
	tb.Cleanup(func() { end(c) })
	waittest.For(tb, "registry", func() error {
		out, err := output(m.inNet(suite.probe, "free", "tcp", addr))
		if err == nil && !strings.Contains(out, "in use") {
			err = net.ErrClosed
		}
		return err
	})
	return addr
}

// publish pushes a bundle to a registry and removes the plugin from the engine.
func (e *engine) publish(tb testing.TB, name, bundle string) {
	tb.Helper()
	e.must(tb, "plugin", "create", name, bundle)
	e.must(tb, "plugin", "push", name)
	e.must(tb, "plugin", "rm", name)
}

// build returns a bundle like build/plugin, with another version number.
func (e *engine) build(tb testing.TB, version string) string {
	tb.Helper()
	bundle := filepath.Join(e.dir, "bundle")
	if _, err := output(exec.Command("cp", "-a", suite.bundle, bundle)); err != nil {
		tb.Fatal(err)
	}
	c := exec.Command("go", "build", "-trimpath", "-tags", "nosystemd", "-ldflags", "-s -w -X main.version="+version,
		"-o", filepath.Join(bundle, "rootfs/weft"), "../cmd/weft")
	c.Env = append(os.Environ(), "CGO_ENABLED=0")
	if _, err := output(c); err != nil {
		tb.Fatal(err)
	}
	return bundle
}

// codeBlock returns the first code block of a documentation page that contains a given text.
func codeBlock(tb testing.TB, page, with string) string {
	tb.Helper()
	b, err := os.ReadFile(page)
	if err != nil {
		tb.Fatal(err)
	}
	for i, block := range strings.Split(string(b), "\n```") {
		if i%2 == 1 && strings.Contains(block, with) {
			return block
		}
	}
	tb.Fatalf("%s has no block with %q", page, with)
	return ""
}

// typed runs the docker commands of a documentation page's code block, with the given registry and version substituted.
func (e *engine) typed(tb testing.TB, page, with, hub, version string) {
	tb.Helper()
	for l := range strings.Lines(strings.ReplaceAll(codeBlock(tb, page, with), "\\\n", " ")) {
		f := strings.Fields(l)
		for i, w := range f {
			if strings.HasPrefix(w, "REGISTRY/weft:") {
				f[i] = hub + "/weft:" + version
			}
		}
		if len(f) > 0 && f[0] == "docker" {
			e.must(tb, f[1:]...)
		}
	}
}
