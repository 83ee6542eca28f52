//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/weftnet/weft/contrib/weft-ipam/planfile"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	ipamName, ipam4 = "ipam.lab.example", "198.51.100.9"
	ipamManual      = "../contrib/weft-ipam/README.md"
	// These subnets of the address plan are on the LAN, but the hosts have no address in them. The client is their
	// router.
	lab4, lab6             = "192.168.7.0/24", "2001:db8:7::/64"
	labRouter4, labRouter6 = "192.168.7.254", "2001:db8:7::fe"
	labPlan                = `{"ranges": ["10.20.0.0/16"], "networks": [
		{"name": "lab", "subnet": "` + lab4 + `", "gateway": "` + labRouter4 + `", "mtu": 1400,
		 "routes": [{"destination": "10.9.0.0/16", "nextHop": "192.168.7.253"}], "addresses": {"192.168.7.1": {"name": "printer"}}},
		{"name": "lab", "subnet": "` + lab6 + `", "gateway": "` + labRouter6 + `"}]}`
)

// ipamProgram builds weft-ipam, and returns its directory.
var ipamProgram = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(suite.dir, "ipam")
	_, err := output(exec.Command("make", "-C", "..", "weft-ipam", "IPAM="+filepath.Join(dir, "weft-ipam")))
	return dir, err
})

// addressServer is weft-ipam with an address plan in a file, on its own machine of the LAN.
type addressServer struct {
	*machine
	command string
	cmd     *exec.Cmd
}

// addressServer sets a server up with the commands of its manual. It ends with the test.
func (l *lan) addressServer(tb testing.TB) *addressServer {
	tb.Helper()
	l.client.net(tb, "ip", "addr", "replace", labRouter4+"/24", "dev", "lan0")
	l.client.net(tb, "ip", "addr", "replace", labRouter6+"/64", "dev", "lan0", "nodad")
	s := &addressServer{machine: l.station(tb, "ipam", ipam4+"/24"), command: codeBlock(tb, ipamManual, "--token-file")}
	s.write(tb, "plan.json", labPlan)
	s.net(tb, "sh", "-ec", "cd "+s.dir+"\n"+strings.Replace(codeBlock(tb, ipamManual, "openssl req"), "DNS:", "IP:"+ipam4+",DNS:", 1))
	tb.Cleanup(func() {
		s.kill()
		if tb.Failed() {
			tb.Logf("weft-ipam's log:\n%s\nits plan:\n%s", s.read(tb, "log"), s.read(tb, "plan.json"))
		}
	})
	s.start(tb)
	return s
}

func (s *addressServer) read(tb testing.TB, name string) string {
	tb.Helper()
	b, err := os.ReadFile(filepath.Join(s.dir, name))
	if err != nil {
		tb.Fatal(err)
	}
	return string(b)
}

func (s *addressServer) write(tb testing.TB, name, text string) {
	tb.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600); err != nil {
		tb.Fatal(err)
	}
}

func (s *addressServer) start(tb testing.TB) {
	tb.Helper()
	bin, err := ipamProgram()
	if err != nil {
		tb.Fatal(err)
	}
	s.write(tb, "log", "")
	s.cmd = s.inNet("sh", "-ec", fmt.Sprintf("cd %s; exec 2>>log %s/%s", s.dir, bin, strings.TrimSpace(s.command)))
	if err := s.cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	waittest.For(tb, "weft-ipam listens", func() error {
		if log := s.read(tb, "log"); !strings.Contains(log, "listening on") {
			return errors.New(log)
		}
		return nil
	})
}

func (s *addressServer) kill() {
	if s.cmd != nil {
		end(s.cmd)
	}
}

// admit gives a host the token and the certificate with the manual's commands, and returns the manual's command that
// creates a network. The host knows the server as name.
func (s *addressServer) admit(tb testing.TB, e *engine, name string) (create string) {
	tb.Helper()
	manual := strings.NewReplacer(ipamName, name, "' weft)", "' "+e.plugin+")").Replace(codeBlock(tb, "../docs/addresses.md", "ipam.token"))
	files, create, _ := strings.Cut(manual, "docker network create")
	if _, err := e.asUser("bash", "-ec", fmt.Sprintf("docker() { command %s \"$@\"; }\ncd %s\n%s", strings.Join(e.client, " "), s.dir, files)); err != nil {
		tb.Fatal(err)
	}
	return "network create" + strings.NewReplacer("\\\n", "", "eth0", "lan0").Replace(create)
}

