package main

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// faultCase is a test case: a network fault, a query for `weft explain`, and the expected verdict.
type faultCase struct {
	name    string
	breaks  string // breaks has the commands that cause the fault, as "WHERE: COMMANDS"; WHERE is the host or a container.
	repairs string
	query   string
	want    string // want is the expected output of --minimal.
}

// healthyCases are queries on a host without faults.
var healthyCases = []faultCase{
	{"nothing is wrong", "", "", "client web", "reachable"},
	{"a program listens", "", "", "client web:80", "reachable"},
	{"the host reaches a container", "", "", "host web:80", "reachable"},
	{"a published port", "", "", "db host:8080", "reachable"},
	{"out to the LAN", "", "", "client 192.0.2.9", "reachable"},
	{"IPv6", "", "", "client web -6", "reachable"},
	{"a container with another one's network", "", "", "client sidecar:80", "reachable"},
	{"from such a container", "", "", "sidecar client", "reachable"},
	{"a container with the host's network", "", "", "client agent:82", "not-listening agent:82"},
	{"UDP, and nothing listens", "", "", "client web:54/udp", "not-listening web:54/udp"},
	{"a published port of UDP without a program", "", "", "db host:8054/udp", "not-listening web:54/udp"},
	{"UDP to the LAN, and nothing listens", "", "", "client 192.0.2.9:54/udp", "not-listening 192.0.2.9:54/udp"},
	{"nothing listens", "", "", "client web:82", "not-listening web:82"},
	{"nothing is published there", "", "", "client host:82", "not-listening host:82"},
	{"a published port without a program", "", "", "db host:8082", "not-listening web:82"},
	{"listens on loopback", "", "", "client web:81", "loopback-only web:81"},
	{"the host's port in place of the container's", "", "", "client web:8080", "not-listening web:8080"},
	{"by the name of a Compose service", "", "", "client shop:80", "reachable"},
	{"a stopped container", "", "", "client old", "not-running old"},
	{"a stopped sender, and a name that another host may have", "", "", "old elsewhere:5432", "not-running old"},
	{"a paused container", "", "", "client frozen", "not-running frozen"},
	{"IPv6 from a container without it", "", "", "plain [fd00:1::2]:80", "address-missing plain"},
	{"no network in common", "", "", "client db", "no-common-network client"},
	{"another network", "", "", "client 10.2.0.2", "networks-apart red"},
	{"out of an internal network", "", "", "vault 192.0.2.9", "internal-network inner"},
	{"into an internal network", "", "", "client 10.3.0.2", "internal-network inner"},
	{"refused by a policy", "", "", "api store:80", "policy shop"},
	{"a ping that a policy refuses", "", "", "api store", "policy shop"},
	{"a policy that lets only answers out", "", "", "api 192.0.2.9", "policy shop"},
	{"a policy that keeps the host out", "", "", "host store:80", "policy shop"},
	{"a policy that closes the host, as with Docker's own bridges", "host: sysctl -q --ignore net.bridge.bridge-nf-call-iptables=1",
		"host: sysctl -q --ignore net.bridge.bridge-nf-call-iptables=0", "api host:2222", "policy shop"},
	{"allowed by a policy", "", "", "api store:81", "not-listening store:81"},
}

// healthySilentCases are queries on a host without faults whose probe gets no reply.
var healthySilentCases = []faultCase{
	{"IPv6, and nobody has the address", "", "", "client fd00:1::99", "no-neighbor fd00:1::99"},
	{"UDP, and a program listens", "", "", "client web:53/udp", "reachable"},
	{"a published port of UDP", "", "", "db host:8053/udp", "reachable"},
	{"a LAN container, without host access", "", "", "client 10.5.0.2", "no-host-access lan"},
	{"from a LAN container without host access to a bridge", "", "", "cam 10.1.0.2", "networks-apart blue"},
	{"from a LAN container to a bridge", "", "", "tv 10.1.0.2:80", "networks-apart blue"},
	{"a LAN container's published port without a program", "", "", "db host:8083", "not-listening cam:83"},
	{"ICC off", "", "", "ada bob", "containers-apart apart"},
	{"nobody has the address", "", "", "client 10.1.0.99", "no-neighbor 10.1.0.99"},
}

