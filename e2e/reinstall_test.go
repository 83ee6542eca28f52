//go:build e2e

package e2e

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// restoreNetworks runs `weft network restore` against this engine, as a user would.
func restoreNetworks(tb testing.TB, e *harness.Engine) (string, error) {
	tb.Helper()
	socket := filepath.Join(e.State(tb), "admin.sock")
	out, err := harness.Output(e.Inside("env", "DOCKER_HOST=unix://"+e.Socket(), harness.Suite.Weft, "network", "restore", "--socket", socket))
	return strings.TrimSpace(out), err
}

// TestReinstalledPluginRestoresNetworks removes the plugin while containers run, as users do instead of an upgrade, and
// installs it again.
func TestReinstalledPluginRestoresNetworks(t *testing.T) {
	t.Parallel()
	a := reinstallHost{Engine: harness.NewEngine(t, nil), on: map[string]string{
		"first": "net1", "web": "net1", "fixed": "net1", "inner": "auto", "station": "lan", "other": "otheripam", "sender": "net1",
	}}
	a.InstallPlugin(t)
	a.WeftNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	a.WeftNetwork(t, "auto", "--internal")
	a.WeftNetwork(t, "lan", append(onMacvlan, "-o", "host_access=true",
		"--subnet", "10.99.0.0/24", "--gateway", "10.99.0.1", "--ip-range", "10.99.0.192/27")...)
	a.Must(t, "network", "create", "-d", harness.Driver, "--subnet", "10.78.0.0/24", "otheripam")
	a.Run(t, "first", "--network", "net1")
	a.Run(t, "web", "--network", "net1", "-p", "8080:80", "-p", "8053:53/udp", "-p", "81", "-p", "9000-9009:9000-9009/udp")
	a.Run(t, "fixed", "--network", "net1", "--ip", "10.201.0.77")
	a.Run(t, "inner", "--network", "auto")
	a.Run(t, "sender", "--network", "name=net1,driver-opt=allowed_addresses="+shared, "--cap-add", "NET_ADMIN")
	a.Run(t, "station", "--network", "lan")
	a.Run(t, "other", "--network", "otheripam", "-p", "8082:80")
	t.Run("by force", a.byForce)
	t.Run("without a copy", a.withoutCopy)
	t.Run("flushed", a.flushed)
	t.Run("after a reboot", a.afterReboot)
	a.RemoveAll(t)
	a.CheckClean(t)
}

// TestRestoreAfterStaleBackup restores networks after the state was replaced by a copy that lacks a running container.
func TestRestoreAfterStaleBackup(t *testing.T) {
	t.Parallel()
	a := reinstallHost{Engine: harness.NewEngine(t, nil)}
	a.InstallPlugin(t)
	a.olderCopy(t)
	a.RemoveAll(t)
	a.CheckClean(t)
}

// shared is an additional source address that the container "sender" may use.
const shared = "10.201.0.50"

// pingFromShared returns the docker command that pings from the address shared.
func (a reinstallHost) pingFromShared(t *testing.T) []string {
	t.Helper()
	return []string{"exec", "sender", "busybox", "ping", "-c1", "-W100", "-I", shared, a.PlaceOf(t, "fixed", "net1").IPAddress}
}

