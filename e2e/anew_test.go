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

	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// restoreNetworks runs `weft network restore` against this engine, as a user would.
func (e *engine) restoreNetworks(tb testing.TB) (string, error) {
	tb.Helper()
	socket := filepath.Join(e.state(tb), "admin.sock")
	out, err := output(e.inside("env", "DOCKER_HOST=unix://"+e.socket(), suite.weft, "network", "restore", "--socket", socket))
	return strings.TrimSpace(out), err
}

// TestReinstalledPluginRestoresNetworks removes the plugin while containers run, as users do instead of an upgrade, and
// installs it again.
func TestReinstalledPluginRestoresNetworks(t *testing.T) {
	t.Parallel()
	a := reinstallHost{engine: newEngine(t, nil), on: map[string]string{
		"first": "net1", "web": "net1", "fixed": "net1", "inner": "auto", "station": "lan", "other": "otheripam", "sender": "net1",
	}}
	a.installPlugin(t)
	a.oursNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	a.oursNetwork(t, "auto", "--internal")
	a.oursNetwork(t, "lan", append(onMacvlan, "-o", "host_access=true",
		"--subnet", "10.99.0.0/24", "--gateway", "10.99.0.1", "--ip-range", "10.99.0.192/27")...)
	a.must(t, "network", "create", "-d", ours, "--subnet", "10.78.0.0/24", "otheripam")
	a.run(t, "first", "--network", "net1")
	a.run(t, "web", "--network", "net1", "-p", "8080:80", "-p", "8053:53/udp", "-p", "81", "-p", "9000-9009:9000-9009/udp")
	a.run(t, "fixed", "--network", "net1", "--ip", "10.201.0.77")
	a.run(t, "inner", "--network", "auto")
	a.run(t, "sender", "--network", "name=net1,driver-opt=allowed_addresses="+shared, "--cap-add", "NET_ADMIN")
	a.run(t, "station", "--network", "lan")
	a.run(t, "other", "--network", "otheripam", "-p", "8082:80")
	t.Run("by force", a.byForce)
	t.Run("without a copy", a.withoutCopy)
	t.Run("flushed", a.flushed)
	t.Run("after a reboot", a.afterReboot)
	a.removeAll(t)
	a.checkClean(t)
}

// TestRestoreAfterFirstReleaseOrStaleBackup restores networks after the first release's plugin was removed, and after
// the state was replaced by a copy that lacks a running container.
func TestRestoreAfterFirstReleaseOrStaleBackup(t *testing.T) {
	t.Parallel()
	a := reinstallHost{engine: newEngine(t, nil)}
	t.Run("of the first release", a.fromFirstRelease)
	t.Run("an older copy", a.olderCopy)
	a.removeAll(t)
	a.checkClean(t)
}

// shared is an additional source address that the container "sender" may use.
const shared = "10.201.0.50"

// pingFromShared returns the docker command that pings from the address shared.
func (a reinstallHost) pingFromShared(t *testing.T) []string {
	t.Helper()
	return []string{"exec", "sender", "busybox", "ping", "-c1", "-W100", "-I", shared, a.placeOf(t, "fixed", "net1").IPAddress}
}