// These are the link names of network blue's bridge, and of the host's end of container web's veth.
var (
	blueBridge = record.BridgeName(servetest.HexID("blue"))
	webPort    = record.HostEnd(servetest.HexID("weblue"))
)

// faults lists the faults that make a probe fail at once, or in a firewall rule that the trace shows.
var faults = []faultCase{
	{"no default route", "client: ip route del default", "client: ip route add default via 10.1.0.1", "client 192.0.2.9", "no-route client"},
	{"gateway gone", "host: ip addr del 10.1.0.1/24 dev " + blueBridge, "host: ip addr add 10.1.0.1/24 dev " + blueBridge, "client 192.0.2.9",
		"host-route client"},
	{"FORWARD drops", "host: iptables-nft -I FORWARD -j DROP", "host: iptables-nft -D FORWARD -j DROP", "client 192.0.2.9", "filtered iptables"},
	{"FORWARD rejects", "host: iptables-nft -I FORWARD -p tcp -j REJECT", "host: iptables-nft -D FORWARD -p tcp -j REJECT", "client 192.0.2.9:80",
		"filtered iptables"},
	{"ufw", "host: iptables-nft -N ufw-user-forward; iptables-nft -A ufw-user-forward -j DROP; iptables-nft -I FORWARD -j ufw-user-forward",
		"host: iptables-nft -D FORWARD -j ufw-user-forward; iptables-nft -F ufw-user-forward; iptables-nft -X ufw-user-forward", "client 192.0.2.9",
		"filtered ufw"},
	{"UDP dropped", "host: iptables-nft -I FORWARD -p udp -j DROP", "host: iptables-nft -D FORWARD -p udp -j DROP", "client 192.0.2.9:53/udp",
		"filtered iptables"},
	{"answers dropped",
		"host: nft add table ip mine; nft add chain ip mine f '{ type filter hook forward priority 0; }'; nft add rule ip mine f icmp type echo-reply drop",
		"host: nft delete table ip mine", "client 192.0.2.9", "filtered table mine"},
	{"a container's own firewall", "web: nft add table ip own; nft add chain ip own i '{ type filter hook input priority 0; policy drop; }'",
		"web: nft delete table ip own", "client web:80", "filtered table own"},
	{"another way back", "both: ip route add 10.1.0.3 via 10.2.0.1 dev eth1", "both: ip route del 10.1.0.3", "client both", "other-way-back both"},
	{"a port that Docker's own driver publishes",
		"host: iptables-nft -t nat -A PREROUTING -p tcp --dport 8099 -j DNAT --to 10.1.0.2:99; " +
			"iptables-nft -t nat -A POSTROUTING -p tcp --dport 99 -j MASQUERADE",
		"host: iptables-nft -t nat -F PREROUTING; iptables-nft -t nat -F POSTROUTING", "client host:8099", "not-listening host:8099"},
}

// silentFaults returns the faults after which a probe gets no reply. legacy is the command for iptables-legacy.
func silentFaults(legacy string) []faultCase {
	return []faultCase{
		{"interface down", "web: ip link set eth0 down", "web: ip link set eth0 up; ip route add default via 10.1.0.1", "client web", "link-down web"},
		{"address gone", "web: ip addr del 10.1.0.2/24 dev eth0", "web: ip addr add 10.1.0.2/24 dev eth0; ip route add default via 10.1.0.1", "client web",
			"address-missing web"},
		{"host's end down", "host: ip link set " + webPort + " down", "host: ip link set " + webPort + " up", "client web", "link-down " + webPort},
		{"not in its bridge", "host: ip link set " + webPort + " nomaster", "host: ip link set " + webPort + " master " + blueBridge, "client web",
			"port-missing " + webPort},
		{"bridge down", "host: ip link set " + blueBridge + " down", "host: ip link set " + blueBridge + " up", "client web", "link-down " + blueBridge},
		{"no forwarding", "host: sysctl -qw net.ipv4.ip_forward=0", "host: sysctl -qw net.ipv4.ip_forward=1", "client 192.0.2.9", "forwarding-off host"},
		{"iptables-legacy", "host: " + legacy + " -I FORWARD -j DROP", "host: " + legacy + " -D FORWARD -j DROP", "client 192.0.2.9",
			"filtered iptables-legacy"},
		{"no answer from the LAN", "outside: nft add table ip own; nft add chain ip own i '{ type filter hook input priority 0; policy drop; }'",
			"outside: nft delete table ip own", "client 192.0.2.9", "no-answer-elsewhere 192.0.2.9"},
		{"no way back", "web: ip route add unreachable 10.1.0.3", "web: ip route del unreachable 10.1.0.3", "client web", "no-way-back web"},
		{"a VPN's route", "host: ip route add 10.1.0.0/25 dev lan0", "host: ip route del 10.1.0.0/25", "host web", "host-route web"},
		{"strict source check", "outside: ip route add 192.0.2.1 via 198.51.100.1; ip neigh replace 198.51.100.1 lladdr 02:00:00:00:00:01 dev eth1",
			"outside: ip route del 192.0.2.1", "client 192.0.2.9", "source-check alt0"},
		{"a silent host of the cluster",
			"host: ip addr del 10.1.0.1/24 dev " + blueBridge + "; ip link add vx0 type vxlan id 5 dstport 4793; ip link set vx0 up; " +
				"ip neigh add 10.1.0.77 lladdr 02:00:00:00:00:77 dev " + blueBridge +
				"; bridge fdb add 02:00:00:00:00:77 dev vx0 dst 192.0.2.77",
			"host: ip link del vx0; ip neigh del 10.1.0.77 dev " + blueBridge + "; ip addr add 10.1.0.1/24 dev " + blueBridge, "client 10.1.0.77",
			"host-unreachable host2"},
	}
}

