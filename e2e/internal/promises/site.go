//go:build e2e

package promises

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func addrs(list ...string) (parsed []netip.Addr) {
	for _, text := range list {
		parsed = append(parsed, netip.MustParseAddr(text))
	}
	return parsed
}

// Each of these has an IPv4 and an IPv6 address. The LAN has a private subnet and a provider's prefix. The public
// addresses exist only in the namespaces of the test.
var (
	routerAddrs   = addrs("192.168.77.1", "2a02:8100:77::1")
	hostAddrs     = addrs("192.168.77.10", "2a02:8100:77::10")
	nasAddrs      = addrs("192.168.77.50", "2a02:8100:77::50")
	internetAddrs = addrs("1.1.1.1", "2606:4700::1111")
	listedAddrs   = addrs("9.9.9.9", "2620:fe::9")
)

// observerTable records the destinations of the test's packets, after all other filters.
const observerTable = `table inet observer {
	set ports { type inet_service; flags dynamic; size 65535; }
	chain input {
		type filter hook input priority 1000
		udp dport 10000-32000 add @ports { udp dport }
		tcp flags syn tcp dport 10000-32000 add @ports { tcp dport }
	}
}
`

// Site is a home network with a router, a NAS and a Docker host, and the internet behind the router.
type Site struct {
	engine        *harness.Engine
	nas, internet *harness.Machine
	weft          string   // the command that belongs to the plugin
	dnsLogs       []string // the files in which the DNS servers outside the host list their queries
	cases         []Case
	containers    []*container
	lastPort      uint16
	proxyNetwork  string          // the one of ProxyNetworks that containers are on
	clientSeenAs  map[path]string // the client's address in the last reply on a path
	namesPolicies bool            // whether the plugin has the option policy_name
}

// Build starts a site with a network and two containers for each case. bundle is the plugin to install, or "" for
// build/plugin.
func Build(t *testing.T, cases []Case, bundle string) *Site {
	t.Helper()
	s := &Site{cases: cases, weft: harness.Suite.Weft, lastPort: 10000, clientSeenAs: map[path]string{}, namesPolicies: bundle == ""}
	lan := harness.NewLANOf(t, "lan0", onLAN(routerAddrs)...)
	s.engine = lan.Host(t, "host", onLAN(hostAddrs), nil, func(*harness.Engine) {})
	s.nas = lan.Station(t, "nas", onLAN(nasAddrs)...)
	s.connectInternet(t)
	for _, m := range []*harness.Machine{s.engine.Machine, s.nas} {
		m.Net(t, "sh", "-ec", "ip route add default via $0; ip route add default via $1", routerAddrs[0].String(), routerAddrs[1].String())
	}
	for _, m := range []*harness.Machine{lan.Client, s.nas} {
		m.Net(t, "sh", "-ec", "for net in 10.0.0.0/9 172.16.0.0/12; do ip route add $net via $0; done; ip route add fc00::/7 via $1",
			hostAddrs[0].String(), hostAddrs[1].String())
	}
	for _, m := range s.observers() {
		m.Net(t, "nft", observerTable)
	}
	s.serveDNS(t, lan.Client, harness.NameServer)
	s.serveDNS(t, s.internet, internetAddrs[0].String())
	s.installPlugin(t, bundle)
	s.writeProject(t)
	s.up(t)
	s.setPolicies(t)
	return s
}

func onLAN(pair []netip.Addr) []string {
	return []string{pair[0].String() + "/24", pair[1].String() + "/64"}
}

func (s *Site) observers() []*harness.Machine {
	return []*harness.Machine{s.engine.Machine, s.nas, s.internet}
}

// connectInternet adds a machine behind the router, which forwards everything in both directions.
func (s *Site) connectInternet(t *testing.T) {
	t.Helper()
	s.internet = harness.NewMachine(t, "internet", "")
	s.engine.LAN.Client.Net(t, "sh", "-ec", `
		sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
		ip link set lo up; ip addr add $1/32 dev lo
		ip link add wan0 up type veth peer name eth0 netns $0
		ip addr add 1.1.1.254/24 dev wan0; ip addr add 2606:4700::fe/64 dev wan0 nodad
		ip route add default via 1.1.1.1; ip route add default via 2606:4700::1111`, s.internet.PID(), harness.NameServer)
	s.internet.Net(t, "sh", "-ec", `
		ip link set lo up; ip link set eth0 up
		ip addr add 1.1.1.1/24 dev eth0; ip addr add 2606:4700::1111/64 dev eth0 nodad
		ip addr add 9.9.9.9/32 dev lo; ip addr add 2620:fe::9/128 dev lo
		ip route add default via 1.1.1.254; ip route add default via 2606:4700::fe src 2606:4700::1111`)
}

