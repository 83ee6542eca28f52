//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// vswitch is Open vSwitch in the network of a host. dir has its database, sockets and logs.
type vswitch struct {
	e   *engine
	dir string
}

// startOVS starts ovsdb-server and ovs-vswitchd on a host, with bridges that have the userspace data path.
func (e *engine) startOVS(tb testing.TB, bridges ...string) *vswitch {
	tb.Helper()
	netnstest.Program(tb, "ovs-vswitchd")
	v := &vswitch{e, filepath.Join(e.dir, "ovs")}
	if err := os.Mkdir(v.dir, 0o755); err != nil {
		tb.Fatal(err)
	}
	if _, err := output(v.command("ovsdb-tool", "create")); err != nil {
		tb.Fatal(err)
	}
	v.daemon(tb, "ovsdb-server", "--remote=punix:"+filepath.Join(v.dir, "db.sock"), "--remote=db:Open_vSwitch,Open_vSwitch,manager_options")
	v.ctl(tb, "--retry", "--no-wait", "init")
	v.daemon(tb, "ovs-vswitchd")
	for _, b := range bridges {
		v.ctl(tb, "add-br", b, "--", "set", "bridge", b, "datapath_type=netdev")
	}
	return v
}

// command returns a program of Open vSwitch that finds all its files in v.dir.
func (v *vswitch) command(args ...string) *exec.Cmd {
	c := v.e.inNet(args...)
	c.Env = append(hostEnv(), "OVS_RUNDIR="+v.dir, "OVS_DBDIR="+v.dir, "OVS_LOGDIR="+v.dir, "OVS_SYSCONFDIR="+v.dir)
	return c
}

// daemon starts a program that ends with the test.
func (v *vswitch) daemon(tb testing.TB, args ...string) {
	tb.Helper()
	c := v.command(append(args, "--pidfile", "--log-file")...)
	if err := c.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { end(c) })
}