func (s *addressServer) plan(tb testing.TB) *planfile.Plan {
	tb.Helper()
	p, err := planfile.Read(filepath.Join(s.dir, "plan.json"))
	if err != nil {
		tb.Fatal(err)
	}
	return p
}

// edit changes the IPv4 addresses of the network lab, while the server is stopped.
func (s *addressServer) edit(tb testing.TB, f func(map[netip.Addr]*planfile.Address)) {
	tb.Helper()
	s.kill()
	plan := s.plan(tb)
	f(plan.Networks[0].Addresses)
	text, err := json.Marshal(plan)
	if err != nil {
		tb.Fatal(err)
	}
	s.write(tb, "plan.json", string(text))
	s.start(tb)
}

// granted returns the hosts' addresses in all networks.
func (s *addressServer) granted(tb testing.TB) map[string]planfile.Address {
	tb.Helper()
	all := map[string]planfile.Address{}
	for _, n := range s.plan(tb).Networks {
		for a, x := range n.Addresses {
			if x.Host != "" {
				all[a.String()] = *x
			}
		}
	}
	return all
}

// knows waits until the plan has a container's endpoint and MAC address at each of its addresses.
func (s *addressServer) knows(tb testing.TB, e *engine, container, network string) {
	tb.Helper()
	want := e.must(tb, "inspect", "-f", fmt.Sprintf("{{with index .NetworkSettings.Networks %q}}{{.EndpointID}} {{.MacAddress}}{{end}}", network), container)
	for _, a := range e.addresses(tb, container, network) {
		waittest.For(tb, "the plan shows "+container+" at "+a, func() error {
			if x := s.granted(tb)[a]; x.Endpoint+" "+x.MAC != want {
				return fmt.Errorf("%+v, want %s", x, want)
			}
			return nil
		})
	}
}

// grants waits until the hosts have n addresses in all.
func (s *addressServer) grants(tb testing.TB, n int) {
	tb.Helper()
	waittest.For(tb, "the plan's addresses", func() error {
		if all := s.granted(tb); len(all) != n {
			return fmt.Errorf("%d, want %d: %v", len(all), n, all)
		}
		return nil
	})
}

// unused waits until the server's plan has no hosts and no granted addresses, as at the start.
func (s *addressServer) unused(tb testing.TB) {
	tb.Helper()
	s.grants(tb, 0)
	waittest.For(tb, "the hosts have left the plan", func() error {
		if n := s.plan(tb).Networks; len(n) != 2 || len(n[0].Hosts)+len(n[1].Hosts) > 0 || len(n[0].Addresses) != 1 {
			return errors.New(s.read(tb, "plan.json"))
		}
		return nil
	})
}

func serverExample() example {
	return example{
		before: func(w *world) {
			w.e.lan.addressServer(w).admit(w, w.e, ipam4)
			w.learn("router", labRouter4)
		},
		probes: []probe{
			{name: "from the LAN", run: dial("client", "tcp", "web:80", "-wait", patience()), want: "web sees router"},
			{name: "interface", run: fact("web", interfaceFacts), want: "eth0 mtu 1400 up"},
		},
	}
}

// serverSite has two hosts with one address server.
type serverSite struct {
	*addressServer
	a, b   *engine
	create []string // the manual's command for the network lab
}

// TestHostsShareNetworkFromAddressServer takes two hosts through the life of a network from weft-ipam. Each step builds
// on the last.
func TestHostsShareNetworkFromAddressServer(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	s := &serverSite{addressServer: l.addressServer(t)}
	s.write(t, "hosts", "127.0.0.1 localhost\n"+ipam4+" "+ipamName+"\n")
	host := func(name, addr string) *engine {
		e := l.host(t, name, []string{addr + "/24"}, nil, func(*engine) {})
		if _, err := output(e.inside("mount", "--bind", filepath.Join(s.dir, "hosts"), "/etc/hosts")); err != nil {
			t.Fatal(err)
		}
		e.installPlugin(t)
		s.create = strings.Fields(s.admit(t, e, ipamName))
		return e
	}
	s.a, s.b = host("a", host4), host("b", second4)
	for _, step := range []func(*testing.T){s.wrongToken, s.share, s.serverUnreachable, s.orphans, s.handover, s.remove, s.overSocket} {
		step(t)
		if t.Failed() {
			return
		}
	}
}

func (s *serverSite) wrongToken(t *testing.T) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(s.a.state(t), "servers", ipamName+".token"), []byte("not-the-token-of-this-site\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.a.refuses(t, []string{ipamName, "token"}, s.create...)
	s.admit(t, s.a, ipamName)
	s.a.refuses(t, []string{ipamName, "server.colour is not known"}, append(s.create, "--ipam-opt", "server.colour=red")...)
	s.unused(t)
}

