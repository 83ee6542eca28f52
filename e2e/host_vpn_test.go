//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	// The host reaches these addresses of the client's machine only by a default route.
	distant4, distant6 = "203.0.113.9", "2001:db8:9::9"
	// These are the host's addresses in the tunnel, and those of the tunnel's other end.
	hostInVPN4, hostInVPN6 = "100.64.0.2", "2001:db8:64::2"
	peerInVPN4, peerInVPN6 = "100.64.0.1", "2001:db8:64::1"

	// exitNodeRules adds or deletes ($0) the routing rules of Tailscale, and an exit node behind the link $1.
	exitNodeRules = `for f in -4 -6; do
		ip $f route $0 default dev $1 table 52
		ip $f rule $0 pref 5210 fwmark 0x80000/0xff0000 lookup main
		ip $f rule $0 pref 5230 fwmark 0x80000/0xff0000 lookup default
		ip $f rule $0 pref 5250 fwmark 0x80000/0xff0000 unreachable
		ip $f rule $0 pref 5270 lookup 52
	done`
)

// wgQuick brings a tunnel up on a machine until the test ends. It returns the name of the link, which is unique because
// all namespaces share the directory of wireguard-go's control sockets.
func wgQuick(t *testing.T, m *harness.Machine, prefix, config string) string {
	t.Helper()
	link := fmt.Sprint(prefix, os.Getpid())
	file := filepath.Join(t.TempDir(), link+".conf")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Net(t, "sh", "-c", `wg-quick up "$0" >"$0.log" 2>&1 || { cat "$0.log" >&2; exit 1; }`, file)
	t.Cleanup(func() { m.Net(t, "wg-quick", "down", file) })
	return link
}

// vpnServer starts the other end of the host's tunnel on a new machine. It returns that machine, and the host's
// configuration, which ends in its section Interface.
func vpnServer(t *testing.T, e *harness.Engine) (*harness.Machine, string) {
	t.Helper()
	const endpoint = "198.51.100.99"
	server := harness.NewMachine(t, "server", "")
	e.LAN.Plug(t, server, endpoint+"/24")
	keyPair := func() (private, public string) {
		keys := strings.Fields(server.Net(t, "sh", "-ec", "k=$(wg genkey); echo $k; echo $k | wg pubkey"))
		return keys[0], keys[1]
	}
	serverKey, serverPublic := keyPair()
	hostKey, hostPublic := keyPair()
	wgQuick(t, server, "wgs", fmt.Sprintf("[Peer]\nPublicKey=%s\nAllowedIPs=%s,%s\n[Interface]\nPrivateKey=%s\nListenPort=51820\nAddress=%s,%s\n",
		hostPublic, hostInVPN4, hostInVPN6, serverKey, peerInVPN4, peerInVPN6))
	// Both ways out lead to the distant addresses, so the name in an answer shows which one was taken.
	for _, m := range []*harness.Machine{server, e.LAN.Client} {
		m.Net(t, "sh", "-ec", "ip addr add $0 dev lo; ip addr add $1 dev lo nodad", distant4, distant6)
		m.Serve(t, "tcp:7000")
	}
	return server, fmt.Sprintf("[Peer]\nPublicKey=%s\nAllowedIPs=0.0.0.0/0,::/0\nEndpoint=%s:51820\n[Interface]\nPrivateKey=%s\nMTU=1280\nAddress=%s,%s\n",
		serverPublic, endpoint, hostKey, hostInVPN4, hostInVPN6)
}

