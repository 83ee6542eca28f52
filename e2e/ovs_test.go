//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestContainersAttachToOpenVSwitch(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	v := e.StartOVS(t, "br0")
	own, other := "punix:"+filepath.Join(e.State(t), "ovsdb.sock"), "punix:"+filepath.Join(v.Dir, "other.sock")
	managers := func(after string, want ...string) {
		t.Helper()
		if got := strings.Fields(v.Ctl(t, "get-manager")); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			t.Fatalf("managers after %s: %q, want %q", after, got, want)
		}
	}
	v.Ctl(t, "set-manager", other)
	_, err := e.Docker("network", "create", "-d", harness.Driver, "-o", "bridge=ovs:br0", "early")
	_, advice, ok := strings.Cut(fmt.Sprint(err), "listen for weft: ")
	if !ok {
		t.Fatalf("without the socket: %v", err)
	}
	v.Shell(t, advice)
	managers("the error's command", own, other)
	v.Manual(t, "install.md", "ovs-vsctl remove [^`]*", "UUID", v.Ctl(t, "get", "manager", own, "_uuid"))
	managers("the command for uninstalling", other)
	v.Manual(t, "integrations.md", `(?s)ovs-vsctl -- .*? @m\n`, "/var/lib/docker", e.Data(), "$id", e.PluginID(t))
	managers("the manual's command", own, other)
	v.AwaitSocket(t)
	e.WeftNetwork(t, "slow", "-o", "bridge=ovs:br0", "-o", "vlan=10", "--subnet", "10.4.0.0/24")
	e.Run(t, "one", "--network", "slow")
	e.Run(t, "two", "--network", "name=slow,driver-opt=rate_in=20mbit")
	sendsAt(t, e, "one", "two", 20e6)
	e.Run(t, "apart", "--network", "name=slow,driver-opt=vlan=11")
	id := e.Must(t, "inspect", "-f", "{{.NetworkSettings.Networks.slow.EndpointID}}", "one")
	if port := v.Ctl(t, "--bare", "--columns=name", "find", "interface", "external_ids:endpoint="+id); v.Ctl(t, "get", "port", port, "tag") != "10" {
		t.Errorf("port %s is not in VLAN 10", port)
	}
	e.Refuses(t, []string{"use the container's own address"}, "run", "--name", "open", "--network", "slow", "-p", "8080:80", harness.Image)
	says := func(words string, args ...string) {
		t.Helper()
		out, err := harness.Output(e.Inside(append([]string{"env", "DOCKER_HOST=unix://" + e.Socket(), harness.Suite.Weft}, args...)...))
		if !strings.Contains(fmt.Sprintf("%s%v", out, err), words) {
			t.Errorf("weft %s: no %q in %s %v", args, words, out, err)
		}
	}
	says("bridge=ovs:br0", "status")
	says("what Open vSwitch does", "explain", "--detail", "one", "two:80")
	says("ovs-vsctl show", "explain", "one", "apart:80")
	says("use the container's own address", "publish", "one", "8080:80")

	// With the host's card in the bridge, containers are on the LAN.
	v.Ctl(t, "add-port", "br0", e.LAN.Card)
	e.Net(t, "ip", "addr", "flush", "dev", e.LAN.Card)
	e.Net(t, "ip", "addr", "add", harness.Host4+"/24", "dev", "br0")
	e.Net(t, "ip", "link", "set", "br0", "up")
	server := e.LAN.DHCPHost(t)
	e.LeaseNetwork(t, "lan", "br0", "-o", "bridge=ovs:br0")
	e.Run(t, "leased", "--network", "lan")
	at := e.Addresses(t, "leased", "lan")[0]
	if !strings.Contains(server.Log(t), at) {
		t.Errorf("%s is not from the DHCP server", at)
	}
	e.Sees(t, e.Machine, at+":80", "leased")
	says("host reaches leased:80.\n<nil>", "explain", "host", "leased:80")
	v.Ctl(t, "del-port", e.LAN.Card)
	e.CheckIdle(t)
	e.RemoveAll(t)
	e.CheckClean(t)
	waittest.For(t, "no port is left", func() error {
		if left := v.Ctl(t, "list-ports", "br0") + v.Ctl(t, "list", "qos"); left != "" {
			return errors.New(left)
		}
		return nil
	})
}
