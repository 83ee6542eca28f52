//go:build e2e

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/slaac"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// The provider's prefixes, without their length of 64 bits, a server beyond the router, and a device beyond the Thread
// border router.
const (
	firstPrefix, secondPrefix = "2001:db8:a::", "2001:db8:b::"
	internetServer6           = "2001:db8:9::1"
	threadDevice              = "fd00:77::1"
)

// homeRouter is a router with DHCP that advertises its provider's prefix.
type homeRouter struct {
	*harness.Machine
	dhcp   *harness.Dnsmasq
	prefix string
	stop   func()
}

func newHomeRouter(t *testing.T) (*harness.Engine, *homeRouter) {
	t.Helper()
	e := harness.NewEngine(t, nil)
	e.Net(t, "ip", "route", "replace", "default", "via", harness.Client4)
	e.InstallPlugin(t)
	r := &homeRouter{Machine: e.LAN.Client, dhcp: e.LAN.DHCPHost(t)}
	r.Net(t, "ip", "addr", "add", internetServer6, "dev", "lo", "nodad")
	r.Serve(t, "tcp:80", "udp:["+internetServer6+"]:53")
	return e, r
}

// setPrefix advertises a prefix. The router deprecates the previous one, and no longer routes it.
func (r *homeRouter) setPrefix(t *testing.T, prefix string) {
	t.Helper()
	options := "AdvDefaultLifetime 1800; prefix " + prefix + "/64 {};"
	if r.prefix != "" {
		r.stop()
		r.Net(t, "ip", "-6", "addr", "flush", "to", r.prefix+"/64")
		r.Net(t, "ip", "-6", "route", "flush", r.prefix+"/64")
		options += "prefix " + r.prefix + "/64 { AdvPreferredLifetime 0; AdvValidLifetime 0; };"
	}
	r.prefix = prefix
	r.Net(t, "ip", "addr", "add", prefix+"1/64", "dev", "lan0", "nodad")
	r.stop = r.Radvd(t, options)
}

// serveDHCPv6 leases addresses of those prefixes in which the router has an address.
func (r *homeRouter) serveDHCPv6(t *testing.T, prefixes ...string) {
	t.Helper()
	r.dhcp.Stop()
	for _, p := range prefixes {
		r.dhcp.Args = append(r.dhcp.Args, fmt.Sprintf("--dhcp-range=%s600,%[1]s6ff,64,12h", p))
	}
	r.dhcp.Start(t)
}

// addThreadBorderRouter adds a router that advertises only the route to threadDevice, and a prefix if options has one.
func addThreadBorderRouter(t *testing.T, e *harness.Engine, options string) *harness.Machine {
	t.Helper()
	m := e.LAN.Station(t, "thread", "198.51.100.77/24")
	m.Net(t, "ip", "addr", "add", threadDevice, "dev", "lo", "nodad")
	m.Serve(t, "tcp:80", "udp:["+threadDevice+"]:53")
	m.Radvd(t, "AdvDefaultLifetime 0; route fd00:77::/64 { AdvRouteLifetime 1800; };"+options)
	return m
}

// containerSysctl returns the flag for an IPv6 sysctl of a container's interface, as the manual has it.
func containerSysctl(setting string) string {
	if harness.Suite.Version.Major < 28 {
		return "--sysctl=net.ipv6.conf.eth0." + setting
	}
	return "--sysctl=net.ipv6.conf.default." + setting
}

