//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// routedPair is a router with FRR and two hosts with one routed network. Host a has BIRD, and b has FRR.
type routedPair struct {
	router *machine
	a, b   *engine
	bird   *speaker
	frr    *speaker
}

// routedAddrsA and routedAddrsB are the IPv4 and IPv6 addresses of hosts a and b on the router's link.
var routedAddrsA, routedAddrsB = []string{"10.99.0.1", "fd99::1"}, []string{"10.99.0.2", "fd99::2"}

// routedAddrs returns the IPv4 and the IPv6 address with this number in the network.
func routedAddrs(n int) []string {
	return []string{fmt.Sprintf("10.44.0.%d", n), fmt.Sprintf("fd44::%d", n)}
}

func port80(addr string) string {
	if strings.Contains(addr, ":") {
		return "[" + addr + "]:80"
	}
	return addr + ":80"
}

func newRoutedPair(t *testing.T) *routedPair {
	t.Helper()
	l := newLANOf(t, "lan0", "10.99.0.253/24", "fd99::253/64")
	s := &routedPair{router: l.client}
	s.router.net(t, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1",
		"net.ipv4.fib_multipath_hash_policy=1", "net.ipv6.fib_multipath_hash_policy=1")
	s.a = l.host(t, "a", []string{"10.99.0.1/24", "fd99::1/64"}, nil, func(*engine) {})
	s.b = l.host(t, "b", []string{"10.99.0.2/24", "fd99::2/64"}, nil, func(*engine) {})
	s.a.installPlugin(t, "engine.source="+s.a.socket())
	s.b.installPlugin(t)
	s.router.frr(t, `router bgp 65000
 bgp router-id 10.99.0.253
 no bgp ebgp-requires-policy
 bgp graceful-restart
 bgp bestpath as-path multipath-relax
 neighbor hosts peer-group
 neighbor hosts remote-as external
 neighbor hosts timers connect 1
 neighbor 10.99.0.1 peer-group hosts
 neighbor 10.99.0.2 peer-group hosts
 address-family ipv6 unicast
  neighbor hosts activate
`)
	birdConf, frrConf := modeRoutedFiles(t)
	s.bird = s.a.bird(t, birdConf)
	s.frr = s.b.frr(t, frrConf)
	for _, e := range []*engine{s.a, s.b} {
		e.net(t, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=1")
		e.oursNetwork(t, "site", "-o", "mode=routed", "--subnet", "10.44.0.0/24", "--ipv6", "--subnet", "fd44::/64")
	}
	return s
}

// start runs a container with the IPv4 and IPv6 addresses that end in n.
func (*routedPair) start(t *testing.T, e *engine, name string, n int, args ...string) {
	t.Helper()
	a := routedAddrs(n)
	e.run(t, name, slices.Concat([]string{"--network", "site", "--ip", a[0], "--ip6", a[1]}, args, []string{image, "/probe", "serve", "tcp:80", "udp:80"})...)
}

// knows waits until a machine routes the IPv4 and IPv6 addresses that end in n to exactly these hosts.
func (*routedPair) knows(t *testing.T, m *machine, n int, hosts ...[]string) {
	t.Helper()
	for f, a := range routedAddrs(n) {
		var via []string
		for _, h := range hosts {
			via = append(via, h[f])
		}
		m.routes(t, a+[]string{"/32", "/128"}[f], via...)
	}
}

// answers waits until the server replies at the IPv4 and IPv6 addresses that end in n. It checks that the server sees
// the client's own addresses, if they are given.
func (*routedPair) answers(t *testing.T, from func(...string) *exec.Cmd, n int, server string, client ...string) {
	t.Helper()
	for f, a := range routedAddrs(n) {
		waittest.For(t, server+" answers at "+a, func() error {
			out, err := output(from("dial", "-timeout", "1500ms", "tcp", port80(a)))
			if err == nil && (!strings.Contains(out, `"`+server+`"`) || len(client) > 0 && !strings.Contains(out, client[f])) {
				err = fmt.Errorf("answer %s", out)
			}
			return err
		})
	}
}

// lossless runs f while the router sends datagrams to the addresses that end in n, from several ports and so along all
// ECMP paths. It fails if a datagram gets no reply.
func (s *routedPair) lossless(t *testing.T, what string, n int, f func()) {
	t.Helper()
	var flows []*streamer
	for range 5 {
		for _, a := range routedAddrs(n) {
			flows = append(flows, startUntilClosed(t, s.router.inNet(suite.probe, "flow", port80(a))))
		}
	}
	f()
	for _, flow := range flows {
		_ = flow.in.Close()
	}
	all := 0
	for _, flow := range flows {
		var sent, lost int
		err := flow.cmd.Wait()
		if _, bad := fmt.Sscan(flow.result(), &sent, &lost); err != nil || bad != nil || sent == 0 || lost > 0 {
			t.Errorf("%s: %v: sent, lost, longest gap: %s (%v)", what, flow.cmd.Args[len(flow.cmd.Args)-1], flow.out, err)
		}
		all += sent
	}
	note("%s: %d datagrams meanwhile", what, all)
}

// stop stops a container, and adds to the summary how long the router kept its route after the container ended.
func (s *routedPair) stop(t *testing.T, e *engine, name string, n int) {
	t.Helper()
	stopped := make(chan error, 1)
	go func() {
		_, err := e.docker("stop", name)
		stopped <- err
	}()
	s.knows(t, s.router, n)
	gone := time.Now()
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	ended, err := time.Parse(time.RFC3339Nano, e.must(t, "inspect", "-f", "{{.State.FinishedAt}}", name))
	if err != nil {
		t.Fatal(err)
	}
	note("mode=routed: the router forgot a container of host %s within %v of its end", e.name, gone.Sub(ended).Round(time.Millisecond))
}

// drain runs weft drain on a host.
func (e *engine) drain(t *testing.T, args ...string) (string, error) {
	t.Helper()
	command := []string{"env", "DOCKER_HOST=unix://" + e.socket(), suite.weft, "drain", "--socket", e.state(t) + "/admin.sock"}
	return output(e.inside(append(command, args...)...))
}

func (e *engine) mustDrain(t *testing.T, args ...string) {
	t.Helper()
	if _, err := e.drain(t, args...); err != nil {
		t.Fatal(err)
	}
}

// announces checks whether the host's table 77 has a route to the address, and fails if the result differs from want.
func (e *engine) announces(t *testing.T, addr string, want bool) {
	t.Helper()
	if out := e.net(t, "ip", "route", "show", "table", "77"); strings.Contains(out, addr+" ") != want {
		t.Errorf("%s: route to %s wanted: %t; table 77 has %q", e.name, addr, want, out)
	}
}

// TestRoutedModeAnnouncesEachContainer runs one subnet on two hosts, whose containers the router learns from BIRD and
// FRR.
func TestRoutedModeAnnouncesEachContainer(t *testing.T) {
	t.Parallel()
	s := newRoutedPair(t)
	a, b := s.a, s.b
	router := func(args ...string) *exec.Cmd { return s.router.inNet(append([]string{suite.probe}, args...)...) }
	// This route has weft's protocol number but is not on one of weft's links, so weft must leave it alone.
	a.net(t, "ip", "route", "add", "10.45.0.9", "dev", "lan0", "table", "77", "proto", "119")

	s.start(t, a, "one", 11)
	s.start(t, a, "two", 12)
	s.start(t, b, "far", 200)
	s.knows(t, s.router, 11, routedAddrsA)
	s.knows(t, s.router, 200, routedAddrsB)
	s.checkBIRDPassesNothingOn(t)
	inOne, inFar := a.commandsIn(t, "one"), b.commandsIn(t, "far")
	one := func(args ...string) *exec.Cmd { return inOne(append([]string{"/probe"}, args...)...) }
	far := func(args ...string) *exec.Cmd { return inFar(append([]string{"/probe"}, args...)...) }
	s.answers(t, one, 12, "two", routedAddrs(11)...)
	s.answers(t, one, 200, "far", routedAddrs(11)...)
	s.answers(t, far, 12, "two", routedAddrs(200)...)
	for _, addr := range routedAddrs(11) {
		if out, _ := output(router("dial", "-timeout", "500ms", "tcp", port80(addr))); strings.Contains(out, `"one"`) {
			t.Errorf("the router reaches a port that is not published: %s", out)
		}
	}

	// After a container's address has moved to the other host, a former neighbor must still reach it.
	s.stop(t, a, "two", 12)
	s.start(t, b, "moved", 12)
	s.answers(t, one, 12, "moved")
	s.stop(t, b, "moved", 12)

	// With an anycast address, containers reach the server on their own host.
	s.start(t, a, "web-a", 80, "-p", "80", "-p", "80/udp")
	s.start(t, b, "web-b", 80, "-p", "80", "-p", "80/udp")
	s.knows(t, s.router, 80, routedAddrsA, routedAddrsB)
	s.answers(t, router, 80, "web-a", "10.99.0.253", "fd99::253")
	s.answers(t, router, 80, "web-b")
	s.answers(t, one, 80, "web-a")
	s.answers(t, far, 80, "web-b")

	s.lossless(t, "mode=routed: drains, and the plugin killed", 80, func() {
		a.mustDrain(t, "--wait", "0s", "web-a")
		s.knows(t, s.router, 80, routedAddrsB)
		a.killPlugin(t)
		a.waitPlugin(t)
		a.announces(t, "10.44.0.80", false)
		a.announces(t, "10.44.0.11", true)
		s.answers(t, one, 80, "web-a")
		a.must(t, "stop", "web-a")
	})
	a.must(t, "start", "web-a")
	s.knows(t, s.router, 80, routedAddrsA, routedAddrsB)
	s.answers(t, router, 80, "web-a")
	s.lossless(t, "mode=routed: drain of a host", 80, func() {
		b.mustDrain(t, "--wait", "0s", "--all")
		s.knows(t, s.router, 80, routedAddrsA)
		s.knows(t, s.router, 200)
		b.must(t, "stop", "web-b")
	})
	b.mustDrain(t, "--undo", "far")
	s.knows(t, s.router, 200, routedAddrsB)
	for name, want := range map[string]string{"web-b": "no route to withdraw", "nobody": "no such container"} {
		if out, err := b.drain(t, name); err == nil || !strings.Contains(out+err.Error(), want) {
			t.Errorf("drain %s: %v %s, want %q", name, err, out, want)
		}
	}

	s.checkHealth(t)
	s.checkGroups(t)
	s.checkCommands(t)
	s.checkAnycastRecipe(t)
	s.checkGracefulRestart(t)
	s.checkAnycastWarning(t)
	a.announces(t, "10.45.0.9", true)
}

// checkCommands checks what weft explain, ping, policy show and status print about routed networks.
func (s *routedPair) checkCommands(t *testing.T) {
	t.Helper()
	s.a.mustDrain(t, "--wait", "0s", "local")
	s.router.routes(t, s.a.addresses(t, "local", "ruled")[0]+"/32")
	for command, want := range map[string]string{
		"explain one web-a:80":       "one reaches web-a:80",
		"explain one 10.44.0.200:80": "one reaches 10.44.0.200:80",
		"explain local server:82":    "the policy of network ruled",
		"explain local 10.99.0.253":  "weft drain --undo local",
		"ping one web-a":             "bridge",
		"policy show ruled":          "groups apply on this host only",
		"status endpoints":           "route=drained",
	} {
		args := slices.Concat([]string{"env", "DOCKER_HOST=unix://" + s.a.socket(), suite.weft},
			strings.Fields(command), []string{"--socket", s.a.state(t) + "/admin.sock"})
		out, err := s.a.inside(args...).CombinedOutput()
		if !strings.Contains(string(out), want) {
			t.Errorf("weft %s does not say %q (%v):\n%s", command, want, err, out)
		}
	}
}

// checkHealth checks route_when=healthy: host a has Docker's socket, and b lacks it.
func (s *routedPair) checkHealth(t *testing.T) {
	t.Helper()
	args := []string{"-o", "mode=routed", "-o", "route_when=healthy", "--subnet", "10.46.0.0/24"}
	_, err := s.b.docker(slices.Concat([]string{"network", "create", "-d", ours}, args, []string{"checked"})...)
	if err == nil || !strings.Contains(err.Error(), "weft install --docker-socket") {
		t.Errorf("route_when=healthy without Docker's socket: %v", err)
	}
	s.a.oursNetwork(t, "checked", args...)
	s.a.run(t, "slow", "--network", "checked", "--ip", "10.46.0.5",
		"--health-cmd", "read state </tmp/state && [ $state = up ]", "--health-interval", "300ms", "--health-retries", "1")
	s.a.run(t, "unchecked", "--network", "checked", "--ip", "10.46.0.6")
	s.router.routes(t, "10.46.0.6/32", routedAddrsA[0])
	s.a.announces(t, "10.46.0.5", false)
	s.a.must(t, "exec", "slow", "sh", "-c", "echo up >/tmp/state")
	s.router.routes(t, "10.46.0.5/32", routedAddrsA[0])
	s.a.must(t, "exec", "slow", "sh", "-c", "echo down >/tmp/state")
	s.router.routes(t, "10.46.0.5/32")
}

// checkGroups checks that a rule with groups admits no container of another host, and that one with an address does. The
// hosts have ranges of Docker's IPAM, and b creates the network when it has routes into the subnet already.
func (s *routedPair) checkGroups(t *testing.T) {
	t.Helper()
	create := func(e *engine, part string) {
		e.must(t, "network", "create", "-d", ours, "-o", "mode=routed", "--subnet", "10.47.0.0/24", "--ip-range", part,
			"-o", "policy=closed", "-o", "group=web", "-o", "allow=web -> web tcp 80; 10.47.0.0/24 -> web tcp 81", "ruled")
	}
	create(s.a, "10.47.0.64/26")
	s.a.run(t, "server", "--network", "ruled", "--ip", "10.47.0.70", image, "/probe", "serve", "tcp:80", "tcp:81")
	s.a.run(t, "local", "--network", "ruled")
	s.b.routes(t, "10.47.0.70/32", routedAddrsA[0])
	create(s.b, "10.47.0.128/26")
	s.b.run(t, "remote", "--network", "ruled")
	reaches := func(e *engine, from, port, wait string) bool {
		out, _ := output(e.commandsIn(t, from)("/probe", "dial", "-timeout", "500ms", "-wait", wait, "tcp", "10.47.0.70:"+port))
		return strings.Contains(out, `"server"`)
	}
	local := reaches(s.a, "local", "80", patience())
	byAddress := reaches(s.b, "remote", "81", patience())
	byGroup := reaches(s.b, "remote", "80", "0s")
	if !local || !byAddress || byGroup {
		t.Errorf("admitted by group on one host: %t; from another host by address: %t, by group: %t", local, byAddress, byGroup)
	}
}