// olderCopy rolls the state back to before a container started, so a second container gets the same address. The
// docker commands that `weft network restore` suggests must resolve the conflict.
func (a reinstallHost) olderCopy(t *testing.T) {
	t.Helper()
	a.WeftNetwork(t, "copied", "--subnet", net2)
	a.Must(t, "plugin", "disable", "-f", harness.PluginName)
	state, copied := a.State(t), filepath.Join(a.Dir, "copied")
	if out, err := harness.Output(exec.Command("cp", "-a", state, copied)); err != nil {
		t.Fatal(out, err)
	}
	a.Must(t, "plugin", "enable", harness.PluginName)
	a.Run(t, "early", "--network", "copied")
	a.Must(t, "plugin", "disable", "-f", harness.PluginName)
	if out, err := harness.Output(exec.Command("sh", "-c", `cp -a "$1"/*.db "$2"`, "sh", copied, state)); err != nil {
		t.Fatal(out, err)
	}
	a.Must(t, "plugin", "enable", harness.PluginName)
	a.WaitPlugin(t)
	a.Run(t, "late", "--network", "copied")
	if addr := a.PlaceOf(t, "early", "copied").IPAddress; a.PlaceOf(t, "late", "copied").IPAddress != addr {
		t.Fatalf("nobody else has %s", addr)
	}
	out, err := restoreNetworks(t, a.Engine)
	_, todo, ok := strings.Cut(out, "; type docker ")
	if err == nil || !ok {
		t.Fatalf("%v\n%s", err, out)
	}
	for line := range strings.SplitSeq(todo, ", then docker ") {
		a.Must(t, strings.Fields(line)...)
	}
	a.CheckAgrees(t)
	if addr := a.PlaceOf(t, "early", "copied").IPAddress; a.PlaceOf(t, "late", "copied").IPAddress == addr {
		t.Errorf("both have %s", addr)
	}
	a.Must(t, "rm", "-f", "early", "late")
	a.Must(t, "network", "rm", "copied")
}

// reinstallHost is an engine whose plugin gets reinstalled. It has running containers, each on one network.
type reinstallHost struct {
	*harness.Engine
	on map[string]string
}

func (a reinstallHost) places(tb testing.TB) map[string]harness.Place {
	tb.Helper()
	all := map[string]harness.Place{}
	for c, n := range a.on {
		all[c] = a.PlaceOf(tb, c, n)
	}
	return all
}

