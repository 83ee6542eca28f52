//go:build e2e

package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestRelayReachesOVSDBOfAnotherUser runs ovsdb-server as nobody, and the relay that docs/integrations.md has for this case.
func TestRelayReachesOVSDBOfAnotherUser(t *testing.T) {
	t.Parallel()
	netnstest.Program(t, "ovs-vswitchd")
	netnstest.Program(t, "socat")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	dir, err := os.MkdirTemp("/tmp", "ovs") //nolint:usetesting // other users cannot enter the test's directories
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	v := &harness.VSwitch{E: e, Dir: dir}
	v.Shell(t, `ovsdb-tool create; chown -R nobody "$OVS_DBDIR"`)
	startDB := func() {
		v.Daemon(t, "setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "ovsdb-server",
			"--remote=punix:"+filepath.Join(dir, "db.sock"), "--remote=db:Open_vSwitch,Open_vSwitch,manager_options")
		v.Ctl(t, "--retry", "--no-wait", "init")
	}
	startDB()
	v.Daemon(t, "ovs-vswitchd")
	v.Ctl(t, "add-br", "br0", "--", "set", "bridge", "br0", "datapath_type=netdev")

	socket := filepath.Join(e.State(t), "ovsdb.sock")
	v.Ctl(t, "set-manager", "punix:"+socket)
	e.Refuses(t, []string{"does not run as root", "docs/integrations.md"}, "network", "create", "-d", harness.Driver, "-o", "bridge=ovs:br0", "early")
	v.Ctl(t, "del-manager")

	v.StartRelay(t)
	if info, err := os.Stat(socket); err != nil || info.Mode().Perm()&0o077 != 0 {
		t.Errorf("the relay's socket must be for root only: %v, %v", info, err)
	}
	e.WeftNetwork(t, "switched", "-o", "bridge=ovs:br0", "--subnet", "10.4.0.0/24")
	e.Run(t, "one", "--network", "switched")
	e.Run(t, "two", "--network", "switched")
	e.Dials(t, "one", e.Addresses(t, "two", "switched")[0], "two")
	e.RemoveAll(t)

	// The relay outlasts restarts of the database and of the plugin.
	e.Must(t, "plugin", "disable", "-f", e.Plugin)
	v.Shell(t, "ovs-appctl -t ovsdb-server exit")
	waittest.For(t, "ovsdb-server ends", func() error {
		if _, err := os.Stat(filepath.Join(dir, "ovsdb-server.pid")); err == nil {
			return errors.New("its PID file exists")
		}
		return nil
	})
	startDB()
	e.Must(t, "plugin", "enable", e.Plugin)
	e.WeftNetwork(t, "again", "-o", "bridge=ovs:br0", "--subnet", "10.4.0.0/24")
	e.RemoveAll(t)
}
