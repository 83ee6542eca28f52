//go:build e2e

package released

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// singleHostNetworks has networks of every mode with every group of options, for one host.
var singleHostNetworks = []network{
	{name: "plain", run: []container{
		{name: "plain-tcp", args: "-p 8081:80 -p 127.0.0.1:8082:81"},
		{name: "plain-range", args: "-p 80 -p 9100-9110:100-110/udp"},
	}},
	{name: "six", args: "--subnet 10.201.0.0/24 --gateway 10.201.0.1 --aux-address dev=10.201.0.9 --ipv6 --subnet fd20:1::/64", run: []container{
		{name: "six-auto", args: "-p 8083:80"},
		{name: "six-fixed", args: "--ip 10.201.0.77 --ip6 fd20:1::77 --mac-address 02:00:00:00:02:77"},
	}},
	{name: "router", args: "--subnet 10.219.0.0/24 --aux-address DefaultGatewayIPv4=10.219.0.254", run: []container{{name: "router1"}}},
	{name: "inside", args: "--subnet 10.202.0.0/24 --internal", run: []container{{name: "inside1"}}},
	{name: "existing", args: "--subnet 192.168.70.0/24 --ip-range 192.168.70.128/25 --gateway 192.168.70.1", options: []string{"bridge=exbr"},
		run: []container{{name: "existing1", args: "-p 8084:80"}}},
	{name: "isolated", args: "--subnet 10.203.0.0/24 --ipv6 --subnet fd20:3::/64 --internal",
		options: []string{"com.docker.network.bridge.gateway_mode_ipv4=isolated", "com.docker.network.bridge.gateway_mode_ipv6=isolated"},
		run:     []container{{name: "isolated1"}}},
	{name: "routed", args: "--subnet 10.204.0.0/24",
		options: []string{"com.docker.network.bridge.gateway_mode_ipv4=routed", "com.docker.network.bridge.trusted_host_interfaces=eth0:lan0"},
		run:     []container{{name: "routed1", args: "-p 8085:80"}}},
	{name: "open", args: "--subnet 10.205.0.0/24", options: []string{"com.docker.network.bridge.gateway_mode_ipv4=nat-unprotected"},
		run: []container{{name: "open1", args: "-p 8086:80"}}},
	{name: "spoof", args: "--subnet 10.206.0.0/24", options: []string{"antispoof=false"}, run: []container{{name: "spoof1"}}},
	{name: "several", args: "--subnet 10.207.0.0/24", options: []string{"routes=10.250.0.0/16 via 10.207.0.254"}, run: []container{
		{name: "several1", options: []string{"allowed_addresses=10.207.0.50,10.9.0.0/24,00:00:5e:00:01:33"}},
		{name: "several2", options: []string{"antispoof=false"}},
	}},
	{name: "shop", args: "--subnet 10.208.0.0/24",
		options: []string{"policy=closed", "group=rest", "allow=lan -> web tcp 80; web -> api tcp 80,443; api -> internet tcp 443", "deny=db -> *"},
		run: []container{
			{name: "shop-web", args: "-p 8087:80", options: []string{"group=web"}},
			{name: "shop-api", options: []string{"group=api,metrics"}},
			{name: "shop-db", options: []string{"group=db"}},
			{name: "shop-rest"},
		}},
	{name: "changed", args: "--subnet 10.209.0.0/24", options: []string{"egress_policy=internet"},
		run: []container{{name: "changed1", options: []string{"group=web"}}}},
	{name: "sandbox", args: "--subnet 10.210.0.0/24", options: []string{"egress_allow=pypi.test,*.files.test,git.test:22,10.99.0.254:8080"},
		run: []container{{name: "sandbox1"}}},
	{name: "sites", args: "--subnet 10.239.0.0/24", options: []string{"egress_allow=pypi.test; app -> pay.test,10.99.0.254:8080"},
		run: []container{{name: "sites-app", options: []string{"group=app"}}}},
	{name: "slow", args: "--subnet 10.211.0.0/24", options: []string{"rate_in=200mbit", "rate_out=20mbit", "burst=64kb", "dscp=cs1"}, run: []container{
		{name: "slow1"},
		{name: "slow2", options: []string{"rate_out=50mbit", "dscp=ef"}},
	}},
	{name: "second", args: "--subnet 10.212.0.0/24", options: []string{"reply=same"}, run: []container{{name: "second1", args: "-p 8088:80"}}},
	{name: "named", args: "--subnet 10.213.0.0/24",
		options: []string{"com.docker.network.bridge.name=weftbr", "com.docker.network.bridge.enable_icc=false",
			"com.docker.network.bridge.enable_ip_masquerade=false",
			"com.docker.network.bridge.host_binding_ipv4=10.99.0.1", "com.docker.network.container_iface_prefix=net", "mtu=1400"},
		run: []container{{name: "named1", args: "-p 8089:80"}}},
	{name: "world", args: "--subnet 10.216.0.0/24", options: []string{"egress_policy=lan", "deny=* -> host tcp 22", "priority=5"},
		run: []container{{name: "world1", options: []string{"com.docker.network.endpoint.ifname=lan0"}}}},
	{name: "found", args: "--subnet 10.220.0.0/24", options: []string{"discovery=mdns,ssdp,wol", "discovery_lan=eth0", "names=*.shop.test=found1"},
		run: []container{{name: "found1", args: "-p 8092:80"}}},
	{name: "span", args: "--subnet 10.229.0.0/24", ipam: []string{"range=10.229.0.200-220"}, needs: "range", run: []container{{name: "span1"}}},
	{name: "fast", args: "--subnet 10.231.0.0/24", options: []string{"fastpath=true"}, needs: "fastpath",
		run: []container{{name: "fast1"}, {name: "fast2"}}},
	{name: "firewalled", args: "--subnet 10.232.0.0/24", options: []string{"host_firewall=true"}, needs: "host_firewall",
		run: []container{{name: "firewalled1", args: "-p 8132:80"}}},
	{name: "red", args: "--subnet 10.233.0.0/24 --ipv6 --subnet fd23:3::/64", ipam: []string{"tenant=red"}, needs: "tenant",
		run: []container{{name: "red1", args: "-p 8133:80"}}},
	{name: "blue", args: "--subnet 10.233.0.0/24 --ipv6 --subnet fd23:3::/64",
		options: []string{"egress=engine", "policy=closed", "allow=web -> db; lan,internet -> *"},
		ipam:    []string{"tenant=blue", "reserve.blue-db=10.233.0.20"}, needs: "tenant", run: []container{
			{name: "blue-web", options: []string{"group=web"}},
			{name: "blue-db", args: "--ip 10.233.0.20", options: []string{"group=db"}},
		}},
	{name: "ipam-engine", args: "--subnet 10.214.0.0/24 --ipam-driver default", run: []container{{name: "ipam-engine1"}}},
	{name: "ipam-weft", args: "--subnet 10.215.0.0/24 -d bridge", run: []container{{name: "ipam-weft1"}}},
	{name: "over", args: "--subnet 10.217.0.0/24", options: []string{"mode=overlay", "vni=4217"}, run: []container{{name: "over1", args: "-p 8091:80"}}},
	{name: "lan", args: "--subnet 192.168.60.0/24 --ip-range 192.168.60.32/28 --gateway 192.168.60.254",
		options: []string{"mode=macvlan", "parent=lan0", "host_access=true", "host_address=192.168.60.62"}, run: []container{
			{name: "lan1", args: "-p 8090:80"},
			{name: "lan2", args: "--ip 192.168.60.61"},
		}},
	{name: "lan-too", args: "--subnet 192.168.60.0/24 --ip-range 192.168.60.48/29 --gateway 192.168.60.254", needs: "subnet",
		options: []string{"mode=macvlan", "parent=lan0", "com.docker.network.advertise_addr_nmsgs=0"}, run: []container{{name: "lan-too1"}}},
	{name: "dhcp", options: []string{"mode=macvlan", "parent=dh0"},
		ipam: []string{"dhcp=dh0", "dhcp_fallback=192.168.50.208/28", "dhcp_timeout=2s"}, run: []container{
			{name: "dhcp1"},
			{name: "dhcp2", options: []string{"client_id=0x0102a1", "hostname=printer"}},
		}},
	{name: "dhcp6", args: "--ipv6 --subnet fd50::/64 --gateway fd50::254", options: []string{"mode=macvlan", "parent=dh0"},
		ipam: []string{"dhcp=dh0", "dhcp_fallback=192.168.50.225-235"}, run: []container{{name: "dhcp6-1"}}},
	{name: "kept", args: "--subnet 10.91.0.0/24 --gateway 10.91.0.1",
		ipam: []string{"keep=24h", "quarantine=5m", "reserve.db=10.91.0.20,02:00:0a:2d:00:14"}, run: []container{
			{name: "db", args: "--ip 10.91.0.20"},
			{name: "kept1"},
			{name: "kept2"},
			{name: "kept-fixed", args: "--ip 10.91.0.40"},
			{name: "gone", args: "--ip 10.91.0.41"},
			{name: "stopped"},
		}},
}

