//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
)

// newLANWorld returns a test environment with an engine, the plugin, and probe servers on the host and the client.
func newLANWorld(t *testing.T) *parity.World {
	t.Helper()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.LAN.Client.Serve(t, "tcp:7000", "udp:7000")
	e.Serve(t, "tcp:7000", "udp:7000")
	return parity.NewWorld(t, e, harness.Driver)
}

// ready reads the containers' addresses and waits until they serve.
func ready(w *parity.World) {
	w.Helper()
	w.ReadContainers()
	w.Settle()
	learnHop(w)
}

// accessProbes checks host_access=true: the host and the LAN containers reach each other, bridged containers reach LAN
// containers, and LAN containers reach the ports that bridged containers publish. The parameter "as" is the name of the
// host's address as the containers see it.
func accessProbes(as string) []parity.Probe {
	hop6 := "hop" // the host sub-interface's address that best matches the container's
	if as == "given" {
		hop6 = as
	}
	return []parity.Probe{
		{Name: "host to container", Run: parity.Dial("host", "tcp", "alpha:80"), Want: "alpha sees " + as},
		{Name: "host to container, udp", Run: parity.Dial("host", "udp", "alpha:53"), Want: "alpha sees " + as},
		{Name: "host to container, ping", Run: parity.Ping("host", "alpha"), Want: "answer"},
		{Name: "host to container, IPv6", Run: parity.Dial("host", "tcp", "alpha6:80"), Want: "alpha sees " + as},
		{Name: "host to container, ping, IPv6", Run: parity.Ping("host", "alpha6"), Want: "answer"},
		{Name: "container to host", Run: parity.Dial("alpha", "tcp", "host:7000"), Want: "host sees alpha"},
		{Name: "container to host, udp", Run: parity.Dial("beta", "udp", as+":7000"), Want: "host sees beta"},
		{Name: "container to host, IPv6", Run: parity.Dial("alpha", "tcp", "host6:7000"), Want: "host sees alpha"},
		{Name: "container to the host's other address", Run: parity.Dial("alpha", "tcp", "second:7000"), Want: "host sees alpha"},
		{Name: "container to container", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: "beta sees alpha"},
		{Name: "container to the LAN", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees alpha"},
		{Name: "container to the LAN, IPv6", Run: parity.Dial("alpha", "tcp", "client6:7000"), Want: "client sees alpha"},
		{Name: "LAN to container", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
		{Name: "LAN to container, IPv6", Run: parity.Dial("client", "tcp", "alpha6:80"), Want: "alpha sees client"},
		{Name: "a bridge of ours to container", Run: parity.Dial("gamma", "tcp", "alpha:80"), Want: "alpha sees " + as},
		{Name: "a bridge of ours to container, IPv6", Run: parity.Dial("gamma", "tcp", "alpha6:80"), Want: "alpha sees " + as},
		{Name: "a bridge of ours to container, ping", Run: parity.Ping("gamma", "beta"), Want: "answer"},
		{Name: "container to a bridge of ours, published", Run: parity.Dial("alpha", "tcp", "host:8091"), Want: "gamma sees alpha"},
		{Name: "container to a bridge of ours, published, IPv6", Run: parity.Dial("alpha", "tcp", "host6:8091"), Want: "gamma sees alpha"},
		{Name: "container to a bridge of ours", Run: parity.Dial("alpha", "tcp", "gamma:80"), Want: "timeout"},
		{Name: "the engine's bridge to container", Run: parity.Dial("delta", "tcp", "alpha:80"), Want: "alpha sees " + as},
		{Name: "the engine's bridge to container, udp", Run: parity.Dial("delta", "udp", "alpha:53"), Want: "alpha sees " + as},
		{Name: "the engine's bridge to container, ping", Run: parity.Ping("delta", "beta"), Want: "answer"},
		{Name: "the engine's bridge to container, IPv6", Run: parity.Dial("delta", "tcp", "alpha6:80"), Want: "alpha sees " + as},
		{Name: "the engine's bridge to container, ping, IPv6", Run: parity.Ping("delta", "alpha6"), Want: "answer"},
		{Name: "container to the engine's bridge, published", Run: parity.Dial("alpha", "tcp", "host:8090"), Want: "delta sees alpha"},
		{Name: "container to the engine's bridge", Run: parity.Dial("alpha", "tcp", "delta:80"), Want: "timeout"},
		// A macvlan container sees the host as the source of connections to its published ports.
		{Name: "published, from the LAN", Run: parity.Dial("client", "tcp", "host:8092"), Want: "alpha sees hop"},
		{Name: "published, from the LAN, IPv6", Run: parity.Dial("client", "tcp", "host6:8092"), Want: "alpha sees " + hop6},
		{Name: "published, from the host", Run: parity.Dial("host", "tcp", "host:8092"), Want: "alpha sees host"},
		{Name: "published, from the host, IPv6", Run: parity.Dial("host", "tcp", "host6:8092"), Want: "alpha sees host"},
		{Name: "published, from the host by 127.0.0.1", Run: parity.Dial("host", "tcp", "lo:8092"), Want: "alpha sees hop"},
		{Name: "published, from the host by [::1]", Run: parity.Dial("host", "tcp", "lo6:8092"), Want: "alpha sees " + as},
		{Name: "published, from a bridge of ours", Run: parity.Dial("gamma", "tcp", "host:8092"), Want: "alpha sees hop"},
		{Name: "published, from a bridge of ours, IPv6", Run: parity.Dial("gamma", "tcp", "host6:8092"), Want: "alpha sees " + hop6},
		{Name: "published, from the engine's bridge", Run: parity.Dial("delta", "tcp", "host:8092"), Want: "alpha sees hop"},
		{Name: "published, from the engine's bridge, IPv6", Run: parity.Dial("delta", "tcp", "host6:8092"), Want: "alpha sees " + hop6},
		{Name: "LAN to a bridge of ours", Run: parity.Dial("client", "tcp", "gamma:80"), Want: "timeout"},
		{Name: "station to host", Run: parity.Dial("station", "tcp", "host:7000"), Want: "host sees station"},
		{Name: "station to host, IPv6", Run: parity.Dial("station", "tcp", "host6:7000"), Want: "host sees station"},
		{Name: "station to the host's other address", Run: parity.Dial("station", "tcp", "second:7000"), Want: "host sees station"},
		{Name: "one MAC for the host on the LAN", Run: arping("station", harness.Host4), Want: harness.CardMAC(harness.Host4)},
		{Name: "one MAC for the host's other address", Run: arping("station", harness.Second4), Want: harness.CardMAC(harness.Host4)},
		// Linux answers ARP on every interface for every address of the host. The host sub-interface must not answer.
		{Name: "one MAC for the hop", Run: func(w *parity.World) string { return arping("station", w.Address["hop"])(w) }, Want: harness.CardMAC(harness.Host4)},
		{Name: "a MAC of its own for the container", Run: arping("station", "198.51.100.160"), Want: "02:42:c6:33:64:a0"},
	}
}

// TestHostAccessSurvivesPluginKillAndReboot checks host_access=true through typical events on a host.
//
//tier:everyday containers on the LAN, which the host reaches; the plugin is killed
func TestHostAccessSurvivesPluginKillAndReboot(t *testing.T) {
	t.Parallel()
	w := newLANWorld(t)
	e := w.Engine
	station := e.LAN.Station(t, "station", "198.51.100.50/24", "2001:db8:1::50/64")
	w.Stations = map[string]*harness.Machine{"station": station}
	w.Learn("station", "198.51.100.50")
	w.Learn("station6", "2001:db8:1::50")
	heard := listen(t, station)
	w.Network("bridged", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	w.Foreign("theirs", "--subnet", net3, "--ipv6", "--subnet", "fd00:203::/64")
	before := hostState(w)
	onLAN(w, "lan", "macvlan", lan6Args("-o", "host_access=true")...)
	always := []string{"--restart", "always", "--network"}
	w.All(
		func() {
			w.Run("alpha", append(always, "lan", "--ip", "198.51.100.160", "--ip6", "2001:db8:1::a00", "-p", "8092:80")...)
		},
		func() {
			w.Run("beta", append(always, "lan", "--ip", "198.51.100.161", "--ip6", "2001:db8:1::a01")...)
		},
		func() { w.Run("gamma", append(always, "bridged", "-p", "8091:80")...) },
		func() { w.Run("delta", append(always, "theirs", "-p", "8090:80")...) },
	)
	ready(w)
	w.Check("", append(accessProbes("host"), parity.Probe{Name: "routes", Run: parity.Fact("alpha", parity.Routes),
		Want: "198.51.100.0/24 dev eth0, 2001:db8:1::/64 dev eth0, 2001:db8:1::1/128 via hop dev eth0, 2001:db8:1::2/128 via hop dev eth0, " +
			"default via client dev eth0, default via client dev eth0, hop/128 dev eth0, host/32 via hop dev eth0, second/32 via hop dev eth0"})...)
	if out := e.Net(t, "ip", "route", "show", "proto", harness.RouteProtocol); strings.Count(out, "\n") != 2 {
		t.Errorf("routes to two containers:\n%s", out)
	}
	checkBoth(t, w)
	checkMoved(t, w)
	checkNoGateway(t, w)

	e.KillPlugin(t)
	w.Check("while the plugin is dead: ", accessProbes("host")[:6]...)
	e.WaitPlugin(t)
	w.Check("plugin killed: ", accessProbes("host")...)
	e.CheckAgrees(t)

	e.Must(t, "stop", "beta")
	if out := e.Net(t, "ip", "route", "show", "proto", harness.RouteProtocol); strings.Count(out, "\n") != 1 {
		t.Errorf("routes to one container:\n%s", out)
	}
	e.Must(t, "start", "beta")

	e.CutPower(t)
	e.WaitPlugin(t)
	e.Serve(t, "tcp:7000", "udp:7000")
	ready(w)
	w.Check("after a reboot: ", accessProbes("host")...)
	e.CheckAgrees(t)

	e.Must(t, "rm", "-f", "alpha", "beta")
	e.Must(t, "network", "rm", "lan")
	w.Containers, w.Networks = []string{"gamma", "delta"}, []string{"bridged", "theirs"}
	if after := hostState(w); after != before {
		t.Errorf("the host's links and routes changed:\nbefore %s\nafter  %s", before, after)
	}

	const given4, given6 = "198.51.100.7", "2001:db8:1::7"
	onLAN(w, "lan", "macvlan", lan6Args("-o", "host_access=true", "-o", "host_address="+given4+","+given6)...)
	w.Learn("given", given4)
	w.Learn("given6", given6)
	w.Run("alpha", "--network", "lan", "-p", "8092:80")
	w.Run("beta", "--network", "lan")
	ready(w)
	w.Check("host_address: ", append(accessProbes("given"),
		parity.Probe{Name: "container to it", Run: parity.Dial("alpha", "tcp", "given:7000"), Want: "host sees alpha"},
		parity.Probe{Name: "container to it, IPv6", Run: parity.Dial("alpha", "tcp", "given6:7000"), Want: "host sees alpha"},
		parity.Probe{Name: "LAN to it", Run: parity.Dial("client", "tcp", "given:7000"), Want: "host sees client"},
		parity.Probe{Name: "LAN to it, IPv6", Run: parity.Dial("client", "tcp", "given6:7000"), Want: "host sees client"},
	)...)
	w.Close()
	e.CheckClean(t)
	heard.check(t, map[string]string{harness.Host4: harness.CardMAC(harness.Host4), harness.Second4: harness.CardMAC(harness.Host4), harness.Host6: harness.CardMAC(harness.Host4), harness.Second6: harness.CardMAC(harness.Host4)})
}

// hostState returns the host's links and routes by name.
func hostState(w *parity.World) string {
	var all []string
	for _, l := range w.Engine.Links(w) {
		// Skip the veth pairs of other networks' containers, which come and go.
		if !strings.HasPrefix(l.Name, "veth") && !strings.HasPrefix(l.Name, "wfv") {
			all = append(all, l.Name)
		}
	}
	routes := w.Engine.Net(w, "ip", "route", "show") + w.Engine.Net(w, "ip", "-6", "route", "show", "proto", harness.RouteProtocol)
	for r := range strings.Lines(routes) {
		f := strings.Fields(r)
		all = append(all, strings.Join(f[:3], " "))
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

// listener records what a machine learns about its neighbors.
type listener struct {
	cmd *exec.Cmd
	out strings.Builder
}

func listen(tb testing.TB, m *harness.Machine) *listener {
	tb.Helper()
	l := &listener{cmd: m.InNet("ip", "-o", "monitor", "neigh")}
	l.cmd.Stdout = &l.out
	if err := l.cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { harness.KillProcess(l.cmd) })
	return l
}

// check fails if an address was learned with another MAC address than the given one, or not at all.
func (l *listener) check(tb testing.TB, want map[string]string) {
	tb.Helper()
	harness.KillProcess(l.cmd)
	n := 0
	for line := range strings.Lines(l.out.String()) {
		f := strings.Fields(strings.TrimPrefix(line, "Deleted "))
		_, after, ok := strings.Cut(line, "lladdr ")
		if len(f) == 0 || want[f[0]] == "" || !ok {
			continue
		}
		n++
		if got := strings.Fields(after)[0]; got != want[f[0]] {
			tb.Errorf("the LAN learned that %s is at %s, its card is %s", f[0], got, want[f[0]])
		}
	}
	if n == 0 {
		tb.Errorf("the LAN learned nothing of the host:\n%s", l.out.String())
	}
}

// arping returns the MAC addresses of the devices that reply to ARP requests for an address, sorted, each once.
func arping(from, addr string) func(*parity.World) string {
	return func(w *parity.World) string {
		out, err := harness.Output(w.At(from, "busybox", "arping", "-b", "-c", "2", "-I", "lan0", addr))
		if err != nil && out == "" {
			return err.Error()
		}
		var all []string
		for l := range strings.Lines(out) {
			if _, rest, ok := strings.Cut(l, "["); ok {
				m, _, _ := strings.Cut(rest, "]")
				all = append(all, strings.ToLower(m))
			}
		}
		if len(all) == 0 {
			return "no answer"
		}
		slices.Sort(all)
		return strings.Join(slices.Compact(all), ", ")
	}
}

// TestLANContainersPublishPortsOnHost publishes ports of containers that are on the LAN through macvlan or through a
// bridge of the host.
func TestLANContainersPublishPortsOnHost(t *testing.T) {
	t.Parallel()
	e := newLANWorld(t).Engine
	t.Run("macvlan", func(t *testing.T) { publishOnMacvlan(parity.NewWorld(t, e, harness.Driver)) })
	t.Run("bridge", func(t *testing.T) { lanBridge(parity.NewWorld(t, e, harness.Driver)) }) // This case comes last, because it rebuilds the host's network.
}

// publishOnMacvlan publishes ports of macvlan containers at the host's addresses.
func publishOnMacvlan(w *parity.World) {
	w.Helper()
	onLAN(w, "net1", "macvlan", lan4Args()...)
	w.Network("bridged", "--subnet", net1)
	w.All(
		func() {
			w.Run("alpha", append([]string{"--network", "net1", "-p", "8080:80", "-p", "8053:53/udp", "-p", "8000-8003:8000-8003",
				"-p", "127.0.0.1:8081:80", "-p", harness.Second4 + ":8082:80", "-p", "90"},
				servers("tcp:80", "udp:53", "tcp:8000", "tcp:8001", "tcp:8002", "tcp:8003", "tcp:90")...)...)
		},
		func() { w.Run("beta", "--network", "net1") },
		func() { w.Run("other", "--network", "bridged") },
	)
	ready(w)
	published := []parity.Probe{
		// The reply must return through the host, by way of the host sub-interface.
		{Name: "from the LAN, tcp", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees hop"},
		{Name: "from the LAN, by the host's other address", Run: parity.Dial("client", "tcp", "second:8080"), Want: "alpha sees hop"},
		{Name: "from the LAN, udp", Run: parity.Dial("client", "udp", "host:8053"), Want: "alpha sees hop"},
		{Name: "from the LAN, first of a range", Run: parity.Dial("client", "tcp", "host:8000"), Want: "alpha sees hop"},
		{Name: "from the LAN, last of a range", Run: parity.Dial("client", "tcp", "host:8003"), Want: "alpha sees hop"},
		{Name: "from the LAN, after the range", Run: parity.Dial("client", "tcp", "host:8004"), Want: "refused"},
		{Name: "from the LAN, port chosen by the driver", Run: dialRandom("alpha", 90), Want: "alpha sees hop"},
		{Name: "from the LAN, host IP 127.0.0.1", Run: parity.Dial("client", "tcp", "host:8081"), Want: "refused"},
		{Name: "from the LAN, host IP of the LAN", Run: parity.Dial("client", "tcp", "second:8082"), Want: "alpha sees hop"},
		{Name: "from the LAN, other address than the host IP", Run: parity.Dial("client", "tcp", "host:8082"), Want: "refused"},
		{Name: "from the LAN, by IPv6 to an IPv4 container", Run: parity.Dial("client", "tcp", "host6:8080"), Want: "alpha sees hop"},
		{Name: "from the LAN, the container's own address", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
		{Name: "from the host by its LAN address", Run: parity.Dial("host", "tcp", "host:8080"), Want: "alpha sees hop"},
		{Name: "from the host by 127.0.0.1", Run: parity.Dial("host", "tcp", "lo:8080"), Want: "alpha sees hop"},
		{Name: "from the host by 127.0.0.1, udp", Run: parity.Dial("host", "udp", "lo:8053"), Want: "alpha sees hop"},
		{Name: "from the host by [::1]", Run: parity.Dial("host", "tcp", "lo6:8080"), Want: "alpha sees hop"},
		{Name: "from the host by its IPv6 address", Run: parity.Dial("host", "tcp", "host6:8080"), Want: "alpha sees hop"},
		{Name: "from the host, host IP 127.0.0.1", Run: parity.Dial("host", "tcp", "lo:8081"), Want: "alpha sees hop"},
		{Name: "from a bridge network", Run: parity.Dial("other", "tcp", "host:8080"), Want: "alpha sees hop"},
		{Name: "to the LAN", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees alpha"},
	}
	w.Check("", published...)
	w.Check("", parity.Probe{Name: "taken by a container", Run: refusedPort("8080:80", "8080"), Want: refusedWell})
	w.Check("", parity.Probe{Name: "taken by a program", Run: takenByProgram("tcp", 8999), Want: refusedWell})
	w.Check("",
		parity.Probe{Name: "held against programs", Run: hostPort("tcp", ":8080"), Want: "in use"},
		parity.Probe{Name: "held against programs, udp", Run: hostPort("udp", ":8053"), Want: "in use"})
	w.Engine.KillPlugin(w)
	w.Engine.WaitPlugin(w)
	w.Check("plugin killed: ", published...)
	w.Check("", parity.Probe{Name: "restart: started again", Run: restart("alpha"), Want: "ok"})
	w.Check("restart: ", parity.Probe{Name: "from the LAN", Run: parity.Dial("client", "tcp", "host:8080", "-wait", harness.Patience()), Want: "alpha sees hop"})
	w.Check("", parity.Probe{Name: "stopped: port free", Run: stopThen("alpha", hostPort("tcp", ":8080")), Want: "free"})
	w.Check("stopped: ",
		parity.Probe{Name: "udp port free", Run: hostPort("udp", ":8053"), Want: "free"},
		parity.Probe{Name: "from the LAN", Run: parity.Dial("client", "tcp", "host:8080"), Want: "refused"})
	w.Close()
	w.Engine.CheckClean(w)
}

// bridgeLAN creates a common set-up: a bridge with the host's addresses, the card as a port, and
// the LAN's router as default gateway.
func bridgeLAN(tb testing.TB, e *harness.Engine) {
	tb.Helper()
	e.Net(tb, "ip", "link", "add", "br0", "address", harness.CardMAC(harness.Host4), "type", "bridge")
	e.Net(tb, "ip", "link", "set", "br0", "up")
	e.Net(tb, "ip", "addr", "flush", "dev", "lan0")
	e.Net(tb, "ip", "link", "set", "lan0", "master", "br0")
	for _, a := range e.Addrs {
		e.Net(tb, "ip", "addr", "add", a, "dev", "br0", "nodad")
	}
	e.Net(tb, "ip", "route", "add", "default", "via", harness.Client4)
}

// lanBridge connects containers to the LAN through a bridge of the host.
func lanBridge(w *parity.World) {
	w.Helper()
	bridgeLAN(w, w.Engine)
	w.Network("lan", "--subnet", lan4, "--ip-range", lan4Range, "--gateway", harness.Client4, "-o", "mode=bridge", "-o", "bridge=br0")
	w.Learn("client", harness.Client4)
	pair(w, "-p", "8080:80")
	ready(w)
	w.Check("",
		parity.Probe{Name: "container to container", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: "beta sees alpha"},
		parity.Probe{Name: "to the LAN", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees alpha"},
		parity.Probe{Name: "to the LAN, udp", Run: parity.Dial("alpha", "udp", "client:7000"), Want: "client sees alpha"},
		parity.Probe{Name: "to the LAN, ping", Run: parity.Ping("alpha", "client"), Want: "answer"},
		parity.Probe{Name: "from the LAN", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
		parity.Probe{Name: "from the LAN, nothing published", Run: parity.Dial("client", "tcp", "beta:80"), Want: "beta sees client"},
		parity.Probe{Name: "from the host", Run: parity.Dial("host", "tcp", "alpha:80"), Want: "alpha sees host"},
		parity.Probe{Name: "to the host", Run: parity.Dial("alpha", "tcp", "host:7000"), Want: "host sees alpha"},
		parity.Probe{Name: "published, from the LAN", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees host"},
		parity.Probe{Name: "published, from the host", Run: parity.Dial("host", "tcp", "host:8080"), Want: "alpha sees host"},
		parity.Probe{Name: "routes", Run: parity.Fact("alpha", parity.Routes), Want: "198.51.100.0/24 dev eth0, default via client dev eth0"},
		parity.Probe{Name: "MAC known on the LAN", Run: arping("client", "198.51.100.160"), Want: fmt.Sprintf("02:42:%02x:%02x:%02x:%02x", 198, 51, 100, 160)},
	)
	w.Close()
	w.Engine.CheckClean(w)
}

// checkBoth has containers on a LAN network with host access and on a bridge or a second LAN
// network, connected before the start or later, in either order, and restarted. The engine rejects
// an interface whose subnet contains the destination of a route in the container, and the kernel
// rejects a duplicate route.
func checkBoth(t *testing.T, w *parity.World) {
	t.Helper()
	e := w.Engine
	// This address is in none of the networks' subnets, like an address from a router advertisement.
	const beside6 = "2001:db8:77::10"
	e.Net(t, "ip", "addr", "add", beside6+"/64", "dev", "lan0", "nodad")
	w.Learn("beside6", beside6)
	// The container has a route to the host's extra address only while no other network uses the parent.
	w.Run("first", "--network", "lan")
	w.ReadContainers()
	w.Check("", parity.Probe{Name: "to an address beside the subnet", Run: parity.Dial("first", "tcp", "beside6:7000", "-wait", harness.Patience()), Want: "host sees first"})
	w.Network("lan2", "--subnet", "203.0.113.0/24", "--gateway", "203.0.113.1", "--ipv6", "--subnet", "2001:db8:9::/64", "--gateway", "2001:db8:9::1",
		"-o", "mode=macvlan", "-o", "parent=lan0", "-o", "host_access=true", "-o", "probe=false")
	w.All(
		func() {
			w.Run("second", "--network", "bridged", "-p", "8094:80")
			e.Must(t, "network", "connect", "lan", "second")
		},
		func() {
			w.Run("third", "--network", "lan")
			e.Must(t, "network", "connect", "theirs", "third")
		},
		func() { e.Must(t, "network", "connect", "lan2", "first") },
	)
	probes := []parity.Probe{
		{Name: "host, bridge first", Run: parity.Dial("host", "tcp", "second@lan:80", "-wait", harness.Patience()), Want: "second sees host"},
		{Name: "host, bridge first, IPv6", Run: parity.Dial("host", "tcp", "second@lan6:80"), Want: "second sees host"},
		{Name: "to the host, bridge first", Run: parity.Dial("second", "tcp", "host:7000"), Want: "host sees second@lan"},
		{Name: "LAN, bridge first", Run: parity.Dial("client", "tcp", "second@lan:80"), Want: "second sees client"},
		// The container's default route leads through the bridge, but it has a direct link to the client.
		{Name: "LAN, published, bridge first", Run: parity.Dial("client", "tcp", "host:8094", "-wait", harness.Patience()), Want: "second sees gw.bridged"},
		{Name: "its own bridge, bridge first", Run: parity.Dial("gamma", "tcp", "second@bridged:80"), Want: "second sees gamma"},
		{Name: "to its own bridge, bridge first", Run: parity.Dial("second", "tcp", "gamma:80"), Want: "gamma sees second@bridged"},
		{Name: "host, LAN first", Run: parity.Dial("host", "tcp", "third@lan:80", "-wait", harness.Patience()), Want: "third sees host"},
		{Name: "host, LAN first, IPv6", Run: parity.Dial("host", "tcp", "third@lan6:80"), Want: "third sees host"},
		{Name: "LAN, LAN first", Run: parity.Dial("client", "tcp", "third@lan6:80"), Want: "third sees client"},
		{Name: "to the engine's bridge, LAN first", Run: parity.Dial("third", "tcp", "delta:80"), Want: "delta sees third@theirs"},
		{Name: "host, two LANs", Run: parity.Dial("host", "tcp", "first@lan:80", "-wait", harness.Patience()), Want: "first sees host"},
		{Name: "to the host, two LANs", Run: parity.Dial("first", "tcp", "host6:7000"), Want: "host sees first@lan"},
		{Name: "host, two LANs, by the second", Run: parity.Dial("host", "tcp", "first@lan2:80"), Want: "first sees hop"},
	}
	w.ReadContainers()
	w.Settle()
	learnHop(w)
	w.Check("connected while running: ", probes...)
	e.Must(t, "restart", "first", "second", "third")
	w.ReadContainers()
	w.Settle()
	w.Check("started on both: ", probes...)
	e.Must(t, "rm", "-f", "first", "second", "third")
	e.Must(t, "network", "rm", "lan2")
	w.Containers = w.Containers[:len(w.Containers)-3]
	w.Networks = w.Networks[:len(w.Networks)-1]
	e.Net(t, "ip", "addr", "del", beside6+"/64", "dev", "lan0")
	learnHop(w) // Now only the network "lan" has a host sub-interface.
}

// checkMoved reuses an address of a bridge network with another MAC address. Neighbors that have cached the old MAC
// address must learn the new one at once.
func checkMoved(t *testing.T, w *parity.World) {
	t.Helper()
	args := []string{"--network", "bridged", "--ip", "10.201.0.77"}
	probes := []parity.Probe{
		{Name: "from a container", Run: parity.Dial("gamma", "tcp", "moved:80", "-wait", harness.Patience()), Want: "moved sees gamma"},
		{Name: "from the host", Run: parity.Dial("host", "tcp", "moved:80", "-wait", harness.Patience()), Want: "moved sees gw.bridged"},
	}
	w.Run("moved", args...)
	w.ReadContainers()
	w.Settle()
	w.Check("an address: ", probes...)
	w.Engine.Must(t, "rm", "-f", "moved")
	w.Engine.Run(w, "moved", append(args, "--mac-address", "02:00:00:00:77:77")...)
	w.ReadContainers()
	w.Settle()
	w.Check("the address with another MAC: ", probes...)
	w.Engine.Must(t, "rm", "-f", "moved")
	w.Containers = w.Containers[:len(w.Containers)-1]
}

// checkNoGateway has containers on a weft network without a gateway and on a bridge with one. In
// either order, they reach the LAN through the bridge, and their published ports work.
func checkNoGateway(t *testing.T, w *parity.World) {
	t.Helper()
	e := w.Engine
	w.Network("inner", "--subnet", "10.209.0.0/24", "-o", "egress=none")
	ports := map[string]string{}
	var starts []func()
	for _, x := range []struct{ name, first, then, port string }{
		{"inner-theirs", "inner", "theirs", "8095"}, {"theirs-inner", "theirs", "inner", "8096"},
		{"inner-ours", "inner", "bridged", "8097"}, {"ours-inner", "bridged", "inner", "8098"},
	} {
		ports[x.name] = x.port
		starts = append(starts, func() {
			w.Run(x.name, "--network", x.first, "-p", x.port+":80")
			e.Must(t, "network", "connect", x.then, x.name)
			e.Must(t, "restart", x.name)
		})
	}
	w.All(starts...)
	w.ReadContainers()
	w.Settle()
	for name, port := range ports {
		w.Check(name+": ",
			parity.Probe{Name: "out", Run: parity.Dial(name, "tcp", "client:7000", "-wait", harness.Patience()), Want: "client sees host"},
			parity.Probe{Name: "published", Run: parity.Dial("client", "tcp", "host:"+port, "-wait", harness.Patience()), Want: name + " sees client"})
		e.Must(t, "rm", "-f", name)
	}
	e.Must(t, "network", "rm", "inner")
	w.Containers = w.Containers[:len(w.Containers)-4]
	w.Networks = w.Networks[:len(w.Networks)-1]
}
