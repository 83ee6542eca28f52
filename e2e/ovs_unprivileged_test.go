//go:build e2e

package e2e

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestRelayReachesOVSDBOfAnotherUser runs ovsdb-server as nobody, and the relay that docs/lan.md has for this case.
func TestRelayReachesOVSDBOfAnotherUser(t *testing.T) {
	t.Parallel()
	netnstest.Program(t, "ovs-vswitchd")
	netnstest.Program(t, "socat")
	e := newEngine(t, nil)
	e.installPlugin(t)
	dir, err := os.MkdirTemp("/tmp", "ovs") //nolint:usetesting // other users cannot enter the test's directories
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	v := &vswitch{e, dir}
	v.shell(t, `ovsdb-tool create; chown -R nobody "$OVS_DBDIR"`)
	startDB := func() {
		v.daemon(t, "setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "ovsdb-server",
			"--remote=punix:"+filepath.Join(dir, "db.sock"), "--remote=db:Open_vSwitch,Open_vSwitch,manager_options")
		v.ctl(t, "--retry", "--no-wait", "init")
	}
	startDB()
	v.daemon(t, "ovs-vswitchd")
	v.ctl(t, "add-br", "br0", "--", "set", "bridge", "br0", "datapath_type=netdev")

	socket := filepath.Join(e.state(t), "ovsdb.sock")
	v.ctl(t, "set-manager", "punix:"+socket)
	e.refuses(t, []string{"does not run as root", "docs/lan.md"}, "network", "create", "-d", ours, "-o", "bridge=ovs:br0", "early")
	v.ctl(t, "del-manager")

	v.startRelay(t)
	if info, err := os.Stat(socket); err != nil || info.Mode().Perm()&0o077 != 0 {
		t.Errorf("the relay's socket must be for root only: %v, %v", info, err)
	}
	e.oursNetwork(t, "switched", "-o", "bridge=ovs:br0", "--subnet", "10.4.0.0/24")
	e.run(t, "one", "--network", "switched")
	e.run(t, "two", "--network", "switched")
	e.dials(t, "one", e.addresses(t, "two", "switched")[0], "two")
	e.removeAll(t)

	// The relay outlasts restarts of the database and of the plugin.
	e.must(t, "plugin", "disable", "-f", e.plugin)
	v.shell(t, "ovs-appctl -t ovsdb-server exit")
	waittest.For(t, "ovsdb-server ends", func() error {
		if _, err := os.Stat(filepath.Join(dir, "ovsdb-server.pid")); err == nil {
			return errors.New("its PID file exists")
		}
		return nil
	})
	startDB()
	e.must(t, "plugin", "enable", e.plugin)
	e.oursNetwork(t, "again", "-o", "bridge=ovs:br0", "--subnet", "10.4.0.0/24")
	e.removeAll(t)
}

// startRelay lets systemd check the unit in docs/lan.md, and runs the unit's command until the test ends.
func (v *vswitch) startRelay(t *testing.T) {
	t.Helper()
	page, err := os.ReadFile("../docs/lan.md")
	if err != nil {
		t.Fatal(err)
	}
	unit := regexp.MustCompile("\\[Unit\\]\nDescription=Open vSwitch[^`]*").FindString(string(page))
	file := filepath.Join(v.dir, "weft-ovsdb@.service")
	if err := os.WriteFile(file, []byte(unit), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := output(exec.Command("systemd-analyze", "verify", "--recursive-errors=no", file)); err != nil {
		t.Fatal(err)
	}
	unit = strings.NewReplacer("\\\n", "", "/var/lib/docker", v.e.data(), "%i", v.e.pluginID(t), "/run/openvswitch", v.dir).Replace(unit)
	settings := map[string]string{}
	for line := range strings.SplitSeq(unit, "\n") {
		key, value, _ := strings.Cut(line, "=")
		settings[key] = value
	}
	relay := v.command(strings.Fields(settings["ExecStart"])...)
	relay.Dir = settings["WorkingDirectory"]
	if err := relay.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { end(relay) })
	v.ctl(t, "--retry", "--db=unix:"+filepath.Join(relay.Dir, "ovsdb.sock"), "show")
}
