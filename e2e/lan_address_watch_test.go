//go:build e2e

package e2e

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const watched4, watched6 = "198.51.100.130", "2001:db8:1::130"

// conflictCodes are the findings about an address that runs twice.
var conflictCodes = []string{"address-conflict", "container-runs-twice", "container-gave-way"}

// watchedLAN has two hosts with the network lan.
type watchedLAN struct {
	t        *testing.T
	lan      *harness.LAN
	one, two *harness.Engine
}

// newWatchedLAN makes a LAN. With onBridge, each host's card is a port of a bridge of its own, as on a NAS.
func newWatchedLAN(t *testing.T, onBridge bool) watchedLAN {
	t.Helper()
	w := watchedLAN{t: t, lan: harness.NewLAN(t)}
	newHost := func(name, address string) *harness.Engine {
		e := w.lan.Host(t, name, []string{address + "/24"}, nil, func(*harness.Engine) {})
		e.InstallPlugin(t)
		link := []string{"-o", "mode=macvlan", "-o", "parent=lan0"}
		if onBridge {
			e.Net(t, "sh", "-ec", "ip link add br0 address "+harness.CardMAC(address)+` up type bridge
				ip addr flush lan0; ip link set lan0 master br0; ip addr add `+address+"/24 dev br0")
			link = []string{"-o", "bridge=br0"}
		}
		e.WeftNetwork(t, "lan", append(link, "--subnet", "198.51.100.0/24", "--ip-range", "198.51.100.128/27", "--gateway", harness.Client4,
			"--ipv6", "--subnet", "2001:db8:1::/64", "-o", engineSilent)...)
		return e
	}
	w.one, w.two = newHost("one", harness.Host4), newHost("two", harness.Second4)
	return w
}

// run starts a container that is named after its host, with the watched addresses.
func (w watchedLAN) run(e *harness.Engine) {
	w.t.Helper()
	e.Run(w.t, e.Name, "--network", "lan", "--ip", watched4, "--ip6", watched6)
}

func (w watchedLAN) setPort(e *harness.Engine, settings ...string) {
	w.t.Helper()
	w.lan.Wire.Net(w.t, append([]string{"ip", "link", "set", "p-" + e.Name}, settings...)...)
}

// awaitFinding waits until doctor has exactly one of conflictCodes, with some texts. For "", it waits for none.
func (w watchedLAN) awaitFinding(e *harness.Engine, code string, texts ...string) {
	w.t.Helper()
	waittest.For(w.t, fmt.Sprintf("%s reports %q", e.Name, code), func() error {
		out, _ := e.Weft(w.t, "doctor", "--json") // A finding makes it fail.
		isWrong := func(other string) bool { return strings.Contains(out, other) != (other == code) }
		isMissing := func(text string) bool { return !strings.Contains(out, text) }
		if slices.ContainsFunc(conflictCodes, isWrong) || slices.ContainsFunc(texts, isMissing) {
			time.Sleep(time.Second) // Each run costs a tenth of that.
			return fmt.Errorf("doctor: %s", out)
		}
		return nil
	})
}

// clientSees checks that a client without a cache reaches the container of one host.
func (w watchedLAN) clientSees(e *harness.Engine) {
	w.t.Helper()
	for range 3 {
		w.lan.Client.Net(w.t, "ip", "neigh", "flush", "dev", "lan0")
		e.Sees(w.t, w.lan.Client, watched4+":80", e.Name)
		e.Sees(w.t, w.lan.Client, "["+watched6+"]:80", e.Name)
	}
}

// stopOf returns the advice to stop a host's container. Before Docker 29, the plugin does not learn the name.
func stopOf(e *harness.Engine) string {
	if harness.Suite.Version.Major < 29 {
		return "docker stop CONTAINER"
	}
	return "docker stop " + e.Name
}

func onMacvlanAndBridge(t *testing.T, test func(watchedLAN)) {
	t.Helper()
	for name, onBridge := range map[string]bool{"macvlan": false, "bridge": true} {
		t.Run(name, func(t *testing.T) {
			if onBridge {
				harness.OnlyNightly(t, "an existing bridge")
			}
			t.Parallel()
			test(newWatchedLAN(t, onBridge))
		})
	}
}

func TestCopyThatStartedWithoutCarrierGivesWayAndReturns(t *testing.T) {
	t.Parallel()
	onMacvlanAndBridge(t, func(w watchedLAN) {
		w.run(w.one)
		w.setPort(w.two, "down")
		w.run(w.two)
		w.setPort(w.two, "up")
		w.awaitFinding(w.two, "container-gave-way", harness.CardMAC(harness.Host4), stopOf(w.two))
		if out, _ := explain(w.t, w.two, "two", harness.Client4+":80"); !strings.Contains(out, ":80: two is cut off from the LAN") {
			w.t.Errorf("explain names another cause: %s", out)
		}
		w.clientSees(w.one)
		w.awaitFinding(w.one, "")

		w.two.KillPlugin(w.t)
		w.two.WaitPlugin(w.t)
		w.awaitFinding(w.two, "container-gave-way")
		w.clientSees(w.one)

		w.one.Must(w.t, "rm", "-f", "one")
		w.awaitFinding(w.two, "")
		w.clientSees(w.two)
		w.two.RemoveAll(w.t)
		w.two.CheckClean(w.t)
	})
}

