//go:build e2e

package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// VSwitch is Open vSwitch in the network of a host. dir has its database, sockets and logs.
type VSwitch struct {
	E   *Engine
	Dir string
}

// command returns a program of Open vSwitch that finds all its files in v.dir.
func (v *VSwitch) command(args ...string) *exec.Cmd {
	c := v.E.InNet(args...)
	c.Env = append(HostEnv(), "OVS_RUNDIR="+v.Dir, "OVS_DBDIR="+v.Dir, "OVS_LOGDIR="+v.Dir, "OVS_SYSCONFDIR="+v.Dir)
	return c
}

// Daemon starts a program that ends with the test.
func (v *VSwitch) Daemon(tb testing.TB, args ...string) {
	tb.Helper()
	c := v.command(append(args, "--pidfile", "--log-file")...)
	if err := c.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { KillProcess(c) })
}

// Ctl runs ovs-vsctl.
func (v *VSwitch) Ctl(tb testing.TB, args ...string) string {
	tb.Helper()
	out, err := Output(v.command(append([]string{"ovs-vsctl", "--timeout=60"}, args...)...))
	if err != nil {
		tb.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// AdmitPlugin makes ovsdb-server listen in the state directory of the installed plugin. Callers must remove all
// networks before the test ends: Open vSwitch stops first, and the plugin's repair would report it as missing.
func (v *VSwitch) AdmitPlugin(tb testing.TB) {
	tb.Helper()
	v.Ctl(tb, "set-manager", "punix:"+filepath.Join(v.E.State(tb), "ovsdb.sock"))
	v.AwaitSocket(tb)
}

// Shell runs commands as a user types them on the host.
func (v *VSwitch) Shell(tb testing.TB, script string) {
	tb.Helper()
	docker := fmt.Sprintf(`docker() { command %s -H unix://%s "$@"; }; `, strings.Join(v.E.Client, " "), v.E.Socket())
	c := v.command("sh", "-ec", docker+script)
	c.Env = append(c.Env, "DOCKER_CONFIG="+v.E.Dir, "DOCKER_CONTEXT=default")
	if _, err := Output(c); err != nil {
		tb.Fatal(err)
	}
}

// Manual runs the command of a documentation page that matches a pattern, after replacing each old string with a new
// one.
func (v *VSwitch) Manual(tb testing.TB, page, pattern string, oldnew ...string) {
	tb.Helper()
	text, err := os.ReadFile("../docs/" + page)
	command := regexp.MustCompile(pattern).Find(text)
	if err != nil || command == nil {
		tb.Fatalf("%s has no command %s: %v", page, pattern, err)
	}
	v.Shell(tb, strings.NewReplacer(oldnew...).Replace(string(command)))
}

func (v *VSwitch) AwaitSocket(tb testing.TB) {
	tb.Helper()
	socket := filepath.Join(v.E.State(tb), "ovsdb.sock")
	waittest.For(tb, "the socket of ovsdb-server", func() error {
		_, err := os.Stat(socket)
		return err
	})
}

// StartRelay lets systemd check the unit in docs/integrations.md, and runs the unit's command until the test ends.
func (v *VSwitch) StartRelay(t *testing.T) {
	t.Helper()
	page, err := os.ReadFile("../docs/integrations.md")
	if err != nil {
		t.Fatal(err)
	}
	unit := regexp.MustCompile("\\[Unit\\]\nDescription=Open vSwitch[^`]*").FindString(string(page))
	file := filepath.Join(v.Dir, "weft-ovsdb@.service")
	if err := os.WriteFile(file, []byte(unit), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := Output(exec.Command("systemd-analyze", "verify", "--recursive-errors=no", file)); err != nil {
		t.Fatal(err)
	}
	unit = strings.NewReplacer("\\\n", "", "/var/lib/docker", v.E.Data(), "%i", v.E.PluginID(t), "/run/openvswitch", v.Dir).Replace(unit)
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
	t.Cleanup(func() { KillProcess(relay) })
	v.Ctl(t, "--retry", "--db=unix:"+filepath.Join(relay.Dir, "ovsdb.sock"), "show")
}

// StartOVS starts ovsdb-server and ovs-vswitchd on a host, with bridges that have the userspace data path.
func (e *Engine) StartOVS(tb testing.TB, bridges ...string) *VSwitch {
	tb.Helper()
	netnstest.Program(tb, "ovs-vswitchd")
	v := &VSwitch{e, filepath.Join(e.Dir, "ovs")}
	if err := os.Mkdir(v.Dir, 0o755); err != nil {
		tb.Fatal(err)
	}
	if _, err := Output(v.command("ovsdb-tool", "create")); err != nil {
		tb.Fatal(err)
	}
	v.Daemon(tb, "ovsdb-server", "--remote=punix:"+filepath.Join(v.Dir, "db.sock"), "--remote=db:Open_vSwitch,Open_vSwitch,manager_options")
	v.Ctl(tb, "--retry", "--no-wait", "init")
	v.Daemon(tb, "ovs-vswitchd")
	for _, b := range bridges {
		v.Ctl(tb, "add-br", b, "--", "set", "bridge", b, "datapath_type=netdev")
	}
	return v
}
