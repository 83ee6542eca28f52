//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestDeletedBridgesAndRulesAreRepaired makes typical changes by other programs and waits for their repair.
// TestRunRepairsReportedDamageAtOnce in driver and TestWatchReportsDeletedFirewallRules in internal/kernel show which
// changes do not wait for the periodic reconciliation.
func TestDeletedBridgesAndRulesAreRepaired(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	e.oursNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	e.oursNetwork(t, "net2", "--subnet", net2)
	e.run(t, "alpha", "--network", "net1", "-p", "8080:80")
	e.run(t, "beta", "--network", "net1")
	e.run(t, "other", "--network", "net2", "-p", "8090:80")
	e.sees(t, e.lan.client, host4+":8080", client4)
	s, err := e.status()
	if err != nil {
		t.Fatal(err)
	}
	var port, bridge string
	for _, n := range s.Networks {
		if n.Subnets[0].Pool == net1 {
			bridge = n.Link
		}
	}
	for _, x := range s.Endpoints {
		if strings.HasPrefix(x.Addresses[0], "10.202.") {
			port = x.Link
		}
	}
	// A flushed firewall is restored at once, because nftables sends notifications.
	e.allow("repaired: nft add ", 25, 3*25, "the table is flushed, twice")
	e.net(t, "nft", "flush", "table", "inet", "weft")
	flushed := time.Now()
	waittest.For(t, "the rules are back", func() error {
		if !strings.Contains(e.net(t, "nft", "list", "table", "inet", "weft"), "goto to_bridge") {
			return errors.New("they are not")
		}
		return nil
	})
	note("flushed table: rules back after %v", time.Since(flushed).Round(10*time.Millisecond))
	// A deleted bridge, and a port that was removed from its bridge, are restored at once too.
	e.allow("repaired: bridge "+bridge, 12, 16, "it is deleted, twice")
	e.allow("repaired: veth ", 6, 10, "one is pulled from its bridge, two are with it, twice")
	e.net(t, "ip", "link", "del", bridge)
	e.net(t, "ip", "link", "set", port, "nomaster")
	deleted := time.Now()
	e.works(t, host4+":8080")
	e.works(t, host4+":8090")
	note("deleted bridge, pulled port: all well after %v", time.Since(deleted).Round(10*time.Millisecond))
	damaged := time.Now().Truncate(time.Second).Add(time.Second) // The log's timestamps have whole seconds.
	time.Sleep(time.Until(damaged))                              // a reconciliation may run between the following changes
	e.allow(" -I FORWARD ", 1, 1, "the hook is deleted")
	e.allow("forwarding", 1, 5, "the settings are as sysctl --system leaves them")
	e.allow("ip_forward", 1, 1, "the settings are as sysctl --system leaves them")
	e.net(t, "nft", "flush", "table", "inet", "weft")
	e.net(t, "ip", "link", "del", bridge)
	e.net(t, "ip", "link", "set", port, "nomaster")
	e.net(t, "iptables", "-D", "FORWARD", e.hookNumber(t))
	// Turn off forwarding, as sysctl --system does on hosts that are configured that way.
	e.net(t, "sh", "-c", "cd /proc/sys/net && echo 0 >ipv4/ip_forward && echo 0 >ipv6/conf/all/forwarding && echo 1 >ipv4/conf/all/rp_filter && "+
		"for f in ipv4/conf/*/route_localnet; do echo 0 >$f; done")
	e.works(t, host4+":8080")
	e.works(t, host4+":8090")
	e.works(t, "["+host6+"]:8080")
	note("flushed table, deleted bridge, pulled port, deleted hook: all well after %v", time.Since(damaged).Round(time.Second))
	for who, to := range map[string]string{"alpha": client4 + ":7000", "other": client4 + ":7000", "beta": "alpha:80"} {
		e.lan.client.serveOnce(t)
		c, err := e.in(who, "/probe", "dial", "-wait", patience(), "tcp", to)
		if err != nil {
			t.Fatal(err)
		}
		if out, err := output(c); err != nil || strings.Contains(out, `"err"`) {
			t.Errorf("%s to %s: %s %v", who, to, out, err)
		}
	}
	e.checkAgrees(t)
	e.checkLog(t, damaged, bridge, port, "table", "FORWARD")
	e.checkSaidOnce(t, damaged)
	e.removeAll(t)
	e.checkClean(t)
}

