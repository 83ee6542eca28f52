//go:build e2e

package e2e

import (
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
)

// TestDNSNetworkLeavesPort53ToOtherServers runs a server on port 53 of all addresses, as Pi-hole does, beside a network
// with dns=true.
func TestDNSNetworkLeavesPort53ToOtherServers(t *testing.T) {
	t.Parallel()
	const gateway, app = "10.201.0.1", "10.201.0.9"
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "engine.source="+e.Socket())
	w := parity.NewWorld(t, e, harness.Driver)
	startServer := func(network string) {
		args := []string{"--network", network, "-p", "53:53", "-p", "53:53/udp"}
		e.Run(t, "pihole", append(args, servers("tcp:53", "udp:53")...)...)
	}
	bothAnswer := func(when string) {
		t.Log(when)
		resolves(t, commandsIn(t, e, "app"), "www.shop.test", "127.0.0.11", app)
		w.Check(when,
			parity.Probe{Name: "UDP", Run: parity.Dial("client", "udp", "host:53", "-wait", harness.Patience()), Want: "pihole sees client"},
			parity.Probe{Name: "TCP", Run: parity.Dial("client", "tcp", "host:53", "-wait", harness.Patience()), Want: "pihole sees client"},
		)
	}

	startServer("bridge")
	w.Network("shop", "--subnet", "10.201.0.0/24", "--gateway", gateway, "-o", "names=*.shop.test=app")
	w.Run("app", "--network", "shop", "--ip", app, "--dns", gateway)
	bothAnswer("the server came first")
	for _, network := range []string{"bridge", "host", "shop"} {
		e.Must(t, "rm", "-f", "pihole")
		startServer(network)
		bothAnswer("the server came later, on network " + network)
	}
	e.KillPlugin(t)
	e.WaitPlugin(t)
	bothAnswer("the plugin has restarted")
	if harness.Nightly(t.Name() + ": a reboot") {
		e.CutPower(t)
		e.Must(t, "start", "app", "pihole")
		bothAnswer("the host has rebooted")
	}
	e.Must(t, "rm", "-f", "pihole")
	if out, err := explain(t, e, "app", gateway+":53/udp"); err != nil {
		t.Errorf("explain misses weft's DNS server: %s: %v", out, err)
	}
	w.Close()
	e.CheckClean(t)
}
