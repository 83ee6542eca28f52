//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// TestLANIsFoundBesideVPNAndShim changes one host step by step. Any repair fails the test.
func TestLANIsFoundBesideVPNAndShim(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.Net(t, "sh", "-ec", `ip route flush exact 0/0; ip route add default via `+harness.Client4+` metric 100
		ip tuntap add tun0 mode tun; ip link set tun0 up; ip addr add 10.8.0.2/24 dev tun0; ip route add default dev tun0 metric 50`)
	e.InstallPlugin(t)
	server := e.LAN.DHCPHost(t)
	const shimMAC = "02:00:00:00:00:77"
	hasShim := false
	works := func(t *testing.T) {
		t.Helper()
		e.Run(t, "web", "--network=lan", "-p", "8080:80")
		addr := e.Address(t, "web", "lan")
		server.Has(t, addr)
		if hasShim { // The shim and the host sub-interface both answer ARP. Let the shim win.
			vantageOf(t, e, "web").run("sh", "-ec", `set -- $(ip route show root 169.254.0.0/16); ip neigh replace $1 dev eth0 lladdr `+shimMAC)
		}
		e.Sees(t, e.LAN.Client, addr+":80", "web")
		e.Sees(t, e.Machine, addr+":80", "web")
		e.Sees(t, e.LAN.Client, harness.Host4+":8080", "web")
		e.Must(t, "restart", "-t", "0", "web")
		e.Sees(t, e.Machine, e.Address(t, "web", "lan")+":80", "web")
		e.Must(t, "rm", "-f", "web")
		e.Must(t, "network", "rm", "lan")
	}
	t.Run("VPN has the best default route", func(t *testing.T) {
		weftSays(t, e, "network create lan --lan --dry-run", "parent=lan0")
		e.WeftNetwork(t, "lan", "-o", "mode=macvlan", "-o", "parent=auto", "-o", "host_access=true", "--ipam-opt", "dhcp=auto")
		works(t)
		e.WeftNetwork(t, "home", "-o", "discovery=wol")
		log := await(t, func() string { return strings.Join(e.PluginLog(t), "\n") }, "relaying wol")
		lacks(t, log, "tun0")
		e.Must(t, "network", "rm", "home")
	})
	t.Run("shim has the card's address", func(t *testing.T) {
		e.Net(t, "sh", "-ec", `ip link add link lan0 name vhost0 address `+shimMAC+` up type macvlan mode bridge
			ip addr add `+harness.Host4+`/24 dev vhost0
			ip route prepend `+lan4+` dev vhost0; ip route add default via `+harness.Client4+` dev vhost0`)
		hasShim = true
		weftSays(t, e, "network create lan --lan", "Created lan on the LAN of lan0")
		works(t)
	})
	t.Run("card is in another namespace", func(t *testing.T) {
		outer := harness.NewMachine(t, "outer", "")
		e.Net(t, "ip", "link", "set", "lan0", "netns", outer.PID())
		outer.Net(t, "ip", "link", "set", "lan0", "up")
		e.LAN.Client.Net(t, "ip", "neigh", "flush", "all")
		await(t, func() string { return e.Net(t, "ip", "link", "show", "vhost0") }, "state UP")
		weftSays(t, e, "network create lan --lan", "Created lan on the LAN of vhost0")
		works(t)
	})
	e.CheckClean(t)
}
