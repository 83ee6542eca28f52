//go:build e2e

package e2e

import (
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// Each fault lies outside weft, and has the symptoms of a closed port or a stopped plugin.
func TestFirstCommandNamesFaultsOfLAN(t *testing.T) {
	t.Parallel()
	const host1, host2, device, outside = "198.51.100.11", "198.51.100.12", "198.51.100.50", "203.0.113.7:80"
	one := newSiteUser(t, twoHostSite(t))
	two := one.at(1)
	lan := one.e.LAN
	intruder := lan.Station(t, "device", device+"/24")
	intruderMAC := harness.CardMAC(device)
	startOnOverlay(one)
	two.runs("weft network create lan --lan --range 198.51.100.200-209 --gateway " + harness.Client4 + "; start cam --network lan")
	ping := "weft ping web " + two.e.Address(t, "db", "blue")
	awaitRecovery := func() {
		one.e.AwaitPeerState(t, "host2", "reachable")
		two.e.AwaitPeerState(t, "host1", "reachable")
	}

	t.Log("a device takes the router's address")
	two.prints("weft explain cam "+outside, false, "Do: check that the router")
	intruder.Net(t, "ip", "addr", "add", harness.Client4+"/32", "dev", lan.Card)
	two.awaitsOutput("weft explain cam "+outside,
		"more than one MAC address answers for "+harness.Client4+": "+intruderMAC+" and "+harness.CardMAC(harness.Client4)+".")
	intruder.Net(t, "ip", "addr", "del", harness.Client4+"/32", "dev", lan.Card)

	t.Log("a cable loses every third frame")
	lan.Wire.Net(t, "nft", "table netdev cable { chain c { type filter hook ingress device p-host2 priority 0; numgen inc mod 3 0 drop; }; }")
	one.awaitsOutput(ping, "host to host2: the underlay layer lost", "check the cables")
	lan.Wire.Net(t, "nft", "delete table netdev cable")
	awaitRecovery()

	t.Log("a device takes the address of host2")
	intruder.Net(t, "ip", "addr", "add", host2+"/32", "dev", lan.Card)
	// Without a static entry, the ARP packets of host2 would end the fault now and then.
	one.e.Net(t, "ip", "neigh", "replace", host2, "dev", lan.Card, "lladdr", intruderMAC)
	one.e.AwaitPeerState(t, "host2", "unreachable")
	one.awaitsOutput("weft doctor", "more than one MAC address answers for "+host2+": "+harness.CardMAC(host2)+" and "+intruderMAC+")")
	two.e.AwaitPeerState(t, "host1", "unreachable")
	two.awaitsOutput("weft doctor", "another device on lan0 has this host's address "+host2+": "+intruderMAC+")")
	intruder.Net(t, "ip", "addr", "del", host2+"/32", "dev", lan.Card)
	one.e.Net(t, "ip", "neigh", "del", host2, "dev", lan.Card)
	awaitRecovery()

	t.Log("a route bans host1")
	two.runs("ip route add unreachable " + host1)
	two.e.AwaitPeerState(t, "host1", "unreachable")
	const lift = "ip route del unreachable " + host1 + "/32"
	two.prints("weft doctor || true", true, `this host has the route "unreachable `+host1+`/32"`, lift)
	two.runs(lift)
	awaitRecovery()

	t.Log("the switch isolates the ports of the hosts")
	for _, port := range []string{"p-host1", "p-host2"} {
		lan.Wire.Net(t, "ip", "link", "set", port, "type", "bridge_slave", "isolated", "on")
	}
	two.e.AwaitPeerState(t, "host1", "unreachable")
	two.prints("weft doctor || true", true, host1+" does not even answer ARP on lan0", "port isolation")
}
