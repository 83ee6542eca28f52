//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/iptablestest"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// transitHost is a host between two LANs whose devices try to use it as their IPv6 router.
type transitHost struct{ *harness.Engine }

// transitServer listens on the second LAN of a transitHost.
const transitServer = "[2001:db8:9::9]:7000"

func newTransitHost(t *testing.T, config map[string]any) transitHost {
	t.Helper()
	h := transitHost{harness.NewEngine(t, config)}
	h.setForwarding(t, "0")
	h.addSecondLAN(t)
	h.InstallPlugin(t)
	return h
}

func (h transitHost) addSecondLAN(t *testing.T) {
	t.Helper()
	far := harness.NewMachine(t, "far", "")
	h.Net(t, "ip", "link", "add", "lan1", "up", "type", "veth", "peer", "name", "lan0", "netns", far.PID())
	h.Net(t, "sh", "-ec", "sysctl -qw net.ipv6.conf.lan1.accept_dad=0; ip addr add 2001:db8:9::1/64 dev lan1 nodad")
	far.Net(t, "sh", "-ec", "ip link set lan0 up; ip addr add 2001:db8:9::9/64 dev lan0 nodad; ip route add default via 2001:db8:9::1")
	far.Serve(t, "tcp:7000")
	h.LAN.Client.Net(t, "ip", "route", "replace", "2001:db8:9::/64", "via", harness.Host6)
	h.Sees(t, h.Machine, transitServer, "far")
}

func (h transitHost) setForwarding(t *testing.T, value string) {
	t.Helper()
	h.Net(t, "sysctl", "-qw", "net.ipv6.conf.all.forwarding="+value)
}

// startWeb starts the container web on a new IPv6 bridge of weft's.
func (h transitHost) startWeb(t *testing.T) {
	t.Helper()
	h.WeftNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	h.Run(t, "web", "--network", "net1", "-p", "8080:80")
	h.wantWebReached(t)
}

// wantWebReached checks the source that web sees, which a proxy would not keep.
func (h transitHost) wantWebReached(t *testing.T) {
	t.Helper()
	h.Sees(t, h.LAN.Client, "["+harness.Host6+"]:8080", harness.Client6)
}

// wantNoTransit checks that the host does not route between its LANs, and waits for a value of the sysctl.
func (h transitHost) wantNoTransit(t *testing.T, when, value string) {
	t.Helper()
	out, err := harness.Output(h.LAN.Client.InNet(harness.Suite.Probe, "dial", "-timeout", "500ms", "tcp", transitServer))
	if err != nil || !strings.Contains(out, `"err"`) {
		t.Errorf("%s: the host routes between its LANs: %s %v", when, out, err)
	}
	awaitIPv6Forwarding(t, h.Engine, value)
}

func awaitIPv6Forwarding(t *testing.T, e *harness.Engine, want string) {
	t.Helper()
	waittest.For(t, "net.ipv6.conf.all.forwarding is "+want, func() error {
		if got := strings.TrimSpace(e.Net(t, "sysctl", "-n", "net.ipv6.conf.all.forwarding")); got != want {
			return fmt.Errorf("it is %s", got)
		}
		return nil
	})
}

func TestIPv6ForwardingEndsWithContainersAndYieldsToRouter(t *testing.T) {
	t.Parallel()
	// With ip6tables, engines before 28 set the policy DROP at every start, and no host could be a router.
	h := newTransitHost(t, map[string]any{"ip6tables": harness.Suite.Version.Major >= 28})
	h.startWeb(t)
	h.wantNoTransit(t, "with a container", "2")
	weftSays(t, h.Engine, "status", "weft turned on ipv6 forwarding")

	h.Must(t, "stop", "web")
	h.CheckIdle(t)
	h.wantNoTransit(t, "after the last container", "0")

	h.Must(t, "start", "web")
	h.wantWebReached(t)
	h.setForwarding(t, "1")
	h.CheckIdle(t)
	h.Sees(t, h.LAN.Client, transitServer, "far")
	h.Must(t, "stop", "web")
	h.CheckIdle(t)
	h.Sees(t, h.LAN.Client, transitServer, "far")

	h.setForwarding(t, "0")
	h.Must(t, "start", "web")
	h.wantNoTransit(t, "after the router has gone", "2")
	h.Allow(" FORWARD ", 0, harness.HookMoves, "Docker changes the chain when it starts")
	h.Stop(t)
	h.wantNoTransit(t, "after Docker has stopped", "0")

	h.Start(t)
	h.Must(t, "start", "web")
	h.wantWebReached(t)
	h.RemoveAll(t)
	uninstall(t, h.Engine)
	h.wantNoTransit(t, "after uninstall", "0")
}