// These faults drop only large packets.
var (
	largePings = faultCase{"large pings, when connections work", "host: iptables-nft -I FORWARD -p icmp -m length --length 1001:65535 -j DROP",
		"host: iptables-nft -D FORWARD -p icmp -m length --length 1001:65535 -j DROP",
		"client 192.0.2.9:80", "reachable"}
	largePackets = faultCase{"large packets", "host: iptables-nft -I FORWARD -m length --length 1401:65535 -j DROP",
		"host: iptables-nft -D FORWARD -m length --length 1401:65535 -j DROP", "client 192.0.2.9", "large-packets-lost 1400"}
)

// sample returns every third case, or with make test-all every case.
func sample[T any](t *testing.T, cases []T) (list []T) {
	t.Helper()
	for chunk := range slices.Chunk(cases, tiertest.Size(t, 1, 3)) {
		list = append(list, chunk[0])
	}
	return list
}

// TestExplainNamesTheCauseOfEachNetworkFault breaks a host in ways that users encounter. Most of its time is spent waiting for probes, so each part
// has a host of its own.
func TestExplainNamesTheCauseOfEachNetworkFault(t *testing.T) {
	t.Parallel()
	t.Run("nothing is broken", func(t *testing.T) {
		t.Parallel()
		x := newBridgeHost(t)
		x.addOtherContainers()
		x.replacePluginWithFake()
		x.checkOutputForms()
		x.check(longTimeouts, sample(t, healthyCases)...)
		x.check(silentTimeouts, sample(t, healthySilentCases)...)
		x.checkLiveAdvice()
	})
	t.Run("faults", func(t *testing.T) {
		t.Parallel()
		x := newBridgeHost(t)
		x.replacePluginWithFake()
		x.check(longTimeouts, sample(t, faults)...)
		x.check(explain.Timeouts{Probe: waittest.Timeout}, largePings)
		x.check(mixedTimeouts, largePackets)
		x.checkLiveMode()
		x.checkTraceCleanup()
	})
	t.Run("silent faults", func(t *testing.T) {
		t.Parallel()
		x := newBridgeHost(t)
		x.replacePluginWithFake()
		x.last.Cluster.Peers = []cluster.Peer{{Name: "host2", VTEP: netip.MustParseAddr("192.0.2.77"), Unreachable: time.Now()}}
		legacy := "XTABLES_LOCKFILE=" + filepath.Join(t.TempDir(), "xtables.lock") + " iptables-legacy"
		x.check(silentTimeouts, sample(t, silentFaults(legacy))...)
		x.awaitPaths()
		x.checkPingLayers()
	})
	t.Run("other hosts", func(t *testing.T) {
		t.Parallel()
		x := newBridgeHost(t)
		x.replacePluginWithFake()
		x.checkLANClients()
		x.checkRemoteHost()
	})
}

