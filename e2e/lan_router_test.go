//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// The LAN's router, which is the client, advertises a prefix that no network has and an MTU below the card's.
const (
	advertisedNet  = "2001:db8:2::/64"
	advertisedMTU  = "1480"
	advertisedNet2 = "2001:db8:3::/64"
)

// advertise sends a router advertisement on the LAN, and gives the router an address in the prefix.
func advertise(w *parity.World, prefix string) error {
	c := w.Engine.LAN.Client
	// The probe cannot bind to the link-local address until duplicate address detection has ended.
	out, err := harness.Output(c.InNet("ip", "-6", "-o", "addr", "show", "dev", "lan0", "scope", "link", "-tentative"))
	if err != nil {
		return err
	}
	f := strings.Fields(out)
	if len(f) < 4 {
		return errors.New("the router's link-local address is missing or tentative")
	}
	w.Learn("router", netip.MustParsePrefix(f[3]).Addr().String())
	for _, command := range [][]string{
		{"ip", "addr", "replace", netip.MustParsePrefix(prefix).Addr().Next().String() + "/64", "dev", "lan0", "nodad"},
		// A neighbor advertisement says whether its sender is a router. Hosts delete their routes through a neighbor
		// that stops being one.
		{"sh", "-c", "echo 1 >/proc/sys/net/ipv6/conf/lan0/forwarding"},
		{harness.Suite.Probe, "advertise", "lan0", prefix, advertisedMTU},
	} {
		if _, err := harness.Output(c.InNet(command...)); err != nil {
			return err
		}
	}
	return nil
}

// advertised sends router advertisements and reports whether the named receiver gets them, whatever their effect. The
// host always receives them.
func advertised(who, prefix string) func(*parity.World) string {
	return func(w *parity.World) string {
		before, err := advertisements(w, who)
		if err != nil {
			return err.Error()
		}
		if err := advertiseUntilReceived(w, prefix, "host", who); err != nil {
			return err.Error()
		}
		after, err := advertisements(w, who)
		if err == nil && after == before {
			time.Sleep(time.Second * harness.Suite.Slow) // No advertisement may arrive during this time.
			after, err = advertisements(w, who)
		}
		if err != nil {
			return err.Error()
		}
		if after == before {
			return "timeout"
		}
		// The kernel counts an advertisement before it processes it, so wait for a second one to be counted.
		if err := advertiseUntilReceived(w, prefix, who); err != nil {
			return err.Error()
		}
		return "arrives"
	}
}

// advertiseUntilReceived sends router advertisements until one of the receivers has counted one.
func advertiseUntilReceived(w *parity.World, prefix string, receivers ...string) error {
	before, err := advertisements(w, receivers...)
	if err != nil {
		return err
	}
	return waittest.Poll(func() error {
		if err := advertise(w, prefix); err != nil {
			return err
		}
		after, err := advertisements(w, receivers...)
		if err == nil && after == before {
			err = fmt.Errorf("no advertisement arrives at %s", strings.Join(receivers, " or "))
		}
		return err
	})
}

// advertisements returns how many router advertisements the kernel received for the receivers in all.
func advertisements(w *parity.World, receivers ...string) (int, error) {
	total := 0
	for _, who := range receivers {
		read := []string{"cat", "/proc/net/snmp6"}
		if who != "host" {
			// Enter only the container's network namespace, because the container's /proc shows only its own processes.
			read = append([]string{"nsenter", "-t", w.PIDs[who], "-n"}, read...)
		}
		out, err := harness.Output(w.Engine.Inside(read...))
		if err != nil {
			return 0, err
		}
		var n int
		_, count, _ := strings.Cut(out, "Icmp6InRouterAdvertisements")
		if _, err := fmt.Sscan(count, &n); err != nil {
			return 0, fmt.Errorf("%s does not count advertisements: %w", who, err)
		}
		total += n
	}
	return total, nil
}

// setting6 returns an IPv6 sysctl of an interface of the host or a container.
func setting6(who, link, name string) func(*parity.World) string {
	return func(w *parity.World) string {
		out, err := harness.Output(w.At(who, "busybox", "cat", "/proc/sys/net/ipv6/conf/"+link+"/"+name))
		if err != nil {
			return err.Error()
		}
		return strings.TrimSpace(out)
	}
}

