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
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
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
	hosts   harness.Members
	frr     *harness.Speaker    // the FRR instance on the second host
	peers   [2]*harness.Speaker // the router of each host
	top     *harness.Machine    // the router that chooses between the hosts
	via     [2]string           // the top router's next hop to each host
	visitor *harness.Machine    // a client behind the top router
	ownBFD  bool                // ownBFD is set if the first host runs BFD in a second BIRD process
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
	router := l.Client.FRR(t, config)
	s := &routedSite{top: l.Client, via: via, peers: [2]*harness.Speaker{router, router}}
	s.hosts = harness.Members{rackHost(t, l, 1, 1), rackHost(t, l, 1, 2)}
	s.check(t, strings.NewReplacer())
}

// TestSubnetsAreAnnouncedInLeafSpineFabric connects each host to its own leaf router, and the leaves to a spine. All
// three routers run BIRD.
func TestSubnetsAreAnnouncedInLeafSpineFabric(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "leaves and a spine that run BIRD")
	const common = `protocol device {} protocol bfd { interface "*" { interval 1000 ms; multiplier 3; }; }
		protocol kernel { merge paths; ipv4 { export all; }; } protocol kernel { merge paths; ipv6 { export all; }; }
		template bgp peer { graceful restart; connect delay time 1; error wait time 1, 2; ipv4 { import all; export all; }; ipv6 { import all; export all; }; }
		`
	s := &routedSite{top: harness.NewMachine(t, "spine", "")}
	spine := common + "router id 10.0.0.100;"
	for i := range 2 {
		n, as := i+1, 65000+10*i
		l := rack(t, n)
		up, up6 := fmt.Sprintf("10.0.%d.", n), fmt.Sprintf("2001:db8:f%d::", n)
		cable(t, s.top, l.Client, fmt.Sprint("leaf", n), up, up6)
		s.via[i] = up + "2"
		spine += fmt.Sprintf("protocol bgp from peer { local as 65100; neighbor %s2 as %d; }", up, as)
		s.peers[i] = l.Client.BIRD(t, common+fmt.Sprintf(`router id %[1]s2;
			protocol bgp from peer { local as %[2]d; neighbor %[1]s1 as 65100; }
			protocol bgp from peer { local as %[2]d; neighbor 192.168.%[3]d.1%[3]d as 6500%[3]d; bfd; }`, up, as, n))
		s.hosts = append(s.hosts, rackHost(t, l, n, n))
	}
	s.top.BIRD(t, spine)
	s.check(t, strings.NewReplacer("192.168.1.1", "192.168.2.1", "65000", "65010"))
	if !t.Failed() {
		t.Run("second BIRD", s.secondBIRD)
	}
}