// wantRouter checks that the host routes between its LANs with the administrator's 2, and that weft claims nothing.
func (h transitHost) wantRouter(t *testing.T, when string) {
	t.Helper()
	if got := strings.TrimSpace(h.Net(t, "sysctl", "-n", "net.ipv6.conf.all.forwarding")); got != "2" {
		t.Fatalf("%s: net.ipv6.conf.all.forwarding is %s, want 2", when, got)
	}
	h.Sees(t, h.LAN.Client, transitServer, "far")
	for _, command := range []string{"status", "doctor"} {
		out, _ := h.AsUser(harness.Suite.Weft, command) // Both fail while the plugin is stopped.
		if strings.Contains(out, "forwarding") {
			t.Errorf("%s: weft %s says:\n%s", when, command, out)
		}
	}
}

func TestAdministratorsIPv6ForwardingOf2IsLeftAlone(t *testing.T) {
	t.Parallel()
	// With ip6tables, engines before 28 set the policy DROP at every start, and no host could be a router.
	installer := newInstallHost(t, map[string]any{"ip6tables": harness.Suite.Version.Major >= 28})
	h := transitHost(installer)
	h.setForwarding(t, "2")
	h.addSecondLAN(t)
	installer.prints(t, "install", "Plugin weft:latest runs")
	h.CheckIdle(t)
	h.wantRouter(t, "without a network")

	h.startWeb(t)
	h.wantRouter(t, "with a container")
	h.RemoveAll(t)
	h.CheckIdle(t)
	h.wantRouter(t, "after the last container")
	h.Must(t, "plugin", "disable", "-f", h.Plugin)
	h.wantRouter(t, "while the plugin is stopped")
	installer.prints(t, "uninstall --all", "+ docker plugin rm")
	h.wantRouter(t, "after uninstall")
}

func TestSavedRulesetDoesNotClaimAdministratorsIPv6Forwarding(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a router that boots with a saved guard")
	nft := filepath.Join(iptablestest.Programs(t, iptablestest.Stable), "nft")
	h := newTransitHost(t, map[string]any{"ip6tables": harness.Suite.Version.Major >= 28})
	h.Nft = nft // An older one crashes on the sets that this one loads.
	h.startWeb(t)
	file := filepath.Join(t.TempDir(), "nftables.conf")
	h.Net(t, "sh", "-ec", `"$0" list ruleset >"$1"; grep -A2 'set yielding' "$1" | grep ipv6`, nft, file)
	h.RebootAfter(t, func() {
		h.setForwarding(t, "2")
		h.Net(t, nft, "-f", file)
	})
	h.WaitPlugin(t)
	h.addSecondLAN(t)
	h.CheckIdle(t)
	h.wantRouter(t, "after the boot")
	h.Must(t, "start", "web")
	h.wantRouter(t, "with a container")
	h.RemoveAll(t)
	h.CheckIdle(t)
	h.wantRouter(t, "after the last container")
}

func TestUnsignedIPv6ForwardingStaysGuardedAndEndsAfterUpgrade(t *testing.T) {
	t.Parallel()
	earlier := releasetest.Bundle(t, releasetest.ThirdStable) // Only its set yielding proves that its 2 in the sysctl is weft's.
	h := newTransitHost(t, nil)
	replacePluginFiles(t, h.Engine, earlier)
	h.startWeb(t)
	h.changeRelease(t, "upgrade", harness.Suite.Bundle, "2")
	h.Must(t, "stop", "web")
	h.CheckIdle(t)
	h.wantNoTransit(t, "after the last container", "0")
	if !harness.Nightly(t.Name() + ": a flush while the plugin is stopped") {
		return
	}

	h.Must(t, "start", "web")
	h.Allow("restored: ", 0, 50, "the test flushes the firewall")
	h.Must(t, "plugin", "disable", "-f", h.Plugin)
	h.Net(t, "nft", "delete", "table", "inet", "weft")
	h.Must(t, "plugin", "enable", h.Plugin)
	h.WaitPlugin(t)
	h.CheckIdle(t)
	h.wantNoTransit(t, "after a flush", "2")
	h.RemoveAll(t)
	h.CheckIdle(t)
	h.wantNoTransit(t, "after the flush and the last container", "0")
}

