//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
)

// These are the LAN's subnets and the containers' ranges in them. The client is the LAN's router.
const (
	lan4, lan4Range = "198.51.100.0/24", "198.51.100.160/27"
	lan6, lan6Range = "2001:db8:1::/64", "2001:db8:1::a00/120"
)

// These reasons explain several differences from the built-in drivers.
const (
	noPorts     = "the built-in driver publishes nothing: ports answer at the container's own address alone"
	announced   = "before engine 28 nobody told the LAN of a new container"
	returnRoute = "the container of a published port is given a way back to the host"
)

// onLAN creates a network of the kind on a parent, with the driver under test.
func onLAN(w *parity.World, name, kind string, args ...string) {
	w.Helper()
	if w.Driver == harness.Driver {
		args = append([]string{"-o", "mode=" + kind}, args...)
	}
	w.Network(name, args...)
	// Flush the neighbor entries, because the other driver's container had the same address with another MAC address.
	w.Engine.LAN.Client.Net(w, "ip", "neigh", "flush", "all")
	w.Engine.Net(w, "ip", "neigh", "flush", "all")
	// The client is also the gateway, but results must call it "client".
	w.Learn("client", harness.Client4)
	w.Learn("client6", harness.Client6)
}

// lan4Args and lan6Args return the arguments for a network that shares the LAN's subnets.
func lan4Args(args ...string) []string {
	return append([]string{"--subnet", lan4, "--ip-range", lan4Range, "--gateway", harness.Client4, "-o", "parent=lan0"}, args...)
}

func lan6Args(args ...string) []string {
	return append(lan4Args("--ipv6", "--subnet", lan6, "--ip-range", lan6Range, "--gateway", harness.Client6), args...)
}

// learnHop names the addresses of the host sub-interfaces, through which containers reach the host, and the
// destinations of host routes (/32, /128).
func learnHop(w *parity.World) {
	w.Helper()
	for _, l := range w.Engine.Links(w) {
		for _, a := range l.Addrs {
			switch {
			case !strings.HasPrefix(l.Name, "wfs"):
			case strings.HasPrefix(a.Local, "169.254."):
				w.Learn("hop", a.Local)
				w.Learn("hop/32", a.Local+"/32")
			case strings.HasPrefix(a.Local, "fd"):
				w.Learn("hop6", a.Local)
				w.Learn("hop/128", a.Local+"/128")
			}
		}
	}
	w.Learn("host/32", harness.Host4+"/32")
	w.Learn("second/32", harness.Second4+"/32")
}

func TestMacvlanBehavesLikeBuiltinDriver(t *testing.T) {
	t.Parallel()
	table := slices.Concat(lanReachTable(), lanModeTable(), lanOptionTable(), lanAddressTable(), routerTable("macvlan"))
	parity.Run(t, harness.NewEngine(t, nil), parity.Everyday(t, table))
}

// pair starts the two containers that most groups have.
func pair(w *parity.World, args ...string) {
	w.Helper()
	w.All(
		func() { w.Run("alpha", append([]string{"--network", "lan"}, args...)...) },
		func() { w.Run("beta", "--network", "lan") },
	)
}