// behindEgressGateway is a network whose traffic leaves through a container.
var behindEgressGateway = network{name: "private", args: "--subnet 10.221.0.0/24", options: []string{"egress=group:vpn"},
	run: []container{{name: "private1", args: "-p 8093:80"}}}

// leasedLAN gives a machine the card dh0, on a LAN with a DHCP server.
func leasedLAN(tb testing.TB, m *harness.Machine) *harness.Dnsmasq {
	tb.Helper()
	l := harness.NewLANOf(tb, "dh0", "192.168.50.254/24", "fd50::254/64")
	l.Plug(tb, m, "192.168.50.1/24")
	m.Net(tb, "ip", "addr", "del", "192.168.50.1/24", "dev", "dh0") // The host itself has no address on this LAN.
	s := l.DHCP(tb, "dh0", "192.168.50.254", "192.168.50.100", "192.168.50.199")
	s.Stop()
	for i, a := range s.Args { // The leases must still be valid when a later release's test opens the recorded state.
		s.Args[i] = strings.ReplaceAll(a, ",12h", ",3650d")
	}
	s.Args = append(s.Args, "--dhcp-range=fd50::100,fd50::1ff,64,3650d",
		"--dhcp-option=6,192.168.50.254", "--dhcp-option=26,1400", "--dhcp-option=119,lan.test",
		"--dhcp-option=121,10.251.0.0/16,192.168.50.253,0.0.0.0/0,192.168.50.254")
	s.Start(tb)
	return s
}