// newBridgeHost returns a host with containers on the bridge networks blue and red.
func newBridgeHost(t *testing.T) *testHost {
	t.Helper()
	x := newTestHost(t)
	x.Network("blue", 1, "")
	x.Network("red", 2, "")
	x.Connect("web", "blue", "10.1.0.2", `"com.docker.network.portmap":[`+
		`{"Proto":6,"Port":80,"HostPort":8080,"HostPortEnd":8080},{"Proto":6,"Port":82,"HostPort":8082,"HostPortEnd":8082},`+
		`{"Proto":17,"Port":53,"HostPort":8053,"HostPortEnd":8053},{"Proto":17,"Port":54,"HostPort":8054,"HostPortEnd":8054}]`)
	x.Connect("client", "blue", "10.1.0.3", "")
	x.Connect("both", "blue", "10.1.0.4", "")
	x.Connect("both", "red", "10.2.0.4", "")
	x.Connect("db", "red", "10.2.0.2", "")
	x.Connect("old", "blue", "10.1.0.9", "")
	x.Containers["old"].State.Status = "exited"
	x.Containers["web"].Service = "shop"
	x.listen("web", "0.0.0.0:80")
	x.listen("outside", "0.0.0.0:80")
	x.listen("web", "127.0.0.1:81")
	x.listen("web", "udp 10.1.0.2:53")
	x.awaitPaths()
	return x
}

// addOtherContainers adds internal, isolated, policy and macvlan networks, and containers that are paused or share a
// network namespace.
func (x *testHost) addOtherContainers() {
	x.t.Helper()
	x.Network("inner", 3, `"com.docker.network.internal":true`)
	x.Connect("vault", "inner", "10.3.0.2", "")
	x.Network("apart", 4, `"com.docker.network.generic":{"com.docker.network.bridge.enable_icc":"false"}`)
	x.Connect("ada", "apart", "10.4.0.2", "")
	x.Connect("bob", "apart", "10.4.0.3", "")
	x.Network("shop", 6, `"com.docker.network.generic":{"policy":"closed","egress_policy":"none","allow":"api -> store tcp 81"}`)
	x.Connect("api", "shop", "10.6.0.2", `"group":"api"`)
	x.Connect("store", "shop", "10.6.0.3", `"group":"store"`)
	x.Network("lan", 5, `"com.docker.network.generic":{"mode":"macvlan","parent":"lan0"}`)
	x.Connect("cam", "lan", "10.5.0.2", `"com.docker.network.portmap":[{"Proto":6,"Port":83,"HostPort":8083,"HostPortEnd":8083}]`)
	x.Network("hall", 7, `"com.docker.network.generic":{"mode":"macvlan","parent":"lan0","host_access":"true"}`)
	x.Connect("tv", "hall", "10.7.0.2", "")
	x.Connect("plain", "red", "10.2.0.7", "")
	x.Sh("plain", "ip -6 addr flush dev eth0")
	x.Containers["plain"].Endpoints[0].IPv6 = netip.Addr{}
	x.Connect("frozen", "blue", "10.1.0.8", "")
	x.Containers["frozen"].State.Status = "paused"
	x.Containers["sidecar"] = &engine.Container{ID: servetest.HexID("sidecar"), Name: "sidecar", State: engine.ContainerState{Status: "running"}}
	x.Containers["agent"] = &engine.Container{ID: servetest.HexID("agent"), Name: "agent", State: engine.ContainerState{Status: "running"}}
	x.PIDs[servetest.HexID("sidecar")] = x.PIDs[servetest.HexID("web")]
	x.PIDs[servetest.HexID("agent")] = x.Host.Start("sleep", "600").Process.Pid
}

// check causes each fault, runs its query with the given timeouts, and repairs the fault.
func (x *testHost) check(timeouts explain.Timeouts, cases ...faultCase) {
	x.t.Helper()
	x.timeouts = timeouts
	for _, c := range cases {
		x.awaitPaths()
		x.breaks(c.breaks)
		out, code := x.explain(append(strings.Fields(c.query), "--minimal")...)
		want := 1
		if c.want == "reachable" {
			want = 0
		}
		if strings.TrimSpace(out) != c.want || code != want {
			full, _ := x.explain(append(strings.Fields(c.query), "--detail")...)
			x.t.Errorf("%s: weft explain %s: exit code %d, %swant %s\n%s", c.name, c.query, code, out, c.want, full)
		}
		x.breaks(c.repairs)
	}
}