// hookNumber returns the position of weft's rule in FORWARD.
func (e *engine) hookNumber(tb testing.TB) string {
	tb.Helper()
	n := 0
	for l := range strings.SplitSeq(e.net(tb, "iptables", "-S", "FORWARD"), "\n") {
		if !strings.HasPrefix(l, "-A") {
			continue
		}
		n++
		if strings.Contains(l, "weft") && !strings.Contains(l, "ESTABLISHED") {
			return fmt.Sprint(n)
		}
	}
	tb.Fatal("there is no hook in FORWARD")
	return ""
}

// works waits until a published port answers the client.
func (e *engine) works(tb testing.TB, to string) {
	tb.Helper()
	out, err := output(e.lan.client.inNet(suite.probe, "dial", "-timeout", "500ms", "-wait", patience(), "tcp", to))
	if err != nil || strings.Contains(out, `"err"`) {
		tb.Fatalf("%s: %s %v", to, out, err)
	}
}

// serveOnce starts the client's server, unless it is running.
func (m *machine) serveOnce(tb testing.TB) {
	tb.Helper()
	if out, err := output(m.inNet(suite.probe, "free", "tcp", ":7000")); err == nil && out == "" {
		m.serve(tb, "tcp:7000", "udp:7000")
	}
}

// repairLines returns the plugin's log lines about repairs since a time.
func (e *engine) repairLines(tb testing.TB, since time.Time) []string {
	tb.Helper()
	var lines []string
	for _, l := range e.pluginLog(tb) {
		if !strings.Contains(l, "repaired: ") {
			continue
		}
		stamp, _, _ := strings.Cut(strings.TrimPrefix(l, `time="`), `"`)
		from := since
		if !strings.Contains(stamp, ".") { // newer engines log whole seconds
			from = since.Truncate(time.Second)
		}
		if at, err := time.Parse(time.RFC3339Nano, stamp); err == nil && at.Before(from) {
			continue
		}
		lines = append(lines, l)
	}
	return lines
}

// checkLog fails unless the log has a repair for each of things.
func (e *engine) checkLog(tb testing.TB, since time.Time, things ...string) {
	tb.Helper()
	lines := strings.Join(e.repairLines(tb, since), "\n")
	for _, x := range things {
		if !strings.Contains(lines, x) {
			tb.Errorf("no line says that %s was repaired:\n%s", x, lines)
		}
	}
}

// checkSaidOnce fails if the log has the same repair twice. Do not use it for log lines that only give a count: if a
// reconciliation runs between two faults, two reconciliations rightly log "1 neighbors".
func (e *engine) checkSaidOnce(tb testing.TB, since time.Time) {
	tb.Helper()
	seen := map[string]int{}
	for _, l := range e.repairLines(tb, since) {
		_, what, _ := strings.Cut(l, "repaired: ")
		seen[what]++
		if seen[what] == 2 {
			tb.Errorf("said twice: %s", l)
		}
	}
}