// TestContainersWorkBesideHostVPN starts VPNs on a host whose containers run already.
func TestContainersWorkBesideHostVPN(t *testing.T) {
	t.Parallel()
	const station = "198.51.100.160"
	e := harness.NewEngine(t, nil)
	client := e.LAN.Client
	e.Net(t, "sh", "-ec", "ip route replace default via $0; ip -6 route replace default via $1", harness.Client4, harness.Client6)
	e.InstallPlugin(t)
	server, config := vpnServer(t, e)
	e.WeftNetwork(t, "dual", "--ipv6", "--subnet", "10.71.0.0/24", "--subnet", "fd00:71::/64")
	e.Run(t, "web", "--network", "dual", "-p", "8080:80", "-p", "8080:53/udp")
	e.Run(t, "builtin", "-p", "8081:80")
	w := parity.NewWorld(t, e, harness.Driver)
	w.PIDs["web"] = e.ContainerPID(t, "web")
	answers := func(t *testing.T, from, proto, to, want string) {
		t.Helper()
		if got := w.DialFrom(from, proto, to, "-wait", harness.Patience()); got != want {
			t.Errorf("%s to %s/%s: %s, want %s", from, to, proto, got, want)
		}
	}
	timesOut := func(t *testing.T, from, to string) {
		t.Helper()
		if got := w.DialFrom(from, "tcp", to); got != "timeout" {
			t.Errorf("%s to %s: %s, want a timeout", from, to, got)
		}
	}
	w.Address["distant"], w.Address["distant6"] = distant4, distant6
	clientUses := func(t *testing.T, v4, v6 string) {
		t.Helper()
		client.Net(t, "sh", "-ec", "ip route replace $0 dev lan0 src $1; ip route replace $2 dev lan0 src $3", harness.Host4, v4, harness.Host6, v6)
	}
	checkRoutes := func(t *testing.T) {
		t.Helper()
		answers(t, "web", "tcp", "distant:7000", "server sees "+hostInVPN4)
		answers(t, "web", "tcp", "distant6:7000", "server sees "+hostInVPN6)
		e.Sees(t, server, hostInVPN4+":8080", peerInVPN4)
		e.Sees(t, server, "["+hostInVPN6+"]:8080", peerInVPN6)
		e.Sees(t, e.Machine, "127.0.0.1:8080", "web")
		e.Sees(t, e.Machine, "[::1]:8080", "web")
		clientUses(t, harness.Client4, harness.Client6)
		answers(t, "client", "tcp", "host:8080", "web sees client")
		answers(t, "client", "tcp", "host6:8080", "web sees client")
		clientUses(t, distant4, distant6)
		for _, proto := range []string{"tcp", "udp"} {
			answers(t, "client", proto, "host:8080", "web sees "+distant4)
			answers(t, "client", proto, "host6:8080", "web sees "+distant6)
		}
		timesOut(t, "client", "host:8081") // the built-in driver
	}
	e.Sees(t, client, harness.Host4+":8081", "builtin")

	t.Run("exit node", func(t *testing.T) {
		e.Net(t, "sysctl", "-w", "net.ipv4.conf.all.rp_filter=2")
		link := wgQuick(t, e.Machine, "wgt", config+"Table=off\nFwMark=0x80000\n")
		e.Net(t, "sh", "-ec", exitNodeRules, "add", link)
		defer e.Net(t, "sh", "-ec", exitNodeRules, "del", link)
		checkRoutes(t)

		e.WeftNetwork(t, "lan", lanArgs(station+"/28", "-o", "mode=macvlan", "-o", "host_access=true")...)
		e.Run(t, "station", "--network", "lan", "--ip", station, "-p", "8082:80")
		e.Sees(t, e.Machine, station+":80", "station")
		e.Sees(t, client, harness.Host4+":8082", "station")

		for from, want := range map[string]string{"web": "reaches", "builtin": "prefers table 52"} {
			if out, _ := explain(t, e, from, distant4+":7000"); !strings.Contains(out, want) {
				t.Errorf("weft explain does not say %q: %s", want, out)
			}
		}
	})
	t.Run("split default route", func(t *testing.T) {
		link := wgQuick(t, e.Machine, "wgz", config+"Table=off\n")
		e.Net(t, "sh", "-ec", "for half in ::/1 8000::/1 0.0.0.0/1 128.0.0.0/1; do ip route add $half dev $0; done", link)
		checkRoutes(t)
	})
	t.Run("wg-quick", func(t *testing.T) {
		// With a strict filter, the host ignores ARP requests from the distant address.
		client.Net(t, "sysctl", "-w", "net.ipv4.conf.all.arp_announce=2")
		e.Net(t, "sysctl", "-w", "net.ipv4.conf.all.rp_filter=1")
		wgQuick(t, e.Machine, "wgq", config)
		checkRoutes(t)

		e.WeftNetwork(t, "site", "-o", "mode=routed", "--subnet", "10.44.0.0/24")
		e.Run(t, "routed", "--network", "site", "--ip", "10.44.0.9", "-p", "80")
		client.Net(t, "ip", "route", "add", "10.44.0.0/24", "via", harness.Host4, "src", distant4)
		e.Sees(t, client, "10.44.0.9:80", distant4)
		if route := e.Net(t, "ip", "route", "get", distant4, "from", "10.44.0.1"); !strings.Contains(route, "dev wgq") {
			t.Errorf("connections from the routed subnet bypass the VPN: %s", route)
		}

		// A new network makes the engine move its jump to DOCKER-USER above the kill switch.
		e.Net(t, "iptables", "-I", "FORWARD", "-o", "lan0", "-j", "DROP")
		e.WeftNetwork(t, "later")
		e.Run(t, "proxied", "--network", "later", "-p", "8083:80", "-p", "8083:53/udp")
		if got := w.DialFrom("client", "udp", "host6:8083", "-wait", harness.Patience()); !strings.HasPrefix(got, "proxied sees") {
			t.Errorf("UDP through the proxy: %s", got)
		}
		inVPN := server.Net(t, harness.Suite.Probe, "dial", "-wait", harness.Patience(), "udp", "["+hostInVPN6+"]:8083")
		if !strings.Contains(inVPN, "proxied") {
			t.Errorf("UDP through the VPN and the proxy: %s", inVPN)
		}
		hasMTU(t, e, "proxied", 1280)
		e.Sees(t, client, "["+harness.Host6+"]:8083", "proxied")
		e.WeftNetwork(t, "last") // weft checks the position of its rule in FORWARD
		timesOut(t, "client", "host:8080")
	})
	timesOut(t, "web", "distant:7000") // the kill switch holds without the tunnel
	e.Net(t, "iptables", "-D", "FORWARD", "-o", "lan0", "-j", "DROP")
	answers(t, "web", "tcp", "distant:7000", "client sees host")
	waittest.For(t, "weft's rules end with the VPN", func() error {
		rules := e.Net(t, "sh", "-ec", "ip rule; ip -6 rule; nft list chains")
		if strings.Contains(rules, "fwmark 0x77") || strings.Contains(rules, "reply_route") {
			return fmt.Errorf("left: %s", rules)
		}
		return nil
	})
}