// rack returns the nth LAN, whose client is its router.
func rack(t *testing.T, n int) *harness.LAN {
	t.Helper()
	l := harness.NewLANOf(t, "lan0", fmt.Sprintf("192.168.%d.1/24", n), fmt.Sprintf("2001:db8:%d::1/64", n))
	l.Client.Net(t, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	return l
}

func rackHost(t *testing.T, l *harness.LAN, rack, n int) *harness.Engine {
	t.Helper()
	v4, v6 := fmt.Sprintf("192.168.%d.1", rack), fmt.Sprintf("2001:db8:%d::1", rack)
	e := l.Host(t, fmt.Sprint("host", n), []string{fmt.Sprint(v4, n, "/24"), fmt.Sprint(v6, n, "/64")}, nil, func(*harness.Engine) {})
	e.Net(t, "ip", "route", "add", "default", "via", v4)
	e.Net(t, "ip", "route", "add", "default", "via", v6)
	e.InstallPlugin(t)
	return e
}

// cable links two machines. The upstream machine gets the addresses that end in 1, and is the other's default router.
func cable(t *testing.T, upper, lower *harness.Machine, name, net4, net6 string) {
	t.Helper()
	upper.Net(t, "ip", "link", "add", name, "type", "veth", "peer", "name", name, "netns", lower.PID())
	for i, m := range []*harness.Machine{upper, lower} {
		m.Net(t, "ip", "addr", "add", fmt.Sprint(net4, i+1, "/24"), "dev", name)
		m.Net(t, "ip", "addr", "add", fmt.Sprint(net6, i+1, "/64"), "dev", name, "nodad")
		m.Net(t, "ip", "link", "set", name, "up")
	}
	lower.Net(t, "ip", "route", "add", "default", "via", net4+"1")
	lower.Net(t, "ip", "route", "add", "default", "via", net6+"1")
}

// check starts the hosts' router software and runs all cases. edit fits frr.conf to the second host's router.
func (s *routedSite) check(t *testing.T, edit *strings.Replacer) {
	t.Helper()
	s.visitor = harness.NewMachine(t, "visitor", "")
	cable(t, s.top, s.visitor, "out0", "203.0.113.", "2001:db8:9::")
	s.top.Net(t, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv4.fib_multipath_hash_policy=1")
	config := routerFile(t, "frr.conf")
	for i, subnet := range []string{"10.45.0.0/24", "10.46.2.0/24", "10.47.2.0/24"} {
		config = fmt.Sprintf("ip prefix-list own4 seq %[1]d permit %[2]s\nip prefix-list others4 seq %[1]d deny %[2]s le 32\n", 11+i, subnet) + config
	}
	s.frr = s.hosts[1].FRR(t, edit.Replace(config))
	composeBIRD(t, s.hosts[0])
	s.hosts[1].WeftNetwork(t, "example_site", strings.Fields(bothRouted+" --ipv6 --subnet 10.44.2.0/24 --subnet fd44:2::/64")...)
	for i, e := range s.hosts {
		e.Run(t, "echo", "--network", "example_site", "--hostname", e.Name, "-p", "53/udp",
			"--ip", subnetOf(i, "10.44.%d.9"), "--ip6", subnetOf(i, "fd44:%d::9"))
	}
	if s.peers[0].IsFRR {
		t.Run("filters", s.filters)
	}
	_ = t.Run("announce", s.announce) && t.Run("anycast", s.anycast) && t.Run("killed", s.killed) &&
		t.Run("withdraw", s.withdraw) && t.Run("cut off", s.cutOff)
}

func subnetOf(host int, format string) string { return fmt.Sprintf(format, host+1) }

// composeBIRD starts examples/routed, which includes BIRD, with Compose.
func composeBIRD(t *testing.T, e *harness.Engine) {
	t.Helper()
	if _, err := harness.Output(exec.Command("cp", "-r", routedExample, e.Dir)); err != nil {
		t.Fatal(err)
	}
	config := routerFile(t, "bird.conf", "10.44.1.0/24+", "10.44.1.0/24+, 10.45.0.0/24+, 10.47.1.0/24+")
	config = `log "/dev/stdout" all; debug protocols { states, events, routes }; ` + config
	if err := os.WriteFile(filepath.Join(e.Dir, "routed/bird.conf"), []byte(config), 0o644); err != nil {
		t.Fatal(err)
	}
	birdImage(t, e, filepath.Join(e.Dir, "routed"))
	e.Must(t, "import", "--change", substituteImages["nginx:alpine"], harness.Suite.Image, "nginx:alpine")
	if err := e.Compose(filepath.Join(e.Dir, "routed/compose.yaml"), "example", "up", "-d"); err != nil {
		t.Fatal(err)
	}
	bird := composed(t, e, "bird")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(e.Docker("logs", bird))
		}
	})
}

func composed(t *testing.T, e *harness.Engine, service string) string {
	t.Helper()
	return e.Must(t, "ps", "-aq", "--filter", "label=com.docker.compose.service="+service)
}

// known waits until the site routes both subnets of a host to that host, and an outside client gets replies.
func (s *routedSite) known(t *testing.T, i int) {
	t.Helper()
	s.top.Routes(t, subnetOf(i, "10.44.%d.0/24"), s.via[i])
	for visitor, to := range map[string]string{visitor4: "10.44.%d.9:53", visitor6: "[fd44:%d::9]:53"} {
		waittest.For(t, subnetOf(i, to), func() error {
			out, err := harness.Output(s.visitor.InNet(harness.Suite.Probe, "dial", "udp", subnetOf(i, to)))
			if err == nil && (!strings.Contains(out, s.hosts[i].Name) || !strings.Contains(out, visitor)) {
				err = fmt.Errorf("%s, want that %s sees %s", out, s.hosts[i].Name, visitor)
			}
			return err
		})
	}
}

