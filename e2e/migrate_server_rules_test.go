//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// serverProject has a public port and a private one. Docker chooses its subnet and its addresses.
const serverProject = `services:
  web: {image: %[1]q, container_name: web, hostname: web, ports: ["8080:80"]}
  db: {image: %[1]q, container_name: db, hostname: db, ports: ["5432:80"]}
`

// These are the addresses of a machine behind the host's default route, and of a peer and the host in a mesh VPN.
const (
	internetClient         = "203.0.113.77"
	meshPeer, meshHostAddr = "100.90.0.7", "100.90.0.1"
)

// serverCase is a host as its owner has set it up, and what weft migrate --yes must do there.
type serverCase struct {
	name    string
	nightly bool
	setUp   func(*testing.T, rulesServer)
	closed  []string // the paths that fail with Docker
	refusal string   // a pattern for the output; "" if the project must move without a difference
	wayOut  []string // the flags that the refusal names, with which the rules can stay as they are
}

// TestMigrateChangesNoPathOnRealServers runs weft migrate --yes under rules that servers have. Whether it moves the project
// or refuses, all paths are as before.
func TestMigrateChangesNoPathOnRealServers(t *testing.T) {
	t.Parallel()
	onlyWithCurrentDrivers(t)
	for _, c := range []serverCase{
		{
			name:    "a script has flushed Docker's rules",
			setUp:   rulesScript("flush.sh"),
			closed:  []string{"LAN to db", "peer to db", "web to host"},
			refusal: `(?ms)^Warning: Docker's chains in iptables are missing.*^Opens: [^\n]*5432`,
		},
		{
			name:    "CSF keeps an empty chain DOCKER",
			nightly: true,
			setUp:   rulesScript("csf.sh", "TCP_IN=22 8080", "DOCKER_DEVICE=docker0", "DOCKER_NETWORK4=172.17.0.0/16"),
			closed:  []string{"LAN to db", "peer to db", "web to host", "web to LAN"},
			refusal: `(?m)^Opens: .*5432`,
		},
		{
			name:    "wg-quick has a full tunnel",
			nightly: true,
			setUp:   startFullTunnel,
			closed:  []string{"internet to web"},
			refusal: `(?m)^Opens: `,
		},
		{
			name:   "ufw-docker admits one address",
			setUp:  rulesScript("ufw-docker.sh"),
			closed: []string{"LAN to db", "peer to db"},
		},
		{
			name:    "nftables drops all but Docker's bridges",
			nightly: true,
			setUp:   rulesScript("drop-policy.sh"),
		},
		{
			name:    "CSF accepts Docker's bridges",
			nightly: true,
			setUp:   rulesScript("csf.sh", "TCP_IN=22 5432 8080", "DOCKER_DEVICE=br-+", "DOCKER_NETWORK4=172.16.0.0/12"),
			closed:  []string{"web to host"},
			refusal: `(?m)^Opens: .*192\.0\.2\.66`, // That address is denied in INPUT.
		},
		{
			name:    "NetBird accepts exactly its mark",
			nightly: true,
			setUp:   rulesScript("netbird.sh"),
			closed:  []string{"peer to db"},
			refusal: `(?s)--egress engine.*\nCloses: [^\n]*8080`,
			wayOut:  []string{"--egress", "engine"},
		},
		{
			name:    "Proxmox uses iptables-legacy",
			nightly: true,
			setUp:   rulesScript("proxmox.sh"),
			closed:  []string{"web to host"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.nightly {
				harness.OnlyNightly(t, "the test with generated rules has similar ones")
			}
			t.Parallel()
			s := newRulesServer(t)
			c.setUp(t, s)
			s.e.Reconcile(t)
			s.wantPaths(t, "with Docker", c.closed)
			if c.refusal == "" {
				s.wantMove(t)
			} else {
				s.wantRefusal(t, c.refusal)
			}
			s.wantPaths(t, "after weft migrate", c.closed)
			if c.wayOut != nil {
				s.wantMove(t, c.wayOut...)
				c.setUp(t, s) // The program writes its rules again.
				s.wantPaths(t, "after the advised move", c.closed)
			}
		})
	}
}

// TestUndoStopsNothingIfDockerCannotCreateANetwork moves a project back after a script has deleted Docker's chains.
func TestUndoStopsNothingIfDockerCannotCreateANetwork(t *testing.T) {
	harness.OnlyNightly(t, "a failed --undo returns to weft anyway")
	t.Parallel()
	onlyWithCurrentDrivers(t)
	s := newRulesServer(t)
	s.migrate(t, "--yes", "now uses weft")
	s.e.Net(t, "sh", "-ec", "iptables -F; iptables -X; iptables -t nat -F; iptables -t nat -X")
	state := func() string { return s.e.Must(t, "inspect", "-f", "{{.Id}} {{.State.StartedAt}}", "web", "db") }
	before := state()
	s.migrate(t, "--undo --yes", "first restart Docker", "exit status 1")
	if after := state(); after != before {
		t.Errorf("weft has changed\n%s\nto\n%s", before, after)
	}

	s.e.Stop(t)
	s.e.Start(t)
	s.e.WaitPlugin(t)
	s.e.Must(t, "start", "web", "db")
	s.migrate(t, "--undo --yes", "now uses Docker's drivers")
}

// rulesServer is a host on which serverProject runs.
type rulesServer struct {
	composeProject
	internet, peer *harness.Machine
}

