//go:build e2e

package adminrules

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// network is a bridge network with one container, which has the same name.
type network struct {
	name      string
	subnets   [2]string // for IPv4 and IPv6
	published int       // the host's port for the container's port 80
}

// DockersNetwork is the name of the network that would move.
const DockersNetwork = "dockers"

var (
	dockers = network{DockersNetwork, [2]string{"10.201.0.0/24", "fd00:201::/64"}, 8080}
	wefts   = network{"wefts", [2]string{"10.201.1.0/24", "fd00:201:0:1::/64"}, 8081}
	other   = network{name: "other", subnets: [2]string{"10.203.0.0/24", "fd00:203::/64"}}
)

const (
	// decoyPort is that of a server on the host, to which rules redirect.
	decoyPort = 9
	// forwardedPort is not published, but a rule may forward it: at the host's first address to Docker's network, and at
	// its second to weft's.
	forwardedPort = 9080
)

// These are the addresses on the LAN, for IPv4 and IPv6. Only the client has a route to the containers.
var (
	hostAddrs     = [2]string{harness.Host4, harness.Host6}
	secondAddrs   = [2]string{harness.Second4, harness.Second6}
	clientAddrs   = [2]string{harness.Client4, harness.Client6}
	strangerAddrs = [2]string{"198.51.100.101", "2001:db8:1::101"}
)

func (n network) gateway(family int) string {
	return netip.MustParsePrefix(n.subnets[family]).Addr().Next().String()
}

func (n network) container(family int) string {
	return netip.MustParseAddr(n.gateway(family)).Next().String()
}

// Site is a host with both drivers' networks, a third of Docker's, and two machines on its LAN.
type Site struct {
	*harness.Engine
	stranger *harness.Machine
	pids     map[string]string // of the containers
	baseline [2]string         // the output of iptables-save and ip6tables-save without a set
}

// NewSite starts a site, which ends with the test.
func NewSite(t *testing.T) *Site {
	t.Helper()
	s := &Site{Engine: harness.NewEngine(t, nil), pids: map[string]string{}}
	s.InstallPlugin(t)
	s.Allow(" FORWARD ", 0, 1<<20, "the test changes FORWARD while the plugin runs")
	s.stranger = s.LAN.Station(t, "stranger", strangerAddrs[0]+"/24", strangerAddrs[1]+"/64")
	for _, n := range []network{other, dockers, wefts} {
		s.addNetwork(t, n)
	}
	s.Serve(t, fmt.Sprint("tcp:", decoyPort))
	s.LAN.Client.Serve(t, "tcp:80")
	s.stranger.Serve(t, "tcp:80")
	for family := range 2 {
		s.shell(t, family, `$IPTABLES -N BANNED; $IPTABLES -A BANNED ! -s $CLIENT -j DROP
			ipset create clients-$IP hash:net family $INET; ipset add clients-$IP $CLIENT`)
	}
	waittest.For(t, "all paths but the unpublished ones are open", func() error { return s.Probe(t, firstTimeout).checkUsual() })
	s.keepNeighbors(t)
	s.Reconcile(t)
	for family := range 2 {
		s.baseline[family] = s.shell(t, family, "$IPTABLES-save")
	}
	return s
}

func (s *Site) addNetwork(t *testing.T, n network) {
	t.Helper()
	flags := []string{"--ipv6", "--subnet", n.subnets[0], "--subnet", n.subnets[1]}
	if n == wefts {
		s.WeftNetwork(t, n.name, append(flags, "-o", "masquerade_bridges=true")...) // as after weft migrate
	} else {
		s.Must(t, append([]string{"network", "create", n.name}, flags...)...)
	}
	args := []string{"--network", n.name, "--ip", n.container(0), "--ip6", n.container(1), "--hostname", n.name}
	if n.published != 0 {
		args = append(args, "-p", fmt.Sprint(n.published, ":80"))
	}
	s.Run(t, n.name, append(args, harness.Image, "/probe", "serve", "tcp:80", "tcp:81")...)
	s.pids[n.name] = s.ContainerPID(t, n.name)
}

// keepNeighbors keeps the paths open although a rule drops neighbor discovery, which would close them at a random time.
func (s *Site) keepNeighbors(t *testing.T) {
	t.Helper()
	for _, m := range []*harness.Machine{s.Machine, s.LAN.Client, s.stranger} {
		m.KeepNeighbors(t)
	}
	for _, pid := range s.pids {
		s.Net(t, "nsenter", "--net="+s.File("/proc", pid, "ns/net"), "sh", "-ec", harness.NeighborDelay, "36000")
	}
}