// awaitPaths waits until client reaches web and the LAN. A link that is set up carries traffic only a moment later.
func (x *testHost) awaitPaths() {
	x.t.Helper()
	for _, to := range []string{"10.1.0.2:80", "192.0.2.9:80"} {
		waittest.For(x.t, "client reaches "+to, func() (err error) {
			var conn net.Conn
			x.NS["client"].Do(func() { conn, err = net.DialTimeout("tcp", to, time.Second) })
			if err != nil {
				return err
			}
			return conn.Close()
		})
	}
}

// checkOutputForms checks the output of `weft explain` for invalid arguments, and without --minimal.
func (x *testHost) checkOutputForms() {
	x.t.Helper()
	for query, want := range map[string]string{
		"client nobody":       "weft: nobody: no such container",
		"client web/udp":      "weft: web/udp: not a container, site or address with a port",
		"client web:http":     "weft: web:http: not a container, site or address with a port",
		"192.0.2.9 192.0.2.8": "weft: 192.0.2.9 and 192.0.2.8: belong to no container",
		"client":              "weft: explain client: wrong number of arguments; write weft explain FROM TO[:PORT[/udp]]",
		"a b --json --detail": "weft: explain: --detail, --minimal and --json exclude each other",
	} {
		if out, code := x.explain(strings.Fields(query)...); code != 2 || !strings.HasPrefix(out, want) {
			x.t.Errorf("weft explain %s: exit code %d, %s\nwant 2, %s", query, code, out, want)
		}
	}
	watch := tiertest.Size(x.t, 5*time.Second, 100*time.Millisecond)
	x.timeouts.Watch = tiertest.Size(x.t, 0, watch) // A timeout of 0 selects the default.
	for query, want := range map[string]string{
		"192.0.2.9 web:80": fmt.Sprintf("let it contact web:80 now; weft waits %v\nunknown whether 192.0.2.9 reaches web:80: "+
			"weft saw no attempt within %[1]v.\nDo: if it uses the published port, ask for host:8080\n", watch),
		"client web:8080": "8080 is the host's port for port 80 in web, and nothing listens at 8080 there.\nDo: write web:80, or host:8080\n",
	} {
		if out, code := x.explain(strings.Fields(query)...); code != 1 || !strings.HasSuffix(out, want) {
			x.t.Errorf("weft explain %s: exit code %d, %s\nwant %s", query, code, out, want)
		}
	}
	out, _ := x.explain("client", "web:82", "--json")
	var a explain.Answer
	if err := json.Unmarshal([]byte(out), &a); err != nil || a.Code != explain.NotListening || len(a.Steps) < 5 {
		x.t.Errorf("--json: %v\n%s", err, out)
	}
	out, _ = x.explain("client", "web:82", "--detail")
	first, rest, _ := strings.Cut(out, "\n")
	if first != "client does not reach web:82: nothing listens at port 82 in web." || !strings.Contains(rest, "\nSTOP  web ") {
		x.t.Errorf("--detail:\n%s", out)
	}
}