// ctl runs ovs-vsctl.
func (v *vswitch) ctl(tb testing.TB, args ...string) string {
	tb.Helper()
	out, err := output(v.command(append([]string{"ovs-vsctl", "--timeout=60"}, args...)...))
	if err != nil {
		tb.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// admitPlugin makes ovsdb-server listen in the state directory of the installed plugin. Callers must remove all
// networks before the test ends: Open vSwitch stops first, and the plugin's repair would report it as missing.
func (v *vswitch) admitPlugin(tb testing.TB) {
	tb.Helper()
	v.ctl(tb, "set-manager", "punix:"+filepath.Join(v.e.state(tb), "ovsdb.sock"))
	v.awaitSocket(tb)
}

// shell runs commands as a user types them on the host.
func (v *vswitch) shell(tb testing.TB, script string) {
	tb.Helper()
	docker := fmt.Sprintf(`docker() { command %s -H unix://%s "$@"; }; `, strings.Join(v.e.client, " "), v.e.socket())
	c := v.command("sh", "-ec", docker+script)
	c.Env = append(c.Env, "DOCKER_CONFIG="+v.e.dir, "DOCKER_CONTEXT=default")
	if _, err := output(c); err != nil {
		tb.Fatal(err)
	}
}

// manual runs the command of a documentation page that matches a pattern, after replacing each old string with a new
// one.
func (v *vswitch) manual(tb testing.TB, page, pattern string, oldnew ...string) {
	tb.Helper()
	text, err := os.ReadFile("../docs/" + page)
	command := regexp.MustCompile(pattern).Find(text)
	if err != nil || command == nil {
		tb.Fatalf("%s has no command %s: %v", page, pattern, err)
	}
	v.shell(tb, strings.NewReplacer(oldnew...).Replace(string(command)))
}

func (v *vswitch) awaitSocket(tb testing.TB) {
	tb.Helper()
	socket := filepath.Join(v.e.state(tb), "ovsdb.sock")
	waittest.For(tb, "the socket of ovsdb-server", func() error {
		_, err := os.Stat(socket)
		return err
	})
}

func TestContainersAttachToOpenVSwitch(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	v := e.startOVS(t, "br0")
	own, other := "punix:"+filepath.Join(e.state(t), "ovsdb.sock"), "punix:"+filepath.Join(v.dir, "other.sock")
	managers := func(after string, want ...string) {
		t.Helper()
		if got := strings.Fields(v.ctl(t, "get-manager")); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			t.Fatalf("managers after %s: %q, want %q", after, got, want)
		}
	}
	v.ctl(t, "set-manager", other)
	_, err := e.docker("network", "create", "-d", ours, "-o", "bridge=ovs:br0", "early")
	_, advice, ok := strings.Cut(fmt.Sprint(err), "listen for weft: ")
	if !ok {
		t.Fatalf("without the socket: %v", err)
	}
	v.shell(t, advice)
	managers("the error's command", own, other)
	v.manual(t, "install.md", "ovs-vsctl remove [^`]*", "UUID", v.ctl(t, "get", "manager", own, "_uuid"))
	managers("the command for uninstalling", other)
	v.manual(t, "lan.md", `(?s)ovs-vsctl -- .*? @m\n`, "/var/lib/docker", e.data(), "$id", e.pluginID(t))
	managers("the manual's command", own, other)
	v.awaitSocket(t)
	e.oursNetwork(t, "slow", "-o", "bridge=ovs:br0", "-o", "vlan=10", "--subnet", "10.4.0.0/24")
	e.run(t, "one", "--network", "slow")
	e.run(t, "two", "--network", "name=slow,driver-opt=rate_in=20mbit")
	e.sendsAt(t, "one", "two", 20e6)
	e.run(t, "apart", "--network", "name=slow,driver-opt=vlan=11")
	id := e.must(t, "inspect", "-f", "{{.NetworkSettings.Networks.slow.EndpointID}}", "one")
	if port := v.ctl(t, "--bare", "--columns=name", "find", "interface", "external_ids:endpoint="+id); v.ctl(t, "get", "port", port, "tag") != "10" {
		t.Errorf("port %s is not in VLAN 10", port)
	}
	e.refuses(t, []string{"use the container's own address"}, "run", "--name", "open", "--network", "slow", "-p", "8080:80", image)
	says := func(words string, args ...string) {
		t.Helper()
		out, err := output(e.inside(append([]string{"env", "DOCKER_HOST=unix://" + e.socket(), suite.weft}, args...)...))
		if !strings.Contains(fmt.Sprintf("%s%v", out, err), words) {
			t.Errorf("weft %s: no %q in %s %v", args, words, out, err)
		}
	}
	says("bridge=ovs:br0", "status")
	says("what Open vSwitch does", "explain", "--detail", "one", "two:80")
	says("ovs-vsctl show", "explain", "one", "apart:80")
	says("use the container's own address", "publish", "one", "8080:80")

	// With the host's card in the bridge, containers are on the LAN.
	v.ctl(t, "add-port", "br0", e.lan.card)
	e.net(t, "ip", "addr", "flush", "dev", e.lan.card)
	e.net(t, "ip", "addr", "add", host4+"/24", "dev", "br0")
	e.net(t, "ip", "link", "set", "br0", "up")
	server := e.lan.dhcpHost(t)
	e.leaseNetwork(t, "lan", "br0", "-o", "bridge=ovs:br0")
	e.run(t, "leased", "--network", "lan")
	at := e.addresses(t, "leased", "lan")[0]
	if !strings.Contains(server.log(t), at) {
		t.Errorf("%s is not from the DHCP server", at)
	}
	e.sees(t, e.machine, at+":80", "leased")
	says("host reaches leased:80.\n<nil>", "explain", "host", "leased:80")
	v.ctl(t, "del-port", e.lan.card)
	e.checkIdle(t)
	e.removeAll(t)
	e.checkClean(t)
	waittest.For(t, "no port is left", func() error {
		if left := v.ctl(t, "list-ports", "br0") + v.ctl(t, "list", "qos"); left != "" {
			return errors.New(left)
		}
		return nil
	})
}