// changeRelease replaces the plugin under a connection to web, and checks that the host does not become a router.
func (h transitHost) changeRelease(t *testing.T, what, bundle, value string) {
	t.Helper()
	stream := harness.StartStream(t, h.LAN.Client, "["+harness.Host6+"]:8080")
	replacePluginFiles(t, h.Engine, bundle)
	h.CheckIdle(t)
	stream.Finish(t, what)
	h.wantNoTransit(t, what, value)
}

func TestIPv6ForwardingSurvivesLiveRestoreAndPassesToDocker(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "IPv6 forwarding with live-restore")
	h := newTransitHost(t, map[string]any{"live-restore": true, "ip6tables": true, "experimental": true})
	h.Allow(" FORWARD ", 0, 2*harness.HookMoves, "Docker changes the chain when it starts, and for its first IPv6 network")
	h.startWeb(t)
	h.Stop(t)
	h.wantNoTransit(t, "while Docker is stopped", "2")
	h.wantWebReached(t)
	h.Start(t)
	h.WaitPlugin(t)

	h.Must(t, "network", "create", "--ipv6", "--subnet", "fd00:d::/64", "builtin")
	h.Run(t, "other", "--network", "builtin")
	h.CheckIdle(t)
	h.wantNoTransit(t, "with Docker's policy", "1")
	h.wantWebReached(t)
	h.Must(t, "stop", "web")
	h.CheckIdle(t)
	h.wantNoTransit(t, "with Docker's container alone", "1")
	h.wantOtherReachesOut(t)
	h.RemoveAll(t)
}

func (h transitHost) wantOtherReachesOut(t *testing.T) {
	t.Helper()
	out := h.Must(t, "exec", "other", "/probe", "dial", "-wait", harness.Patience(), "tcp", transitServer)
	if !strings.Contains(out, `"far"`) {
		t.Errorf("Docker's container does not reach the second LAN: %s", out)
	}
}

// With its nftables backend, Docker never writes the sysctl. It requires a 1, unless it has ip-forward=false.
func TestIPv6ForwardingWithDockersNftablesBackend(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "IPv6 forwarding with Docker's nftables backend")
	if harness.Suite.Version.Major < 29 {
		harness.Note("left to ENGINE=29: %s", t.Name())
		t.Skip("earlier engines have no nftables backend")
	}
	h := newTransitHost(t, map[string]any{"firewall-backend": "nftables", "ip-forward": false})
	create := []string{"network", "create", "--ipv6", "--subnet", "fd00:d::/64", "builtin"}
	h.startWeb(t)
	h.Must(t, create...)
	h.Run(t, "other", "--network", "builtin")
	h.Must(t, "stop", "web")
	h.CheckIdle(t)
	h.wantNoTransit(t, "with Docker's container alone", "2")
	h.wantOtherReachesOut(t)
	h.RemoveAll(t)
	h.CheckIdle(t)
	h.wantNoTransit(t, "after the last container", "0")

	h.Must(t, "network", "rm", "builtin")
	h.Stop(t)
	h.Config["ip-forward"] = true
	h.Net(t, "sysctl", "-w", "net.ipv4.ip_forward=1") // With this backend, Docker does not start without it.
	h.Start(t)
	advice := []string{"net.ipv6.conf.all.forwarding=1"}
	h.Refuses(t, advice, create...)
	h.startWeb(t)
	h.Refuses(t, advice, create...)
	h.setForwarding(t, "1")
	h.Must(t, create...)
	h.Run(t, "other", "--network", "builtin")
	h.Must(t, "stop", "web")
	h.CheckIdle(t)
	h.wantOtherReachesOut(t)
	h.RemoveAll(t)
}

// releaseWithFixedIPv6Guard is the last release that turns IPv6 forwarding on with a 1.
const releaseWithFixedIPv6Guard = releasetest.SecondStable