// slaacAddrs counts the addresses that a container configured by SLAAC.
func slaacAddrs(_ *parity.World, ifs []harness.Iface) string {
	n := 0
	for _, a := range ifs[0].Addrs {
		if netip.MustParsePrefix(advertisedNet).Contains(netip.MustParsePrefix(a).Addr()) {
			n++
		}
	}
	return fmt.Sprint(n)
}

// hostRouter returns the host's IPv6 default route.
func hostRouter(w *parity.World) string {
	f := strings.Fields(w.Engine.Net(w, "ip", "-6", "route", "show", "default"))
	if len(f) < 7 {
		return "none"
	}
	f[2] = w.NameOf(f[2])
	return strings.Join(f[1:7], " ")
}

// hostSLAACAddrs counts the host's addresses with a prefix.
func hostSLAACAddrs(w *parity.World, prefix string) string {
	n := 0
	for _, l := range w.Engine.Links(w) {
		for _, a := range l.Addrs {
			if netip.MustParsePrefix(prefix).Contains(netip.MustParseAddr(a.Local)) {
				n++
			}
		}
	}
	return fmt.Sprint(n)
}

// onlyForContainer returns the arguments for a container on the network lan with IPv6 turned on
// inside it. Since 27, the engine turns IPv6 off on each interface without an IPv6 address, and has
// an option to turn it on for one.
func onlyForContainer() []string {
	if harness.Suite.Version.Major < 27 {
		return []string{"--network", "lan", "--sysctl", "net.ipv6.conf.all.disable_ipv6=0"}
	}
	return []string{"--network", "name=lan,driver-opt=com.docker.network.endpoint.sysctls=net.ipv6.conf.IFNAME.disable_ipv6=0"}
}

// advertisedRoutes returns the arguments for a container on the network lan that accepts advertised
// routes of up to 64 bits, as in docs/lan.md.
func advertisedRoutes() []string {
	if harness.Suite.Version.Major < 27 {
		return []string{"--network", "lan", "--sysctl", "net.ipv6.conf.eth0.accept_ra_rt_info_max_plen=64"}
	}
	return []string{"--network", "name=lan,driver-opt=com.docker.network.endpoint.sysctls=net.ipv6.conf.IFNAME.accept_ra_rt_info_max_plen=64"}
}

// routerTable checks which settings a container takes from the advertisements of the LAN's router. The engine decides
// whether the container has IPv6 at all, and the kernel the rest; the drivers have no influence. These groups must come
// last, because the host accepts the advertisements too, and keeps the settings.
func routerTable(kind string) []parity.Group {
	const (
		own4, own6 = "198.51.100.0/24 dev eth0, ", "2001:db8:1::/64 dev eth0, "
		made6      = "2001:db8:2::/64 dev eth0, "
		learned    = "default via router dev eth0"
		given      = "default via client dev eth0"
	)
	var list []parity.Group
	for _, x := range []struct {
		name                       string
		args                       []string
		arrives, made, routes, mtu string
		off                        string // the expected value of the sysctl disable_ipv6
		beyond                     string
		// If the field ipvlan is set, the case also runs on an ipvlan network. The other cases depend only on the
		// engine, whatever the link, and the machine that supports ipvlan is emulated and slow.
		ipvlan bool
		run    []string
	}{
		{"", lan6Args(), "arrives", "1", own4 + own6 + made6 + given + ", " + given + ", " + learned, advertisedMTU, "0", "answer", true, nil},
		// Without a configured gateway, the engine uses the first address of the range. The container may then use
		// either of its two default routes.
		{", no IPv6 gateway", lan4Args("--ipv6", "--subnet", lan6, "--ip-range", lan6Range), "arrives", "1",
			own4 + own6 + made6 + given + ", " + learned, advertisedMTU, "0", "", false, nil},
		// A Thread border router advertises a route to its network.
		{
			", routes that are advertised", lan6Args(), "arrives", "1",
			own4 + own6 + made6 + given + ", " + given + ", " + learned + ", fd00:77::/64 via router dev eth0",
			advertisedMTU, "0", "", false, advertisedRoutes(),
		},
		{", no IPv6", lan4Args(), "timeout", "0", own4 + given, "1500", "1", "no answer", false, nil},
		// The container's kernel configures IPv6 if IPv4 comes from a DHCP server. The IPv6 address may be unusable for
		// a second, so no probe uses it as source.
		{
			", no IPv6 but for the container", lan4Args(), "arrives", "1", own4 + made6 + given + ", " + learned, advertisedMTU, "0", "", false,
			onlyForContainer(),
		},
	} {
		if kind == "ipvlan" && !x.ipvlan {
			continue
		}
		steps := []parity.Probe{
			{Name: "advertisement", Run: advertised("alpha", advertisedNet), Want: x.arrives},
			{Name: "addresses made of its prefix", Run: parity.Fact("alpha", slaacAddrs), Want: x.made},
			{Name: "routes", Run: parity.Fact("alpha", parity.Routes), Want: x.routes},
			{Name: "MTU of IPv6", Run: setting6("alpha", "eth0", "mtu"), Want: x.mtu},
			{Name: "interface", Run: parity.Fact("alpha", interfaceFacts), Want: "eth0 mtu 1500 up"},
			{Name: "accept_ra", Run: setting6("alpha", "eth0", "accept_ra"), Want: "1"},
			{Name: "disable_ipv6", Run: setting6("alpha", "eth0", "disable_ipv6"), Want: x.off},
		}
		if x.name == ", no IPv6 gateway" {
			steps[2].Differs = map[int]string{0: own4 + own6 + made6 + "default via 2001:db8:1::a00 dev eth0, " + given + ", " + learned, 29: ""}
			steps[2].Why = "before engine 29, the built-in driver takes an address that nobody has for the gateway"
		}
		if x.beyond != "" {
			steps = append(steps, parity.Probe{Name: "beyond the router, ping", Run: parity.Ping("alpha", "beyond6"), Want: x.beyond})
		}
		list = append(list, parity.Group{
			Name: kind + ", router advertisement" + x.name, BuiltinDriver: kind, Steps: steps,
			Setup: func(w *parity.World) {
				beyond(w)
				onLAN(w, "lan", kind, x.args...)
				if x.run == nil {
					x.run = []string{"--network", "lan"}
				}
				w.Run("alpha", x.run...)
			},
		})
	}
	return list
}