// checkLANClients checks `weft explain` for a LAN device that contacts this host, with and without bridge-nf-call-iptables,
// which Docker 27 and older turn on.
func (x *testHost) checkLANClients() {
	x.t.Helper()
	for _, filtered := range tiertest.Size(x.t, []bool{true, false}, []bool{netnstest.HasBridgeNetfilter()}) {
		netnstest.FilterBridges(x.t, filtered)
		for _, c := range sample(x.t, []struct {
			proto    string
			port     int
			want     string
			timeouts explain.Timeouts
		}{
			{"tcp", 8080, "reachable", longTimeouts}, {"tcp", 8082, "not-listening web:82", longTimeouts}, {"tcp", 82, "not-listening host:82", longTimeouts},
			{"udp", 8053, "reachable", silentTimeouts}, {"udp", 8054, "not-listening web:54/udp", longTimeouts},
			{"udp", 99, "not-listening host:99/udp", longTimeouts},
		}) {
			x.timeouts = c.timeouts
			asked := make(chan struct{})
			var calls sync.WaitGroup
			calls.Go(func() {
				x.Outside.Do(func() {
					for {
						select {
						case <-asked:
							return
						case <-time.After(100 * time.Millisecond):
							if conn, err := net.DialTimeout(c.proto+"4", fmt.Sprintf("192.0.2.1:%d", c.port), time.Second); err == nil {
								_, _ = conn.Write([]byte("?")) // With UDP, only a write sends a packet.
								_ = conn.Close()
							}
						}
					}
				})
			})
			out, _ := x.explain("192.0.2.9", fmt.Sprintf("host:%d/%s", c.port, c.proto), "--minimal")
			close(asked)
			calls.Wait()
			if _, got, _ := strings.Cut(strings.TrimSpace(out), "\n"); got != c.want {
				x.t.Errorf("192.0.2.9 contacts port %d/%s, frames filtered %t: %s\nwant %s", c.port, c.proto, filtered, out, c.want)
			}
		}
		const drop = "nft add table ip own; nft add chain ip own i '{ type filter hook input priority 0; policy drop; }'"
		x.Sh("outside", drop)
		x.timeouts = silentTimeouts
		if out, _ := x.explain("client", "192.0.2.9", "--minimal"); strings.TrimSpace(out) != "no-answer-elsewhere 192.0.2.9" {
			x.t.Errorf("no answer from the LAN, frames filtered %t: %s", filtered, out)
		}
		x.Sh("outside", "nft delete table ip own")
	}
}

// checkPingLayers checks the layers that `weft ping` reports for a local container and for a container behind a VXLAN tunnel.
func (x *testHost) checkPingLayers() {
	x.t.Helper()
	layers := func(words ...string) (string, int) {
		out, code := x.command(append([]string{"ping", "--count", "1", "--json"}, words...)...)
		var list []explain.Layer
		if err := json.Unmarshal([]byte(out), &list); err != nil {
			return out, code
		}
		var got []string
		for _, l := range list {
			got = append(got, fmt.Sprintf("%s %s-%s %d/%d", l.Name, l.From, l.To, l.Answered, l.Sent))
		}
		return strings.Join(got, ", "), code
	}
	x.Sh("host", "ip link add vx0 type vxlan id 5 dstport 4793; ip link set vx0 up; ip neigh add 10.1.0.77 lladdr 02:00:00:00:00:77 dev "+blueBridge+
		"; bridge fdb add 02:00:00:00:00:77 dev vx0 dst 192.0.2.9")
	// Earlier heartbeats make no layer.
	x.last.Cluster.Peers = []cluster.Peer{{Name: "host2", VTEP: netip.MustParseAddr("192.0.2.9"), Tunnel: &cluster.Tunnel{Received: 9, Answered: 8}}}
	for _, c := range []struct {
		query, want string
		code        int
		timeouts    explain.Timeouts
	}{
		{"client web:80", "bridge host-client 1/1, bridge host-web 1/1, container client-web:80 1/1", 0, longTimeouts},
		{"client db", "bridge host-client 1/1, bridge host-db 1/1, container client-db 0/1", 1, mixedTimeouts},
		{"client 10.1.0.77", "underlay host-host2 1/1, bridge host-client 1/1, container client-10.1.0.77 0/1", 1, mixedTimeouts},
		{"client old", "weft: old does not run (exited); docker start old\n", 1, longTimeouts},
	} {
		x.timeouts = c.timeouts
		if got, code := layers(strings.Fields(c.query)...); got != c.want || code != c.code {
			x.t.Errorf("weft ping %s: exit code %d, %s\nwant %d, %s", c.query, code, got, c.code, c.want)
		}
	}
	x.timeouts = longTimeouts
	out, _ := x.command("ping", "client", "web")
	if !strings.HasPrefix(out, "LAYER ") || strings.Count(out, "\n") != 4 {
		x.t.Errorf("weft ping:\n%s", out)
	}
}

// checkLiveMode checks the live mode, which sends no probe, with the dropped packets of a UDP client.
func (x *testHost) checkLiveMode() {
	x.t.Helper()
	x.Sh("host", "iptables-nft -I FORWARD -p udp --dport 53 -j DROP")
	stop := x.sendDatagrams("client", "192.0.2.9:53")
	if out, code := x.explain("client", "192.0.2.9:53", "--live", "--minimal"); out != "filtered iptables\n" || code != 1 {
		x.t.Errorf("--live: exit code %d, %s", code, out)
	}
	stop()
	x.Sh("host", "iptables-nft -D FORWARD -p udp --dport 53 -j DROP")
}