// TestExistingBridgeIsUsedButNotChanged attaches networks to a bridge of the host and compares the bridge before,
// during and after that.
func TestExistingBridgeIsUsedButNotChanged(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	// A typical LAN bridge: it has the network card as a port, the host's address, and the MAC
	// address of its lowest port.
	nic := newMachine(t, "printer", "")
	e.net(t, "ip", "link", "add", "br0", "type", "bridge")
	e.net(t, "ip", "link", "add", "nic0", "address", "f8:ff:ff:00:00:01", "type", "veth", "peer", "name", "lan0", "netns", nic.pid())
	e.net(t, "ip", "link", "set", "nic0", "master", "br0", "up")
	e.net(t, "ip", "link", "set", "br0", "up")
	e.net(t, "ip", "addr", "add", "10.210.0.1/24", "dev", "br0")
	nic.net(t, "ip", "addr", "add", "10.210.0.9/24", "dev", "lan0")
	nic.net(t, "ip", "link", "set", "lan0", "up")
	nic.serve(t, "tcp:7000")
	var before string
	waittest.For(t, "the bridge's link-local address is usable", func() error {
		before = e.snapshot(t, "br0")
		if !strings.Contains(before, `"operstate":"UP"`) || !strings.Contains(before, "fe80:") || strings.Contains(before, "tentative") {
			return errors.New(before)
		}
		return nil
	})

	e.oursNetwork(t, "lan", "--subnet", "10.210.0.0/24", "--gateway", "10.210.0.1", "--ip-range", "10.210.0.128/25", "-o", "bridge=br0")
	e.run(t, "alpha", "--network", "lan", "-p", "8080:80")
	e.run(t, "beta", "--network", "lan")
	for who, to := range map[string]string{"alpha": "10.210.0.9:7000", "beta": "alpha:80"} {
		c, err := e.in(who, "/probe", "dial", "-wait", patience(), "tcp", to)
		if err != nil {
			t.Fatal(err)
		}
		if out, err := output(c); err != nil || strings.Contains(out, `"err"`) {
			t.Errorf("%s to %s: %s %v", who, to, out, err)
		}
	}
	addr := e.address(t, "alpha", "lan")
	e.sees(t, nic, addr+":80", "alpha")
	e.sees(t, e.lan.client, host4+":8080", "alpha")
	if during := e.snapshot(t, "br0"); during != before {
		t.Errorf("the bridge changed:\nbefore %s\nduring %s", before, during)
	}
	e.removeAll(t)
	if after := e.snapshot(t, "br0"); after != before {
		t.Errorf("the bridge changed:\nbefore %s\nafter  %s", before, after)
	}
	e.checkClean(t)
	if out, err := e.docker("network", "create", "-d", ours, "-o", "bridge=br7", "refused"); err == nil {
		t.Error("a bridge that does not exist was accepted")
	} else if !strings.Contains(err.Error(), "bridge br7 does not exist; name one that ip link shows") {
		t.Errorf("the error does not say what to type: %v %s", err, out)
	}
}

// snapshot returns the kernel's description of a link, without timers and counters.
func (e *engine) snapshot(tb testing.TB, name string) string {
	tb.Helper()
	var all string
	for _, kind := range []string{"link", "addr"} {
		var l []map[string]any
		if err := json.Unmarshal([]byte(e.net(tb, "ip", "-d", "-j", kind, "show", "dev", name)), &l); err != nil {
			tb.Fatal(err)
		}
		if info, ok := l[0]["linkinfo"].(map[string]any); ok {
			if data, ok := info["info_data"].(map[string]any); ok {
				for k := range data {
					if strings.HasSuffix(k, "_timer") {
						delete(data, k)
					}
				}
			}
		}
		b, err := json.Marshal(l)
		if err != nil {
			tb.Fatal(err)
		}
		all += string(b)
	}
	return all
}