// reachProbes checks the connectivity among two containers, the LAN and the host. between says whether the two
// containers should reach each other.
func reachProbes(between bool) []parity.Probe {
	tcp, udp, echo := "beta sees alpha", "beta sees alpha", "answer"
	if !between {
		tcp, udp, echo = "timeout", "timeout", "no answer"
	}
	return []parity.Probe{
		{Name: "container to container, tcp", Run: parity.Dial("alpha", "tcp", "beta:80"), Want: tcp},
		{Name: "container to container, udp", Run: parity.Dial("alpha", "udp", "beta:53"), Want: udp},
		{Name: "container to container, ping", Run: parity.Ping("alpha", "beta"), Want: echo},
		{Name: "by name", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: tcp},
		{Name: "to the LAN, tcp", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees alpha"},
		{Name: "to the LAN, udp", Run: parity.Dial("alpha", "udp", "client:7000"), Want: "client sees alpha"},
		{Name: "to the LAN, ping", Run: parity.Ping("alpha", "client"), Want: "answer"},
		{Name: "from the LAN, tcp", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
		{Name: "from the LAN, udp", Run: parity.Dial("client", "udp", "alpha:53"), Want: "alpha sees client"},
		{Name: "from the LAN, ping", Run: parity.Ping("client", "alpha"), Want: "answer"},
		{Name: "to the host", Run: parity.Dial("alpha", "tcp", "host:7000"), Want: "timeout"},
		{Name: "to the host, ping", Run: parity.Ping("alpha", "host"), Want: "no answer"},
		{Name: "from the host", Run: parity.Dial("host", "tcp", "alpha:80"), Want: "timeout"},
		{Name: "from the host, ping", Run: parity.Ping("host", "alpha"), Want: "no answer"},
		{Name: "routes", Run: parity.Fact("alpha", parity.Routes), Want: "198.51.100.0/24 dev eth0, default via client dev eth0"},
		{Name: "interface", Run: parity.Fact("alpha", interfaceFacts), Want: "eth0 mtu 1500 up"},
	}
}

func lanReachTable() []parity.Group {
	return []parity.Group{
		{
			Name: "macvlan", BuiltinDriver: "macvlan",
			Setup: func(w *parity.World) {
				onLAN(w, "lan", "macvlan", lan4Args()...)
				pair(w)
			},
			Probes: append(reachProbes(true),
				parity.Probe{Name: "mode", Run: childMode, Want: "bridge"},
				parity.Probe{Name: "MAC address", Run: parity.Fact("alpha", macKind), Want: "derived from the address",
					Differs: map[int]string{28: "random"}, Why: "derived addresses stay the same when a container is started again; engine 28 gave them up"},
				parity.Probe{Name: "gateway", Run: func(w *parity.World) string { return w.Address["gw.lan"] }, Want: harness.Client4},
				parity.Probe{Name: "the host's routes", Run: hostRoutes, Want: "198.51.100.0/24 dev lan0"},
				parity.Probe{Name: "the host's card", Run: card, Want: "as it was"},
			),
			Steps: []parity.Probe{
				{Name: "restart: started again", Run: restart("beta"), Want: "ok"},
				{Name: "restart: reached by name", Run: parity.Dial("alpha", "tcp", "name/beta:80", "-wait", harness.Patience()), Want: "beta sees alpha"},
				{Name: "restart: from the LAN", Run: parity.Dial("client", "tcp", "beta:80", "-wait", harness.Patience()), Want: "beta sees client"},
			},
		},
		{
			Name: "macvlan, same MAC after a restart", BuiltinDriver: "macvlan", BuiltinSince: parity.Never,
			Setup: func(w *parity.World) {
				w.Engine.LAN.Client.KeepNeighbors(w)
				onLAN(w, "lan", "macvlan", lan4Args()...)
				w.Run("alpha", "--network", "lan", "--ip", "198.51.100.180")
			},
			Steps: []parity.Probe{
				{Name: "before", Run: parity.Fact("alpha", mac), Want: "02:42:c6:33:64:b4"},
				{Name: "known to the client", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
				{Name: "started again", Run: restart("alpha"), Want: "ok"},
				{Name: "after", Run: parity.Fact("alpha", mac), Want: "02:42:c6:33:64:b4"},
				{Name: "reached at once", Run: parity.Dial("client", "tcp", "alpha:80", "-wait", harness.Patience()), Want: "alpha sees client"},
			},
		},
		{
			Name: "macvlan, dual stack", BuiltinDriver: "macvlan",
			Setup: func(w *parity.World) {
				onLAN(w, "lan", "macvlan", lan6Args("-o", "macvlan_mode=bridge")...)
				pair(w)
			},
			Probes: []parity.Probe{
				{Name: "container to container", Run: parity.Dial("alpha", "tcp", "beta6:80"), Want: "beta sees alpha"},
				{Name: "container to container, udp", Run: parity.Dial("alpha", "udp", "beta6:53"), Want: "beta sees alpha"},
				{Name: "by name, IPv6", Run: parity.Dial("alpha", "tcp6", "name/beta:80"), Want: "beta sees alpha"},
				{Name: "by name, IPv4", Run: parity.Dial("alpha", "tcp4", "name/beta:80"), Want: "beta sees alpha"},
				{Name: "to the LAN", Run: parity.Dial("alpha", "tcp", "client6:7000"), Want: "client sees alpha"},
				{Name: "to the LAN, ping", Run: parity.Ping("alpha", "client6"), Want: "answer"},
				{Name: "from the LAN", Run: parity.Dial("client", "tcp", "alpha6:80"), Want: "alpha sees client"},
				{Name: "from the LAN, udp", Run: parity.Dial("client", "udp", "alpha6:53"), Want: "alpha sees client"},
				{Name: "from the LAN, IPv4", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
				{Name: "to the host", Run: parity.Dial("alpha", "tcp", "host6:7000"), Want: "timeout"},
				{Name: "from the host", Run: parity.Dial("host", "tcp", "alpha6:80"), Want: "timeout"},
				{Name: "routes", Run: parity.Fact("alpha", parity.Routes),
					Want: "198.51.100.0/24 dev eth0, 2001:db8:1::/64 dev eth0, default via client dev eth0, default via client dev eth0"},
			},
		},
		{
			Name: "macvlan, address that another station had", BuiltinDriver: "macvlan",
			Setup: func(w *parity.World) {
				w.Engine.LAN.Client.KeepNeighbors(w)
				onLAN(w, "lan", "macvlan", lan6Args()...)
				for _, a := range []string{"198.51.100.181", "2001:db8:1::a81"} {
					w.Engine.LAN.Client.Net(w, "ip", "neigh", "replace", a, "lladdr", "02:00:00:00:00:99", "dev", "lan0", "nud", "stale")
				}
				w.Run("alpha", "--network", "lan", "--ip", "198.51.100.181", "--ip6", "2001:db8:1::a81")
			},
			Probes: []parity.Probe{
				{Name: "from the LAN", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client",
					Differs: map[int]string{20: "timeout"}, Why: announced},
				{Name: "from the LAN, IPv6", Run: parity.Dial("client", "tcp", "alpha6:80"), Want: "alpha sees client",
					Differs: map[int]string{20: "timeout"}, Why: announced},
			},
		},
		lanPublishGroup(),
	}
}

func lanPublishGroup() parity.Group {
	refusedByBuiltin := map[int]string{0: "refused"}
	return parity.Group{
		Name: "macvlan, publish", BuiltinDriver: "macvlan",
		Setup: func(w *parity.World) {
			onLAN(w, "lan", "macvlan", lan6Args()...)
			pair(w, "-p", "8080:80", "-p", "8053:53/udp")
			learnHop(w)
		},
		Probes: []parity.Probe{
			{Name: "from the LAN", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees hop", Differs: refusedByBuiltin, Why: noPorts},
			{Name: "from the LAN, udp", Run: parity.Dial("client", "udp", "host:8053"), Want: "alpha sees hop", Differs: refusedByBuiltin, Why: noPorts},
			{Name: "from the LAN, IPv6", Run: parity.Dial("client", "tcp", "host6:8080"), Want: "alpha sees hop", Differs: refusedByBuiltin, Why: noPorts},
			{Name: "from the LAN, the container's own address", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
			{Name: "from the host", Run: parity.Dial("host", "tcp", "host:8080"), Want: "alpha sees hop", Differs: refusedByBuiltin, Why: noPorts},
			{Name: "from the host, IPv6", Run: parity.Dial("host", "tcp", "host6:8080"), Want: "alpha sees hop", Differs: refusedByBuiltin, Why: noPorts},
			{Name: "from the host by 127.0.0.1", Run: parity.Dial("host", "tcp", "lo:8080"), Want: "alpha sees hop", Differs: refusedByBuiltin, Why: noPorts},
			{Name: "from the host by [::1]", Run: parity.Dial("host", "tcp", "lo6:8080"), Want: "alpha sees hop", Differs: refusedByBuiltin, Why: noPorts},
			{Name: "port not published", Run: parity.Dial("client", "tcp", "host:8081"), Want: "refused"},
			{Name: "to the host", Run: dialHost("hop", "host"), Want: "timeout"},
			{Name: "to the host, IPv6", Run: dialHost("hop6", "host6"), Want: "timeout"},
			{Name: "to the LAN", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees alpha"},
			{Name: "routes", Run: parity.Fact("alpha", parity.Routes),
				Want: "198.51.100.0/24 dev eth0, 2001:db8:1::/64 dev eth0, default via client dev eth0, default via client dev eth0, hop/128 dev eth0",
				Differs: map[int]string{0: "198.51.100.0/24 dev eth0, 2001:db8:1::/64 dev eth0, " +
					"default via client dev eth0, default via client dev eth0"}, Why: returnRoute},
		},
		Steps: []parity.Probe{
			{Name: "port free when it is over", Run: afterRemoval(hostPort("tcp", ":8080")), Want: "free"},
			{Name: "from the LAN when it is over", Run: parity.Dial("client", "tcp", "host:8080"), Want: "refused"},
		},
	}
}

// dialHost connects from alpha to a server of the host: at the host sub-interface, to which weft gives alpha a route, or
// with the built-in driver at the host's card.
func dialHost(subInterface, card string) func(*parity.World) string {
	return func(w *parity.World) string {
		if w.Driver == harness.Driver {
			return w.DialFrom("alpha", "tcp", subInterface+":7000")
		}
		return w.DialFrom("alpha", "tcp", card+":7000")
	}
}

// hostRoutes returns the host's routes through its card and through weft's links.
func hostRoutes(w *parity.World) string {
	var all []string
	for l := range strings.Lines(w.Engine.Net(w, "ip", "-4", "route", "show")) {
		f := strings.Fields(l)
		if strings.Contains(l, " lan0 ") || strings.Contains(l, " wf") {
			all = append(all, strings.Join(f[:3], " "))
		}
	}
	return strings.Join(all, ", ")
}

// card reports whether the MAC address of the host's own card changed.
func card(w *parity.World) string {
	var l []struct{ Address string }
	if err := json.Unmarshal([]byte(w.Engine.Net(w, "ip", "-j", "link", "show", "lan0")), &l); err != nil {
		return err.Error()
	}
	if l[0].Address != harness.CardMAC(harness.Host4) {
		return l[0].Address
	}
	return "as it was"
}

// mac returns the container's MAC address.
func mac(_ *parity.World, ifs []harness.Iface) string { return ifs[0].MAC }

// addrs returns the container's addresses.
func addrs(_ *parity.World, ifs []harness.Iface) string { return strings.Join(ifs[0].Addrs, " ") }

// lanModeTable has the values of macvlan_mode.
func lanModeTable() []parity.Group {
	return []parity.Group{
		{
			Name: "macvlan_mode=private", BuiltinDriver: "macvlan",
			Setup: func(w *parity.World) {
				onLAN(w, "lan", "macvlan", lan4Args("-o", "macvlan_mode=private")...)
				pair(w)
			},
			Probes: append(reachProbes(false), parity.Probe{Name: "mode", Run: childMode, Want: "private"}),
			Steps: []parity.Probe{
				{Name: "with a switch that sends frames back", Run: withHairpin("on", parity.Dial("alpha", "tcp", "beta:80")), Want: "timeout"},
				{Name: "with one that does not", Run: withHairpin("off", parity.Dial("client", "tcp", "alpha:80")), Want: "alpha sees client"},
			},
		},
		{
			Name: "macvlan_mode=vepa", BuiltinDriver: "macvlan",
			Setup: func(w *parity.World) {
				onLAN(w, "lan", "macvlan", lan4Args("-o", "macvlan_mode=vepa")...)
				pair(w)
			},
			Probes: append(reachProbes(false), parity.Probe{Name: "mode", Run: childMode, Want: "vepa"}),
			Steps: []parity.Probe{
				{Name: "with a switch that sends frames back", Run: withHairpin("on", parity.Dial("alpha", "tcp", "beta:80")), Want: "beta sees alpha"},
				{Name: "from the LAN then", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
				{Name: "with one that does not", Run: withHairpin("off", parity.Dial("alpha", "tcp", "client:7000")), Want: "client sees alpha"},
			},
		},
		{
			Name: "macvlan_mode=passthru", BuiltinDriver: "macvlan",
			Setup: func(w *parity.World) {
				onLAN(w, "lan", "macvlan", lan4Args("-o", "macvlan_mode=passthru")...)
				w.Run("alpha", "--network", "lan")
			},
			Probes: []parity.Probe{
				{Name: "to the LAN", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees alpha"},
				{Name: "from the LAN", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
				{Name: "mode", Run: childMode, Want: "passthru"},
				{Name: "interface", Run: parity.Fact("alpha", interfaceFacts), Want: "eth0 mtu 1500 up"},
			},
			Steps: []parity.Probe{
				{Name: "second container", Run: func(w *parity.World) string {
					return refused(w, refusalWords{
						[]string{"parent lan0: a sub-interface of mode passthru must be alone on it, and there is another; stop its container first"},
						[]string{"macvlan"},
					}, "--network", "lan")
				}, Want: refusedWell},
				{Name: "first one works", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
				{Name: "the card when it is over", Run: afterRemoval(card), Want: "as it was"},
			},
		},
	}
}

// childMode returns the mode of alpha's sub-interface in the kernel.
func childMode(w *parity.World) string {
	out, err := harness.Output(w.Engine.Inside("nsenter", "-t", w.PIDs["alpha"], "-n", "ip", "-d", "-j", "link", "show", "dev", "eth0"))
	if err != nil {
		return err.Error()
	}
	var l []struct {
		Linkinfo struct {
			Data struct{ Mode string } `json:"info_data"`
		}
	}
	if err := json.Unmarshal([]byte(out), &l); err != nil {
		return fmt.Sprintf("%v in %s", err, out)
	}
	return l[0].Linkinfo.Data.Mode
}

// withHairpin turns hairpin mode on the switch on or off, and then runs a check. In that mode, the switch returns
// frames to the port from which they came, as VEPA (IEEE 802.1Qbg) expects.
func withHairpin(state string, run func(*parity.World) string) func(*parity.World) string {
	return func(w *parity.World) string {
		w.Engine.LAN.Wire.Net(w, "ip", "link", "set", "p-host", "type", "bridge_slave", "hairpin", state)
		// Delete failed neighbor entries in both containers.
		for _, b := range w.Containers {
			if out, err := harness.Output(w.Engine.Inside("nsenter", "-t", w.PIDs[b], "-n", "ip", "neigh", "flush", "all")); err != nil {
				return err.Error() + out
			}
		}
		return run(w)
	}
}

// lanOptionTable has the probes for macvlan networks with an MTU, egress=none, routes or a shared parent.
func lanOptionTable() []parity.Group {
	return []parity.Group{
		{
			Name: "macvlan, mtu", BuiltinDriver: "macvlan",
			Setup: func(w *parity.World) {
				onLAN(w, "lan", "macvlan", lan4Args("-o", "com.docker.network.driver.mtu=1400")...)
				pair(w)
			},
			Probes: []parity.Probe{
				{Name: "interface", Run: parity.Fact("alpha", interfaceFacts), Want: "eth0 mtu 1400 up",
					Differs: map[int]string{0: "eth0 mtu 1500 up"}, Why: "the built-in driver takes the parent's, whatever is asked for"},
				{Name: "to the LAN", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees alpha"},
				{Name: "the card's", Run: func(w *parity.World) string {
					return strings.Fields(w.Engine.Net(w, "ip", "-o", "link", "show", "lan0"))[4]
				}, Want: "1500"},
			},
		},
		{
			Name: "macvlan, egress=none", BuiltinDriver: "macvlan", BuiltinSince: parity.Never,
			Setup: func(w *parity.World) {
				beyond(w)
				onLAN(w, "lan", "macvlan", lan4Args("-o", "egress=none")...)
				pair(w, "-p", "8080:80")
			},
			Probes: []parity.Probe{
				{Name: "routes", Run: parity.Fact("beta", parity.Routes), Want: "198.51.100.0/24 dev eth0"},
				{Name: "container to container", Run: parity.Dial("alpha", "tcp", "beta:80"), Want: "beta sees alpha"},
				{Name: "to the LAN", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees alpha"},
				{Name: "from the LAN", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
				{Name: "beyond the LAN", Run: parity.Dial("beta", "tcp", "beyond:7000"), Want: "unreachable"},
				{Name: "nothing published", Run: parity.Dial("client", "tcp", "host:8080"), Want: "refused"},
			},
		},
		{
			Name: "macvlan, routes", BuiltinDriver: "macvlan", BuiltinSince: parity.Never,
			Setup: func(w *parity.World) {
				beyond(w)
				onLAN(w, "lan", "macvlan", lan4Args("-o", "egress=none", "-o", "routes=192.0.2.0/24 via "+harness.Client4)...)
				pair(w)
			},
			Probes: []parity.Probe{
				{Name: "routes", Run: parity.Fact("alpha", parity.Routes), Want: "192.0.2.0/24 via client dev eth0, 198.51.100.0/24 dev eth0"},
				{Name: "by the route", Run: parity.Dial("alpha", "tcp", "beyond:7000"), Want: "client sees alpha"},
			},
		},
		{
			Name: "macvlan, two networks on one parent", BuiltinDriver: "macvlan",
			Setup: func(w *parity.World) {
				onLAN(w, "lan", "macvlan", lan4Args()...)
				pair(w)
			},
			Steps: []parity.Probe{
				{Name: "second network", Run: func(w *parity.World) string {
					args := []string{"network", "create", "-d", w.Driver, "-o", "parent=lan0", "--subnet", "10.211.0.0/24"}
					if w.Driver == harness.Driver {
						args = append(args, "--ipam-driver", harness.Driver, "-o", "mode=macvlan")
					}
					if _, err := w.Engine.Docker(append(args, "second")...); err != nil {
						return "refused"
					}
					w.Networks = append(w.Networks, "second")
					w.Run("other", "--network", "second")
					w.ReadContainers()
					return "ok"
				}, Want: "ok", Differs: map[int]string{20: "refused"}, Why: "the built-in driver of 20.10 allows one network for each parent"},
				{Name: "first one works", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: "beta sees alpha"},
			},
		},
	}
}

// beyond adds an address of each family behind the client, which is the router.
func beyond(w *parity.World) {
	w.Helper()
	for symbol, a := range map[string]string{"beyond": "192.0.2.1", "beyond6": "2001:db8:9::1"} {
		w.Engine.LAN.Client.Net(w, "ip", "addr", "replace", a, "dev", "lo")
		w.Learn(symbol, a)
	}
}

// lanAddressTable has addresses that the user chose, and networks without egress.
func lanAddressTable() []parity.Group {
	return []parity.Group{
		{
			Name: "macvlan, addresses", BuiltinDriver: "macvlan",
			Setup: func(w *parity.World) {
				// In the usual range, weft keeps addresses for the names of earlier groups.
				onLAN(w, "net1", "macvlan", "--subnet", lan4, "--gateway", harness.Client4, "--ip-range", "198.51.100.64/27",
					"--aux-address", "printer=198.51.100.65", "-o", "parent=lan0")
				w.Run("auto", "--network", "net1")
				w.Run("next", "--network", "net1")
				w.Run("fixed", "--network", "net1", "--ip", "198.51.100.50", "--mac-address", "02:11:22:33:44:55")
			},
			Probes: []parity.Probe{
				{Name: "first of the range", Run: parity.Fact("auto", addrs), Want: "198.51.100.64/24"},
				{Name: "after the aux address", Run: parity.Fact("next", addrs), Want: "198.51.100.66/24"},
				{Name: "--ip outside the range", Run: parity.Fact("fixed", addrs), Want: "198.51.100.50/24"},
				{Name: "--mac-address", Run: parity.Fact("fixed", mac), Want: "02:11:22:33:44:55"},
				{Name: "from the LAN", Run: parity.Dial("client", "tcp", "fixed:80"), Want: "fixed sees client"},
				{Name: "known on the LAN by its MAC", Run: arping("client", "198.51.100.50"), Want: "02:11:22:33:44:55"},
			},
			Steps: []parity.Probe{
				{Name: "--ip twice", Run: refusedIP("198.51.100.50", "address 198.51.100.50 of pool 198.51.100.0/24 is in use: next free is 198.51.100."),
					Want: refusedWell},
				{Name: "--ip of the gateway", Run: refusedIP(harness.Client4,
					"address 198.51.100.100 of pool 198.51.100.0/24 is in use by the gateway: next free is 198.51.100."), Want: refusedWell},
				{Name: "--ip of an aux address", Run: refusedIP("198.51.100.65",
					"address 198.51.100.65 of pool 198.51.100.0/24 is in use: next free is 198.51.100."), Want: refusedWell},
				{Name: "--ip outside the subnet", Run: refusedIP("10.99.0.1", "10.99.0.1"), Want: refusedWell},
			},
		},
		{
			Name: "macvlan, internal", BuiltinDriver: "macvlan",
			Setup: func(w *parity.World) {
				beyond(w)
				onLAN(w, "lan", "macvlan", lan4Args("--internal")...)
				pair(w, "-p", "8080:80")
			},
			Probes: []parity.Probe{
				{Name: "container to container", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: "beta sees alpha"},
				{Name: "routes", Run: parity.Fact("alpha", parity.Routes), Want: "198.51.100.0/24 dev eth0"},
				{Name: "to the LAN", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees alpha"},
				{Name: "from the LAN", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
				{Name: "beyond the LAN", Run: parity.Dial("alpha", "tcp", "beyond:7000"), Want: "unreachable"},
				{Name: "nothing published", Run: parity.Dial("client", "tcp", "host:8080"), Want: "refused"},
			},
		},
		{
			Name: "macvlan, MAC of one network", BuiltinDriver: "macvlan", Engine: 28,
			Setup: func(w *parity.World) {
				onLAN(w, "lan", "macvlan", lan4Args()...)
				w.Run("alpha", "--network", "name=lan,mac-address=02:11:22:33:44:66,ip=198.51.100.51")
			},
			Probes: []parity.Probe{
				{Name: "MAC", Run: parity.Fact("alpha", mac), Want: "02:11:22:33:44:66"},
				{Name: "known on the LAN by it", Run: arping("client", "198.51.100.51"), Want: "02:11:22:33:44:66"},
			},
		},
	}
}