func newRulesServer(t *testing.T) rulesServer {
	t.Helper()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.Allow("", 0, 1<<10, "the test changes the firewall and the routing rules while the plugin runs")
	e.Serve(t, "tcp:7001")
	e.LAN.Client.Serve(t, "tcp:80")
	s := rulesServer{composeProjectOn(t, e, "shop"), e.LAN.Station(t, "internet", internetClient+"/32"), harness.NewMachine(t, "peer", "")}
	s.internet.Net(t, "ip", "route", "add", "default", "dev", "lan0")
	e.Net(t, "ip", "route", "replace", "default", "via", internetClient, "dev", "lan0", "onlink")
	e.Net(t, "ip", "route", "add", "unreachable", harness.NameServer) // Look-ups fail at once, as without a default route.
	e.Net(t, "ip", "link", "add", "wt0", "up", "type", "veth", "peer", "name", "wt0", "netns", s.peer.PID())
	e.Net(t, "ip", "address", "add", meshHostAddr+"/16", "dev", "wt0")
	s.peer.Net(t, "sh", "-ec", "ip address add $0/16 dev wt0; ip link set wt0 up", meshPeer)

	// The first container is gone, so a move that numbers the others anew gives db the address of web.
	s.write(t, "compose.yaml", fmt.Sprintf(serverProject, harness.Image))
	s.compose(t, "create")
	e.Run(t, "first", "--network", "shop_default")
	e.Must(t, "start", "web")
	e.Must(t, "start", "db")
	e.Must(t, "rm", "-f", "first")
	return s
}

// rulesScript returns a function that runs a file of testdata/server-rules with some variables.
func rulesScript(name string, variables ...string) func(*testing.T, rulesServer) {
	return func(t *testing.T, s rulesServer) {
		t.Helper()
		script, err := os.ReadFile("testdata/server-rules/" + name)
		if err != nil {
			t.Fatal(err)
		}
		web := "WEB=" + s.e.Address(t, "web", "shop_default")
		s.e.Net(t, slices.Concat([]string{"env", web}, variables, []string{"sh", "-ec", string(script)})...)
	}
}

func startFullTunnel(t *testing.T, s rulesServer) {
	t.Helper()
	_, config := vpnServer(t, s.e)
	wgQuick(t, s.e.Machine, "wgf", config)
}

// wantPaths checks that some paths fail, and that all others lead to their servers.
func (s rulesServer) wantPaths(t *testing.T, when string, closed []string) {
	t.Helper()
	from := func(m *harness.Machine) func(...string) (string, error) {
		return func(args ...string) (string, error) {
			return harness.Output(m.InNet(append([]string{harness.Suite.Probe}, args...)...))
		}
	}
	web := harness.Container{Engine: s.e, Name: "web"}
	var dials sync.WaitGroup
	for _, p := range []struct {
		name       string
		probe      func(...string) (string, error)
		to, server string
	}{
		{"LAN to web", from(s.e.LAN.Client), harness.Host4 + ":8080", "web"},
		{"LAN to db", from(s.e.LAN.Client), harness.Host4 + ":5432", "db"},
		{"internet to web", from(s.internet), harness.Host4 + ":8080", "web"},
		{"peer to web", from(s.peer), meshHostAddr + ":8080", "web"},
		{"peer to db", from(s.peer), meshHostAddr + ":5432", "db"},
		{"web to LAN", web.Probe, harness.Client4 + ":80", "client"},
		{"web to db", web.Probe, s.e.Address(t, "db", "shop_default") + ":80", "db"},
		{"web to host", web.Probe, harness.Host4 + ":7001", "host"},
	} {
		dials.Go(func() {
			wantOpen := !slices.Contains(closed, p.name)
			args := []string{"dial", "-timeout", "1500ms"}
			if wantOpen {
				args = append(args, "-wait", harness.Patience())
			}
			out, err := p.probe(append(args, "tcp", p.to)...)
			if err != nil || strings.Contains(out, fmt.Sprintf("%q", p.server)) != wantOpen {
				t.Errorf("%s, %s gets %s, %v; want it open: %t", when, p.name, strings.TrimSpace(out), err, wantOpen)
			}
		})
	}
	dials.Wait()
}

// wantMove checks that the project moves, and that neither the plan nor weft doctor raises an alarm.
func (s rulesServer) wantMove(t *testing.T, flags ...string) {
	t.Helper()
	out, err := s.try(append([]string{harness.Suite.Weft, "migrate", "--yes"}, flags...)...)
	t.Log(out)
	if err != nil || refusalLine.MatchString(out) || strings.Contains(out, "not read") {
		t.Fatalf("got %v, want a move without an alarm", err)
	}
	s.requireOnWeft(t, "shop_default")
	for _, f := range ruleFindings(t, s.e, harness.Suite.Weft) {
		if f.Severity != "note" {
			t.Errorf("weft doctor reports %+v", f)
		}
	}
}

// wantRefusal checks that weft fails with a message, and leaves the network, the containers and the files alone.
func (s rulesServer) wantRefusal(t *testing.T, pattern string) {
	t.Helper()
	state := func() string {
		files, err := s.try("sh", "-c", "ls -A; cat compose.yaml")
		if err != nil {
			t.Fatal(err, files)
		}
		network := s.e.Must(t, "network", "inspect", "-f", "{{.Id}} {{.Driver}}", "shop_default")
		return fmt.Sprintln(files, network, s.e.Must(t, "inspect", "-f", "{{.Id}} {{.State.StartedAt}} {{.State.Status}}", "web", "db"))
	}
	before := state()
	out, err := s.try(harness.Suite.Weft, "migrate", "--yes")
	t.Log(out)
	if err == nil || !regexp.MustCompile(pattern).MatchString(out) {
		t.Errorf("got %v, want a refusal that matches %s", err, pattern)
	}
	if strings.Contains(out, "stops matching") {
		t.Error("weft blames a rule that it could keep in effect")
	}
	if after := state(); after != before {
		t.Errorf("weft has changed\n%s\nto\n%s", before, after)
	}
}
