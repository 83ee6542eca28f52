//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// newLANWorld returns a test environment with an engine, the plugin, and probe servers on the host and the client.
func newLANWorld(t *testing.T) *world {
	t.Helper()
	e := newEngine(t, nil)
	e.installPlugin(t)
	e.lan.client.serve(t, "tcp:7000", "udp:7000")
	e.serve(t, "tcp:7000", "udp:7000")
	return newWorld(t, e, ours)
}

// ready reads the containers' addresses and waits until they serve.
func (w *world) ready() {
	w.Helper()
	w.readContainers()
	w.settle()
	w.learnHop()
}

// accessProbes checks host_access=true: the host and the LAN containers reach each other, bridged containers reach LAN
// containers, and LAN containers reach the ports that bridged containers publish. The parameter "as" is the name of the
// host's address as the containers see it.
func accessProbes(as string) []probe {
	hop6 := "hop" // the host sub-interface's address that best matches the container's
	if as == "given" {
		hop6 = as
	}
	return []probe{
		{name: "host to container", run: dial("host", "tcp", "alpha:80"), want: "alpha sees " + as},
		{name: "host to container, udp", run: dial("host", "udp", "alpha:53"), want: "alpha sees " + as},
		{name: "host to container, ping", run: ping("host", "alpha"), want: "answer"},
		{name: "host to container, IPv6", run: dial("host", "tcp", "alpha6:80"), want: "alpha sees " + as},
		{name: "host to container, ping, IPv6", run: ping("host", "alpha6"), want: "answer"},
		{name: "container to host", run: dial("alpha", "tcp", "host:7000"), want: "host sees alpha"},
		{name: "container to host, udp", run: dial("beta", "udp", as+":7000"), want: "host sees beta"},
		{name: "container to host, IPv6", run: dial("alpha", "tcp", "host6:7000"), want: "host sees alpha"},
		{name: "container to the host's other address", run: dial("alpha", "tcp", "second:7000"), want: "host sees alpha"},
		{name: "container to container", run: dial("alpha", "tcp", "name/beta:80"), want: "beta sees alpha"},
		{name: "container to the LAN", run: dial("alpha", "tcp", "client:7000"), want: "client sees alpha"},
		{name: "container to the LAN, IPv6", run: dial("alpha", "tcp", "client6:7000"), want: "client sees alpha"},
		{name: "LAN to container", run: dial("client", "tcp", "alpha:80"), want: "alpha sees client"},
		{name: "LAN to container, IPv6", run: dial("client", "tcp", "alpha6:80"), want: "alpha sees client"},
		{name: "a bridge of ours to container", run: dial("gamma", "tcp", "alpha:80"), want: "alpha sees hop"},
		{name: "a bridge of ours to container, IPv6", run: dial("gamma", "tcp", "alpha6:80"), want: "alpha sees " + hop6},
		{name: "a bridge of ours to container, ping", run: ping("gamma", "beta"), want: "answer"},
		{name: "container to a bridge of ours, published", run: dial("alpha", "tcp", "host:8091"), want: "gamma sees alpha"},
		{name: "container to a bridge of ours, published, IPv6", run: dial("alpha", "tcp", "host6:8091"), want: "gamma sees alpha"},
		{name: "container to a bridge of ours", run: dial("alpha", "tcp", "gamma:80"), want: "timeout"},
		{name: "the engine's bridge to container", run: dial("delta", "tcp", "alpha:80"), want: "alpha sees hop"},
		{name: "the engine's bridge to container, udp", run: dial("delta", "udp", "alpha:53"), want: "alpha sees hop"},
		{name: "the engine's bridge to container, ping", run: ping("delta", "beta"), want: "answer"},
		{name: "the engine's bridge to container, IPv6", run: dial("delta", "tcp", "alpha6:80"), want: "alpha sees " + hop6},
		{name: "the engine's bridge to container, ping, IPv6", run: ping("delta", "alpha6"), want: "answer"},
		{name: "container to the engine's bridge, published", run: dial("alpha", "tcp", "host:8090"), want: "delta sees alpha"},
		{name: "container to the engine's bridge", run: dial("alpha", "tcp", "delta:80"), want: "timeout"},
		// A macvlan container sees the host as the source of connections to its published ports.
		{name: "published, from the LAN", run: dial("client", "tcp", "host:8092"), want: "alpha sees hop"},
		{name: "published, from the LAN, IPv6", run: dial("client", "tcp", "host6:8092"), want: "alpha sees " + hop6},
		{name: "published, from the host", run: dial("host", "tcp", "host:8092"), want: "alpha sees host"},
		{name: "published, from the host, IPv6", run: dial("host", "tcp", "host6:8092"), want: "alpha sees host"},
		{name: "published, from the host by 127.0.0.1", run: dial("host", "tcp", "lo:8092"), want: "alpha sees hop"},
		{name: "published, from the host by [::1]", run: dial("host", "tcp", "lo6:8092"), want: "alpha sees " + as},
		{name: "published, from a bridge of ours", run: dial("gamma", "tcp", "host:8092"), want: "alpha sees hop"},
		{name: "published, from a bridge of ours, IPv6", run: dial("gamma", "tcp", "host6:8092"), want: "alpha sees " + hop6},
		{name: "published, from the engine's bridge", run: dial("delta", "tcp", "host:8092"), want: "alpha sees hop"},
		{name: "published, from the engine's bridge, IPv6", run: dial("delta", "tcp", "host6:8092"), want: "alpha sees " + hop6},
		{name: "LAN to a bridge of ours", run: dial("client", "tcp", "gamma:80"), want: "timeout"},
		{name: "station to host", run: dial("station", "tcp", "host:7000"), want: "host sees station"},
		{name: "station to host, IPv6", run: dial("station", "tcp", "host6:7000"), want: "host sees station"},
		{name: "station to the host's other address", run: dial("station", "tcp", "second:7000"), want: "host sees station"},
		{name: "one MAC for the host on the LAN", run: arping("station", host4), want: cardMAC(host4)},
		{name: "one MAC for the host's other address", run: arping("station", second4), want: cardMAC(host4)},
		// Linux answers ARP on every interface for every address of the host. The host sub-interface must not answer.
		{name: "one MAC for the hop", run: func(w *world) string { return arping("station", w.address["hop"])(w) }, want: cardMAC(host4)},
		{name: "a MAC of its own for the container", run: arping("station", "198.51.100.160"), want: "02:42:c6:33:64:a0"},
	}
}