// serveDNS starts a server that logs all queries, and knows no name.
func (s *Site) serveDNS(t *testing.T, m *harness.Machine, address string) {
	t.Helper()
	dir := t.TempDir()
	program, log := filepath.Join(dir, "dnsmasq"), filepath.Join(dir, "log") // AppArmor confines the original path.
	m.Net(t, "sh", "-c", `cp "$(command -v dnsmasq)" "$0"`, program)
	server := m.InNet(program, "--keep-in-foreground", "--conf-file=/dev/null", "--user=root", "--group=root", "--pid-file=",
		"--no-resolv", "--no-hosts", "--local=/#/", "--bind-interfaces", "--listen-address="+address, "--log-queries", "--log-facility="+log)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { harness.KillProcess(server) })
	waittest.Until(t, "the DNS server on "+m.Name+" has started", func() bool {
		text, _ := os.ReadFile(log) // The file appears with the first line.
		return strings.Contains(string(text), "started")
	})
	s.dnsLogs = append(s.dnsLogs, log)
}

func (s *Site) installPlugin(t *testing.T, bundle string) {
	t.Helper()
	if bundle != "" {
		s.engine.Must(t, "plugin", "rm", harness.PluginName)
		s.engine.Must(t, "plugin", "create", harness.PluginName, bundle)
		s.weft = filepath.Join(bundle, "rootfs/weft")
	}
	s.engine.InstallPlugin(t, "SECRET="+harness.Secret)
	s.engine.WaitPlugin(t)
	s.engine.Allow(" -I FORWARD ", 0, 4*harness.HookMoves, "Docker creates docker_gwbridge, and the test reloads the firewall")
}

// command runs weft as the host's user. Its error has the exit code.
func (s *Site) command(socket string, args ...string) (string, error) {
	return s.engine.AsUser(append(append([]string{s.weft}, args...), "--socket", socket)...)
}

func (s *Site) adminSocket(t *testing.T) string {
	t.Helper()
	return filepath.Join(s.engine.State(t), "admin.sock")
}

// firstRule is a deny rule that closes nothing that the test tries, but gives an overlay egress=driver.
const firstRule = "* -> * udp 9"

func (s *Site) setPolicies(t *testing.T) {
	t.Helper()
	for _, c := range s.cases {
		if c.suggestedLater {
			c.setLater = s.suggest(t, c)
		}
		if c.setLater != "" {
			s.setPolicy(t, c, c.setLater)
		}
	}
}

// suggest uses the open paths of a case, and returns the policy that weft then suggests.
func (s *Site) suggest(t *testing.T, c Case) string {
	t.Helper()
	used := slices.DeleteFunc(s.paths(), func(p path) bool { return p.container.Title() != c.Title() || judge(p) != mustBeOpen })
	waittest.Until(t, "the connections of "+c.Title()+" are listed", func() bool {
		s.try(t, used)
		return len(s.connections(t, c)) >= len(used)
	})
	suggestion := s.output(t, "policy", "suggest", c.network())
	s.output(t, "policy", "try", c.network(), s.policyFile(t, c, suggestion)) // It fails if it would cut a connection.
	return suggestion
}

// output runs weft, which must succeed.
func (s *Site) output(t *testing.T, args ...string) string {
	t.Helper()
	out, err := s.command(s.adminSocket(t), args...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

func (s *Site) policyFile(t *testing.T, c Case, policy string) string {
	t.Helper()
	file := filepath.Join(s.engine.Dir, c.Title()+".policy")
	if err := os.WriteFile(file, []byte(policy), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func (s *Site) setPolicy(t *testing.T, c Case, policy string, flags ...string) {
	t.Helper()
	name := c.network()
	if s.namesPolicies {
		name = c.Title()
	}
	s.output(t, append([]string{"policy", "set", name, s.policyFile(t, c, policy)}, flags...)...)
}