func (s *routedSite) announce(t *testing.T) {
	one, two := s.hosts[0], s.hosts[1]
	s.known(t, 0)
	s.known(t, 1)
	for _, a := range one.Addresses(t, composed(t, one, "web"), "example_site") {
		visitor := visitor4
		if strings.Contains(a, ":") {
			visitor = visitor6
		}
		one.Sees(t, s.visitor, net.JoinHostPort(a, "80"), visitor)
	}
	// The following options, from the manual, open all ports to containers and none to other clients.
	two.WeftNetwork(t, "open", "--subnet", "10.46.2.0/24", "-o", "com.docker.network.bridge.gateway_mode_ipv4=nat-unprotected",
		"-o", "com.docker.network.bridge.enable_ip_masquerade=false", "-o", "policy=closed", "-o", "allow=10.44.0.0/14 -> *; * -> *")
	two.Run(t, "open", "--network", "open", "--ip", "10.46.2.9")
	s.top.Routes(t, "10.46.2.0/24", s.via[1])
	one.Dials(t, "echo", "10.46.2.9", "open")
	unpublished, err := one.In("echo", "/probe", "dial", "-timeout", "300ms", "tcp", "10.44.2.9:80")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []*exec.Cmd{unpublished, s.visitor.InNet(harness.Suite.Probe, "dial", "-timeout", "300ms", "tcp", "10.46.2.9:80")} {
		if out, err := harness.Output(c); err != nil || !strings.Contains(out, "timeout") {
			t.Errorf("%v: %s, %v; want a timeout", c.Args, out, err)
		}
	}
}

func (s *routedSite) anycast(t *testing.T) {
	const subnet, service = "10.45.0.0/24", "10.45.0.10"
	for _, e := range s.hosts {
		e.WeftNetwork(t, "any", "--subnet", subnet, "-o", "com.docker.network.bridge.gateway_mode_ipv4=routed")
		e.Run(t, "any", "--network", "any", "--hostname", e.Name, "--ip", service, "-p", "80")
		e.Dials(t, "any", service, e.Name) // The route may exist before the container listens.
	}
	// who returns the name of the server that accepts a new connection.
	who := func() string {
		var a struct{ Name string }
		out := s.visitor.Net(t, harness.Suite.Probe, "dial", "-timeout", harness.Patience(), "tcp", service+":80")
		if err := json.Unmarshal([]byte(out), &a); err != nil || a.Name == "" {
			t.Fatalf("%s: %s, %v", service, out, err)
		}
		return a.Name
	}
	s.top.Routes(t, subnet, s.via[:]...)
	seen := map[string]bool{}
	for i := 0; len(seen) < 2; i++ {
		seen[who()] = true
		if i == 64 {
			t.Fatalf("only %v answers", seen)
		}
	}
	s.hosts[0].Must(t, "stop", "any")
	s.top.Routes(t, subnet, s.via[1])
	for range 8 {
		if name := who(); name != "host2" {
			t.Errorf("%s answers after it stopped", name)
		}
	}
}

// address returns a host's IPv4 address.
func (s *routedSite) address(i int) string {
	a, _, _ := strings.Cut(s.hosts[i].Addrs[0], "/")
	return a
}