// fromFirstRelease replaces a plugin of the first release, whose nftables tables have another layout. Published ports
// must stay open until the networks are restored, and be open again afterwards. Source addresses must stay unchecked,
// because one container uses an address that is not on record.
func (a reinstallHost) fromFirstRelease(t *testing.T) {
	needPlugin(t)
	a.must(t, "plugin", "rm", pluginName) // The engine's prepared data root already has the plugin installed.
	a.must(t, "plugin", "create", pluginName, releasetest.Bundle(t, "0c4fd87"))
	a.must(t, "plugin", "enable", pluginName)
	a.oursNetwork(t, "old", "--subnet", net2)
	a.run(t, "aa", "--network", "old", "--cap-add", "NET_ADMIN", "-p", "8081:80", "-p", "8054:53/udp", "-p", "8100-8103:9100-9103")
	a.run(t, "ab", "--network", "old")
	a.must(t, "exec", "aa", "busybox", "ip", "addr", "add", "10.202.0.99/24", "dev", "eth0")
	ping := []string{"exec", "aa", "busybox", "ping", "-c1", "-W100", "-I", "10.202.0.99", a.placeOf(t, "ab", "old").IPAddress}
	a.must(t, ping...)
	before := startFlow(t, a.lan.client, host4+":8054")
	a.must(t, "plugin", "rm", "-f", pluginName)
	a.installPlugin(t)
	a.waitPlugin(t)
	a.sees(t, a.lan.client, host4+":8081", client4)
	during := startFlow(t, a.lan.client, host4+":8054")
	before.checkNoLoss(t)
	if out, err := a.restoreNetworks(t); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	// Restoring the network replaces the first release's nftables tables, and the container's rules follow in a later
	// transaction. How many datagrams are lost in between depends on the machine's speed, but the port must be open
	// when the command ends.
	startFlow(t, a.lan.client, host4+":8054").checkNoLoss(t)
	lost, outage := during.lost(t)
	note("first release replaced: %d datagrams to a published port were lost, up to %v in a row", lost, outage)
	a.sees(t, a.lan.client, host4+":8081", client4)
	a.must(t, ping...)
	a.checkAgrees(t)
	a.must(t, "rm", "-f", "aa", "ab")
	a.must(t, "network", "rm", "old")
}

// olderCopy rolls the state back to before a container started, so a second container gets the same address. The
// docker commands that `weft network restore` suggests must resolve the conflict.
func (a reinstallHost) olderCopy(t *testing.T) {
	a.oursNetwork(t, "copied", "--subnet", net2)
	a.must(t, "plugin", "disable", "-f", pluginName)
	state, copied := a.state(t), filepath.Join(a.dir, "copied")
	if out, err := output(exec.Command("cp", "-a", state, copied)); err != nil {
		t.Fatal(out, err)
	}
	a.must(t, "plugin", "enable", pluginName)
	a.run(t, "early", "--network", "copied")
	a.must(t, "plugin", "disable", "-f", pluginName)
	if out, err := output(exec.Command("sh", "-c", `cp -a "$1"/*.db "$2"`, "sh", copied, state)); err != nil {
		t.Fatal(out, err)
	}
	a.must(t, "plugin", "enable", pluginName)
	a.waitPlugin(t)
	a.run(t, "late", "--network", "copied")
	if addr := a.placeOf(t, "early", "copied").IPAddress; a.placeOf(t, "late", "copied").IPAddress != addr {
		t.Fatalf("nobody else has %s", addr)
	}
	out, err := a.restoreNetworks(t)
	_, todo, ok := strings.Cut(out, "; type docker ")
	if err == nil || !ok {
		t.Fatalf("%v\n%s", err, out)
	}
	for line := range strings.SplitSeq(todo, ", then docker ") {
		a.must(t, strings.Fields(line)...)
	}
	a.checkAgrees(t)
	if addr := a.placeOf(t, "early", "copied").IPAddress; a.placeOf(t, "late", "copied").IPAddress == addr {
		t.Errorf("both have %s", addr)
	}
	a.must(t, "rm", "-f", "early", "late")
	a.must(t, "network", "rm", "copied")
}

// reinstallHost is an engine whose plugin gets reinstalled. It has running containers, each on one network.
type reinstallHost struct {
	*engine
	on map[string]string
}

func (a reinstallHost) places(tb testing.TB) map[string]place {
	tb.Helper()
	all := map[string]place{}
	for c, n := range a.on {
		all[c] = a.placeOf(tb, c, n)
	}
	return all
}

