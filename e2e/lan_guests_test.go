//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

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

// The host admits its virtual machines everywhere, except to the LAN's card.
func TestDoctorClosesLANContainersToGuestsThatAreKeptOffTheLAN(t *testing.T) {
	t.Parallel()
	const web = "198.51.100.161"
	h := installHost{harness.NewEngine(t, nil)}
	guest := deviceBehind(t, h, "virbr0", "10.7.0", true)
	h.Net(t, "sh", "-ec", `iptables-nft -P FORWARD DROP
		iptables-nft -A FORWARD -i virbr0 -o lan0 -j DROP
		iptables-nft -A FORWARD -i virbr0 -j ACCEPT`)
	h.InstallPlugin(t)
	h.WeftNetwork(t, "lan", lan4Args("-o", "mode=macvlan", "-o", "host_access=true")...)
	h.Run(t, "web", "--network", "lan", "--ip", web)
	h.Sees(t, guest, web+":80", "web")

	_, command, found := strings.Cut(doctorRemedies(t, h.Engine)["rule-bypassed"], "type as root: ")
	if !found {
		t.Fatal("doctor does not name the rule that drops only towards the card")
	}
	runScript(t, h.Engine, command)
	awaitClosed(t, guest, web+":80")
	wantRemedy(t, h.Engine, "rule-bypassed", "")
}
