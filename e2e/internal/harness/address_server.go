//go:build e2e

package harness

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/weftnet/weft/contrib/weft-ipam/planfile"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	IPAMName, IPAM4 = "ipam.lab.example", "198.51.100.9"
	ipamManual      = "../contrib/weft-ipam/README.md"
	// These subnets of the address plan are on the LAN, but the hosts have no address in them. The client is their
	// router.
	Lab4, Lab6             = "192.168.7.0/24", "2001:db8:7::/64"
	LabRouter4, LabRouter6 = "192.168.7.254", "2001:db8:7::fe"
	LabPlan                = `{"ranges": ["10.20.0.0/16"], "networks": [
		{"name": "lab", "subnet": "` + Lab4 + `", "gateway": "` + LabRouter4 + `", "mtu": 1400,
		 "routes": [{"destination": "10.9.0.0/16", "nextHop": "192.168.7.253"}], "addresses": {"192.168.7.1": {"name": "printer"}}},
		{"name": "lab", "subnet": "` + Lab6 + `", "gateway": "` + LabRouter6 + `"}]}`
)

// ipamProgram builds weft-ipam, and returns its directory.
var ipamProgram = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(Suite.Dir, "ipam")
	_, err := Output(exec.Command("make", "-C", "..", "weft-ipam", "IPAM="+filepath.Join(dir, "weft-ipam")))
	return dir, err
})

// AddressServer is weft-ipam with an address plan in a file, on its own machine of the LAN.
type AddressServer struct {
	*Machine
	Command string
	Cmd     *exec.Cmd
}

func (s *AddressServer) Read(tb testing.TB, name string) string {
	tb.Helper()
	b, err := os.ReadFile(filepath.Join(s.Dir, name))
	if err != nil {
		tb.Fatal(err)
	}
	return string(b)
}

func (s *AddressServer) Write(tb testing.TB, name, text string) {
	tb.Helper()
	if err := os.WriteFile(filepath.Join(s.Dir, name), []byte(text), 0o600); err != nil {
		tb.Fatal(err)
	}
}

func (s *AddressServer) Start(tb testing.TB) {
	tb.Helper()
	bin, err := ipamProgram()
	if err != nil {
		tb.Fatal(err)
	}
	s.Write(tb, "log", "")
	s.Cmd = s.InNet("sh", "-ec", fmt.Sprintf("cd %s; exec 2>>log %s/%s", s.Dir, bin, strings.TrimSpace(s.Command)))
	if err := s.Cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	waittest.For(tb, "weft-ipam listens", func() error {
		if log := s.Read(tb, "log"); !strings.Contains(log, "listening on") {
			return errors.New(log)
		}
		return nil
	})
}

func (s *AddressServer) Kill() {
	if s.Cmd != nil {
		KillProcess(s.Cmd)
	}
}

// Admit gives a host the token and the certificate with the manual's commands, and returns the manual's command that
// creates a network. The host knows the server as name.
func (s *AddressServer) Admit(tb testing.TB, e *Engine, name string) (create string) {
	tb.Helper()
	manual := strings.NewReplacer(IPAMName, name, "' weft)", "' "+e.Plugin+")").Replace(CodeBlock(tb, "../docs/integrations.md", "ipam.token"))
	files, create, _ := strings.Cut(manual, "docker network create")
	if _, err := e.AsUser("bash", "-ec", fmt.Sprintf("docker() { command %s \"$@\"; }\ncd %s\n%s", strings.Join(e.Client, " "), s.Dir, files)); err != nil {
		tb.Fatal(err)
	}
	return "network create" + strings.NewReplacer("\\\n", "", "eth0", "lan0").Replace(create)
}

func (s *AddressServer) plan(tb testing.TB) *planfile.Plan {
	tb.Helper()
	p, err := planfile.Read(filepath.Join(s.Dir, "plan.json"))
	if err != nil {
		tb.Fatal(err)
	}
	return p
}

// Edit changes the IPv4 addresses of the network lab, while the server is stopped.
func (s *AddressServer) Edit(tb testing.TB, f func(map[netip.Addr]*planfile.Address)) {
	tb.Helper()
	s.Kill()
	plan := s.plan(tb)
	f(plan.Networks[0].Addresses)
	text, err := json.Marshal(plan)
	if err != nil {
		tb.Fatal(err)
	}
	s.Write(tb, "plan.json", string(text))
	s.Start(tb)
}

// Granted returns the hosts' addresses in all networks.
func (s *AddressServer) Granted(tb testing.TB) map[string]planfile.Address {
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

// Knows waits until the plan has a container's endpoint and MAC address at each of its addresses.
func (s *AddressServer) Knows(tb testing.TB, e *Engine, container, network string) {
	tb.Helper()
	want := e.Must(tb, "inspect", "-f", fmt.Sprintf("{{with index .NetworkSettings.Networks %q}}{{.EndpointID}} {{.MacAddress}}{{end}}", network), container)
	for _, a := range e.Addresses(tb, container, network) {
		waittest.For(tb, "the plan shows "+container+" at "+a, func() error {
			if x := s.Granted(tb)[a]; x.Endpoint+" "+x.MAC != want {
				return fmt.Errorf("%+v, want %s", x, want)
			}
			return nil
		})
	}
}

// Grants waits until the hosts have n addresses in all.
func (s *AddressServer) Grants(tb testing.TB, n int) {
	tb.Helper()
	waittest.For(tb, "the plan's addresses", func() error {
		if all := s.Granted(tb); len(all) != n {
			return fmt.Errorf("%d, want %d: %v", len(all), n, all)
		}
		return nil
	})
}

// Unused waits until the server's plan has no hosts and no granted addresses, as at the start.
func (s *AddressServer) Unused(tb testing.TB) {
	tb.Helper()
	s.Grants(tb, 0)
	waittest.For(tb, "the hosts have left the plan", func() error {
		if n := s.plan(tb).Networks; len(n) != 2 || len(n[0].Hosts)+len(n[1].Hosts) > 0 || len(n[0].Addresses) != 1 {
			return errors.New(s.Read(tb, "plan.json"))
		}
		return nil
	})
}

// AddressServer sets a server up with the commands of its manual. It ends with the test.
func (l *LAN) AddressServer(tb testing.TB) *AddressServer {
	tb.Helper()
	l.Client.Net(tb, "ip", "addr", "replace", LabRouter4+"/24", "dev", "lan0")
	l.Client.Net(tb, "ip", "addr", "replace", LabRouter6+"/64", "dev", "lan0", "nodad")
	s := &AddressServer{Machine: l.Station(tb, "ipam", IPAM4+"/24"), Command: CodeBlock(tb, ipamManual, "--token-file")}
	s.Write(tb, "plan.json", LabPlan)
	s.Net(tb, "sh", "-ec", "cd "+s.Dir+"\n"+strings.Replace(CodeBlock(tb, ipamManual, "openssl req"), "DNS:", "IP:"+IPAM4+",DNS:", 1))
	tb.Cleanup(func() {
		s.Kill()
		if tb.Failed() {
			tb.Logf("weft-ipam's log:\n%s\nits plan:\n%s", s.Read(tb, "log"), s.Read(tb, "plan.json"))
		}
	})
	s.Start(tb)
	return s
}