// killed kills the routing daemon and the plugin of both hosts during traffic, with BFD enabled. No packet may be lost,
// unless the host's BFD runs in the killed BIRD and the router is a BIRD too: BIRD obeys BFD even during a graceful
// restart.
func (s *routedSite) killed(t *testing.T) {
	var flows [2][]*harness.Streamer
	for i := range s.hosts {
		s.peers[i].BFDIs(t, s.address(i), "Up")
		for _, to := range []string{"10.44.%d.9:53", "[fd44:%d::9]:53"} {
			flows[i] = append(flows[i], harness.StartUntilClosed(t, s.visitor.InNet(harness.Suite.Probe, "flow", subnetOf(i, to))))
		}
	}
	bird, dropped := composed(t, s.hosts[0], "bird"), !s.peers[0].IsFRR && !s.ownBFD
	s.hosts[0].Must(t, "kill", bird)
	s.frr.Crash(t)
	if !s.ownBFD {
		s.peers[0].BFDIs(t, s.address(0), "Down")
	}
	if dropped {
		s.top.Routes(t, "10.44.1.0/24")
	}
	s.hosts[0].Must(t, "start", bird)
	for _, e := range s.hosts {
		e.KillPlugin(t)
	}
	for i, e := range s.hosts {
		e.WaitPlugin(t)
		// Once the router learns a new subnet, the BGP session is up again.
		e.WeftNetwork(t, "new", "--subnet", subnetOf(i, "10.47.%d.0/24"))
		e.Run(t, "new", "--network", "new")
		s.top.Routes(t, subnetOf(i, "10.47.%d.0/24"), s.via[i])
	}
	for i, e := range s.hosts {
		e.Must(t, "rm", "-f", "new")
		e.Must(t, "network", "rm", "new")
		s.top.Routes(t, subnetOf(i, "10.47.%d.0/24"))
	}
	for i := range s.hosts {
		s.known(t, i)
		for _, f := range flows[i] {
			if i == 0 && dropped {
				lost, outage := f.Lost(t)
				t.Logf("BIRD under BIRD: %d lost, %v in a row", lost, outage)
			} else {
				t.Run(s.hosts[i].Name, func(t *testing.T) { f.CheckNoLoss(t) })
			}
		}
	}
}

// withdraw stops the last container of each subnet.
func (s *routedSite) withdraw(t *testing.T) {
	s.hosts[0].Must(t, "kill", composed(t, s.hosts[0], "web"))
	for i, e := range s.hosts {
		e.Must(t, "stop", "echo")
		gone := s.top.Routes(t, subnetOf(i, "10.44.%d.0/24"))
		s.top.Routes(t, subnetOf(i, "fd44:%d::/64"))
		e.Must(t, "start", "echo")
		t.Logf("%s: withdrawn %v after docker stop, announced %v after docker start", e.Name, gone, s.top.Routes(t, subnetOf(i, "10.44.%d.0/24"), s.via[i]))
		s.known(t, i)
	}
}

// cutOff disconnects each host from its switch, with the links up. The BGP hold time is longer than the test waits, so
// only BFD can remove the routes.
func (s *routedSite) cutOff(t *testing.T) {
	for _, p := range s.peers {
		p.BFDEvery(t, 100)
	}
	up := func(i int) {
		s.peers[i].BFDIsFast(t, s.address(i))
		s.known(t, i)
	}
	if harness.Nightly(t.Name() + ": crashes with BFD every 100 ms") {
		up(0)
		up(1)
		t.Run("killed", s.killed)
	}
	for i, e := range s.hosts {
		up(i)
		e.LAN.Wire.Net(t, "ip", "link", "set", "p-"+e.Name, "nomaster")
		t.Logf("%s: withdrawn %v after the cut", e.Name, s.top.Routes(t, subnetOf(i, "10.44.%d.0/24")))
		s.top.Routes(t, subnetOf(i, "fd44:%d::/64"))
	}
}

// secondBIRD reconnects the hosts and moves BFD into a second BIRD process, as the manual advises if the router runs
// BIRD.
func (s *routedSite) secondBIRD(t *testing.T) {
	e, file := s.hosts[0], filepath.Join(s.hosts[0].Dir, "routed/bird.conf")
	config, err := os.ReadFile(file)
	bfd := regexp.MustCompile(`protocol bfd .*`).FindString(string(config))
	if err := errors.Join(err, os.WriteFile(file, []byte(strings.NewReplacer(bfd, "", " bfd;", "").Replace(string(config))), 0o644)); err != nil {
		t.Fatal(err)
	}
	e.Must(t, "restart", composed(t, e, "bird"))
	e.BIRD(t, "protocol device {}\n"+strings.Replace(bfd, "{", "{ neighbor 192.168.1.1;", 1))
	s.ownBFD = true
	for i, e := range s.hosts {
		e.LAN.Wire.Net(t, "ip", "link", "set", "p-"+e.Name, "master", "sw0")
		s.known(t, i)
	}
	t.Run("cut off", s.cutOff)
}