// nftRule is a shell function that adds a rule to the chain of the table inet admin with a type, hook and priority.
const nftRule = `nft_rule() {
	nft "table inet admin {
		set clients-$IP { type $ADDRESS_TYPE; elements = { $CLIENT }; }
		chain $1-$2$3 { type $1 hook $2 priority $3; }
	}
	insert rule inet admin $1-$2$3 $4"
}
`

// script returns commands with the variables for an IP family.
func (s *Site) script(family int, commands string) string {
	variables := [2]string{
		"IPTABLES=iptables IP=ip INET=inet ADDRESS_TYPE=ipv4_addr LAN=198.51.100.0/24 NETWORKS=10.201.0.0/23",
		"IPTABLES=ip6tables IP=ip6 INET=inet6 ADDRESS_TYPE=ipv6_addr LAN=2001:db8:1::/64 NETWORKS=fd00:201::/63",
	}[family]
	decoy := netip.AddrPortFrom(netip.MustParseAddr(hostAddrs[family]), decoyPort)
	return fmt.Sprintf("set -f; %s HOST=%s SECOND=%s CLIENT=%s OTHER=%s DECOY=%s DOCKERS_SERVER=%s WEFTS_SERVER=%s\n%s%s",
		variables, hostAddrs[family], secondAddrs[family], clientAddrs[family], other.subnets[family], decoy,
		dockers.container(family), wefts.container(family), nftRule, commands)
}

func (s *Site) shell(t *testing.T, family int, commands string) string {
	t.Helper()
	return s.Net(t, "sh", "-ec", s.script(family, commands))
}

func (s Set) family() int {
	if s.IPv6 {
		return 1
	}
	return 0
}

// Apply adds the rules of a set.
func (s *Site) Apply(t *testing.T, set Set) {
	t.Helper()
	s.shell(t, set.family(), strings.Join(set.Commands, "\n"))
	s.awaitHook(t, set)
}

// awaitHook lets the plugin move its rules in FORWARD, if the set has any there.
func (s *Site) awaitHook(t *testing.T, set Set) {
	t.Helper()
	if set.mentions("filter -I FORWARD") || set.mentions("filter -A FORWARD") {
		s.Reconcile(t)
	}
}

// Reset deletes the rules of a set, and those that were typed as its remedies.
func (s *Site) Reset(t *testing.T, set Set) {
	t.Helper()
	for family, baseline := range s.baseline {
		script := deletions(s.shell(t, family, "$IPTABLES-save"), baseline)
		s.shell(t, family, "$IPTABLES-restore --noflush <<'END'\n"+script+"END")
	}
	s.shell(t, 0, `for table in "inet admin" "ip local_nat" "ip6 local_nat"; do echo "add table $table; delete table $table"; done | nft -f -`)
	if set.mentions("ip rule") {
		s.shell(t, 0, "ip rule del priority 100; ip rule del priority 101; ip route flush table 100")
	}
	s.awaitHook(t, set)
}

// savedLine matches a line of iptables-save, which may go on within the quotes of a comment.
var savedLine = regexp.MustCompile(`([^"\n]|"(\\.|[^"\\])*")*\n`)

// deletions returns the input for iptables-restore that deletes the rules which an earlier output of iptables-save lacks.
func deletions(saved, baseline string) string {
	var script strings.Builder
	var wanted string       // the baseline's part for the present table
	var kept map[string]int // the number of its rules so far, by chain
	for _, line := range savedLine.FindAllString(saved, -1) {
		rule, isRule := strings.CutPrefix(line, "-A ")
		chain, _, _ := strings.Cut(rule, " ")
		switch {
		case strings.HasPrefix(line, "*"):
			_, wanted, _ = strings.Cut(baseline, line)
			wanted, _, _ = strings.Cut(wanted, "COMMIT")
			kept = map[string]int{}
			script.WriteString(line)
		case line == "COMMIT\n":
			script.WriteString(line)
		case !isRule:
		case strings.Contains(wanted, line):
			kept[chain]++
		case strings.Count(line, "\n") > 1: // iptables-restore cannot read such a rule.
			fmt.Fprintf(&script, "-D %s %d\n", chain, kept[chain]+1)
		default:
			script.WriteString("-D " + rule)
		}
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