// TestBridgeWorksWhenEngineDisablesIptables has an engine that does not change the firewall.
func TestBridgeWorksWhenEngineDisablesIptables(t *testing.T) {
	t.Parallel()
	e := newEngine(t, map[string]any{"iptables": false, "ip6tables": false, "ip-forward": false, "bridge": "none"})
	e.installPlugin(t)
	e.lan.client.serve(t, "tcp:7000")
	// Add a second LAN to the host. If weft turns on forwarding for containers, the host must not become a router
	// between the two LANs.
	far := newMachine(t, "far", "")
	e.net(t, "ip", "link", "add", "lan1", "type", "veth", "peer", "name", "lan0", "netns", far.pid())
	e.net(t, "ip", "link", "set", "lan1", "up")
	e.net(t, "ip", "addr", "add", "203.0.113.1/24", "dev", "lan1")
	far.net(t, "ip", "addr", "add", "203.0.113.9/24", "dev", "lan0")
	far.net(t, "ip", "link", "set", "lan0", "up")
	far.net(t, "ip", "route", "add", "default", "via", "203.0.113.1")
	far.serve(t, "tcp:7000")
	e.lan.client.net(t, "ip", "route", "add", "203.0.113.0/24", "via", host4)

	e.oursNetwork(t, "net1", "--subnet", net1)
	e.oursNetwork(t, "net2", "--subnet", net2)
	e.run(t, "alpha", "--network", "net1", "-p", "8080:80")
	e.run(t, "other", "--network", "net2")
	w := newWorld(t, e, ours)
	w.boxes = []string{"alpha", "other"}
	w.readContainers()
	w.learn("far", "203.0.113.9")
	w.learn("gw.net1", "10.201.0.1")
	for _, p := range []probe{
		{name: "to outside", run: dial("alpha", "tcp", "client:7000"), want: "client sees host"},
		{name: "published", run: dial("client", "tcp", "host:8080"), want: "alpha sees client"},
		{name: "published, from the host", run: dial("host", "tcp", "lo:8080"), want: "alpha sees gw.net1"},
		{name: "published, from another network", run: dial("other", "tcp", "host:8080"), want: "alpha sees other"},
		{name: "to another network", run: dial("alpha", "tcp", "other:80"), want: "timeout"},
		{name: "from outside", run: dial("client", "tcp", "alpha:80"), want: "timeout"},
		{name: "from one LAN to the other", run: dial("client", "tcp", "far:7000"), want: "timeout"},
	} {
		if got := w.retryProbe(p); got != p.want {
			t.Errorf("%s: %q, want %q", p.name, got, p.want)
		}
	}
	e.removeAll(t)
	e.checkClean(t)
}

// TestBridgeWorksWithLegacyIptables has an engine that uses the older variant of iptables.
func TestBridgeWorksWithLegacyIptables(t *testing.T) {
	t.Parallel()
	e := newEngineWith(t, nil, func(e *engine) { e.path = legacyPrograms(t) })
	rules := e.net(t, "iptables-legacy", "-S", "FORWARD")
	if !strings.Contains(rules, "DOCKER-USER") {
		t.Fatalf("the engine did not use iptables-legacy:\n%s", rules)
	}
	e.installPlugin(t)
	e.lan.client.serve(t, "tcp:7000")
	e.oursNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	e.run(t, "alpha", "--network", "net1", "-p", "8080:80")
	for to, from := range map[string][2]string{host4: {client4, host4}, "[" + host6 + "]": {client6, host6}} {
		e.sees(t, e.lan.client, to+":8080", from[0])
		at := from[0]
		if at == client6 {
			at = "[" + at + "]"
		}
		c, err := e.in("alpha", "/probe", "dial", "-wait", patience(), "tcp", at+":7000")
		if err != nil {
			t.Fatal(err)
		}
		if out, err := output(c); err != nil || !strings.Contains(out, fmt.Sprintf("%q", from[1])) {
			t.Errorf("to outside, %s: %s %v", at, out, err)
		}
	}
	second := e.neighbor(t)
	for _, program := range []string{"iptables-legacy", "ip6tables-legacy"} {
		if n := strings.Count(e.net(t, program, "-S"), "0x10000000 -m comment --comment weft"); n != 2 {
			t.Errorf("%d hooks in %s, want one of each instance", n, program)
		}
	}
	e.must(t, "rm", "-f", "alpha")
	e.must(t, "network", "rm", "net1")
	second.untouched(t, host4, "["+host6+"]")
	second.leaves(t)
	e.checkClean(t)
}