// checkFollowsRouter checks that `weft ps` shows one IPv6 address for a container, in the router's prefix, and that IPv6
// works in both directions. It returns the address.
func checkFollowsRouter(t *testing.T, e *harness.Engine, r *homeRouter, name string) string {
	t.Helper()
	var shown []string
	waittest.For(t, "weft ps shows the advertised address", func() error {
		row, _, _ := strings.Cut(weftSays(t, e, "ps", "\n"+name+" "), "\n")
		shown = slices.DeleteFunc(strings.Fields(row), func(word string) bool { return strings.Count(word, ":") < 2 })
		if len(shown) != 1 || !netip.MustParsePrefix(r.prefix+"/64").Contains(netip.MustParseAddr(shown[0])) {
			return fmt.Errorf("it shows %s", row)
		}
		return nil
	})
	e.Sees(t, r.Machine, "["+shown[0]+"]:80", name)
	e.Dials(t, name, internetServer6, r.Name)
	return shown[0]
}

func assignedIPv6(t *testing.T, e *harness.Engine, name string) string {
	t.Helper()
	return e.Must(t, "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.GlobalIPv6Address}}{{end}}", name)
}

// TestLANFollowsAdvertisedPrefixAndReachesThread has a router without DHCPv6, whose provider changes the prefix.
func TestLANFollowsAdvertisedPrefixAndReachesThread(t *testing.T) {
	t.Parallel()
	e, router := newHomeRouter(t)
	weftSays(t, e, "network create lan --lan --ipv6", "router's advertisements")
	weftSays(t, e, "network create lan --lan --ipv6", "nothing was changed")
	runLeased(t, e, router.dhcp, "web", "lan")
	explainSays(t, e, "web", "["+internetServer6+"]:80", "no IPv6 address from a router's advertisement")

	router.setPrefix(t, firstPrefix)
	addThreadBorderRouter(t, e, "")
	runLeased(t, e, router.dhcp, "matter", "lan", containerSysctl("accept_ra_rt_info_max_plen=64"), containerSysctl("ra_defrtr_metric=2048"))
	checkFollowsRouter(t, e, router, "web")
	e.Dials(t, "matter", threadDevice, "thread")
	e.Dials(t, "matter", assignedIPv6(t, e, "web"), "web")
	explainSays(t, e, "web", "["+threadDevice+"]:80", "accept_ra_rt_info_max_plen=64")

	router.setPrefix(t, secondPrefix)
	before := checkFollowsRouter(t, e, router, "matter")
	e.Dials(t, "matter", threadDevice, "thread")
	e.Must(t, "restart", "matter")
	if after := checkFollowsRouter(t, e, router, "matter"); after != before {
		t.Errorf("a restart has changed %s to %s", before, after)
	}
	e.WeftNetwork(t, "backend", "--ipv6", "--subnet", "fd00:78::/64")
	e.Must(t, "network", "connect", "backend", "matter")

	_, err := e.Docker("network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, "-o", "mode=macvlan", "-o", "parent=lan0",
		"--ipam-opt", "dhcp=lan0", "--internal", "--ipv6", "--subnet", "fec0:7766:1::/64", "closed")
	if text := harness.LastLine(err); !strings.Contains(text, "in spite of --internal") {
		t.Errorf("an internal network: %q", text)
	}
	e.CheckAgrees(t)
	e.RemoveAll(t)
	e.CheckClean(t)
}

// TestContainersStartAfterDHCPv6PrefixChanges has a server whose replies have a unique local and a global address.
func TestContainersStartAfterDHCPv6PrefixChanges(t *testing.T) {
	t.Parallel()
	const uniqueLocal = "fd00:79::"
	e, router := newHomeRouter(t)
	router.Net(t, "ip", "addr", "add", uniqueLocal+"1/64", "dev", "lan0", "nodad")
	router.setPrefix(t, firstPrefix)
	router.serveDHCPv6(t, uniqueLocal, firstPrefix, secondPrefix)
	for name, prefix := range map[string]string{"local": uniqueLocal, "global": firstPrefix} {
		e.LeaseNetwork(t, name, "lan0", append(onMacvlan, "-o", "host_access=true", "--ipv6", "--subnet", prefix+"/64", "--ipam-opt", "dhcp_timeout=4s")...)
		e.Run(t, name, "--network", name)
		if a := assignedIPv6(t, e, name); !strings.HasPrefix(a, prefix+"6") {
			t.Errorf("%s has %s, want a lease in %s/64", name, a, prefix)
		}
	}

	router.setPrefix(t, secondPrefix)
	place := runLeased(t, e, router.dhcp, "web", "global")
	e.Sees(t, e.Machine, place.IPAddress+":80", "web")
	checkFollowsRouter(t, e, router, "web")
	weftSays(t, e, "doctor", "docker restart web")
	runLeased(t, e, router.dhcp, "fixed", "global", "--ip6", firstPrefix+"700")
	e.Must(t, "restart", "global")
	checkFollowsRouter(t, e, router, "global")
	e.RemoveAll(t)
	e.CheckClean(t)
}