// peerNetworks has the networks of host n of a cluster.
func peerNetworks(n int) []network {
	name := func(prefix string) string { return fmt.Sprint(prefix, n) }
	own := func(net int) string {
		return fmt.Sprintf(" --subnet 10.%d.0.0/16 --ip-range 10.%d.%d.0/24", net, net, n)
	}
	aux := ""
	rules := []string{"mode=overlay", "vni=4345"}
	if n == 3 {
		aux = " --aux-address old=10.44.0.5"
		rules = append(rules, "egress=driver") // This host sets the policy.
	}
	return []network{
		{name: "blue", args: "--subnet 10.44.0.0/16 --gateway 10.44.0.1" + aux, options: []string{"mode=overlay", "vni=4242", "dns=true"},
			ipam: []string{"space=blue"}, needs: "space", run: []container{
				{name: name("blue")},
				{name: name("shared"), options: []string{"vip=10.44.9.1", "affinity=source"}},
				{name: name("own"), options: []string{name("ip=10.44.9.1")}},
				{name: name("fixed"), args: name("--ip 10.44.8.")},
			}},
		{name: "red", args: fmt.Sprintf("--ipv6 --subnet fd45::/64 --ip-range fd45::%d:0/112", n) + own(45),
			options: []string{"mode=overlay", "vni=4343", "rate_out=100mbit"},
			run:     []container{{name: name("red")}}},
		{name: "pub", args: "--gateway 10.46.0.1" + own(46), options: []string{"mode=overlay", "vni=4344", "egress=driver", "publish=all"},
			run: []container{{name: name("pub"), args: name("-p 8080:80 -p 80") + ":81/udp"}}},
		{name: "rules", args: "--subnet 10.47.0.0/16 --gateway 10.47.0.1", options: rules, needs: "range",
			ipam: []string{"range=h3:10.47.3.0/24,h4:10.47.4.0/24,h5:10.47.5.0/24"},
			run:  []container{{name: name("web"), options: []string{"group=web"}}, {name: name("db"), options: []string{"group=db"}}}},
		{name: "sandbox", args: "--gateway 10.48.0.1" + own(48),
			options: []string{"mode=overlay", "vni=4346", "egress=driver", "egress_allow=pypi.test,10.99.0.254"},
			run:     []container{{name: name("sandbox")}}},
	}
}

