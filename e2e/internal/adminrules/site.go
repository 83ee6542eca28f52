//go:build e2e

package adminrules

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	// decoyPort is that of a server on the host, to which rules redirect.
	decoyPort = 9
	// forwardedPort is not published, but a rule may forward it.
	forwardedPort = 9080
)

// These are addresses and subnets for IPv4 and IPv6.
var (
	hostAddrs     = [2]string{harness.Host4, harness.Host6}
	secondAddrs   = [2]string{harness.Second4, harness.Second6}
	clientAddrs   = [2]string{harness.Client4, harness.Client6}
	strangerAddrs = [2]string{"198.51.100.101", "2001:db8:1::101"}
	distantAddrs  = [2]string{"203.0.113.9", "2001:db8:9::9"}
	otherSubnets  = [2]string{"10.203.0.0/24", "fd00:203::/64"}
)

// Site is a host with a network of Docker's, its twin on weft, a third network, and three machines outside.
type Site struct {
	*harness.Engine
	dockers, twin *network
	networkID     string // of Docker's network, as the site has created it
	outsiders     map[string]party

	// These have the output of iptables-save and ip6tables-save without a set.
	baseline, withoutDockersNetwork [2]string
}

// NewSite starts a site, which ends with the test.
func NewSite(t *testing.T) *Site {
	t.Helper()
	netnstest.NeedBridgeNetfilter(t)
	s := &Site{
		Engine: harness.NewEngine(t, nil),
		dockers: &network{
			name: DockersNetwork, subnets: [2]string{"10.201.0.0/24", "fd00:201::/64"},
			published: map[string]int{server: 8080, sibling: 8082}, forwardedAt: hostAddrs,
		},
		twin: &network{
			name: "wefts", subnets: [2]string{"10.201.1.0/24", "fd00:201:0:1::/64"},
			published: map[string]int{server: 8081, sibling: 8083}, forwardedAt: secondAddrs,
		},
	}
	s.InstallPlugin(t)
	s.Allow("", 0, 1<<20, "the test changes the firewall and the routing rules while the plugin runs")
	s.addOutsiders(t)
	s.addTwin(t)
	for family := range 2 {
		s.shell(t, family, `$IPTABLES -N BANNED; $IPTABLES -A BANNED ! -s $CLIENT -j DROP
			ipset create clients-$IP hash:net family $INET; ipset add clients-$IP $CLIENT`)
	}
	s.withoutDockersNetwork = s.saveIptables(t)
	s.startDockersNetwork(t)
	return s
}

func (s *Site) addOutsiders(t *testing.T) {
	t.Helper()
	s.Serve(t, fmt.Sprint("tcp:", decoyPort))
	s.outsiders = map[string]party{}
	for _, m := range []struct {
		*harness.Machine
		addrs [2]string
	}{
		{s.LAN.Client, clientAddrs},
		{s.LAN.Station(t, stranger, strangerAddrs[0]+"/24", strangerAddrs[1]+"/64"), strangerAddrs},
		{s.LAN.Station(t, distant, distantAddrs[0]+"/32", distantAddrs[1]+"/128"), distantAddrs},
	} {
		m.Serve(t, "tcp:80")
		m.KeepNeighbors(t)
		s.outsiders[m.Name] = party{"/proc/" + m.PID() + "/ns/net", m.addrs}
	}
	for family := range 2 {
		s.outsiders[distant].shell(t, s.script(family, "$IPROUTE route add $LAN dev lan0"))
		s.shell(t, family, "$IPROUTE route replace default via $DISTANT dev lan0 onlink")
	}
	s.Net(t, "ip", "route", "add", "unreachable", harness.NameServer) // Look-ups fail at once, as without a default route.

	s.Must(t, "network", "create", other, "--ipv6", "--subnet", otherSubnets[0], "--subnet", otherSubnets[1])
	s.Run(t, other, "--network", other, harness.Image, "/probe", "serve", "tcp:81")
	s.outsiders[other] = s.findContainer(t, other, other)
}