// TestHostAcceptsRouterAdvertisementsWhenForwarding has a host whose card learned its default route from the LAN's
// router. The card must still accept router advertisements after weft turns on forwarding, which by default makes the
// kernel ignore them.
func TestHostAcceptsRouterAdvertisementsWhenForwarding(t *testing.T) {
	t.Parallel()
	w := newLANWorld(t)
	e := w.Engine
	beyond(w)
	// Set the sysctls explicitly, because the defaults of new namespaces depend on the machine.
	if out, err := harness.Output(e.Inside("sh", "-c", "cd /proc/sys/net/ipv6/conf && echo 0 >all/forwarding && echo 1 >lan0/accept_ra")); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	learned := func(prefix string) []parity.Probe {
		return []parity.Probe{
			{Name: "default route", Run: hostRouter, Want: "via router dev lan0 proto ra"},
			{Name: "addresses of " + prefix, Run: func(w *parity.World) string { return hostSLAACAddrs(w, prefix) }, Want: "1"},
			{Name: "beyond the router", Run: parity.Ping("host", "beyond6"), Want: "answer"},
		}
	}
	w.Check("", parity.Probe{Name: "advertisement", Run: advertised("host", advertisedNet), Want: "arrives"})
	w.Check("before: ", learned(advertisedNet)...)
	// The containers of an internal network would learn that route too.
	create := []string{"network", "create", "-d", harness.Driver, "-o", "mode=macvlan"}
	e.Refuses(t, []string{"on lan0", "in spite of --internal"}, append(create, lan6Args("--internal", "closed")...)...)
	onLAN(w, "lan", "macvlan", lan6Args("-o", "host_access=true")...)
	w.Run("alpha", "--network", "lan")
	ready(w)
	w.Check("", parity.Probe{Name: "the host forwards", Run: setting6("host", "all", "forwarding"), Want: "2"},
		parity.Probe{Name: "accept_ra", Run: setting6("host", "lan0", "accept_ra"), Want: "2"})
	w.Check("with a network: ", learned(advertisedNet)...)
	w.Check("", parity.Probe{Name: "second advertisement", Run: advertised("host", advertisedNet2), Want: "arrives"})
	w.Check("advertised since: ", learned(advertisedNet2)...)
	w.Check("", parity.Probe{Name: "host to container", Run: parity.Dial("host", "tcp", "alpha6:80"), Want: "alpha sees host"})
	w.Close()
	e.CheckClean(t)
	awaitIPv6Forwarding(t, e, "0")
	w.Check("after the last container: ", learned(advertisedNet2)...)
}
