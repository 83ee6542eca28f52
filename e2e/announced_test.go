//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	routedExample = "../examples/routed"
	visitor4      = "203.0.113.2"
	visitor6      = "2001:db8:9::2"
	bothRouted    = "-o com.docker.network.bridge.gateway_mode_ipv4=routed -o com.docker.network.bridge.gateway_mode_ipv6=routed"
)

// routedSite has two hosts with a subnet each. The first runs examples/routed with Compose, the second FRR with the
// example's frr.conf. Until cutOff runs, their routers use a BFD interval of one second, so that a busy machine does
// not end a session.
type routedSite struct {
	hosts   members
	frr     *speaker    // the FRR instance on the second host
	peers   [2]*speaker // the router of each host
	top     *machine    // the router that chooses between the hosts
	via     [2]string   // the top router's next hop to each host
	visitor *machine    // a client behind the top router
	ownBFD  bool        // ownBFD is set if the first host runs BFD in a second BIRD process
}

// TestSubnetsAreAnnouncedToRouterByBGP has both hosts on the LAN of one router, which runs FRR.
func TestSubnetsAreAnnouncedToRouterByBGP(t *testing.T) {
	t.Parallel()
	l := rack(t, 1)
	config := "bfd\n profile hosts\n  receive-interval 1000\n  transmit-interval 1000\n exit\nexit\n" +
		"router bgp 65000\n no bgp ebgp-requires-policy\n bgp graceful-restart\n bgp bestpath as-path multipath-relax\n" +
		" no bgp network import-check\n"
	via := [2]string{"192.168.1.11", "192.168.1.12"}
	for _, a := range via { // With allowas-in, the router shows the routes that a host sends back.
		config += strings.ReplaceAll(" neighbor A remote-as external\n neighbor A timers connect 1\n neighbor A bfd\n neighbor A bfd profile hosts\n"+
			" neighbor A allowas-in\n address-family ipv6 unicast\n  neighbor A activate\n  neighbor A allowas-in\n exit-address-family\n", "A", a)
	}
	router := l.client.frr(t, config)
	s := &routedSite{top: l.client, via: via, peers: [2]*speaker{router, router}}
	s.hosts = members{l.rackHost(t, 1, 1), l.rackHost(t, 1, 2)}
	s.check(t, strings.NewReplacer())
}

// TestSubnetsAreAnnouncedInLeafSpineFabric connects each host to its own leaf router, and the leaves to a spine. All
// three routers run BIRD.
func TestSubnetsAreAnnouncedInLeafSpineFabric(t *testing.T) {
	t.Parallel()
	onlyNightly(t, "leaves and a spine that run BIRD")
	const common = `protocol device {} protocol bfd { interface "*" { interval 1000 ms; multiplier 3; }; }
		protocol kernel { merge paths; ipv4 { export all; }; } protocol kernel { merge paths; ipv6 { export all; }; }
		template bgp peer { graceful restart; connect delay time 1; error wait time 1, 2; ipv4 { import all; export all; }; ipv6 { import all; export all; }; }
		`
	s := &routedSite{top: newMachine(t, "spine", "")}
	spine := common + "router id 10.0.0.100;"
	for i := range 2 {
		n, as := i+1, 65000+10*i
		l := rack(t, n)
		up, up6 := fmt.Sprintf("10.0.%d.", n), fmt.Sprintf("2001:db8:f%d::", n)
		cable(t, s.top, l.client, fmt.Sprint("leaf", n), up, up6)
		s.via[i] = up + "2"
		spine += fmt.Sprintf("protocol bgp from peer { local as 65100; neighbor %s2 as %d; }", up, as)
		s.peers[i] = l.client.bird(t, common+fmt.Sprintf(`router id %[1]s2;
			protocol bgp from peer { local as %[2]d; neighbor %[1]s1 as 65100; }
			protocol bgp from peer { local as %[2]d; neighbor 192.168.%[3]d.1%[3]d as 6500%[3]d; bfd; }`, up, as, n))
		s.hosts = append(s.hosts, l.rackHost(t, n, n))
	}
	s.top.bird(t, spine)
	s.check(t, strings.NewReplacer("192.168.1.1", "192.168.2.1", "65000", "65010"))
	if !t.Failed() {
		t.Run("second BIRD", s.secondBIRD)
	}
}

