//go:build e2e

package e2e

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/supervise"
)

// keepDialing connects from a machine to an address again and again, until the test ends.
func keepDialing(t *testing.T, m *harness.Machine, to string) {
	t.Helper()
	ctx := t.Context()
	var client sync.WaitGroup
	t.Cleanup(client.Wait)
	client.Go(func() {
		for ctx.Err() == nil {
			_, _ = harness.Output(m.InNet(harness.Suite.Probe, "dial", "-timeout", "1s", "tcp", to)) // The path may be closed.
			supervise.Sleep(ctx, 100*time.Millisecond)
		}
	})
}

// TestExplainWatchesDeviceThroughNAT has a device behind the host's second card.
func TestExplainWatchesDeviceThroughNAT(t *testing.T) {
	t.Parallel()
	const client, web, web6 = "10.5.0.2", "198.51.100.161:80", "[fd06::161]:80"
	h := newInstallHost(t, map[string]any{"ip6tables": false})
	h.InstallPlugin(t)
	device := deviceBehind(t, h, "eth1", "10.5.0", false)
	h.Net(t, "sh", "-ec", "iptables -P FORWARD DROP; ip addr add fd05::1/64 dev eth1 nodad")
	device.Net(t, "sh", "-ec", "ip addr add fd05::2/64 dev eth0 nodad; ip route add default via fd05::1")
	h.WeftNetwork(t, "shop", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	h.WeftNetwork(t, "lan", lan4Args("-o", "mode=macvlan", "-o", "host_access=true", "--ipv6", "--subnet", "fd06::/64")...)
	h.Run(t, "app", "--network", "shop", "-p", "8555:80")
	h.Run(t, "web", "--network", "lan", "--ip", "198.51.100.161", "--ip6", "fd06::161", "-p", "8556:80")

	for _, port := range []string{":8555", ":8556"} {
		for _, address := range []string{"10.5.0.1", harness.Host4} {
			t.Run(address+port, func(t *testing.T) {
				keepDialing(t, device, address+port)
				explainSays(t, h.Engine, client, "host"+port, "reaches host"+port+".\n<nil>")
				explainSays(t, h.Engine, client, harness.Second4+port, "may use another address")
			})
		}
	}
	t.Run("host access", func(t *testing.T) {
		keepDialing(t, device, web)
		rule := explainSays(t, h.Engine, client, web, "does not reach", "-d 198.51.100.161")
		h.Net(t, "sh", "-ec", rule)
		h.Sees(t, device, web, "web")
		explainSays(t, h.Engine, client, web, "reaches web:80.\n<nil>")
	})
	t.Run("host access by IPv6", func(t *testing.T) {
		harness.OnlyNightly(t, "waits for the guard to end; in make test-all, see TestGuardRemedyOpensOneLANContainer")
		keepDialing(t, device, web6)
		do := explainSays(t, h.Engine, "fd05::2", web6, "does not reach", "docs/firewall.md#vpn-clients-and-lan-containers")
		_, commands, _ := strings.Cut(do, "): ")
		h.Net(t, "sh", "-ec", commands)
		explainSays(t, h.Engine, "fd05::2", web6, "reaches web:80.\n<nil>")
		h.Sees(t, device, web6, "web")
	})
}