// birdImage provides the image of the routed example, whose copy is in dir. As a nightly case, Compose builds the
// example's Dockerfile, on a base that stands in for the official image, because no registry is in reach. Other runs
// import this machine's BIRD, which is the same package.
func birdImage(t *testing.T, e *harness.Engine, dir string) {
	t.Helper()
	if !harness.Nightly(t.Name() + ": building examples/routed/Dockerfile") {
		const pack = `tar -chf "$0" /usr/sbin/bird $(ldd /usr/sbin/bird | grep -o '/[^ ]*') --no-recursion /run`
		file := filepath.Join(e.Dir, "bird.tar")
		if _, err := harness.Output(exec.Command("sh", "-c", pack, file)); err != nil {
			t.Fatal(err)
		}
		e.Must(t, "import", file, "weft-bird")
		return
	}
	base, err := harness.Output(exec.Command("../hack/base-image.sh"))
	if err != nil {
		t.Fatal(err)
	}
	e.Must(t, "import", harness.WrapInGzip(t, strings.TrimSpace(base)), "debian:bookworm-slim")
	if err := e.Compose(filepath.Join(dir, "compose.yaml"), "example", "build"); err != nil {
		t.Fatal(err)
	}
}

// routerFile returns a file of examples/routed, after replacing each old string with a new one.
func routerFile(t *testing.T, name string, oldnew ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(routedExample, name))
	if err != nil {
		t.Fatal(err)
	}
	return strings.NewReplacer(oldnew...).Replace(string(text))
}

// filters checks the filters of bird.conf and frr.conf in both directions. The router sends bad routes, and the hosts
// have networks that must not be announced.
func (s *routedSite) filters(t *testing.T) {
	router := s.peers[0]
	for i, e := range s.hosts {
		e.WeftNetwork(t, "nat", "--subnet", "10.45.1.0/24", "--ipv6", "--subnet", "fd44:a::/64")
		e.WeftNetwork(t, "internal", "--internal", "--subnet", "10.45.2.0/24", "--ipv6", "--subnet", "fd44:b::/64")
		e.WeftNetwork(t, "stray", "-o", "mode=routed", "--subnet", "10.60.0.0/24", "--ipv6", "--subnet", "fd60::/64")
		e.WeftNetwork(t, "shared", "-o", "mode=routed", "--subnet", "10.44.0.0/24", "--ipv6", "--subnet", "fd44::/64")
		e.Run(t, "mixed", "--network", "nat")
		e.Must(t, "network", "connect", "internal", "mixed")
		e.Must(t, "network", "connect", "stray", "mixed")
		e.Must(t, "network", "connect", "--ip", subnetOf(i, "10.44.0.1%d"), "--ip6", subnetOf(i, "fd44::1%d"), "shared", "mixed")
	}
	bad := []string{"0.0.0.0/0", "128.0.0.0/1", "10.0.0.0/8", "172.17.0.0/24", "192.168.1.128/25", "::/0", "fd00::/8", "2001:db8:1::/80"}
	insideOwn := [2][]string{{"10.44.1.128/25", "fd44:1::100/120"}, {"10.44.2.128/25", "fd44:2::100/120"}}
	router.Originate(t, slices.Concat(bad, insideOwn[0], insideOwn[1])...)
	// A host that has these good routes has seen the bad ones.
	router.Originate(t, "10.44.0.99/32", "fd44::99/128")
	for i, e := range s.hosts {
		e.Routes(t, "10.44.0.99/32", "192.168.1.1")
		e.Routes(t, "fd44::99/128", "2001:db8:1::1")
		learned := e.Net(t, "ip", "route", "show", "table", "all", "proto", []string{"bird", "bgp"}[i])
		for _, prefix := range slices.Concat(bad, insideOwn[i], []string{"default"}) {
			if slices.Contains(strings.Fields(learned), prefix) {
				t.Errorf("%s accepted %s:\n%s", e.Name, prefix, learned)
			}
		}
		router.Receives(t, s.address(i),
			subnetOf(i, "10.44.%d.0/24"), subnetOf(i, "fd44:%d::/64"), subnetOf(i, "10.44.0.1%d/32"), subnetOf(i, "fd44::1%d/128"))
		router.Says(t, "show bgp neighbors "+s.address(i), "remote router ID "+s.address(i))
	}
}