// meet waits until each host of a cluster sees all others as reachable.
func meet(tb testing.TB, hosts []releasedHost) {
	tb.Helper()
	for _, h := range hosts {
		for _, other := range hosts {
			waittest.For(tb, h.Name+" hears "+other.Name, func() error {
				out, err := h.Peers(tb)
				if err == nil && h.Name != other.Name && !regexp.MustCompile(`(?m)^`+other.Name+` .*\b(heard|reachable)\b`).MatchString(out) {
					err = errors.New(out)
				}
				return err
			})
		}
	}
}

// etcdNetworks has the networks of host n of a cluster with etcd.
func etcdNetworks(n int) []network {
	name := func(prefix string) string { return fmt.Sprint(prefix, n) }
	list := []network{
		{name: "blue", args: "--subnet 10.64.0.0/16 --gateway 10.64.0.1", options: []string{"mode=overlay", "vni=4242"},
			ipam: []string{"space=blue"}, run: []container{
				{name: name("blue")},
				{name: name("vip"), options: []string{"vip=10.64.9.1"}},
				{name: name("fixed"), args: name("--ip 10.64.8.")},
			}},
		{name: "own", args: fmt.Sprintf("--subnet 10.66.0.0/16 --ip-range 10.66.%d.0/24", n), options: []string{"mode=overlay", "vni=4343"},
			run: []container{{name: name("own"), args: "-p 8080:80"}}},
		{name: "span", args: "--subnet 10.69.0.0/24", ipam: []string{"space=span", "range=10.69.0.200-220"}, needs: "range",
			run: []container{{name: name("span")}}},
		{name: "shared", args: "--subnet 10.67.0.0/24", ipam: []string{"space=lan"}, run: []container{{name: name("shared")}}},
	}
	if n == 6 {
		list[0].args += " --aux-address old=10.64.0.5"
		list[0].ipam = append(list[0].ipam, "keep=24h", "quarantine=30s", "reserve.db=10.64.0.20,02:00:0a:40:00:14")
		list[0].run = append(list[0].run, container{name: "db", args: "--ip 10.64.0.20"})
	}
	return list
}

// swarmNetworks has the networks of a swarm.
var swarmNetworks = []network{
	{name: "green", args: "--subnet 10.45.0.0/16 --ip-range 10.45.128.0/17", options: []string{"ipv6_subnet=fd45::/64"}},
	{name: "pub", args: "--subnet 10.49.0.0/16", options: []string{"egress=driver", "publish=all"}},
	{name: "auto"},
}

