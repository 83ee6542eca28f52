//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// releaseWithOpenLANPaths is the last release in which -p opened all ports of a LAN network to the host, and host access
// let every interface past the rules in FORWARD.
const releaseWithOpenLANPaths = releasetest.SecondStable

// releaseWithOpenGuestLinks is the last release that let VPN clients and virtual machines past the policy of FORWARD.
const releaseWithOpenGuestLinks = "9c8e5143"

// allowRouteMoves allows the log lines of changes from or to such a release, on a host with one LAN container that has
// published ports and no host access.
func allowRouteMoves(e *harness.Engine, changes int) {
	const why = "up to 1.1.0, the route to a LAN container without host access is in the main table"
	for _, line := range []string{"all links: routing rule", "macvlan wfs", "wfs", "not wanted, removed: rule add", "not wanted, removed: route add"} {
		e.Allow("restored: "+line, 0, 2*changes, why)
	}
}

// deviceBehind returns a machine at SUBNET.2 that routes through the host's new link.
func deviceBehind(t *testing.T, h installHost, link, subnet string, bridged bool) *harness.Machine {
	t.Helper()
	m := harness.NewMachine(t, "behind-"+link, "")
	if bridged {
		h.Net(t, "ip", "link", "add", link, "up", "type", "bridge")
		h.Net(t, "ip", "link", "add", "vnet0", "up", "master", link, "type", "veth", "peer", "name", "eth0", "netns", m.PID())
	} else {
		h.Net(t, "ip", "link", "add", link, "up", "type", "veth", "peer", "name", "eth0", "netns", m.PID())
	}
	h.Net(t, "ip", "addr", "add", subnet+".1/24", "dev", link)
	m.Net(t, "sh", "-ec", "ip link set eth0 up; ip addr add $0.2/24 dev eth0; ip route add default via $0.1", subnet)
	return m
}

// awaitClosed waits until a machine's connections to an address fail.
func awaitClosed(t *testing.T, m *harness.Machine, to string) {
	t.Helper()
	waittest.For(t, to+" is closed to "+m.Name, func() error {
		out, _ := harness.Output(m.InNet(harness.Suite.Probe, "dial", "tcp", to)) // The output has the error.
		if !strings.Contains(out, "timeout") && !strings.Contains(out, "unreachable") {
			return fmt.Errorf("got %q", out)
		}
		return nil
	})
}

func TestUpgradeClosesPathsToRunningLANContainers(t *testing.T) {
	t.Parallel()
	const camera, web = "203.0.113.20", "198.51.100.161"
	earlier := releasetest.Bundle(t, releaseWithOpenLANPaths)
	h := newInstallHost(t, nil)
	device := deviceBehind(t, h, "eth1", "10.5.0", false)
	guest := deviceBehind(t, h, "virbr0", "10.7.0", true)
	h.Net(t, "sh", "-ec", `ip link add iot0 up type veth peer name iot1; ip link set iot1 up
		iptables-nft -P FORWARD DROP; iptables-nft -A FORWARD -i eth1 -j DROP; iptables-nft -A FORWARD -i virbr0 -o wfs+ -d $0 -j ACCEPT`, web)
	h.Must(t, "plugin", "create", harness.PluginName, earlier)
	h.Must(t, "plugin", "enable", harness.PluginName)
	h.WeftNetwork(t, "iot", "--subnet", "203.0.113.0/24", "--gateway", "203.0.113.1", "-o", "parent=iot0", "-o", "mode=macvlan")
	h.WeftNetwork(t, "lan", lan4Args("-o", "mode=macvlan", "-o", "host_access=true")...)
	h.Run(t, "camera", "--network", "iot", "--ip", camera, "-p", "8554:80", "-p", "8554:53/udp", "-p", "8555:554")
	h.Run(t, "web", "--network", "lan", "--ip", web)
	allowRouteMoves(h.Engine, 3)
	wantedPathsWork := func() {
		t.Helper()
		h.Sees(t, h.LAN.Client, harness.Host4+":8554", "camera")
		h.Sees(t, h.Machine, "127.0.0.1:8554", "camera")
		h.Sees(t, h.Machine, "[::1]:8554", "camera")
		h.Sees(t, h.Machine, web+":80", "web")
		h.Sees(t, guest, web+":80", "web")
	}
	upgrade := func() {
		h.Sees(t, h.Machine, camera+":80", "camera")
		h.Sees(t, device, web+":80", "web")
		published := harness.StartFlow(t, h.LAN.Client, harness.Host4+":8554")
		ofGuest := harness.StartFlow(t, guest, web+":53")
		h.prints(t, "install", "+ weft upgrade")
		published.CheckNoLoss(t)
		ofGuest.CheckNoLoss(t)
		wantedPathsWork()
		awaitClosed(t, h.Machine, camera+":80")
		awaitClosed(t, guest, camera+":80")
		awaitClosed(t, device, web+":80")
	}
	upgrade()

	stream := harness.StartStream(t, h.LAN.Client, harness.Host4+":8554")
	if out, err := runInstalled(h.Engine, "upgrade", earlier); err != nil {
		t.Fatalf("going back: %v\n%s", err, out)
	}
	stream.Finish(t, "going back")
	wantedPathsWork()
	upgrade()

	for port, want := range map[string]string{"8554/udp": "host reaches", "8555": "nothing listens at port 554"} {
		if out, err := runInstalled(h.Engine, "explain", "host", "127.0.0.1:"+port); !strings.Contains(out, want) {
			t.Errorf("explain of port %s: %v, want %q:\n%s", port, err, want, out)
		}
	}
	h.Net(t, "iptables-nft", "-D", "FORWARD", "-i", "virbr0", "-o", "wfs+", "-d", web, "-j", "ACCEPT")
	awaitClosed(t, guest, web+":80")
}