// TestIPv6WithoutDHCPv6Server has the networks that Docker's own command can create on a LAN that only advertises.
func TestIPv6WithoutDHCPv6Server(t *testing.T) {
	harness.OnlyNightly(t, "three timeouts of DHCPv6")
	t.Parallel()
	e, router := newHomeRouter(t)
	router.setPrefix(t, firstPrefix)
	e.LeaseNetwork(t, "lan", "lan0", onMacvlan...)
	e.Run(t, "web", "--network", "lan")
	explainSays(t, e, "web", "["+threadDevice+"]:80", "weft network update lan --ipv6", "accept_ra_rt_info_max_plen=64")
	e.RemoveAll(t)

	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--ipv6")...)
	e.Run(t, "web", "--network", "lan")
	checkFollowsRouter(t, e, router, "web")
	e.RemoveAll(t)

	e.Must(t, "network", "create", "-d", "macvlan", "-o", "parent=lan0", "--ipam-driver", harness.Driver, "--ipam-opt", "dhcp=lan0",
		"--subnet", lan4, "--ipv6", "--subnet", firstPrefix+"/64", "--gateway", firstPrefix+"1", "theirs")
	e.Run(t, "web", "--network", "theirs")
	e.Sees(t, router.Machine, "["+assignedIPv6(t, e, "web")+"]:80", "web")
	e.Must(t, "rm", "-f", "web")
	e.Must(t, "network", "rm", "theirs")

	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--ipv6", "--subnet", firstPrefix+"/64")...)
	e.Run(t, "web", "--network", "lan")
	e.KillPlugin(t)
	e.WaitPlugin(t)
	checkFollowsRouter(t, e, router, "web")
	router.serveDHCPv6(t, firstPrefix)
	e.Must(t, "restart", "web")
	if a := assignedIPv6(t, e, "web"); slaac.IsPlaceholder(netip.MustParseAddr(a)) {
		t.Errorf("a server answers, but web has %s", a)
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}

// TestHomeLabReachesThread has a LAN whose only IPv6 prefix is the border router's.
func TestHomeLabReachesThread(t *testing.T) {
	harness.OnlyNightly(t, "the recipe for Matter with Compose")
	t.Parallel()
	w := newLANWorld(t)
	e := w.Engine
	homeLAN(w)
	for name, cmd := range substituteImages {
		e.Must(t, "import", "--change", cmd, harness.Suite.Image, name)
	}
	border := addThreadBorderRouter(t, e, "prefix fd00:79::/64 {};")
	border.Net(t, "ip", "addr", "add", "fd00:79::1/64", "dev", "lan0", "nodad")
	text, err := os.ReadFile("../examples/home-lab.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if harness.Suite.Version.Major < 28 {
		text = []byte(strings.ReplaceAll(string(text), "conf.default.", "conf.eth0."))
	}
	file := filepath.Join(t.TempDir(), "home-lab.yaml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	stop := startExample(t, e, file)
	e.Dials(t, e.Must(t, "ps", "-q", "--filter", "label=com.docker.compose.service=matter"), threadDevice, "thread")
	stop()
	e.CheckClean(t)
}