// checkLiveAdvice checks that the live mode takes the port and the client from the dropped packet.
func (x *testHost) checkLiveAdvice() {
	x.t.Helper()
	defer x.sendDatagrams("api", netip.AddrPortFrom(x.Containers["store"].Endpoints[0].IPv4, 514).String())()
	for _, sides := range [][]string{{"api", "store"}, {"store", "api"}} {
		out, _ := x.explain(sides[0], sides[1], "--live")
		if !strings.HasPrefix(out, "api does not reach store:514/udp") || !strings.Contains(out, " udp 514` to") {
			x.t.Errorf("--live between %s: %s", sides, out)
		}
	}
}

// sendDatagrams sends from a container to an address, until stop is called.
func (x *testHost) sendDatagrams(from, to string) (stop func()) {
	x.t.Helper()
	var conn net.Conn
	x.NS[from].Do(func() {
		var err error
		if conn, err = net.Dial("udp", to); err != nil {
			x.t.Fatal(err)
		}
	})
	stopped := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			_, _ = conn.Write([]byte("?"))
			select {
			case <-stopped:
				return
			case <-time.After(20 * time.Millisecond):
			}
		}
	}()
	return func() {
		close(stopped)
		<-ended
		_ = conn.Close()
	}
}

// checkRemoteHost checks `weft explain --remote` for a container on a second host. A veth pair between two bridges replaces the
// tunnel.
func (x *testHost) checkRemoteHost() {
	x.t.Helper()
	x.Sh("host", "ip link add tun0 type veth peer name tun1; ip link set tun0 master "+blueBridge+" up")
	x.Outside.Take("tun1", "tun1")
	y := &testHost{World: servetest.NewWorldWithoutPlugin(x.t, x.Outside), t: x.t}
	y.NS["far"] = netnstest.New(x.t)
	x.NS["far"] = y.NS["far"]
	x.Sh("outside", "ip link add br0 type bridge; ip link set br0 up; ip link set tun1 master br0")
	const farMAC = "02:00:00:00:00:50"
	x.Sh("outside", "ip link add far0 type veth peer name far1 address "+farMAC+"; ip link set far0 master br0 up")
	// On an overlay, the local bridge answers ARP. Here, a learned entry could expire while the cable is cut.
	x.Sh("client", "ip neigh replace 10.1.0.50 lladdr "+farMAC+" dev eth0 nud permanent")
	x.Outside.Do(func() { y.NS["far"].Take("far1", "eth0", netip.MustParsePrefix("10.1.0.50/24")) })
	id := servetest.HexID("far")
	y.Containers["far"] = &engine.Container{ID: id, Name: "far", State: engine.ContainerState{Status: "running"}, Endpoints: []engine.Endpoint{
		{ID: servetest.HexID("farblue"), Network: servetest.HexID("blue"), NetworkName: "blue", IPv4: netip.MustParseAddr("10.1.0.50")},
	}}
	y.PIDs[id] = y.NS["far"].Start("sleep", "600").Process.Pid
	y.listen("far", "0.0.0.0:80")
	there := fmt.Sprintf("nsenter --net=/proc/%d/ns/net env -i %s=1 DOCKER_HOST=unix://%s",
		x.Outside.Start("sleep", "600").Process.Pid, asMain, y.EngineSocket)

	const firewall = "far: nft add table ip own; nft add chain ip own i '{ type filter hook input priority 0; policy drop; }'"
	cases := []struct {
		faultCase
		timeouts explain.Timeouts // timeouts apply to the local command.
		watch    time.Duration    // watch is how long the remote command waits for packets.
	}{
		{faultCase{"nothing is wrong", "", "", "client far:80", "reachable"}, longTimeouts, waittest.Timeout},
		{faultCase{"nothing listens there", "", "", "client far:81", "not-listening far:81"}, longTimeouts, waittest.Timeout},
		{faultCase{"a firewall there", firewall, "far: nft delete table ip own", "client far:80", "filtered table own"}, silentTimeouts, waittest.Timeout},
		{faultCase{"no way back from there", "far: ip route add unreachable 10.1.0.3", "far: ip route del unreachable 10.1.0.3", "client 10.1.0.50",
			"no-way-back far"},
			silentTimeouts, waittest.Timeout},
		{faultCase{"the cable", "outside: ip link set tun1 down", "outside: ip link set tun1 up", "client far", "no-answer-elsewhere far"},
			silentTimeouts, time.Second},
	}
	for _, c := range tiertest.Size(x.t, cases, cases[:2]) {
		x.timeouts = c.timeouts
		x.breaks(c.breaks)
		words := append(strings.Fields(c.query), "--remote", fmt.Sprintf("%s %s=%v %s", there, watchSetting, c.watch, servetest.Program))
		if out, _ := x.explain(append(words, "--minimal")...); strings.TrimSpace(out) != c.want {
			full, _ := x.explain(append(words, "--detail")...)
			x.t.Errorf("%s: weft explain %s --remote: %swant %s\n%s", c.name, c.query, out, c.want, full)
		}
		x.breaks(c.repairs)
	}
	x.checkHostileRemote()
	out, code := x.explain("client", "10.1.0.50:81", "--remote", "false")
	if code != 1 || !strings.HasPrefix(out, "weft: false: weft did not answer there: exit status 1") {
		x.t.Errorf("a command that fails: exit code %d, %s", code, out)
	}
}