// WriteEngine records the state of one host that uses every feature that needs no cluster.
func WriteEngine(t *testing.T, dir string) {
	t.Helper()
	h := newReleasedHost(t, newSite(t), "engine-"+strings.Join(strings.Split(harness.Suite.Version.Name, ".")[:2], "."), 1, "UNDERLAY=eth0")
	harness.NewLANOf(t, "lan0", "192.168.60.254/24").Plug(t, h.Machine, "192.168.60.1/24")
	s := leasedLAN(t, h.Machine)
	h.Net(t, "ip", "link", "add", "exbr", "type", "bridge")
	h.Net(t, "ip", "addr", "add", "192.168.70.1/24", "dev", "exbr")
	h.Net(t, "ip", "link", "set", "exbr", "up")

	create(t, h.Engine, singleHostNetworks...)
	h.Must(t, "rm", "-f", "gone")
	h.Must(t, "stop", "stopped")
	h.Must(t, "network", "connect", "plain", "second1")
	// The network "kept" is newer than "lan". A container on the LAN has routes to the older networks.
	h.Must(t, "network", "connect", "kept", "lan2")
	runWeft(t, h.Engine, "", "address", "reserve", "printer", "10.91.0.30", "02:00:0a:5b:00:1e")
	if has(t, h.Engine, "dhcp", "dhcp_fallback") {
		s.Stop()
		attach(t, h.Engine, "dhcp", container{name: "dhcp-fallback"})
	}
	if has(t, h.Engine, "changed", "egress_policy") {
		h.SetPolicy(t, "changed", "policy=closed\nallow any -> web tcp 80\nallow web -> lan udp 53\n")
	}
	if has(t, h.Engine, "found", "discovery") { // The release that added discovery also added weft publish and egress gateways.
		create(t, h.Engine, behindEgressGateway)
		h.Must(t, "network", "connect", "--driver-opt", "group=vpn", "private", "plain-tcp")
		runWeft(t, h.Engine, "", "publish", "found1", "8094:81", "127.0.0.1:8095:82/udp")
	}
	if strings.Contains(runWeft(t, h.Engine, "", "drain", "--help"), "--undo") { // The release that added weft drain also added mode routed.
		create(t, h.Engine, network{name: "announced", args: "--subnet 10.222.0.0/24", options: []string{"mode=routed", "route_table=78", "route_when=healthy"},
			run: []container{{name: "announced1", args: "-p 80"}, {name: "announced2"}}})
		runWeft(t, h.Engine, "", "drain", "--wait", "0s", "announced2")
	}
	h.addSiteNetworks(t)
	writeSets(t, dir, h)
}

// WriteClosedPorts records the state of a host on which a disconnect has moved one container's port and closed that of
// another, because Docker 29 had forgotten both.
func WriteClosedPorts(t *testing.T, dir string) {
	t.Helper()
	h := newReleasedHost(t, newSite(t), "closed-ports", 1)
	create(t, h.Engine, network{name: "admin", args: "--subnet 10.201.0.0/24 -o com.docker.network.bridge.enable_icc=false",
		run: []container{{name: "db", args: "-p 8081:80"}}})
	create(t, h.Engine, network{name: "front", args: "--subnet 10.202.0.0/24", run: []container{{name: "web", args: "-p 8080:80"}}})
	create(t, h.Engine, network{name: "rest", args: "--subnet 10.203.0.0/24"})
	h.Must(t, "network", "connect", "rest", "db")
	h.Must(t, "network", "connect", "rest", "web")

	h.Must(t, "plugin", "disable", "-f", h.Plugin)
	// Without this file, the plugin registers again.
	if err := os.RemoveAll(filepath.Join(h.state, "engine-registration")); err != nil {
		t.Fatal(err)
	}
	h.Must(t, "plugin", "enable", h.Plugin)
	h.WaitPlugin(t)
	h.Must(t, "network", "disconnect", "admin", "db")
	h.Must(t, "network", "disconnect", "front", "web")
	writeSets(t, dir, h)
}

// WritePeers records the state of hosts that know each other through PEERS, and of one that joins them by a token.
func WritePeers(t *testing.T, dir string) {
	t.Helper()
	const first, second = "test-secret-one", "test-secret-two"
	l := newSite(t)
	a := newReleasedHost(t, l, "peers-a", 3, "PEERS=10.99.0.4", "SECRET="+first, "UNDERLAY=eth0")
	b := newReleasedHost(t, l, "peers-b", 4, "PEERS=10.99.0.3", "SECRET="+first, "UNDERLAY=eth0")
	hosts := []releasedHost{a, b}
	meet(t, hosts)
	create(t, a.Engine, peerNetworks(3)...)
	create(t, b.Engine, peerNetworks(4)...)
	for _, step := range [][2]string{{"add", second}, {"use", second}, {"remove", first}} {
		for _, h := range hosts {
			runWeft(t, h.Engine, step[1], "secret", step[0])
		}
	}
	for _, h := range hosts {
		_, number, _ := strings.Cut(h.Name, "h")
		runWeft(t, h.Engine, "", "expose", h.NetworkID(t, "red"), "10.45.99."+number)
	}
	if has(t, a.Engine, "rules", "range") {
		a.SetPolicy(t, "rules", "policy=closed\nallow web -> db tcp 5432\nallow any -> web tcp 80\nallow any -> web udp 53\n")
		waittest.For(t, b.Name+" has the policy", func() error {
			if out := runWeft(t, b.Engine, "", "policy", "show", b.NetworkID(t, "rules")); !strings.Contains(out, "policy=closed") {
				return fmt.Errorf("it shows %s", out)
			}
			return nil
		})
		b.Must(t, "restart", "-t", "0", "web4") // The network switches to egress=driver, while db4 runs on.
	}
	if token := runWeft(t, a.Engine, "", "cluster", "token"); token != "" {
		c := newReleasedHost(t, l, "peers-joined", 5, token, "UNDERLAY=eth0")
		hosts = append(hosts, c)
		meet(t, hosts)
		create(t, c.Engine, peerNetworks(5)...)
		c.Dials(t, "web5", a.Addresses(t, "web3", "rules")[0], "web3")
	}
	a.Dials(t, "red3", b.Addresses(t, "red4", "red")[0], "red4")
	b.Dials(t, "pub4", a.Addresses(t, "pub3", "pub")[0], "pub3")
	writeSets(t, dir, hosts...)
}