// legacyPrograms creates a directory in which iptables is the legacy variant.
func legacyPrograms(tb testing.TB) string {
	tb.Helper()
	dir, err := os.MkdirTemp(suite.dir, "legacy") //nolint:usetesting // machines with another root see suite.dir only
	if err != nil {
		tb.Fatal(err)
	}
	for _, n := range []string{"iptables", "ip6tables", "iptables-save", "ip6tables-save", "iptables-restore", "ip6tables-restore"} {
		if err := os.Symlink("/usr/sbin/xtables-legacy-multi", filepath.Join(dir, n)); err != nil {
			tb.Fatal(err)
		}
	}
	return dir
}

// checkDriverAndIPAMApart uses weft's network driver with the engine's IPAM, and weft's IPAM with the
// engine's bridge.
func checkDriverAndIPAMApart(t *testing.T, e *engine) {
	t.Helper()
	e.must(t, "network", "create", "-d", ours, "driveronly")
	e.must(t, "network", "create", "-d", builtin, "--ipam-driver", ours, "ipamonly")
	e.run(t, "alpha", "--network", "driveronly", "-p", "8080:80")
	e.run(t, "beta", "--network", "ipamonly", "-p", "8090:80")
	e.sees(t, e.lan.client, host4+":8080", "alpha")
	e.sees(t, e.lan.client, host4+":8090", "beta")
	e.removeAll(t)
	e.must(t, "network", "rm", "ipamonly")
	e.checkClean(t)
}

// TestPluginStartsUnprivilegedAndExplainsMistakes measures how long the plugin takes to start and checks the errors for
// the most common mistakes. It also runs other short checks that need only one engine.
func TestPluginStartsUnprivilegedAndExplainsMistakes(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.createPlugin(t)
	start := time.Now()
	e.must(t, "plugin", "enable", pluginName)
	// The engine dials the plugin after half a second, and if that fails, three seconds later.
	note("plugin enable: %v", time.Since(start).Round(10*time.Millisecond))
	e.waitPlugin(t)
	status, err := output(e.inside("cat", "/proc/"+e.pluginPID(t)+"/status"))
	if err != nil {
		t.Fatal(err)
	}
	// The plugin must have only DAC_OVERRIDE, NET_BIND_SERVICE, NET_ADMIN and NET_RAW, and not SYS_ADMIN.
	for _, want := range []string{"CapBnd:\t0000000000003402", "CapPrm:\t0000000000003402", "NoNewPrivs:\t1"} {
		if !strings.Contains(status, want) {
			t.Errorf("the plugin's privileges: no %q in\n%s", want, status)
		}
	}
	for args, words := range map[string][]string{
		"-o com.docker.network.bridge.enable_ic=false": {`option "com.docker.network.bridge.enable_ic" is not known in mode bridge`,
			`did you mean "com.docker.network.bridge.enable_icc"?`, "docs/options.md lists all options"},
		"-o mode=brigde":  {`option mode: "brigde" is not a mode`, `did you mean "bridge"? valid are bridge, ipvlan, macvlan, overlay`},
		"-o mtu=many":     {`option mtu: "many" is not an MTU; valid are 576 to 65535, with IPv6 1280 to 65535`},
		"--ipam-opt x=y":  {`ipam option "x" is not known`, "valid are "},
		"-o bridge=nobr0": {"bridge nobr0 does not exist", "name one that ip link shows"},
	} {
		all := append([]string{"network", "create", "-d", ours, "--ipam-driver", ours}, strings.Fields(args)...)
		_, err := e.docker(append(all, "refused")...)
		if err == nil {
			t.Errorf("%s was accepted", args)
			e.must(t, "network", "rm", "refused")
			continue
		}
		for _, w := range words {
			if !strings.Contains(lastLine(err), w) {
				t.Errorf("%s: the error does not say %q: %s", args, w, lastLine(err))
			}
		}
	}
	manyPorts(t, e)
	checkDefaultRoutes(t, e)
	e.checkClean(t)
	checkDriverAndIPAMApart(t, e)
	strandedEndpoint(t, e)
}