// known returns what the plugin has on record.
func (a reinstallHost) known(tb testing.TB) status {
	tb.Helper()
	s, err := a.printedStatus(tb)
	if err != nil {
		tb.Fatal(err)
	}
	s.Drift = status{}.Drift
	for _, x := range s.Endpoints {
		slices.SortFunc(x.Ports, func(a, b published) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	}
	return s
}

// The method again calls its argument remove, reinstalls the plugin and calls its argument installed. No datagram may
// be lost, and the records must be unchanged. Then it restarts each container, which must keep its address and its
// ports.
func (a reinstallHost) again(t *testing.T, remove, installed func()) {
	t.Helper()
	a.must(t, "exec", "sender", "busybox", "ip", "addr", "add", shared+"/24", "dev", "eth0")
	a.must(t, a.pingFromShared(t)...)
	had, before := a.places(t), a.known(t)
	flows := map[string]*streamer{}
	for what, to := range map[string]string{"a published port": host4 + ":8053", "a LAN address": had["station"].IPAddress + ":53"} {
		flows[what] = startUntilClosed(t, a.lan.client.inNet(suite.probe, "flow", to))
	}
	remove()
	a.installPlugin(t)
	a.waitPlugin(t)
	installed()
	for what, f := range flows {
		if lost, outage := f.lost(t); lost > 0 {
			t.Errorf("%d datagrams to %s were lost, up to %v in a row", lost, what, outage)
		}
	}
	if diff := cmp.Diff(before, a.known(t)); diff != "" {
		t.Errorf("records before (-) and after (+):\n%s", diff)
	}
	if out, err := a.restoreNetworks(t); err != nil || !strings.Contains(out, "knows all networks") {
		t.Errorf("nothing is left to restore: %s, %v", out, err)
	}
	a.must(t, a.pingFromShared(t)...)
	a.checkAgrees(t)
	a.must(t, append([]string{"restart"}, slices.Collect(maps.Keys(a.on))...)...)
	a.serve(t, had)
	a.run(t, "new", "--network", "net1", "-p", "8081:80")
	a.sees(t, a.lan.client, host4+":8081", client4)
	a.must(t, "rm", "-f", "new")
}

// serve fails unless the containers have kept their addresses and their published ports.
func (a reinstallHost) serve(t *testing.T, had map[string]place) {
	t.Helper()
	if diff := cmp.Diff(had, a.places(t)); diff != "" {
		t.Errorf("places before (-) and after (+) a restart:\n%s", diff)
	}
	a.sees(t, a.lan.client, host4+":8080", client4)
	a.sees(t, a.lan.client, host4+":8082", client4)
	a.sees(t, a.lan.client, had["station"].IPAddress+":80", "station")
}

// byForce removes the plugin by force. The reinstalled plugin must find its records in the kernel without any command,
// including those that Docker does not have: a reservation and a container's DHCP client ID.
func (a reinstallHost) byForce(t *testing.T) {
	const printer = "10.201.0.200"
	if out, err := a.weft(t, "address", "reserve", "printer", printer); err != nil {
		t.Fatalf("%s %v", out, err)
	}
	server := a.lan.dhcpHost(t)
	a.leaseNetwork(t, "home", "lan0", onMacvlan...)
	a.leased(t, server, "lodger", "home")
	a.on["lodger"] = "home"
	a.again(t, func() {
		a.must(t, "plugin", "rm", "-f", pluginName)
		note("records of %d running containers, as nft lists them: %d bytes", len(a.on), len(a.net(t, "nft", "list", "table", "inet", "weft.records")))
	}, func() {})
	if out, err := a.weft(t, "status", "pools"); err != nil || !strings.Contains(out, printer) {
		t.Errorf("the reservation is gone: %v\n%s", err, out)
	}
	delete(a.on, "lodger")
	a.must(t, "rm", "-f", "lodger")
	a.must(t, "network", "rm", "home")
}

// withoutCopy reinstalls the plugin when the kernel has no copy of the records, as after an earlier release or a
// flush of nftables. Docker still knows the networks, and the kernel the containers' links. After the engine has
// restarted, the plugin can be removed without force.
func (a reinstallHost) withoutCopy(t *testing.T) {
	a.stop(t)
	a.start(t)
	a.waitPlugin(t)
	a.must(t, append([]string{"start"}, slices.Sorted(maps.Keys(a.on))...)...)
	a.again(t, func() {
		a.must(t, "plugin", "disable", pluginName)
		a.must(t, "plugin", "rm", pluginName)
		a.net(t, "nft", "delete", "table", "inet", "weft.records")
	}, func() {
		if err := a.tryRun("refused", "--network", "auto"); err == nil || !strings.Contains(err.Error(), "weft network restore") {
			t.Errorf("a network that the plugin has lost: %v", err)
		}
		a.must(t, "rm", "refused")
		begin := time.Now()
		if out, err := a.restoreNetworks(t); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		note("networks of %d running containers restored in %v", len(a.on), time.Since(begin).Round(time.Millisecond))
	})
}

// flushed restores the networks after an nftables flush has removed the published ports too. Docker knows these ports,
// except for host ports that weft chose.
func (a reinstallHost) flushed(t *testing.T) {
	had := a.places(t)
	a.must(t, "plugin", "rm", "-f", pluginName)
	a.net(t, "nft", "flush", "ruleset")
	a.installPlugin(t)
	a.waitPlugin(t)
	out, err := a.restoreNetworks(t)
	if err != nil || strings.Count(out, "has another host port") != 1 || !strings.Contains(out, "container web: port 81/tcp has another host port") {
		t.Fatalf("%v\n%s", err, out)
	}
	a.sees(t, a.lan.client, host4+":8080", client4)
	if diff := cmp.Diff(had, a.places(t)); diff != "" {
		t.Errorf("places before (-) and after (+):\n%s", diff)
	}
	for _, n := range a.known(t).Networks {
		if n.Options["antispoof"] == "false" {
			t.Errorf("network %s lets containers send from any address, and nobody allowed that", n.ID)
		}
	}
	a.checkAgrees(t)
}

// afterReboot loses both the state and the kernel's objects. The plugin has access to Docker's API, so it restores
// the networks without `weft network restore`.
func (a reinstallHost) afterReboot(t *testing.T) {
	a.must(t, "plugin", "disable", "-f", pluginName)
	a.must(t, "plugin", "set", pluginName, "engine.source="+a.socket())
	a.must(t, "plugin", "enable", pluginName)
	a.waitPlugin(t)
	had, state := a.places(t), a.state(t)
	a.boot(t, func() {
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
	a.waitPlugin(t)
	waittest.For(t, "networks restored", func() error {
		if n := len(a.known(t).Networks); n != 4 {
			return fmt.Errorf("%d networks", n)
		}
		return nil
	})
	a.must(t, append([]string{"start"}, slices.Sorted(maps.Keys(a.on))...)...)
	a.serve(t, had)
}

// TestReinstallLosesNoTrafficBetweenHosts removes and reinstalls the plugin on one of two hosts of an overlay network,
// during traffic between their containers.
func TestReinstallLosesNoTrafficBetweenHosts(t *testing.T) {
	t.Parallel()
	all := newMembers(t, 2)
	all.join(t)
	all.network(t, "blue")
	for _, e := range all {
		e.run(t, "box", "--network", "blue", "--hostname", e.name)
	}
	all.reach(t, []string{"box", "box"})
	e, to := all[0], all[0].addresses(t, "box", "blue")
	for what, lose := range map[string]bool{"its records are in the kernel": false, "without a copy": true} {
		c, err := all[1].in("box", "/probe", "flow", to[0]+":53")
		if err != nil {
			t.Fatal(err)
		}
		flow := startUntilClosed(t, c)
		e.must(t, "plugin", "rm", "-f", pluginName)
		if lose {
			e.net(t, "nft", "delete", "table", "inet", "weft.records")
		}
		e.installPlugin(t, "PEERS="+underlayAddr(2), "SECRET="+secret, "UNDERLAY=lan0")
		e.waitPlugin(t)
		if out, err := e.restoreNetworks(t); err != nil {
			t.Fatalf("%s: %v\n%s", what, err, out)
		}
		all.awaitEntries(t, "blue")
		if lost, outage := flow.lost(t); lost > 0 {
			t.Errorf("%s: %d datagrams between hosts were lost, up to %v in a row", what, lost, outage)
		}
		e.must(t, "restart", "box")
		if now := e.addresses(t, "box", "blue"); !slices.Equal(now, to) {
			t.Errorf("%s: the container had %v and has %v", what, to, now)
		}
		all.reach(t, []string{"box", "box"})
	}
	for _, e := range all {
		e.removeAll(t)
		e.checkClean(t)
	}
}