// rack returns the nth LAN, whose client is its router.
func rack(t *testing.T, n int) *lan {
	t.Helper()
	l := newLANOf(t, "lan0", fmt.Sprintf("192.168.%d.1/24", n), fmt.Sprintf("2001:db8:%d::1/64", n))
	l.client.net(t, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	return l
}

func (l *lan) rackHost(t *testing.T, rack, n int) *engine {
	t.Helper()
	v4, v6 := fmt.Sprintf("192.168.%d.1", rack), fmt.Sprintf("2001:db8:%d::1", rack)
	e := l.host(t, fmt.Sprint("host", n), []string{fmt.Sprint(v4, n, "/24"), fmt.Sprint(v6, n, "/64")}, nil, func(*engine) {})
	e.net(t, "ip", "route", "add", "default", "via", v4)
	e.net(t, "ip", "route", "add", "default", "via", v6)
	e.installPlugin(t)
	return e
}

// cable links two machines. The upstream machine gets the addresses that end in 1, and is the other's default router.
func cable(t *testing.T, upper, lower *machine, name, net4, net6 string) {
	t.Helper()
	upper.net(t, "ip", "link", "add", name, "type", "veth", "peer", "name", name, "netns", lower.pid())
	for i, m := range []*machine{upper, lower} {
		m.net(t, "ip", "addr", "add", fmt.Sprint(net4, i+1, "/24"), "dev", name)
		m.net(t, "ip", "addr", "add", fmt.Sprint(net6, i+1, "/64"), "dev", name, "nodad")
		m.net(t, "ip", "link", "set", name, "up")
	}
	lower.net(t, "ip", "route", "add", "default", "via", net4+"1")
	lower.net(t, "ip", "route", "add", "default", "via", net6+"1")
}

// check starts the hosts' router software and runs all cases. edit fits frr.conf to the second host's router.
func (s *routedSite) check(t *testing.T, edit *strings.Replacer) {
	t.Helper()
	s.visitor = newMachine(t, "visitor", "")
	cable(t, s.top, s.visitor, "out0", "203.0.113.", "2001:db8:9::")
	s.top.net(t, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv4.fib_multipath_hash_policy=1")
	config := routerFile(t, "frr.conf")
	for i, subnet := range []string{"10.45.0.0/24", "10.46.2.0/24", "10.47.2.0/24"} {
		config = fmt.Sprintf("ip prefix-list own4 seq %[1]d permit %[2]s\nip prefix-list others4 seq %[1]d deny %[2]s le 32\n", 11+i, subnet) + config
	}
	s.frr = s.hosts[1].frr(t, edit.Replace(config))
	s.hosts[0].composeBIRD(t)
	s.hosts[1].oursNetwork(t, "example_site", strings.Fields(bothRouted+" --ipv6 --subnet 10.44.2.0/24 --subnet fd44:2::/64")...)
	for i, e := range s.hosts {
		e.run(t, "echo", "--network", "example_site", "--hostname", e.name, "-p", "53/udp",
			"--ip", subnetOf(i, "10.44.%d.9"), "--ip6", subnetOf(i, "fd44:%d::9"))
	}
	if s.peers[0].isFRR {
		t.Run("filters", s.filters)
	}
	_ = t.Run("announce", s.announce) && t.Run("anycast", s.anycast) && t.Run("killed", s.killed) &&
		t.Run("withdraw", s.withdraw) && t.Run("cut off", s.cutOff)
}

func subnetOf(host int, format string) string { return fmt.Sprintf(format, host+1) }

// composeBIRD starts examples/routed, which includes BIRD, with Compose.
func (e *engine) composeBIRD(t *testing.T) {
	t.Helper()
	if _, err := output(exec.Command("cp", "-r", routedExample, e.dir)); err != nil {
		t.Fatal(err)
	}
	config := routerFile(t, "bird.conf", "10.44.1.0/24+", "10.44.1.0/24+, 10.45.0.0/24+, 10.47.1.0/24+")
	if err := os.WriteFile(filepath.Join(e.dir, "routed/bird.conf"), []byte(config), 0o644); err != nil {
		t.Fatal(err)
	}
	e.birdImage(t, filepath.Join(e.dir, "routed"))
	e.must(t, "import", "--change", substituteImages["nginx:alpine"], suite.image, "nginx:alpine")
	if err := e.compose(filepath.Join(e.dir, "routed/compose.yaml"), "example", "up", "-d"); err != nil {
		t.Fatal(err)
	}
}

func (e *engine) composed(t *testing.T, service string) string {
	t.Helper()
	return e.must(t, "ps", "-aq", "--filter", "label=com.docker.compose.service="+service)
}

// known waits until the site routes both subnets of a host to that host, and an outside client gets replies.
func (s *routedSite) known(t *testing.T, i int) {
	t.Helper()
	s.top.routes(t, subnetOf(i, "10.44.%d.0/24"), s.via[i])
	for visitor, to := range map[string]string{visitor4: "10.44.%d.9:53", visitor6: "[fd44:%d::9]:53"} {
		waittest.For(t, subnetOf(i, to), func() error {
			out, err := output(s.visitor.inNet(suite.probe, "dial", "udp", subnetOf(i, to)))
			if err == nil && (!strings.Contains(out, s.hosts[i].name) || !strings.Contains(out, visitor)) {
				err = fmt.Errorf("%s, want that %s sees %s", out, s.hosts[i].name, visitor)
			}
			return err
		})
	}
}

func (s *routedSite) announce(t *testing.T) {
	one, two := s.hosts[0], s.hosts[1]
	s.known(t, 0)
	s.known(t, 1)
	for _, a := range one.addresses(t, one.composed(t, "web"), "example_site") {
		visitor := visitor4
		if strings.Contains(a, ":") {
			visitor = visitor6
		}
		one.sees(t, s.visitor, net.JoinHostPort(a, "80"), visitor)
	}
	// The following options, from the manual, open all ports to containers and none to other clients.
	two.oursNetwork(t, "open", "--subnet", "10.46.2.0/24", "-o", "com.docker.network.bridge.gateway_mode_ipv4=nat-unprotected",
		"-o", "com.docker.network.bridge.enable_ip_masquerade=false", "-o", "policy=closed", "-o", "allow=10.44.0.0/14 -> *; * -> *")
	two.run(t, "open", "--network", "open", "--ip", "10.46.2.9")
	s.top.routes(t, "10.46.2.0/24", s.via[1])
	one.dials(t, "echo", "10.46.2.9", "open")
	unpublished, err := one.in("echo", "/probe", "dial", "-timeout", "300ms", "tcp", "10.44.2.9:80")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []*exec.Cmd{unpublished, s.visitor.inNet(suite.probe, "dial", "-timeout", "300ms", "tcp", "10.46.2.9:80")} {
		if out, err := output(c); err != nil || !strings.Contains(out, "timeout") {
			t.Errorf("%v: %s, %v; want a timeout", c.Args, out, err)
		}
	}
}

func (s *routedSite) anycast(t *testing.T) {
	const subnet, service = "10.45.0.0/24", "10.45.0.10"
	for _, e := range s.hosts {
		e.oursNetwork(t, "any", "--subnet", subnet, "-o", "com.docker.network.bridge.gateway_mode_ipv4=routed")
		e.run(t, "any", "--network", "any", "--hostname", e.name, "--ip", service, "-p", "80")
		e.dials(t, "any", service, e.name) // The route may exist before the container listens.
	}
	// who returns the name of the server that accepts a new connection.
	who := func() string {
		var a struct{ Name string }
		out := s.visitor.net(t, suite.probe, "dial", "-timeout", patience(), "tcp", service+":80")
		if err := json.Unmarshal([]byte(out), &a); err != nil || a.Name == "" {
			t.Fatalf("%s: %s, %v", service, out, err)
		}
		return a.Name
	}
	s.top.routes(t, subnet, s.via[:]...)
	seen := map[string]bool{}
	for i := 0; len(seen) < 2; i++ {
		seen[who()] = true
		if i == 64 {
			t.Fatalf("only %v answers", seen)
		}
	}
	s.hosts[0].must(t, "stop", "any")
	s.top.routes(t, subnet, s.via[1])
	for range 8 {
		if name := who(); name != "host2" {
			t.Errorf("%s answers after it stopped", name)
		}
	}
}

// address returns a host's IPv4 address.
func (s *routedSite) address(i int) string {
	a, _, _ := strings.Cut(s.hosts[i].addrs[0], "/")
	return a
}

// killed kills the routing daemon and the plugin of both hosts during traffic, with BFD enabled. No packet may be lost,
// unless the host's BFD runs in the killed BIRD and the router is a BIRD too: BIRD obeys BFD even during a graceful
// restart.
func (s *routedSite) killed(t *testing.T) {
	var flows [2][]*streamer
	for i := range s.hosts {
		s.peers[i].bfdIs(t, s.address(i), "Up")
		for _, to := range []string{"10.44.%d.9:53", "[fd44:%d::9]:53"} {
			flows[i] = append(flows[i], startUntilClosed(t, s.visitor.inNet(suite.probe, "flow", subnetOf(i, to))))
		}
	}
	bird, dropped := s.hosts[0].composed(t, "bird"), !s.peers[0].isFRR && !s.ownBFD
	s.hosts[0].must(t, "kill", bird)
	s.frr.crash(t)
	if !s.ownBFD {
		s.peers[0].bfdIs(t, s.address(0), "Down")
	}
	if dropped {
		s.top.routes(t, "10.44.1.0/24")
	}
	s.hosts[0].must(t, "start", bird)
	for _, e := range s.hosts {
		e.killPlugin(t)
	}
	for i, e := range s.hosts {
		e.waitPlugin(t)
		// Once the router learns a new subnet, the BGP session is up again.
		e.oursNetwork(t, "new", "--subnet", subnetOf(i, "10.47.%d.0/24"))
		e.run(t, "new", "--network", "new")
		s.top.routes(t, subnetOf(i, "10.47.%d.0/24"), s.via[i])
	}
	for i, e := range s.hosts {
		e.must(t, "rm", "-f", "new")
		e.must(t, "network", "rm", "new")
		s.top.routes(t, subnetOf(i, "10.47.%d.0/24"))
	}
	for i := range s.hosts {
		s.known(t, i)
		for _, f := range flows[i] {
			if i == 0 && dropped {
				lost, outage := f.lost(t)
				t.Logf("BIRD under BIRD: %d lost, %v in a row", lost, outage)
			} else {
				t.Run(s.hosts[i].name, func(t *testing.T) { f.checkNoLoss(t) })
			}
		}
	}
}

// withdraw stops the last container of each subnet.
func (s *routedSite) withdraw(t *testing.T) {
	s.hosts[0].must(t, "kill", s.hosts[0].composed(t, "web"))
	for i, e := range s.hosts {
		e.must(t, "stop", "echo")
		gone := s.top.routes(t, subnetOf(i, "10.44.%d.0/24"))
		s.top.routes(t, subnetOf(i, "fd44:%d::/64"))
		e.must(t, "start", "echo")
		t.Logf("%s: withdrawn %v after docker stop, announced %v after docker start", e.name, gone, s.top.routes(t, subnetOf(i, "10.44.%d.0/24"), s.via[i]))
		s.known(t, i)
	}
}

// cutOff disconnects each host from its switch, with the links up. The BGP hold time is longer than the test waits, so
// only BFD can remove the routes.
func (s *routedSite) cutOff(t *testing.T) {
	for _, p := range s.peers {
		p.bfdEvery(t, 100)
	}
	up := func(i int) {
		s.peers[i].bfdIsFast(t, s.address(i))
		s.known(t, i)
	}
	if nightly(t.Name() + ": crashes with BFD every 100 ms") {
		up(0)
		up(1)
		t.Run("killed", s.killed)
	}
	for i, e := range s.hosts {
		up(i)
		e.lan.wire.net(t, "ip", "link", "set", "p-"+e.name, "nomaster")
		t.Logf("%s: withdrawn %v after the cut", e.name, s.top.routes(t, subnetOf(i, "10.44.%d.0/24")))
		s.top.routes(t, subnetOf(i, "fd44:%d::/64"))
	}
}

// secondBIRD reconnects the hosts and moves BFD into a second BIRD process, as the manual advises if the router runs
// BIRD.
func (s *routedSite) secondBIRD(t *testing.T) {
	e, file := s.hosts[0], filepath.Join(s.hosts[0].dir, "routed/bird.conf")
	config, err := os.ReadFile(file)
	bfd := regexp.MustCompile(`protocol bfd .*`).FindString(string(config))
	if err := errors.Join(err, os.WriteFile(file, []byte(strings.NewReplacer(bfd, "", " bfd;", "").Replace(string(config))), 0o644)); err != nil {
		t.Fatal(err)
	}
	e.must(t, "restart", e.composed(t, "bird"))
	e.bird(t, "protocol device {}\n"+strings.Replace(bfd, "{", "{ neighbor 192.168.1.1;", 1))
	s.ownBFD = true
	for i, e := range s.hosts {
		e.lan.wire.net(t, "ip", "link", "set", "p-"+e.name, "master", "sw0")
		s.known(t, i)
	}
	t.Run("cut off", s.cutOff)
}