// WriteEtcd records the state of two hosts that share it through etcd, including etcd's keys.
func WriteEtcd(t *testing.T, dir string) {
	t.Helper()
	l := newSite(t)
	harness.EtcdOn(t, l.Client)
	const store = "STORE=etcd://10.99.0.254:2379"
	a, b := newReleasedHost(t, l, "etcd-a", 6, store, "UNDERLAY=eth0"), newReleasedHost(t, l, "etcd-b", 7, store, "UNDERLAY=eth0")
	create(t, a.Engine, etcdNetworks(6)...)
	create(t, b.Engine, etcdNetworks(7)...)
	a.Dials(t, "blue6", b.Addresses(t, "blue7", "blue")[0], "blue7")
	writeSets(t, dir, a, b)
	dumpEtcd(t, dir, l.Client)
}

// dumpEtcd writes all keys and values of etcd, as text and like "etcdctl -w json".
func dumpEtcd(tb testing.TB, dir string, m *harness.Machine) {
	tb.Helper()
	all := m.Net(tb, "curl", "-sS", "--max-time", fmt.Sprint(waittest.Timeout.Seconds()),
		"-d", `{"key":"AA==","range_end":"AA=="}`, "http://127.0.0.1:2379/v3/kv/range")
	all = regexp.MustCompile(`"(\w*(?:revision|version|lease|count|_id|_term))":"(\d+)"`).ReplaceAllString(all, `"$1":$2`)
	var answer struct{ Kvs []struct{ Key, Value []byte } }
	if err := json.Unmarshal([]byte(all), &answer); err != nil || len(answer.Kvs) == 0 {
		tb.Fatalf("etcd says %s: %v", all, err)
	}
	var text strings.Builder
	for _, kv := range answer.Kvs {
		fmt.Fprintf(&text, "%s\n%s\n", kv.Key, kv.Value)
	}
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "etcd.json"), []byte(all), 0o644),
		os.WriteFile(filepath.Join(dir, "etcd.txt"), []byte(text.String()), 0o644)); err != nil {
		tb.Fatal(err)
	}
}

// WriteSwarm records the state of a manager and a worker of a swarm, with services on its networks.
func WriteSwarm(t *testing.T, dir string) {
	t.Helper()
	l := newSite(t)
	var hosts []releasedHost
	for i, set := range []string{"swarm-manager", "swarm-worker"} {
		hosts = append(hosts, newReleasedHost(t, l, set, 8+i, "SCOPE=global"))
	}
	manager, worker := hosts[0], hosts[1]
	manager.InitSwarm(t)
	worker.JoinSwarm(t, manager.Engine, "worker")
	for _, n := range swarmNetworks {
		createGlobal(t, manager.Engine, n)
	}
	service(t, manager.Engine, container{name: "web", args: "--network auto --replicas 6"}, "green", 6)
	service(t, manager.Engine, container{name: "shared", args: "--replicas 4", options: []string{"vip=10.45.9.1", "affinity=source"}}, "green", 4)
	service(t, manager.Engine, container{name: "kafka", args: "--replicas 2", options: []string{"ip=10.45.9.20-10.45.9.22"}}, "green", 2)
	service(t, manager.Engine, container{name: "edge", args: "--mode global --publish mode=host,target=80,published=8080"}, "pub", 2)
	manager.Run(t, "attached", "--network", "green")
	all := harness.Members{manager.Engine, worker.Engine}
	all.Talk(t, all.Tasks(t, "edge", "pub"))
	leaveTaskStopping(t, all)
	writeSets(t, dir, hosts...)
}