// share starts the containers alpha and fixed on host a, and beta on host b. Each host prefetches two spare addresses
// of each family.
func (s *serverSite) share(t *testing.T) {
	t.Helper()
	const fixed = "192.168.7.77"
	both := slices.Concat(s.create, []string{"--ipv6", "--ipam-opt", "server.spare=2"})
	s.a.must(t, append(both, "--subnet", lab4, "--subnet", lab6)...) // The engine needs --subnet for --ip.
	s.b.must(t, both...)
	s.a.run(t, "alpha", "--network", "lab", "--restart", "always")
	s.a.run(t, "fixed", "--network", "lab", "--restart", "always", "--ip", fixed, "--mac-address", "02:00:00:00:07:77")
	s.b.run(t, "beta", "--network", "lab")
	beta := s.b.addresses(t, "beta", "lab")
	if len(beta) != 2 || s.a.address(t, "fixed", "lab") != fixed {
		t.Fatalf("beta has %v, and fixed %s", beta, s.a.address(t, "fixed", "lab"))
	}
	for _, a := range beta {
		s.a.dials(t, "alpha", a, "beta")
	}
	s.b.dials(t, "beta", fixed, "fixed")
	said, err := output(s.b.commandsIn(t, "beta")("/bin/sh", "-c", "/bin/ip link; /bin/ip route; /bin/ip -6 route"))
	for _, want := range []string{"mtu 1400 ", "default via " + labRouter4, "default via " + labRouter6, "10.9.0.0/16 via 192.168.7.253"} {
		if err != nil || !strings.Contains(said, want) {
			t.Errorf("beta lacks %q: %v\n%s", want, err, said)
		}
	}
	s.knows(t, s.a, "alpha", "lab")
	s.knows(t, s.a, "fixed", "lab")
	s.knows(t, s.b, "beta", "lab")
	s.a.refuses(t, []string{ipamName, beta[0] + " is not free: host "}, "run", "--rm", "--network", "lab", "--ip", beta[0], image, "/bin/ip", "link")
	// A second network in the same subnet is refused, which must not cost the first its addresses.
	s.a.refuses(t, []string{lab4 + " is in use"}, slices.Concat(s.create[:len(s.create)-1], []string{"again"})...)
	s.grants(t, 2*(3+2*2))
}

// serverUnreachable freezes the address server while plugin and engine restart, and then kills it.
func (s *serverSite) serverUnreachable(t *testing.T) {
	t.Helper()
	before := s.granted(t)
	if err := s.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	beta := s.b.address(t, "beta", "lab")
	s.a.killPlugin(t)
	s.a.waitPlugin(t)
	s.a.dials(t, "alpha", beta, "beta")
	s.a.stop(t)
	s.a.start(t)
	s.a.waitPlugin(t)
	for _, name := range []string{"alpha", "fixed"} {
		waittest.For(t, name+" runs again", func() error {
			if state := s.a.must(t, "inspect", "-f", "{{.State.Status}} {{.State.Error}}", name); state != "running" {
				return errors.New(state)
			}
			return nil
		})
		s.b.dials(t, "beta", s.a.address(t, name, "lab"), name)
	}

	s.kill()
	for _, name := range []string{"one", "two"} {
		s.b.run(t, name, "--network", "lab")
		for _, a := range s.b.addresses(t, name, "lab") {
			if x := before[a]; x.Host != before[beta].Host || x.Endpoint != "" {
				t.Errorf("%s has %s, which was no spare of its host: %+v", name, a, x)
			}
		}
	}
	s.b.refuses(t, []string{ipamName}, "run", "--rm", "--network", "lab", image, "/bin/ip", "link")
	s.start(t)
	s.knows(t, s.a, "alpha", "lab")
	s.knows(t, s.b, "two", "lab")
	s.b.must(t, "rm", "-f", "one", "two")
}