// TestInstallPrintsRuleThatVPNClientsNeed has a VPN whose rule names the LAN's card, and one without any rule.
func TestInstallPrintsRuleThatVPNClientsNeed(t *testing.T) {
	t.Parallel()
	const web = "198.51.100.161"
	earlier := releasetest.Bundle(t, releaseWithOpenGuestLinks)
	h := newInstallHost(t, nil)
	admitted := deviceBehind(t, h, "vmnet1", "10.5.0", false)
	stranger := deviceBehind(t, h, "virbr0", "10.7.0", true)
	h.Net(t, "sh", "-ec", "iptables-nft -P FORWARD DROP; iptables-nft -A FORWARD -i vmnet1 -o lan0 -j ACCEPT")
	h.Must(t, "plugin", "create", harness.PluginName, earlier)
	h.Must(t, "plugin", "enable", harness.PluginName)
	h.WeftNetwork(t, "lan", lan4Args("-o", "mode=macvlan", "-o", "host_access=true")...)
	h.Run(t, "web", "--network", "lan", "--ip", web)
	h.Allow(" -I FORWARD ", 0, harness.HookMoves, "the test changes FORWARD")
	h.Sees(t, admitted, web+":80", "web")
	h.Sees(t, stranger, web+":80", "web")

	const copied = "iptables -A FORWARD -i vmnet1 -o wfs+ -j ACCEPT"
	h.warns(t, "install --dry-run", "admits them only to lan0; to keep that path, type `"+copied+"`")
	runScript(t, h.Engine, copied)
	flow := harness.StartFlow(t, admitted, web+":53")
	h.warns(t, "install", "the clients on virbr0 lose the LAN containers")
	flow.CheckNoLoss(t)
	h.Sees(t, admitted, web+":80", "web")
	awaitClosed(t, stranger, web+":80")

	h.Net(t, "sh", "-ec", "iptables-nft -A FORWARD -i virbr0 -o lan0 -j DROP; iptables-nft -A FORWARD -i virbr0 -j ACCEPT")
	h.Sees(t, stranger, web+":80", "web")
	_, command, found := strings.Cut(doctorRemedies(t, h.Engine)["rule-bypassed"], "type as root: ")
	if !found {
		t.Fatal("doctor does not name the rule that drops only towards the card")
	}
	runScript(t, h.Engine, command)
	awaitClosed(t, stranger, web+":80")
	wantRemedy(t, h.Engine, "rule-bypassed", "")
}

// warns runs the bundle's command, which must succeed and print a text to standard error.
func (h installHost) warns(t *testing.T, line, want string) {
	t.Helper()
	script := fmt.Sprintf("%s %s/weft %s --bin-dir %s 2>&1", h.busEnv(), harness.Suite.Bundle, line, h.Home())
	if out, err := h.AsUser("sh", "-c", script); err != nil || !strings.Contains(out, want) {
		t.Fatalf("weft %s: %v, want %q:\n%s", line, err, want, out)
	}
}