// leaveTaskStopping makes the swarm stop a task on the second node that takes an hour to exit.
func leaveTaskStopping(t *testing.T, all harness.Members) {
	t.Helper()
	manager, worker := all[0], all[1]
	manager.Must(t, "service", "create", "--detach", "--no-resolve-image", "--name", "slow", "--network", "green", "--mode", "global",
		"--stop-grace-period", "1h", harness.Image, "/probe", "graceful", "1h")
	task := all.Tasks(t, "slow", "green")[1]
	manager.Finds(t, "attached", task.Addr)
	manager.Must(t, "service", "update", "--detach", "--no-resolve-image", "--constraint-add", "node.role==manager", "slow")
	waittest.Until(t, "the task closes its port", func() bool {
		_, err := worker.Answers(task.Container, "127.0.0.1")
		return err != nil
	})
}

// WriteSwarmLAN records the state of a node whose tasks have addresses by DHCP. It needs Docker 29.
func WriteSwarmLAN(t *testing.T, dir string) {
	t.Helper()
	h := newReleasedHost(t, newSite(t), "swarm-lan", 1)
	leasedLAN(t, h.Machine)
	h.InitSwarm(t)
	h.Must(t, "network", "create", "--config-only", "--ipam-driver", harness.Driver, "--ipam-opt", "dhcp=dh0",
		"--subnet", "192.168.50.0/24", "--gateway", "192.168.50.254", "-o", "mode=macvlan", "-o", "parent=dh0", "lan-config")
	h.Must(t, "network", "create", "-d", harness.Driver, "--scope", "swarm", "--config-from", "lan-config", "lan")
	service(t, h.Engine, container{name: "web", args: "--endpoint-mode dnsrr --replicas 2"}, "lan", 2)
	writeSets(t, dir, h)
}

// WriteLeft records the state of a host that has left its cluster.
func WriteLeft(t *testing.T, dir string) {
	t.Helper()
	h := newReleasedHost(t, newSite(t), "left", 1, "UNDERLAY=eth0")
	create(t, h.Engine, network{name: "local", run: []container{{name: "web"}}})
	runWeft(t, h.Engine, "", "cluster", "token")
	if _, err := h.AsUser(harness.Suite.Weft, "cluster", "leave"); err != nil {
		t.Fatal(err)
	}
	h.WaitPlugin(t)
	writeSets(t, dir, h)
}

// WriteForgotten records the state of two hosts. The first has forgotten the second twice, which has rejoined once.
func WriteForgotten(t *testing.T, dir string) {
	t.Helper()
	l := newSite(t)
	a := newReleasedHost(t, l, "forgotten-a", 3, "PEERS=10.99.0.4", "SECRET=test-secret", "UNDERLAY=eth0")
	if !strings.Contains(runWeft(t, a.Engine, "", "cluster", "join", "--help"), "--again") {
		leaveOut(t, "weft cluster join --again")
		return
	}
	b := newReleasedHost(t, l, "forgotten-b", 4, "PEERS=10.99.0.3", "SECRET=test-secret", "UNDERLAY=eth0")
	hosts := []releasedHost{a, b}
	forgetSecond := func() {
		meet(t, hosts)
		b.Must(t, "plugin", "disable", "-f", harness.Driver)
		a.AwaitPeerState(t, b.Name, "unreachable")
		runWeft(t, a.Engine, "", "cluster", "forget", b.Name)
		b.Must(t, "plugin", "enable", harness.Driver)
		b.WaitPlugin(t)
	}
	forgetSecond()
	runWeft(t, b.Engine, "", "cluster", "join", "--again")
	forgetSecond()
	for _, h := range hosts {
		create(t, h.Engine, network{name: "local", run: []container{{name: "web"}}})
	}
	writeSets(t, dir, hosts...)
}