// orphans changes the address plan as restoring an old backup would: the plan grants host b an address that b does not
// have, and lacks one of b's spare addresses.
func (s *serverSite) orphans(t *testing.T) {
	t.Helper()
	const extra = "192.168.7.200"
	beta, lost := netip.MustParseAddr(s.b.address(t, "beta", "lab")), ""
	s.edit(t, func(addresses map[netip.Addr]*planfile.Address) {
		for a, x := range addresses {
			if x.Host == addresses[beta].Host && a != beta {
				lost = a.String()
			}
		}
		// Give the lost address to another device, so that the host cannot allocate it again.
		addresses[netip.MustParseAddr(lost)] = &planfile.Address{Name: "camera"}
		addresses[netip.MustParseAddr(extra)] = &planfile.Address{Host: addresses[beta].Host, Key: "old"}
	})

	weft := []string{"env", "DOCKER_HOST=unix://" + s.b.socket(), suite.weft}
	doctor := func() string {
		out, _ := output(s.b.inside(append(weft, "doctor")...)) // The exit code may only report a missing kernel feature.
		return out
	}
	names := func(text, addr string) bool {
		return regexp.MustCompile(regexp.QuoteMeta(addr) + `\b`).MatchString(text)
	}
	var said string
	waitLong(t, "weft doctor finds the orphans", func() error {
		said = doctor()
		if !names(said, extra) || !names(said, lost) {
			return errors.New(said)
		}
		return nil
	})
	remedy := regexp.MustCompile(`weft (address release --[a-z-]+)`).FindStringSubmatch(said)
	if remedy == nil {
		t.Fatalf("weft doctor names no command:\n%s", said)
	}
	if _, err := output(s.b.inside(slices.Concat(weft, strings.Fields(remedy[1]))...)); err != nil {
		t.Fatal(err)
	}
	said = doctor()
	if names(said, extra) || names(said, lost) || s.granted(t)[extra].Key == "old" {
		t.Errorf("after weft %s:\n%s", remedy[1], said)
	}
	s.knows(t, s.b, "beta", "lab")
	s.edit(t, func(addresses map[netip.Addr]*planfile.Address) {
		if x := addresses[netip.MustParseAddr(lost)]; x == nil || x.Name != "camera" {
			t.Errorf("the other device's entry is now %+v", x)
		}
		delete(addresses, netip.MustParseAddr(lost))
	})
}

// handover gives a container on host a a spare address of host b. Host a holds it after the container's removal.
func (s *serverSite) handover(t *testing.T) {
	t.Helper()
	beta := s.b.address(t, "beta", "lab")
	spare := ""
	waittest.Until(t, "host b has a spare address", func() bool {
		all := s.granted(t)
		for a, x := range all {
			if x.Host == all[beta].Host && a != beta && netip.MustParseAddr(a).Is4() {
				spare = a
			}
		}
		return spare != ""
	})
	weft := func(e *engine, args ...string) (string, error) {
		return output(e.inside(append([]string{"env", "DOCKER_HOST=unix://" + e.socket(), suite.weft}, args...)...))
	}
	_, _ = weft(s.b, "address", "forget", spare) // Only with Docker 29 may the address be kept for a name.
	s.a.must(t, "create", "--name", "static", "--network", "lab", "--ip", spare, image, "/bin/ip", "link")
	waittest.For(t, "host b yields its spare", func() error { // Host b may not have polled the restarted server yet.
		_, err := s.a.docker("start", "-a", "static")
		return err
	})
	s.a.must(t, "rm", "-f", "static")
	if said, err := weft(s.a, "status", "pools"); !strings.Contains(said, spare+" is held for --ip") {
		t.Errorf("weft status: %v\n%s", err, said)
	}
	if _, err := weft(s.a, "address", "forget", spare); err != nil {
		t.Error(err)
	}
}

func (s *serverSite) remove(t *testing.T) {
	t.Helper()
	s.a.removeAll(t)
	s.knows(t, s.b, "beta", "lab")
	s.b.removeAll(t)
	s.unused(t)
	s.a.checkClean(t)
	s.b.checkClean(t)
}

// overSocket has a bridge network with a new subnet from a server in the state directory.
func (s *serverSite) overSocket(t *testing.T) {
	t.Helper()
	s.kill()
	s.command = "weft-ipam file plan.json --listen unix:" + filepath.Join(s.b.state(t), "ipam.sock")
	s.start(t)
	s.b.oursNetwork(t, "new", "--ipam-opt", "server=unix:ipam.sock", "--ipam-opt", "server.prefix=25")
	s.b.run(t, "gamma", "--network", "new")
	p := s.b.placeOf(t, "gamma", "new")
	if !netip.MustParsePrefix("10.20.0.0/25").Contains(netip.MustParseAddr(p.IPAddress)) || p.Gateway != "10.20.0.1" {
		t.Errorf("%+v", p)
	}
	s.b.sees(t, s.b.machine, p.IPAddress+":80", "gamma")
	s.knows(t, s.b, "gamma", "new")
	s.grants(t, 1+8)
	s.b.removeAll(t)
	s.unused(t)
}