// known returns what the plugin has on record.
func (a reinstallHost) known(tb testing.TB) harness.Status {
	tb.Helper()
	s, err := a.PrintedStatus(tb)
	if err != nil {
		tb.Fatal(err)
	}
	s.Drift = harness.Status{}.Drift
	for _, x := range s.Endpoints {
		slices.SortFunc(x.Ports, func(a, b harness.Published) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	}
	return s
}

// The method again calls its argument remove, reinstalls the plugin and calls its argument installed. No datagram may
// be lost, and the records must be unchanged. Then it restarts each container, which must keep its address and its
// ports.
func (a reinstallHost) again(t *testing.T, remove, installed func()) {
	t.Helper()
	a.Must(t, "exec", "sender", "busybox", "ip", "addr", "add", shared+"/24", "dev", "eth0")
	a.Must(t, a.pingFromShared(t)...)
	had, before := a.places(t), a.known(t)
	flows := map[string]*harness.Streamer{}
	for what, to := range map[string]string{"a published port": harness.Host4 + ":8053", "a LAN address": had["station"].IPAddress + ":53"} {
		flows[what] = harness.StartUntilClosed(t, a.LAN.Client.InNet(harness.Suite.Probe, "flow", to))
	}
	remove()
	a.InstallPlugin(t)
	a.WaitPlugin(t)
	installed()
	for what, f := range flows {
		if lost, outage := f.Lost(t); lost > 0 {
			t.Errorf("%d datagrams to %s were lost, up to %v in a row", lost, what, outage)
		}
	}
	if diff := cmp.Diff(before, a.known(t)); diff != "" {
		t.Errorf("records before (-) and after (+):\n%s", diff)
	}
	if out, err := restoreNetworks(t, a.Engine); err != nil || !strings.Contains(out, "knows all networks") {
		t.Errorf("nothing is left to restore: %s, %v", out, err)
	}
	a.Must(t, a.pingFromShared(t)...)
	a.CheckAgrees(t)
	a.Must(t, append([]string{"restart"}, slices.Collect(maps.Keys(a.on))...)...)
	a.serve(t, had)
	a.Run(t, "new", "--network", "net1", "-p", "8081:80")
	a.Sees(t, a.LAN.Client, harness.Host4+":8081", harness.Client4)
	a.Must(t, "rm", "-f", "new")
}

// serve fails unless the containers have kept their addresses and their published ports.
func (a reinstallHost) serve(t *testing.T, had map[string]harness.Place) {
	t.Helper()
	if diff := cmp.Diff(had, a.places(t)); diff != "" {
		t.Errorf("places before (-) and after (+) a restart:\n%s", diff)
	}
	a.Sees(t, a.LAN.Client, harness.Host4+":8080", harness.Client4)
	a.Sees(t, a.LAN.Client, harness.Host4+":8082", harness.Client4)
	a.Sees(t, a.LAN.Client, had["station"].IPAddress+":80", "station")
}

// byForce removes the plugin by force. The reinstalled plugin must find its records in the kernel without any command,
// including those that Docker does not have: a reservation and a container's DHCP client ID.
func (a reinstallHost) byForce(t *testing.T) {
	const printer = "10.201.0.200"
	if out, err := a.Weft(t, "address", "reserve", "printer", printer); err != nil {
		t.Fatalf("%s %v", out, err)
	}
	server := a.LAN.DHCPHost(t)
	a.LeaseNetwork(t, "home", "lan0", onMacvlan...)
	runLeased(t, a.Engine, server, "lodger", "home")
	a.on["lodger"] = "home"
	a.again(t, func() {
		a.Must(t, "plugin", "rm", "-f", harness.PluginName)
		harness.Note("records of %d running containers, as nft lists them: %d bytes", len(a.on), len(a.Net(t, "nft", "list", "table", "inet", "weft.records")))
	}, func() {})
	if out, err := a.Weft(t, "status", "pools"); err != nil || !strings.Contains(out, printer) {
		t.Errorf("the reservation is gone: %v\n%s", err, out)
	}
	delete(a.on, "lodger")
	a.Must(t, "rm", "-f", "lodger")
	a.Must(t, "network", "rm", "home")
}

// withoutCopy reinstalls the plugin when the kernel has no copy of the records, as after an earlier release or a
// flush of nftables. Docker still knows the networks, and the kernel the containers' links. After the engine has
// restarted, the plugin can be removed without force.
func (a reinstallHost) withoutCopy(t *testing.T) {
	a.Stop(t)
	a.Start(t)
	a.WaitPlugin(t)
	a.Must(t, append([]string{"start"}, slices.Sorted(maps.Keys(a.on))...)...)
	a.again(t, func() {
		a.Must(t, "plugin", "disable", harness.PluginName)
		a.Must(t, "plugin", "rm", harness.PluginName)
		a.Net(t, "nft", "delete", "table", "inet", "weft.records")
	}, func() {
		if err := a.TryRun("refused", "--network", "auto"); err == nil || !strings.Contains(err.Error(), "weft network restore") {
			t.Errorf("a network that the plugin has lost: %v", err)
		}
		a.Must(t, "rm", "refused")
		begin := time.Now()
		if out, err := restoreNetworks(t, a.Engine); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		harness.Note("networks of %d running containers restored in %v", len(a.on), time.Since(begin).Round(time.Millisecond))
	})
}

// flushed restores the networks after an nftables flush has removed the published ports too. Docker knows these ports,
// except for host ports that weft chose.
func (a reinstallHost) flushed(t *testing.T) {
	had := a.places(t)
	a.Must(t, "plugin", "rm", "-f", harness.PluginName)
	a.Net(t, "nft", "flush", "ruleset")
	a.InstallPlugin(t)
	a.WaitPlugin(t)
	out, err := restoreNetworks(t, a.Engine)
	if err != nil || strings.Count(out, "has another host port") != 1 || !strings.Contains(out, "container web: port 81/tcp has another host port") {
		t.Fatalf("%v\n%s", err, out)
	}
	if strings.Count(out, "if you used weft policy set") != 1 {
		t.Errorf("want one line about the changes that are not restored:\n%s", out)
	}
	a.Sees(t, a.LAN.Client, harness.Host4+":8080", harness.Client4)
	if diff := cmp.Diff(had, a.places(t)); diff != "" {
		t.Errorf("places before (-) and after (+):\n%s", diff)
	}
	for _, n := range a.known(t).Networks {
		if n.Options["antispoof"] == "false" {
			t.Errorf("network %s lets containers send from any address, and nobody allowed that", n.ID)
		}
	}
	a.CheckAgrees(t)
}

// afterReboot loses both the state and the kernel's objects. The plugin has access to Docker's API, so it restores
// the networks without `weft network restore`.
func (a reinstallHost) afterReboot(t *testing.T) {
	a.Must(t, "plugin", "disable", "-f", harness.PluginName)
	a.Must(t, "plugin", "set", harness.PluginName, "engine.source="+a.Socket())
	a.Must(t, "plugin", "enable", harness.PluginName)
	a.WaitPlugin(t)
	had, state := a.places(t), a.State(t)
	a.Boot(t, func() {
		files, err := filepath.Glob(filepath.Join(state, "*.db"))
		if err != nil || len(files) != 2 {
			t.Fatalf("the state has %v, %v", files, err)
		}
		for _, f := range files {
			if err := os.Remove(f); err != nil {
				t.Fatal(err)
			}
		}
	})
	a.WaitPlugin(t)
	waittest.For(t, "networks restored", func() error {
		if n := len(a.known(t).Networks); n != 4 {
			return fmt.Errorf("%d networks", n)
		}
		return nil
	})
	a.Must(t, append([]string{"start"}, slices.Sorted(maps.Keys(a.on))...)...)
	// The lost state had the addresses of the stopped containers. Docker stores only those of --ip.
	want := a.places(t)
	want["fixed"] = had["fixed"]
	a.serve(t, want)
}

// TestReinstallLosesNoTrafficBetweenHosts removes and reinstalls the plugin on one of two hosts of an overlay network,
// during traffic between their containers.
func TestReinstallLosesNoTrafficBetweenHosts(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two engines; in make test-all, see TestReinstalledPluginRestoresNetworks")
	all := harness.NewMembers(t, 2)
	all.Join(t)
	all.Network(t, "blue")
	for _, e := range all {
		e.Run(t, "box", "--network", "blue", "--hostname", e.Name)
	}
	all.Reach(t, []string{"box", "box"})
	e, to := all[0], all[0].Addresses(t, "box", "blue")
	for what, lose := range map[string]bool{"its records are in the kernel": false, "without a copy": true} {
		c, err := all[1].In("box", "/probe", "flow", to[0]+":53")
		if err != nil {
			t.Fatal(err)
		}
		flow := harness.StartUntilClosed(t, c)
		e.Must(t, "plugin", "rm", "-f", harness.PluginName)
		if lose {
			e.Net(t, "nft", "delete", "table", "inet", "weft.records")
		}
		e.InstallPlugin(t, "PEERS="+harness.UnderlayAddr(2), "SECRET="+harness.Secret, "UNDERLAY=lan0")
		e.WaitPlugin(t)
		if out, err := restoreNetworks(t, e); err != nil {
			t.Fatalf("%s: %v\n%s", what, err, out)
		}
		all.AwaitEntries(t, "blue")
		if lost, outage := flow.Lost(t); lost > 0 {
			t.Errorf("%s: %d datagrams between hosts were lost, up to %v in a row", what, lost, outage)
		}
		e.Must(t, "restart", "box")
		if now := e.Addresses(t, "box", "blue"); !slices.Equal(now, to) {
			t.Errorf("%s: the container had %v and has %v", what, to, now)
		}
		all.Reach(t, []string{"box", "box"})
	}
	for _, e := range all {
		e.RemoveAll(t)
		e.CheckClean(t)
	}
}
