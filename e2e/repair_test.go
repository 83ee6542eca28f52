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

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestDeletedBridgesAndRulesAreRepaired makes typical changes by other programs and waits for their repair.
// TestRunRepairsReportedDamageAtOnce in driver and TestWatchReportsDeletedFirewallRules in internal/kernel show which
// changes do not wait for the periodic reconciliation.
//
//tier:everyday deleted bridges and firewall rules come back
func TestDeletedBridgesAndRulesAreRepaired(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	e.WeftNetwork(t, "net2", "--subnet", net2)
	e.Run(t, "alpha", "--network", "net1", "-p", "8080:80")
	e.Run(t, "beta", "--network", "net1")
	e.Run(t, "other", "--network", "net2", "-p", "8090:80")
	e.Sees(t, e.LAN.Client, harness.Host4+":8080", harness.Client4)
	s, err := e.Status()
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
	e.Allow("repaired: nft add ", 25, 3*25, "the table is flushed, twice")
	e.Net(t, "nft", "flush", "table", "inet", "weft")
	flushed := time.Now()
	waittest.For(t, "the rules are back", func() error {
		if !strings.Contains(e.Net(t, "nft", "list", "table", "inet", "weft"), "goto to_bridge") {
			return errors.New("they are not")
		}
		return nil
	})
	harness.Note("flushed table: rules back after %v", time.Since(flushed).Round(10*time.Millisecond))
	// A deleted bridge, and a port that was removed from its bridge, are restored at once too.
	e.Allow("repaired: bridge "+bridge, 12, 16, "it is deleted, twice")
	e.Allow("repaired: veth ", 6, 10, "one is pulled from its bridge, two are with it, twice")
	e.Net(t, "ip", "link", "del", bridge)
	e.Net(t, "ip", "link", "set", port, "nomaster")
	deleted := time.Now()
	checkWorks(t, e, harness.Host4+":8080")
	checkWorks(t, e, harness.Host4+":8090")
	harness.Note("deleted bridge, pulled port: all well after %v", time.Since(deleted).Round(10*time.Millisecond))
	damaged := time.Now().Truncate(time.Second).Add(time.Second) // The log's timestamps have whole seconds.
	time.Sleep(time.Until(damaged))                              // a reconciliation may run between the following changes
	e.Allow(" -I FORWARD ", 1, 1, "the hook is deleted")
	e.Allow("forwarding", 1, 5, "the settings are as sysctl --system leaves them")
	e.Allow("ip_forward", 1, 1, "the settings are as sysctl --system leaves them")
	e.Net(t, "nft", "flush", "table", "inet", "weft")
	e.Net(t, "ip", "link", "del", bridge)
	e.Net(t, "ip", "link", "set", port, "nomaster")
	e.Net(t, "iptables", "-D", "FORWARD", hookNumber(t, e))
	// Turn off forwarding, as sysctl --system does on hosts that are configured that way.
	e.Net(t, "sh", "-c", "cd /proc/sys/net && echo 0 >ipv4/ip_forward && echo 0 >ipv6/conf/all/forwarding && echo 1 >ipv4/conf/all/rp_filter && "+
		"for f in ipv4/conf/*/route_localnet; do echo 0 >$f; done")
	checkWorks(t, e, harness.Host4+":8080")
	checkWorks(t, e, harness.Host4+":8090")
	checkWorks(t, e, "["+harness.Host6+"]:8080")
	harness.Note("flushed table, deleted bridge, pulled port, deleted hook: all well after %v", time.Since(damaged).Round(time.Second))
	for who, to := range map[string]string{"alpha": harness.Client4 + ":7000", "other": harness.Client4 + ":7000", "beta": "alpha:80"} {
		serveOnce(t, e.LAN.Client)
		c, err := e.In(who, "/probe", "dial", "-wait", harness.Patience(), "tcp", to)
		if err != nil {
			t.Fatal(err)
		}
		if out, err := harness.Output(c); err != nil || strings.Contains(out, `"err"`) {
			t.Errorf("%s to %s: %s %v", who, to, out, err)
		}
	}
	e.CheckAgrees(t)
	checkLog(t, e, damaged, bridge, port, "table", "FORWARD")
	checkSaidOnce(t, e, damaged)
	e.RemoveAll(t)
	e.CheckClean(t)
}