// startDockersNetwork creates the network, and saves the firewall once all paths are as usual.
func (s *Site) startDockersNetwork(t *testing.T) {
	t.Helper()
	s.addDockersNetwork(t)
	s.Net(t, "sh", "-ec", harness.NeighborDelay, neighborLifetime)
	waittest.For(t, "the usual paths are open, and no others", func() error { return s.ProbeTwins(t, Timeouts[0]).checkUsual() })
	s.baseline = s.saveIptables(t)
}

// Apply adds the rules of a set, and lets the plugin follow them.
func (s *Site) Apply(t *testing.T, set Set) {
	t.Helper()
	s.shell(t, set.family(), strings.Join(set.Commands, "\n"))
	if set.changesForward() || set.ChangesRouting() {
		s.Reconcile(t)
	}
}

// ForgetNeighbors makes the containers of Docker's network and their gateway look each other up again, as after a move.
// A rule that drops neighbor discovery then has the same effect before and after it.
func (s *Site) ForgetNeighbors(t *testing.T) {
	t.Helper()
	s.Net(t, "ip", "neighbor", "flush", "dev", s.bridge())
	for _, c := range s.dockers.containers {
		c.shell(t, "ip neighbor flush all")
	}
}

// FollowMove finds the containers after weft migrate. It returns false if Docker's network is still the same.
func (s *Site) FollowMove(t *testing.T) (replaced bool) {
	t.Helper()
	s.findContainers(t, s.dockers)
	return s.isReplaced(t)
}

func (s *Site) isReplaced(t *testing.T) bool {
	t.Helper()
	var now struct{ ID string }
	if err := s.Get("/networks/"+DockersNetwork, &now); err != nil {
		t.Fatal(err)
	}
	return now.ID != s.networkID
}

// Reset takes back a set, the commands that were typed as its remedies, and a move.
func (s *Site) Reset(t *testing.T, set Set) {
	t.Helper()
	commands := []string{"reset_nftables", restoreCommands(s.baseline)}
	if set.ChangesRouting() {
		commands = append(commands, "reset_routing")
	}
	if set.mentions(filterBridges) {
		commands = append(commands, "filter_bridges 0")
	}
	s.shell(t, set.family(), strings.Join(commands, "\n"))
	if s.isReplaced(t) {
		s.renewDockersNetwork(t)
	} else if set.ChangesRouting() {
		s.Reconcile(t)
	}
}

func (s *Site) renewDockersNetwork(t *testing.T) {
	t.Helper()
	s.Must(t, "rm", "-f", s.dockers.containerName(server), s.dockers.containerName(sibling))
	s.Must(t, "network", "rm", DockersNetwork)
	s.shell(t, 0, restoreCommands(s.withoutDockersNetwork))
	s.startDockersNetwork(t)
}

// saveIptables returns the rules of both IP families, once the plugin has placed its own.
func (s *Site) saveIptables(t *testing.T) (saved [2]string) {
	t.Helper()
	s.Reconcile(t)
	for family := range 2 {
		saved[family] = s.shell(t, family, "$IPTABLES-save")
	}
	return saved
}

// restoreCommands returns a script that replaces all rules of iptables. It keeps the built-in chains, whose age decides
// between equal priorities.
func restoreCommands(saved [2]string) string {
	var script strings.Builder
	for family, program := range []string{"iptables-restore", "ip6tables-restore"} {
		fmt.Fprintf(&script, "%s --noflush <<'END'\n", program)
		for _, table := range []string{"filter", "nat", "mangle", "raw", "security"} {
			_, content, _ := strings.Cut(saved[family], "*"+table+"\n")
			content, _, _ = strings.Cut(content, "COMMIT\n")
			fmt.Fprintf(&script, "*%s\n-F\n%sCOMMIT\n", table, content)
		}
		script.WriteString("END\n")
	}
	return script.String()
}

// RenewNATTables creates the tables nat of iptables again. Their chains then precede weft's of the same priority, as
// after a boot.
func (s *Site) RenewNATTables(t *testing.T) {
	t.Helper()
	for family := range 2 {
		s.shell(t, family, "$IPTABLES-save -t nat | $IPTABLES-restore")
	}
}
