package dhcptest

import (
	"bytes"
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Kind is a server program.
type Kind string

// The servers in Debian. Udhcpd is busybox's, as used in home routers: it supports only IPv4, identifies clients by
// their MAC address, and always refuses leases that it does not know. Networkd is the server in systemd-networkd,
// also only for IPv4.
const (
	Dnsmasq  Kind = "dnsmasq"
	ISC      Kind = "dhcpd"
	Kea      Kind = "kea"
	Udhcpd   Kind = "udhcpd"
	Networkd Kind = "networkd"
)

// Namespace is the network namespace of a server: Do calls f on a thread in it. *netnstest.NS
// implements it.
type Namespace interface{ Do(f func()) }

// Config is the configuration of a server. The IP family is the subnet's.
type Config struct {
	Link          string        // the server's link, with an address in the subnet unless a relay is in between
	Subnet        netip.Prefix  // the only subnet that the server serves
	First, Last   netip.Addr    // the range of addresses to assign
	Lease         time.Duration // the lease time, in whole seconds; dnsmasq grants at least 2 minutes
	Renew, Rebind time.Duration // T1 and T2 of IPv4 leases, in whole seconds; both or neither
	Router        netip.Addr
	DNS           []netip.Addr
	Domain        string
	MTU           int
	Routes        []Route
	Reservations  []Reservation
	Ping          bool      // whether to ping an address before offering it, as dnsmasq (for 3 s) and dhcpd (1 s) do by default
	Authoritative bool      // whether the server refuses unknown leases instead of ignoring them
	Failover      *Failover // only for dhcpd over IPv4
	Tree          string    // only for networkd: the folder that hack/managers.sh prints

	// OfferTime is how long udhcpd holds an offer, in whole seconds; 0 means 2 s.
	OfferTime time.Duration
}

// Failover makes a dhcpd one of a pair that shares the range.
type Failover struct {
	Primary      bool
	Own, Partner netip.Addr
}

// Route is a route of option 121.
type Route struct {
	To  netip.Prefix
	Via netip.Addr
}

// Reservation is a fixed address for a client, which is identified by one of MAC, ClientID and Name. Only dnsmasq
// supports names.
type Reservation struct {
	MAC      string
	ClientID []byte
	Name     string
	Address  netip.Addr
}

// Server is a running server.
type Server struct {
	tb   testing.TB
	kind Kind
	ns   Namespace
	cfg  Config
	dir  string
	args []string
	cmd  *exec.Cmd
	log  lockedBuffer
	past int // how much of the log is of earlier starts
	done chan struct{}
}

// Start starts a server and waits until it listens. The server is stopped after the test.
func Start(tb testing.TB, k Kind, ns Namespace, cfg Config) *Server {
	tb.Helper()
	s := &Server{tb: tb, kind: k, ns: ns, cfg: cfg, dir: tb.TempDir()}
	s.args = []string{s.install(s.program())}
	s.configure()
	tb.Cleanup(s.end)
	s.Resume()
	return s
}

// program returns the name or the path of the server's program.
func (s *Server) program() string {
	switch s.kind {
	case Kea:
		cache := cmp.Or(os.Getenv("WEFT_CACHE"), "/var/cache/weft")
		name := map[bool]string{false: "kea-dhcp4", true: "kea-dhcp6"}[s.cfg.Subnet.Addr().Is6()]
		return filepath.Join(cache, "kea-trixie/bin", name) // see hack/kea.sh
	case Udhcpd:
		return "busybox"
	case Networkd:
		return "unshare"
	default:
		return string(s.kind)
	}
}

// configure writes the server's files and sets its arguments.
func (s *Server) configure() {
	six := s.cfg.Subnet.Addr().Is6()
	var args []string
	switch s.kind {
	case Dnsmasq:
		args = s.dnsmasq()
	case ISC:
		args = s.isc(six)
	case Kea:
		args = s.kea(six)
	case Udhcpd:
		args = s.udhcpd()
	case Networkd:
		args = s.networkd()
	}
	s.args = append(s.args[:1], args...)
}

// Change restarts the server with another configuration and its old leases.
func (s *Server) Change(change func(*Config)) {
	s.tb.Helper()
	s.Stop()
	change(&s.cfg)
	s.configure()
	s.Resume()
}

// install copies a program into the test's directory. AppArmor's profiles apply to Debian's paths,
// and would deny the program access to the test's files.
func (s *Server) install(program string) string {
	s.tb.Helper()
	path := netnstest.Program(s.tb, program)
	to := filepath.Join(s.dir, filepath.Base(program))
	// Copy in another process: if this process wrote the file, a child forked meanwhile would keep it open for writing,
	// and the program could not be run.
	if out, err := exec.Command("cp", path, to).CombinedOutput(); err != nil {
		s.tb.Fatalf("copy %s: %v\n%s", path, err, out)
	}
	return to
}

// Resume starts the server again after Stop, with its old leases.
func (s *Server) Resume() {
	s.tb.Helper()
	s.past = len(s.Log())
	s.cmd = exec.Command(s.args[0], s.args[1:]...)
	s.cmd.Stdout, s.cmd.Stderr = &s.log, &s.log
	// Kea refuses a lease file outside its data directory.
	s.cmd.Env = append(os.Environ(), "KEA_DHCP_DATA_DIR="+s.dir, "KEA_PIDFILE_DIR="+s.dir, "KEA_LOCKFILE_DIR="+s.dir)
	var err error
	if s.done, err = waittest.Start(s.cmd, s.ns.Do); err != nil {
		s.tb.Fatalf("start %s: %v", s.kind, err)
	}
	if s.kind == Networkd {
		s.enableNetworkdStorage()
	}
	table, port := "udp", ":0043 "
	if s.cfg.Subnet.Addr().Is6() {
		table, port = "udp6", ":0223 "
	}
	waittest.Until(s.tb, string(s.kind)+" listens", func() bool {
		select {
		case <-s.done:
			s.tb.Fatalf("%s has ended:\n%s", s.kind, s.Log())
		default:
		}
		// Read the UDP socket table of the server's network namespace.
		b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", s.cmd.Process.Pid, table))
		return bytes.Contains(b, []byte(port)) && s.ready()
	})
}

// ready reports whether a server reads from its socket, which it does some time after opening it.
func (s *Server) ready() bool {
	mark := map[Kind]string{ISC: "Server starting service", Kea: "_STARTED", Udhcpd: "started"}[s.kind]
	return strings.Contains(s.Log()[s.past:], mark)
}

// AwaitPartner waits until a dhcpd that has just started is in touch with its failover partner, if it has one.
func (s *Server) AwaitPartner() {
	s.tb.Helper()
	if s.cfg.Failover == nil {
		return
	}
	waittest.Until(s.tb, "dhcpd finds its partner", func() bool {
		return strings.Contains(s.Log()[s.past:], "Both servers normal")
	})
}

// Stop kills the server, as a power failure would.
func (s *Server) Stop() {
	_ = s.cmd.Process.Kill()
	<-s.done
}

func (s *Server) end() {
	if s.cmd != nil && s.cmd.Process != nil {
		s.Stop()
	}
	if s.tb.Failed() {
		l := s.Log()
		s.tb.Logf("%s:\n%s", s.kind, l[max(len(l)-4096, 0):])
	}
}

// Log returns the server's output.
func (s *Server) Log() string { return s.log.String() }

func (s *Server) write(name, content string) string {
	s.tb.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		s.tb.Fatal(err)
	}
	return path
}

// lockedBuffer collects output that can be read concurrently.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}
