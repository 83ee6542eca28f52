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

// releaseWithOpenGuestLinks is the last release that let VPN clients and virtual machines past the policy of FORWARD.
const releaseWithOpenGuestLinks = "9c8e5143"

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