// checkHostileRemote checks that a remote host's response cannot inject text into another command, or pass for this host's advice.
func (x *testHost) checkHostileRemote() {
	x.t.Helper()
	script := filepath.Join(x.t.TempDir(), "there")
	const answer = `{"from":"a","to":"b","to_address":"fd00:1::99%%;touch${IFS}x;","why":"no\nDo: iptables -F","do":"%s"}`
	content := "echo \"$@\" >>" + script + ".asked\ncat <<'E'\n" + fmt.Sprintf(answer, strings.Repeat("x", 2000)) + "\nE\n"
	if err := os.WriteFile(script, []byte(content), 0o600); err != nil {
		x.t.Fatal(err)
	}
	x.timeouts = silentTimeouts
	out, _ := x.explain("client", "far:80", "--remote", "sh "+script)
	asked, err := os.ReadFile(script + ".asked")
	if err != nil || strings.Contains(string(asked), "touch") || strings.Count(string(asked), "\n") != 2 {
		x.t.Errorf("asked there: %s, %v", asked, err)
	}
	if strings.Contains(out, "\nDo: iptables") || !strings.Contains(out, "Do: there: ") {
		x.t.Errorf("a hostile answer: %s", out)
	}
}

// checkTraceCleanup checks that the kernel removes the rules of a trace when the command is killed.
func (x *testHost) checkTraceCleanup() {
	x.t.Helper()
	cmd := servetest.Command("explain", "client", "192.0.2.9", "--live", "--state", x.StateDir)
	cmd.Env = servetest.Env("DOCKER_HOST=unix://" + x.EngineSocket)
	if err := cmd.Start(); err != nil {
		x.t.Fatal(err)
	}
	tracing := func() bool { return strings.Contains(x.Host.Exec("nft", "list", "tables"), "weft-explain") }
	x.t.Cleanup(func() { _ = cmd.Process.Kill() })
	waittest.Until(x.t, "the trace has a table", tracing)
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	waittest.Until(x.t, "the table of the trace is gone", func() bool { return !tracing() })
}

// breaks causes a fault. line has the form "WHERE: COMMANDS": the shell commands run on the host or in a container.
func (x *testHost) breaks(line string) {
	x.t.Helper()
	if where, commands, ok := strings.Cut(line, ": "); ok {
		x.Sh(where, commands)
	}
}

// The userland proxy accepts a connection even if the container refuses it.
func TestExplainLooksBehindTheUserlandProxy(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	x.Network("blue", 1, "")
	x.Connect("web", "blue", "10.1.0.2", `"com.docker.network.portmap":[{"Proto":6,"Port":80,"HostPort":8080,"HostPortEnd":8080}]`)
	says := func(want string) {
		waittest.For(t, want, func() error {
			if out, _ := x.explain("host", "[::1]:8080", "--detail"); !strings.Contains(out, want) {
				return fmt.Errorf("weft explain: %s", out)
			}
			return nil
		})
	}
	says("nothing listens at port 80 in web")
	x.NS["web"].Do(func() {
		l, err := net.Listen("tcp6", "[::]:80")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
	})
	says("host reaches")
}