func TestCopiesThatStartedWithCarrierAreBothReportedAndNeitherIsCutOff(t *testing.T) {
	t.Parallel()
	onMacvlanAndBridge(t, func(w watchedLAN) {
		w.run(w.one)
		w.clientSees(w.one)
		w.setPort(w.two, "nomaster") // The switch is still starting.
		port, since := w.lan.CaptureARP(w.t, w.two.Machine), time.Now()
		w.run(w.two)
		waittest.Until(w.t, "the announcements of the start are lost", func() bool {
			return len(slices.DeleteFunc(port.Since(since), func(f harness.ARPFrame) bool { return !f.IsAnnouncement() })) >= 2
		})
		w.setPort(w.two, "master", "sw0")
		waittest.Until(w.t, "a request of the client shows both hosts the copy", func() bool {
			w.lan.Client.Net(w.t, "sh", "-c", "ip neigh flush dev lan0; ip neigh replace "+watched4+" dev lan0 use")
			out, _ := w.two.Weft(w.t, "status", "--json")
			return strings.Contains(out, `"copy": true`)
		})
		w.awaitFinding(w.one, "container-runs-twice", harness.CardMAC(harness.Second4))
		w.awaitFinding(w.two, "container-runs-twice", harness.CardMAC(harness.Host4), stopOf(w.two))

		w.two.Must(w.t, "stop", "-t", "0", "two")
		w.awaitFinding(w.one, "")
		w.clientSees(w.one)
	})
}

func TestDeviceThatTakesAddressOfRunningContainerIsReportedUntilItLeaves(t *testing.T) {
	t.Parallel()
	const own = "198.51.100.50"
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "METRICS=127.0.0.1:9793")
	w := watchedLAN{t: t, lan: e.LAN}
	e.WeftNetwork(t, "lan", lanArgs("198.51.100.128/27", "-o", "mode=macvlan", "--ipv6", "--subnet", "2001:db8:1::/64")...)
	w.run(e)
	printer := e.LAN.Station(t, "printer", own+"/24")
	printer.Net(t, "sh", "-ec", "ip addr flush lan0 scope global; ip addr add "+watched4+"/24 dev lan0; ip addr add "+watched6+"/64 dev lan0 nodad")
	for _, router := range []string{harness.Client4, harness.Client6} { // It looks for its router, as devices do.
		_, _ = harness.Output(printer.InNet(harness.Suite.Probe, "dial", "tcp", net.JoinHostPort(router, "9")))
	}
	w.awaitFinding(e, "address-conflict", harness.CardMAC(own)+" has answered for "+watched4, harness.CardMAC(own)+" has answered for "+watched6)
	series := fmt.Sprintf(`address="%s",mac="%s"} 1`, watched4, harness.CardMAC(own))
	if page := e.Net(t, harness.Suite.Probe, "get", "http://127.0.0.1:9793/metrics"); !strings.Contains(page, series) {
		t.Errorf("no %s in:\n%s", series, page)
	}

	printer.Net(t, "ip", "addr", "flush", "lan0", "scope", "global")
	w.awaitFinding(e, "")
	w.clientSees(e)
}

// The switch port sends the host's frames back, the router answers ARP for everybody, and the switch does so in the
// container's own name.
func TestReflectionAndProxyARPAreNoCopy(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	w := watchedLAN{t: t, lan: e.LAN}
	e.WeftNetwork(t, "lan", lanArgs("198.51.100.128/27", "-o", "mode=macvlan", "--ipv6", "--subnet", "2001:db8:1::/64")...)
	w.setPort(e, "down")
	w.run(e)
	mac := e.Must(t, "inspect", "-f", "{{.NetworkSettings.Networks.lan.MacAddress}}", e.Name)
	e.LAN.Wire.Net(t, "sh", "-ec", `ip link set p-host type bridge_slave hairpin on proxy_arp_wifi on
		ip neigh add `+watched4+" lladdr "+mac+" dev sw0; bridge fdb add "+mac+" dev p-host master static")
	e.LAN.Client.Net(t, "sh", "-ec", "sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.lan0.proxy_arp_pvlan=1 net.ipv4.neigh.lan0.proxy_delay=0")
	e.LAN.Wire.Net(t, "ip", "link", "set", "p-client", "nomaster") // weft waits for the router, and so for the capture.
	w.setPort(e, "up")
	port, since := e.LAN.CaptureARP(t, e.Machine), time.Now()
	e.LAN.Wire.Net(t, "ip", "link", "set", "p-client", "master", "sw0")
	waittest.Until(t, "weft has looked for a copy", func() bool { return slices.ContainsFunc(port.Since(since), isAnnouncementOf(watched4)) })
	e.Net(t, "nsenter", "--net="+e.File("proc", e.ContainerPID(t, e.Name), "ns/net"), "ip", "neigh", "replace", harness.Client4, "dev", "eth0", "use")
	w.clientSees(e)
	w.awaitFinding(e, "")
	if log := strings.Join(e.PluginLog(t), "\n"); strings.Contains(log, "see weft doctor") {
		t.Errorf("an alarm: %s", log)
	}
}