// hookNumber returns the position of weft's rule in FORWARD.
func hookNumber(tb testing.TB, e *harness.Engine) string {
	tb.Helper()
	n := 0
	for l := range strings.SplitSeq(e.Net(tb, "iptables", "-S", "FORWARD"), "\n") {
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

// checkWorks waits until a published port answers the client.
func checkWorks(tb testing.TB, e *harness.Engine, to string) {
	tb.Helper()
	out, err := harness.Output(e.LAN.Client.InNet(harness.Suite.Probe, "dial", "-timeout", "500ms", "-wait", harness.Patience(), "tcp", to))
	if err != nil || strings.Contains(out, `"err"`) {
		tb.Fatalf("%s: %s %v", to, out, err)
	}
}

// serveOnce starts the client's server, unless it is running.
func serveOnce(tb testing.TB, m *harness.Machine) {
	tb.Helper()
	if out, err := harness.Output(m.InNet(harness.Suite.Probe, "free", "tcp", ":7000")); err == nil && out == "" {
		m.Serve(tb, "tcp:7000", "udp:7000")
	}
}

// repairLines returns the plugin's log lines about repairs since a time.
func repairLines(tb testing.TB, e *harness.Engine, since time.Time) []string {
	tb.Helper()
	var lines []string
	for _, l := range e.PluginLog(tb) {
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
func checkLog(tb testing.TB, e *harness.Engine, since time.Time, things ...string) {
	tb.Helper()
	lines := strings.Join(repairLines(tb, e, since), "\n")
	for _, x := range things {
		if !strings.Contains(lines, x) {
			tb.Errorf("no line says that %s was repaired:\n%s", x, lines)
		}
	}
}

// checkSaidOnce fails if the log has the same repair twice. Do not use it for log lines that only give a count: if a
// reconciliation runs between two faults, two reconciliations rightly log "1 neighbors".
func checkSaidOnce(tb testing.TB, e *harness.Engine, since time.Time) {
	tb.Helper()
	seen := map[string]int{}
	for _, l := range repairLines(tb, e, since) {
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
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	// A typical LAN bridge: it has the network card as a port, the host's address, and the MAC
	// address of its lowest port.
	nic := harness.NewMachine(t, "printer", "")
	e.Net(t, "ip", "link", "add", "br0", "type", "bridge")
	e.Net(t, "ip", "link", "add", "nic0", "address", "f8:ff:ff:00:00:01", "type", "veth", "peer", "name", "lan0", "netns", nic.PID())
	e.Net(t, "ip", "link", "set", "nic0", "master", "br0", "up")
	e.Net(t, "ip", "link", "set", "br0", "up")
	e.Net(t, "ip", "addr", "add", "10.210.0.1/24", "dev", "br0")
	nic.Net(t, "ip", "addr", "add", "10.210.0.9/24", "dev", "lan0")
	nic.Net(t, "ip", "link", "set", "lan0", "up")
	nic.Serve(t, "tcp:7000")
	var before string
	waittest.For(t, "the bridge's link-local address is usable", func() error {
		before = linkSnapshot(t, e, "br0")
		if !strings.Contains(before, `"operstate":"UP"`) || !strings.Contains(before, "fe80:") || strings.Contains(before, "tentative") {
			return errors.New(before)
		}
		return nil
	})

	e.WeftNetwork(t, "lan", "--subnet", "10.210.0.0/24", "--gateway", "10.210.0.1", "--ip-range", "10.210.0.128/25", "-o", "bridge=br0")
	e.Run(t, "alpha", "--network", "lan", "-p", "8080:80")
	e.Run(t, "beta", "--network", "lan")
	for who, to := range map[string]string{"alpha": "10.210.0.9:7000", "beta": "alpha:80"} {
		c, err := e.In(who, "/probe", "dial", "-wait", harness.Patience(), "tcp", to)
		if err != nil {
			t.Fatal(err)
		}
		if out, err := harness.Output(c); err != nil || strings.Contains(out, `"err"`) {
			t.Errorf("%s to %s: %s %v", who, to, out, err)
		}
	}
	addr := e.Address(t, "alpha", "lan")
	e.Sees(t, nic, addr+":80", "alpha")
	e.Sees(t, e.LAN.Client, harness.Host4+":8080", "alpha")
	if during := linkSnapshot(t, e, "br0"); during != before {
		t.Errorf("the bridge changed:\nbefore %s\nduring %s", before, during)
	}
	e.RemoveAll(t)
	if after := linkSnapshot(t, e, "br0"); after != before {
		t.Errorf("the bridge changed:\nbefore %s\nafter  %s", before, after)
	}
	e.CheckClean(t)
	if out, err := e.Docker("network", "create", "-d", harness.Driver, "-o", "bridge=br7", "refused"); err == nil {
		t.Error("a bridge that does not exist was accepted")
	} else if !strings.Contains(err.Error(), "bridge br7 does not exist; name one that ip link shows") {
		t.Errorf("the error does not say what to type: %v %s", err, out)
	}
}

// linkSnapshot returns the kernel's description of a link, without timers and counters.
func linkSnapshot(tb testing.TB, e *harness.Engine, name string) string {
	tb.Helper()
	var all string
	for _, kind := range []string{"link", "addr"} {
		var l []map[string]any
		if err := json.Unmarshal([]byte(e.Net(tb, "ip", "-d", "-j", kind, "show", "dev", name)), &l); err != nil {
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
	e := harness.NewEngine(t, map[string]any{"iptables": false, "ip6tables": false, "ip-forward": false, "bridge": "none"})
	e.InstallPlugin(t)
	e.LAN.Client.Serve(t, "tcp:7000")
	// Add a second LAN to the host. If weft turns on forwarding for containers, the host must not become a router
	// between the two LANs.
	far := harness.NewMachine(t, "far", "")
	e.Net(t, "ip", "link", "add", "lan1", "type", "veth", "peer", "name", "lan0", "netns", far.PID())
	e.Net(t, "ip", "link", "set", "lan1", "up")
	e.Net(t, "ip", "addr", "add", "203.0.113.1/24", "dev", "lan1")
	far.Net(t, "ip", "addr", "add", "203.0.113.9/24", "dev", "lan0")
	far.Net(t, "ip", "link", "set", "lan0", "up")
	far.Net(t, "ip", "route", "add", "default", "via", "203.0.113.1")
	far.Serve(t, "tcp:7000")
	e.LAN.Client.Net(t, "ip", "route", "add", "203.0.113.0/24", "via", harness.Host4)

	e.WeftNetwork(t, "net1", "--subnet", net1)
	e.WeftNetwork(t, "net2", "--subnet", net2)
	e.Run(t, "alpha", "--network", "net1", "-p", "8080:80")
	e.Run(t, "other", "--network", "net2")
	w := parity.NewWorld(t, e, harness.Driver)
	w.Containers = []string{"alpha", "other"}
	w.ReadContainers()
	w.Learn("far", "203.0.113.9")
	w.Learn("gw.net1", "10.201.0.1")
	for _, p := range []parity.Probe{
		{Name: "to outside", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees host"},
		{Name: "published", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees client"},
		{Name: "published, from the host", Run: parity.Dial("host", "tcp", "lo:8080"), Want: "alpha sees gw.net1"},
		{Name: "published, from another network", Run: parity.Dial("other", "tcp", "host:8080"), Want: "alpha sees other"},
		{Name: "to another network", Run: parity.Dial("alpha", "tcp", "other:80"), Want: "timeout"},
		{Name: "from outside", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "timeout"},
		{Name: "from one LAN to the other", Run: parity.Dial("client", "tcp", "far:7000"), Want: "timeout"},
	} {
		if got := w.RetryProbe(p); got != p.Want {
			t.Errorf("%s: %q, want %q", p.Name, got, p.Want)
		}
	}
	e.RemoveAll(t)
	e.CheckIdle(t)
	if got := strings.TrimSpace(e.Net(t, "sysctl", "-n", "net.ipv4.ip_forward")); got != "0" {
		t.Errorf("after the last container, ip_forward is %s", got)
	}
	e.CheckClean(t)
}

// TestBridgeWorksWithLegacyIptables has an engine that uses the older variant of iptables.
func TestBridgeWorksWithLegacyIptables(t *testing.T) {
	t.Parallel()
	e := harness.NewEngineWith(t, nil, func(e *harness.Engine) { e.Path = legacyPrograms(t) })
	rules := e.Net(t, "iptables-legacy", "-S", "FORWARD")
	if !strings.Contains(rules, "DOCKER-USER") {
		t.Fatalf("the engine did not use iptables-legacy:\n%s", rules)
	}
	e.InstallPlugin(t)
	e.LAN.Client.Serve(t, "tcp:7000")
	e.WeftNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	e.Run(t, "alpha", "--network", "net1", "-p", "8080:80")
	for to, from := range map[string][2]string{harness.Host4: {harness.Client4, harness.Host4}, "[" + harness.Host6 + "]": {harness.Client6, harness.Host6}} {
		e.Sees(t, e.LAN.Client, to+":8080", from[0])
		at := from[0]
		if at == harness.Client6 {
			at = "[" + at + "]"
		}
		c, err := e.In("alpha", "/probe", "dial", "-wait", harness.Patience(), "tcp", at+":7000")
		if err != nil {
			t.Fatal(err)
		}
		if out, err := harness.Output(c); err != nil || !strings.Contains(out, fmt.Sprintf("%q", from[1])) {
			t.Errorf("to outside, %s: %s %v", at, out, err)
		}
	}
	second := newNeighbor(t, e)
	for _, program := range []string{"iptables-legacy", "ip6tables-legacy"} {
		if n := strings.Count(e.Net(t, program, "-S"), "0x10000000 -m comment --comment weft"); n != 2 {
			t.Errorf("%d hooks in %s, want one of each instance", n, program)
		}
	}
	e.Must(t, "rm", "-f", "alpha")
	e.Must(t, "network", "rm", "net1")
	second.untouched(t, harness.Host4, "["+harness.Host6+"]")
	second.leaves(t)
	e.CheckClean(t)
}

// legacyPrograms creates a directory in which iptables is the legacy variant.
func legacyPrograms(tb testing.TB) string {
	tb.Helper()
	dir, err := os.MkdirTemp(harness.Suite.Dir, "legacy") //nolint:usetesting // machines with another root see suite.dir only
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
func checkDriverAndIPAMApart(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.Must(t, "network", "create", "-d", harness.Driver, "driveronly")
	e.Must(t, "network", "create", "-d", harness.Builtin, "--ipam-driver", harness.Driver, "ipamonly")
	e.Run(t, "alpha", "--network", "driveronly", "-p", "8080:80")
	e.Run(t, "beta", "--network", "ipamonly", "-p", "8090:80")
	e.Sees(t, e.LAN.Client, harness.Host4+":8080", "alpha")
	e.Sees(t, e.LAN.Client, harness.Host4+":8090", "beta")
	e.RemoveAll(t)
	e.Must(t, "network", "rm", "ipamonly")
	e.CheckClean(t)
}

// TestPluginStartsUnprivilegedAndExplainsMistakes measures how long the plugin takes to start and checks the errors for
// the most common mistakes. It also runs other short checks that need only one engine.
func TestPluginStartsUnprivilegedAndExplainsMistakes(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.CreatePlugin(t)
	start := time.Now()
	e.Must(t, "plugin", "enable", harness.PluginName)
	// The engine dials the plugin after half a second, and if that fails, three seconds later.
	harness.Note("plugin enable: %v", time.Since(start).Round(10*time.Millisecond))
	e.WaitPlugin(t)
	status, err := harness.Output(e.Inside("cat", "/proc/"+e.PluginPID(t)+"/status"))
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
		all := append([]string{"network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver}, strings.Fields(args)...)
		_, err := e.Docker(append(all, "refused")...)
		if err == nil {
			t.Errorf("%s was accepted", args)
			e.Must(t, "network", "rm", "refused")
			continue
		}
		for _, w := range words {
			if !strings.Contains(harness.LastLine(err), w) {
				t.Errorf("%s: the error does not say %q: %s", args, w, harness.LastLine(err))
			}
		}
	}
	manyPorts(t, e)
	checkDefaultRoutes(t, e)
	e.CheckClean(t)
	checkDriverAndIPAMApart(t, e)
	abandonEndpoint(t, e)
}

// manyPorts publishes as many ports as Asterisk and FreePBX: ten thousand UDP ports.
func manyPorts(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.WeftNetwork(t, "many", "--subnet", "10.209.0.0/24")
	plain := time.Now()
	e.Run(t, "few", "--network", "many", "-p", "9999:9999/udp")
	few := time.Since(plain)
	start := time.Now()
	e.Run(t, "pbx", "--network", "many", "--ip", "10.209.0.20", "-p", "10000-20000:10000-20000/udp")
	took := time.Since(start)
	harness.Note("a container with 10,001 UDP ports: %v, with one: %v", took.Round(10*time.Millisecond), few.Round(10*time.Millisecond))
	err := e.TryRun("second", "--network", "many", "-p", "12345:12345/udp")
	if err == nil || !strings.Contains(err.Error(), "12345/udp on 0.0.0.0 is already published for ") ||
		!strings.Contains(err.Error(), " 10.209.0.20:12345;") {
		t.Errorf("a port out of the range was given again: %v", err)
	}
	e.Must(t, "rm", "-f", "second")
	s, err := e.Status()
	if err != nil {
		t.Fatal(err)
	}
	found := false
	for _, ep := range s.Endpoints {
		for _, p := range ep.Ports {
			found = found || p.Host == "0.0.0.0:10000" && p.Container == "10.209.0.20:10000" && p.More == 10000
		}
	}
	if !found {
		t.Errorf("status does not show the range: %+v", s.Endpoints)
	}
	stop := time.Now()
	e.Must(t, "rm", "-f", "few", "pbx")
	harness.Note("both removed in %v", time.Since(stop).Round(10*time.Millisecond))
	e.Must(t, "network", "rm", "many")
}