// TestHostAccessSurvivesPluginKillAndReboot checks host_access=true through typical events on a host.
func TestHostAccessSurvivesPluginKillAndReboot(t *testing.T) {
	t.Parallel()
	w := newLANWorld(t)
	e := w.e
	station := e.lan.station(t, "station", "198.51.100.50/24", "2001:db8:1::50/64")
	w.stations = map[string]*machine{"station": station}
	w.learn("station", "198.51.100.50")
	w.learn("station6", "2001:db8:1::50")
	heard := station.listen(t)
	w.network("bridged", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	w.foreign("theirs", "--subnet", net3, "--ipv6", "--subnet", "fd00:203::/64")
	before := hostState(w)
	w.onLAN("lan", "macvlan", lan6Args("-o", "host_access=true")...)
	always := []string{"--restart", "always", "--network"}
	w.all(
		func() {
			w.run("alpha", append(always, "lan", "--ip", "198.51.100.160", "--ip6", "2001:db8:1::a00", "-p", "8092:80")...)
		},
		func() {
			w.run("beta", append(always, "lan", "--ip", "198.51.100.161", "--ip6", "2001:db8:1::a01")...)
		},
		func() { w.run("gamma", append(always, "bridged", "-p", "8091:80")...) },
		func() { w.run("delta", append(always, "theirs", "-p", "8090:80")...) },
	)
	w.ready()
	w.check("", append(accessProbes("host"), probe{name: "routes", run: fact("alpha", routes),
		want: "198.51.100.0/24 dev eth0, 2001:db8:1::/64 dev eth0, 2001:db8:1::1/128 via hop dev eth0, 2001:db8:1::2/128 via hop dev eth0, " +
			"default via client dev eth0, default via client dev eth0, hop/128 dev eth0, host/32 via hop dev eth0, second/32 via hop dev eth0"})...)
	if out := e.net(t, "ip", "route", "show", "proto", routeProtocol); strings.Count(out, "\n") != 2 {
		t.Errorf("routes to two containers:\n%s", out)
	}
	checkBoth(t, w)
	checkMoved(t, w)
	checkNoGateway(t, w)

	e.killPlugin(t)
	w.check("while the plugin is dead: ", accessProbes("host")[:6]...)
	e.waitPlugin(t)
	w.check("plugin killed: ", accessProbes("host")...)
	e.checkAgrees(t)

	e.must(t, "stop", "beta")
	if out := e.net(t, "ip", "route", "show", "proto", routeProtocol); strings.Count(out, "\n") != 1 {
		t.Errorf("routes to one container:\n%s", out)
	}
	e.must(t, "start", "beta")

	e.cutPower(t)
	e.waitPlugin(t)
	e.serve(t, "tcp:7000", "udp:7000")
	w.ready()
	w.check("after a reboot: ", accessProbes("host")...)
	e.checkAgrees(t)

	e.must(t, "rm", "-f", "alpha", "beta")
	e.must(t, "network", "rm", "lan")
	w.boxes, w.nets = []string{"gamma", "delta"}, []string{"bridged", "theirs"}
	if after := hostState(w); after != before {
		t.Errorf("the host's links and routes changed:\nbefore %s\nafter  %s", before, after)
	}

	const given4, given6 = "198.51.100.7", "2001:db8:1::7"
	w.onLAN("lan", "macvlan", lan6Args("-o", "host_access=true", "-o", "host_address="+given4+","+given6)...)
	w.learn("given", given4)
	w.learn("given6", given6)
	w.run("alpha", "--network", "lan", "-p", "8092:80")
	w.run("beta", "--network", "lan")
	w.ready()
	w.check("host_address: ", append(accessProbes("given"),
		probe{name: "container to it", run: dial("alpha", "tcp", "given:7000"), want: "host sees alpha"},
		probe{name: "container to it, IPv6", run: dial("alpha", "tcp", "given6:7000"), want: "host sees alpha"},
	)...)
	w.close()
	e.checkClean(t)
	heard.check(t, map[string]string{host4: cardMAC(host4), second4: cardMAC(host4), host6: cardMAC(host4), second6: cardMAC(host4)})
}

// hostState returns the host's links and routes by name.
func hostState(w *world) string {
	var all []string
	for _, l := range w.e.links(w) {
		// Skip the veth pairs of other networks' containers, which come and go.
		if !strings.HasPrefix(l.Name, "veth") && !strings.HasPrefix(l.Name, "wfv") {
			all = append(all, l.Name)
		}
	}
	routes := w.e.net(w, "ip", "route", "show") + w.e.net(w, "ip", "-6", "route", "show", "proto", routeProtocol)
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

func (m *machine) listen(tb testing.TB) *listener {
	tb.Helper()
	l := &listener{cmd: m.inNet("ip", "-o", "monitor", "neigh")}
	l.cmd.Stdout = &l.out
	if err := l.cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { end(l.cmd) })
	return l
}

// check fails if an address was learned with another MAC address than the given one, or not at all.
func (l *listener) check(tb testing.TB, want map[string]string) {
	tb.Helper()
	end(l.cmd)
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
func arping(from, addr string) func(*world) string {
	return func(w *world) string {
		out, err := output(w.at(from, "busybox", "arping", "-b", "-c", "2", "-I", "lan0", addr))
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
	e := newLANWorld(t).e
	t.Run("macvlan", func(t *testing.T) { publishOnMacvlan(newWorld(t, e, ours)) })
	t.Run("bridge", func(t *testing.T) { lanBridge(newWorld(t, e, ours)) }) // This case comes last, because it rebuilds the host's network.
}

// publishOnMacvlan publishes ports of macvlan containers at the host's addresses.
func publishOnMacvlan(w *world) {
	w.Helper()
	w.onLAN("net1", "macvlan", lan4Args()...)
	w.network("bridged", "--subnet", net1)
	w.all(
		func() {
			w.run("alpha", append([]string{"--network", "net1", "-p", "8080:80", "-p", "8053:53/udp", "-p", "8000-8003:8000-8003",
				"-p", "127.0.0.1:8081:80", "-p", second4 + ":8082:80", "-p", "90"},
				servers("tcp:80", "udp:53", "tcp:8000", "tcp:8001", "tcp:8002", "tcp:8003", "tcp:90")...)...)
		},
		func() { w.run("beta", "--network", "net1") },
		func() { w.run("other", "--network", "bridged") },
	)
	w.ready()
	published := []probe{
		// The reply must return through the host, by way of the host sub-interface.
		{name: "from the LAN, tcp", run: dial("client", "tcp", "host:8080"), want: "alpha sees hop"},
		{name: "from the LAN, by the host's other address", run: dial("client", "tcp", "second:8080"), want: "alpha sees hop"},
		{name: "from the LAN, udp", run: dial("client", "udp", "host:8053"), want: "alpha sees hop"},
		{name: "from the LAN, first of a range", run: dial("client", "tcp", "host:8000"), want: "alpha sees hop"},
		{name: "from the LAN, last of a range", run: dial("client", "tcp", "host:8003"), want: "alpha sees hop"},
		{name: "from the LAN, after the range", run: dial("client", "tcp", "host:8004"), want: "refused"},
		{name: "from the LAN, port chosen by the driver", run: dialRandom("alpha", 90), want: "alpha sees hop"},
		{name: "from the LAN, host IP 127.0.0.1", run: dial("client", "tcp", "host:8081"), want: "refused"},
		{name: "from the LAN, host IP of the LAN", run: dial("client", "tcp", "second:8082"), want: "alpha sees hop"},
		{name: "from the LAN, other address than the host IP", run: dial("client", "tcp", "host:8082"), want: "refused"},
		{name: "from the LAN, by IPv6 to an IPv4 container", run: dial("client", "tcp", "host6:8080"), want: "alpha sees hop"},
		{name: "from the LAN, the container's own address", run: dial("client", "tcp", "alpha:80"), want: "alpha sees client"},
		{name: "from the host by its LAN address", run: dial("host", "tcp", "host:8080"), want: "alpha sees hop"},
		{name: "from the host by 127.0.0.1", run: dial("host", "tcp", "lo:8080"), want: "alpha sees hop"},
		{name: "from the host by 127.0.0.1, udp", run: dial("host", "udp", "lo:8053"), want: "alpha sees hop"},
		{name: "from the host by [::1]", run: dial("host", "tcp", "lo6:8080"), want: "alpha sees hop"},
		{name: "from the host by its IPv6 address", run: dial("host", "tcp", "host6:8080"), want: "alpha sees hop"},
		{name: "from the host, host IP 127.0.0.1", run: dial("host", "tcp", "lo:8081"), want: "alpha sees hop"},
		{name: "from a bridge network", run: dial("other", "tcp", "host:8080"), want: "alpha sees hop"},
		{name: "to the LAN", run: dial("alpha", "tcp", "client:7000"), want: "client sees alpha"},
	}
	w.check("", published...)
	w.check("", probe{name: "taken by a container", run: refusedPort("8080:80", "8080"), want: refusedWell})
	w.check("", probe{name: "taken by a program", run: takenByProgram("tcp", 8999), want: refusedWell})
	w.check("",
		probe{name: "held against programs", run: hostPort("tcp", ":8080"), want: "in use"},
		probe{name: "held against programs, udp", run: hostPort("udp", ":8053"), want: "in use"})
	w.e.killPlugin(w)
	w.e.waitPlugin(w)
	w.check("plugin killed: ", published...)
	w.check("", probe{name: "restart: started again", run: restart("alpha"), want: "ok"})
	w.check("restart: ", probe{name: "from the LAN", run: dial("client", "tcp", "host:8080", "-wait", patience()), want: "alpha sees hop"})
	w.check("", probe{name: "stopped: port free", run: stopThen("alpha", hostPort("tcp", ":8080")), want: "free"})
	w.check("stopped: ",
		probe{name: "udp port free", run: hostPort("udp", ":8053"), want: "free"},
		probe{name: "from the LAN", run: dial("client", "tcp", "host:8080"), want: "refused"})
	w.close()
	w.e.checkClean(w)
}

// bridgeLAN creates a common set-up: a bridge with the host's addresses, the card as a port, and
// the LAN's router as default gateway.
func (e *engine) bridgeLAN(tb testing.TB) {
	tb.Helper()
	e.net(tb, "ip", "link", "add", "br0", "address", cardMAC(host4), "type", "bridge")
	e.net(tb, "ip", "link", "set", "br0", "up")
	e.net(tb, "ip", "addr", "flush", "dev", "lan0")
	e.net(tb, "ip", "link", "set", "lan0", "master", "br0")
	for _, a := range e.addrs {
		e.net(tb, "ip", "addr", "add", a, "dev", "br0", "nodad")
	}
	e.net(tb, "ip", "route", "add", "default", "via", client4)
}

// lanBridge connects containers to the LAN through a bridge of the host.
func lanBridge(w *world) {
	w.Helper()
	w.e.bridgeLAN(w)
	w.network("lan", "--subnet", lan4, "--ip-range", lan4Range, "--gateway", client4, "-o", "mode=bridge", "-o", "bridge=br0")
	w.learn("client", client4)
	pair(w, "-p", "8080:80")
	w.ready()
	w.check("",
		probe{name: "container to container", run: dial("alpha", "tcp", "name/beta:80"), want: "beta sees alpha"},
		probe{name: "to the LAN", run: dial("alpha", "tcp", "client:7000"), want: "client sees alpha"},
		probe{name: "to the LAN, udp", run: dial("alpha", "udp", "client:7000"), want: "client sees alpha"},
		probe{name: "to the LAN, ping", run: ping("alpha", "client"), want: "answer"},
		probe{name: "from the LAN", run: dial("client", "tcp", "alpha:80"), want: "alpha sees client"},
		probe{name: "from the LAN, nothing published", run: dial("client", "tcp", "beta:80"), want: "beta sees client"},
		probe{name: "from the host", run: dial("host", "tcp", "alpha:80"), want: "alpha sees host"},
		probe{name: "to the host", run: dial("alpha", "tcp", "host:7000"), want: "host sees alpha"},
		probe{name: "published, from the LAN", run: dial("client", "tcp", "host:8080"), want: "alpha sees host"},
		probe{name: "published, from the host", run: dial("host", "tcp", "host:8080"), want: "alpha sees host"},
		probe{name: "routes", run: fact("alpha", routes), want: "198.51.100.0/24 dev eth0, default via client dev eth0"},
		probe{name: "MAC known on the LAN", run: arping("client", "198.51.100.160"), want: fmt.Sprintf("02:42:%02x:%02x:%02x:%02x", 198, 51, 100, 160)},
	)
	w.close()
	w.e.checkClean(w)
}
