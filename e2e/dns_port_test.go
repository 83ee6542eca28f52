//go:build e2e

package e2e

import "testing"

// TestDNSNetworkLeavesPort53ToOtherServers runs a server on port 53 of all addresses, as Pi-hole does, beside a network
// with dns=true.
func TestDNSNetworkLeavesPort53ToOtherServers(t *testing.T) {
	t.Parallel()
	const gateway, app = "10.201.0.1", "10.201.0.9"
	e := newEngine(t, nil)
	e.installPlugin(t, "engine.source="+e.socket())
	w := newWorld(t, e, ours)
	startServer := func(network string) {
		args := []string{"--network", network, "-p", "53:53", "-p", "53:53/udp"}
		e.run(t, "pihole", append(args, servers("tcp:53", "udp:53")...)...)
	}
	bothAnswer := func(when string) {
		t.Log(when)
		resolves(t, e.commandsIn(t, "app"), "www.shop.test", "127.0.0.11", app)
		w.check(when,
			probe{name: "UDP", run: dial("client", "udp", "host:53", "-wait", patience()), want: "pihole sees client"},
			probe{name: "TCP", run: dial("client", "tcp", "host:53", "-wait", patience()), want: "pihole sees client"},
		)
	}

	startServer("bridge")
	w.network("shop", "--subnet", "10.201.0.0/24", "--gateway", gateway, "-o", "names=*.shop.test=app")
	w.run("app", "--network", "shop", "--ip", app, "--dns", gateway)
	bothAnswer("the server came first")
	for _, network := range []string{"bridge", "host", "shop"} {
		e.must(t, "rm", "-f", "pihole")
		startServer(network)
		bothAnswer("the server came later, on network " + network)
	}
	e.killPlugin(t)
	e.waitPlugin(t)
	bothAnswer("the plugin has restarted")
	if nightly(t.Name() + ": a reboot") {
		e.cutPower(t)
		e.must(t, "start", "app", "pihole")
		bothAnswer("the host has rebooted")
	}
	e.must(t, "rm", "-f", "pihole")
	if out, err := e.explain(t, "app", gateway+":53/udp"); err != nil {
		t.Errorf("explain misses weft's DNS server: %s: %v", out, err)
	}
	w.close()
	e.checkClean(t)
}
