//go:build e2e

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// Each group uses the same subnets for both drivers, one after the other, so that results can be compared as text.
const (
	net1, net1v6 = "10.201.0.0/24", "fd00:201::/64"
	net2, net2v6 = "10.202.0.0/24", "fd00:202::/64"
	net3         = "10.203.0.0/24"
	net4         = "10.204.0.0/24"
)

// These reasons explain several differences from the built-in driver.
const (
	unrouted = "the built-in bridge of 20.10 lets neighbors that route to the container reach its published ports there, " +
		"whatever the host IP says; engine 28 closed this, ours is closed on both"
	proxied   = "the built-in bridge passes these connections through a proxy process; ours translates and keeps the client's address"
	rawDrop   = "engine 28 drops in its raw table whatever comes for a container's address in mode nat, answers to connections of the container included"
	noDefault = "the built-in bridge of 20.10 leaves a default route in internal networks; engine 28 and ours do not"
)

// parityTable returns all probes for mode bridge.
func parityTable() []group {
	return slices.Concat(reachTable(), sctpTable(), optionTable(), egressTable(), addressTable(), ipv6Table(), modeTable())
}

// servers returns the command of a container that listens on additional ports.
func servers(specs ...string) []string {
	return append([]string{image, "/probe", "serve"}, specs...)
}

func reachTable() []group {
	return []group{
		{
			name: "reach",
			setup: func(w *world) {
				w.network("net1", "--subnet", net1)
				w.network("net2", "--subnet", net2)
				w.foreign("bridged", "--subnet", net3)
				w.all(
					func() { w.run("alpha", "--network", "net1") },
					func() { w.run("beta", "--network", "net1", "--network-alias", "bee") },
					func() { w.run("other", "--network", "net2") },
					func() { w.run("third", "--network", "bridged") },
				)
			},
			probes: []probe{
				{name: "container to container, tcp", run: dial("alpha", "tcp", "beta:80"), want: "beta sees alpha"},
				{name: "container to container, udp", run: dial("alpha", "udp", "beta:53"), want: "beta sees alpha"},
				{name: "container to container, ping", run: ping("alpha", "beta"), want: "answer"},
				{name: "by name", run: dial("alpha", "tcp", "name/beta:80"), want: "beta sees alpha"},
				{name: "by alias", run: dial("alpha", "tcp", "name/bee:80"), want: "beta sees alpha"},
				{name: "name of another network", run: unknown("alpha", "other"), want: "no such name"},
				{name: "to the gateway address", run: dial("alpha", "tcp", "gw.net1:7000"), want: "host sees alpha"},
				{name: "to the gateway address, udp", run: dial("alpha", "udp", "gw.net1:7000"), want: "host sees alpha"},
				{name: "to the host's LAN address", run: dial("alpha", "tcp", "host:7000"), want: "host sees alpha"},
				{name: "to the gateway address of another network", run: dial("alpha", "tcp", "gw.net2:7000"), want: "host sees alpha"},
				{name: "host to container", run: dial("host", "tcp", "alpha:80"), want: "alpha sees gw.net1"},
				{name: "host to container, ping", run: ping("host", "alpha"), want: "answer"},
				{name: "to outside, tcp", run: dial("alpha", "tcp", "client:7000"), want: "client sees host"},
				{name: "to outside, udp", run: dial("alpha", "udp", "client:7000"), want: "client sees host"},
				{name: "to outside, ping", run: ping("alpha", "client"), want: "answer"},
				{name: "to another network of the driver", run: dial("alpha", "tcp", "other:80"), want: "timeout"},
				{name: "from another network of the driver", run: dial("other", "tcp", "alpha:80"), want: "timeout"},
				{name: "to a built-in bridge network", run: dial("alpha", "tcp", "third:80"), want: "timeout"},
				{name: "from a built-in bridge network", run: dial("third", "tcp", "alpha:80"), want: "timeout"},
				{name: "ping from a built-in bridge network", run: ping("third", "alpha"), want: "no answer"},
				{name: "from outside to the container's address", run: dial("client", "tcp", "alpha:80"), want: "timeout"},
				{name: "from outside to the container's address, udp", run: dial("client", "udp", "alpha:53"), want: "timeout"},
				{name: "from outside to the container's address, ping", run: ping("client", "alpha"), want: "no answer"},
				{name: "routes", run: fact("alpha", routes), want: "10.201.0.0/24 dev eth0, default via gw.net1 dev eth0"},
				{name: "interface", run: fact("alpha", interfaceFacts), want: "eth0 mtu 1500 up"},
				{name: "MAC address", run: fact("alpha", macKind), want: "derived from the address",
					differs: map[int]string{28: "random"}, why: "derived addresses stay the same when a container is started again; engine 28 gave them up"},
				{name: "bridge promiscuity", run: bridgePromiscuity, want: "off"},
			},
			steps: []probe{
				{name: "restart: started again", run: restart("alpha"), want: "ok"},
				{name: "restart: to outside", run: dial("alpha", "tcp", "client:7000"), want: "client sees host"},
				{name: "restart: reached by name", run: dial("beta", "tcp", "name/alpha:80", "-wait", patience()), want: "alpha sees beta"},
			},
		},
		publishGroup(),
	}
}

func publishGroup() group {
	return group{
		name: "publish",
		setup: func(w *world) {
			w.network("net1", "--subnet", net1)
			w.network("net2", "--subnet", net2)
			w.foreign("bridged", "--subnet", net3)
			w.foreign("inside", "--subnet", net4, "--internal")
			w.all(
				func() {
					w.run("alpha", append([]string{"--network", "net1", "-p", "8080:80", "-p", "8053:53/udp", "-p", "8000-8003:8000-8003",
						"-p", "127.0.0.1:8081:80", "-p", second4 + ":8082:80", "-p", "90"},
						servers("tcp:80", "udp:53", "tcp:8000", "tcp:8001", "tcp:8002", "tcp:8003", "tcp:90")...)...)
				},
				func() { w.run("beta", "--network", "net1") },
				func() { w.run("other", "--network", "net2", "-p", "8090:80") },
				func() { w.run("third", "--network", "bridged", "-p", "8091:80") },
				func() { w.run("sealed", "--network", "inside") },
			)
		},
		probes: []probe{
			{name: "from outside, tcp", run: dial("client", "tcp", "host:8080"), want: "alpha sees client"},
			{name: "from outside, by the host's other address", run: dial("client", "tcp", "second:8080"), want: "alpha sees client"},
			{name: "from outside, udp", run: dial("client", "udp", "host:8053"), want: "alpha sees client"},
			{name: "from outside, first of a range", run: dial("client", "tcp", "host:8000"), want: "alpha sees client"},
			{name: "from outside, last of a range", run: dial("client", "tcp", "host:8003"), want: "alpha sees client"},
			{name: "from outside, after the range", run: dial("client", "tcp", "host:8004"), want: "refused"},
			{name: "from outside, port chosen by the driver", run: dialRandom("alpha", 90), want: "alpha sees client"},
			{name: "from outside, host IP 127.0.0.1", run: dial("client", "tcp", "host:8081"), want: "refused"},
			{name: "from outside, host IP of the LAN", run: dial("client", "tcp", "second:8082"), want: "alpha sees client"},
			{name: "from outside, other address than the host IP", run: dial("client", "tcp", "host:8082"), want: "refused"},
			{name: "from outside, by IPv6 to an IPv4 container", run: dial("client", "tcp", "host6:8080"), want: "alpha sees gw.net1"},
			{name: "from outside, the container's own address and port", run: dial("client", "tcp", "alpha:80"), want: "timeout",
				differs: map[int]string{20: "alpha sees client"}, why: unrouted},
			{name: "from the host by its LAN address", run: dial("host", "tcp", "host:8080"), want: "alpha sees host"},
			{name: "from the host by 127.0.0.1", run: dial("host", "tcp", "lo:8080"), want: "alpha sees gw.net1"},
			{name: "from the host by 127.0.0.1, udp", run: dial("host", "udp", "lo:8053"), want: "alpha sees gw.net1"},
			{name: "from the host by [::1]", run: dial("host", "tcp", "lo6:8080"), want: "alpha sees gw.net1"},
			{name: "from the host by its IPv6 address", run: dial("host", "tcp", "host6:8080"), want: "alpha sees gw.net1"},
			{name: "from the host, host IP 127.0.0.1", run: dial("host", "tcp", "lo:8081"), want: "alpha sees gw.net1"},
			{name: "from the host by the gateway address", run: dial("host", "tcp", "gw.net1:8080"), want: "alpha sees gw.net1"},
			{name: "from the same network by the host's address", run: dial("beta", "tcp", "host:8080"), want: "alpha sees gw.net1"},
			{name: "from the same network by the gateway address", run: dial("beta", "tcp", "gw.net1:8080"), want: "alpha sees gw.net1"},
			{name: "from the same network, udp", run: dial("beta", "udp", "host:8053"), want: "alpha sees gw.net1",
				differs: map[int]string{20: "timeout"}, why: "docker-proxy of 20.10 answers from the bridge's address instead of the one asked"},
			{name: "from the container itself", run: dial("alpha", "tcp", "host:8080"), want: "alpha sees gw.net1"},
			{name: "from another network by the host's address", run: dial("other", "tcp", "host:8080"), want: "alpha sees other",
				differs: map[int]string{0: "alpha sees gw.net1"}, why: proxied},
			{name: "from another network, host IP 127.0.0.1", run: dial("other", "tcp", "host:8081"), want: "refused"},
			{name: "from a built-in network by the host's address", run: dial("third", "tcp", "host:8080"), want: "alpha sees gw.net1"},
			{name: "from an internal built-in network by its gateway's address", run: dial("sealed", "tcp", "gw.inside:8080"), want: "timeout"},
			{name: "to a built-in network's port by the host's address", run: dial("alpha", "tcp", "host:8091"), want: "third sees gw.bridged"},
			{name: "from another network, port and container address", run: dial("other", "tcp", "alpha:80"), want: "timeout"},
		},
		steps: []probe{
			{name: "taken by a container", run: refusedPort("8080:80", "8080"), want: refusedWell},
			{name: "taken by a program", run: takenByProgram("tcp", 8999), want: refusedWell},
			{name: "taken by a program, udp", run: takenByProgram("udp", 8998), want: refusedWell},
			{name: "held against programs", run: hostPort("tcp", ":8080"), want: "in use"},
			{name: "held against programs, udp", run: hostPort("udp", ":8053"), want: "in use"},
			{name: "restart: started again", run: restart("alpha"), want: "ok"},
			{name: "restart: from outside", run: dial("client", "tcp", "host:8080", "-wait", patience()), want: "alpha sees client"},
			{name: "restart: from outside, udp", run: dial("client", "udp", "host:8053", "-wait", patience()), want: "alpha sees client"},
			{name: "stopped: port free", run: stopThen("alpha", hostPort("tcp", ":8080")), want: "free"},
			{name: "stopped: udp port free", run: hostPort("udp", ":8053"), want: "free"},
			{name: "stopped: from outside", run: dial("client", "tcp", "host:8080"), want: "refused"},
		},
	}
}

// interfaceFacts returns the facts that are the same for every container of a network.
func interfaceFacts(_ *world, ifs []iface) string {
	var all []string
	for _, i := range ifs {
		s := fmt.Sprintf("%s mtu %d", i.Name, i.MTU)
		if i.Up {
			s += " up"
		}
		if i.Promiscuous {
			s += " promiscuous"
		}
		all = append(all, s)
	}
	return strings.Join(all, ", ")
}

// macKind returns where a container's MAC address comes from.
func macKind(_ *world, ifs []iface) string {
	for _, i := range ifs {
		for _, a := range i.Addrs {
			p, err := netip.ParsePrefix(a)
			if err != nil || !p.Addr().Is4() {
				continue
			}
			b := p.Addr().As4()
			if i.MAC == fmt.Sprintf("02:42:%02x:%02x:%02x:%02x", b[0], b[1], b[2], b[3]) {
				return "derived from the address"
			}
		}
	}
	return "random"
}

// bridgePromiscuity checks net1's bridge on the host.
func bridgePromiscuity(w *world) string {
	br, err := w.bridge("gw.net1")
	if err != nil {
		return err.Error()
	}
	if br.Promiscuity != 0 {
		return fmt.Sprintf("%s is promiscuous", br.Name)
	}
	return "off"
}

// restart restarts a container and reads its new address.
func restart(name string) func(*world) string {
	return func(w *world) string {
		if out, err := w.e.docker("restart", name); err != nil {
			return err.Error() + out
		}
		w.readContainers()
		return "ok"
	}
}

// stopThen stops a container and then runs a check.
func stopThen(name string, run func(*world) string) func(*world) string {
	return func(w *world) string {
		if out, err := w.e.docker("stop", name); err != nil {
			return err.Error() + out
		}
		return run(w)
	}
}

// hostPort reports whether a program on the host could listen at an address.
func hostPort(proto, addr string) func(*world) string {
	return func(w *world) string {
		out, err := output(w.e.inNet(suite.probe, "free", proto, addr))
		switch {
		case err != nil:
			return err.Error()
		case strings.Contains(out, "in use"):
			return "in use"
		case out == "":
			return "free"
		}
		return out
	}
}

// refusalWords are the words that each driver's error must contain: what was requested, what is wrong, and for weft
// what to type.
type refusalWords struct{ ours, theirs []string }

const refusedWell = "refused, and says why"

// refused runs a container that must not start, and checks the error.
func refused(w *world, says refusalWords, args ...string) string {
	defer func() { _, _ = w.e.docker("rm", "-f", "refused") }()
	err := w.e.tryRun("refused", args...)
	if err == nil {
		return "accepted"
	}
	words := says.theirs
	if w.driver == ours {
		words = says.ours
	}
	if len(words) == 0 {
		return "nothing is asked of the error: " + lastLine(err)
	}
	for _, x := range words {
		if !strings.Contains(lastLine(err), x) {
			return fmt.Sprintf("the error does not say %q: %s", x, lastLine(err))
		}
	}
	return refusedWell
}

// refusedPort publishes a host port that a container on the network net1 has.
func refusedPort(publish, port string) func(*world) string {
	return func(w *world) string {
		return refused(w, refusalWords{
			[]string{"port " + port + "/tcp on 0.0.0.0 is already published for ", "stop that container, or choose another host port"},
			[]string{"0.0.0.0:" + port, "port is already allocated"},
		}, "--network", "net1", "-p", publish)
	}
}

// takenByProgram publishes a port on which a program on the host listens.
func takenByProgram(proto string, port int) func(*world) string {
	return func(w *world) string {
		c := w.e.serve(w, fmt.Sprintf("%s:%d", proto, port))
		defer end(c)
		return refused(w, refusalWords{
			[]string{fmt.Sprintf("port %d/%s on 0.0.0.0 is in use by another program", port, proto), "stop it, or choose another host port"},
			[]string{fmt.Sprintf("0.0.0.0:%d", port), "address already in use"},
		}, "--network", "net1", "-p", fmt.Sprintf("%d:80/%s", port, proto))
	}
}

// dialRandom finds out which port was chosen and connects to it from outside.
func dialRandom(container string, port uint16) func(*world) string {
	return func(w *world) string {
		p, err := w.publishedPort(container, port)
		if err != nil {
			return err.Error()
		}
		return w.dialFrom("client", "tcp", fmt.Sprintf("host:%d", p))
	}
}

// sctpTable has the probes of published SCTP ports.
func sctpTable() []group {
	return []group{{
		name: "sctp",
		setup: func(w *world) {
			netnstest.NeedsSCTP(w)
			w.network("net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
			w.run("alpha", append([]string{"--network", "net1", "-p", "9080:80/sctp", "-p", "9081:80/tcp"}, servers("sctp:80", "sctp:81", "tcp:80")...)...)
		},
		probes: []probe{
			{name: "from outside", run: dial("client", "sctp", "host:9080"), want: "alpha sees client"},
			{name: "from outside, IPv6", run: dial("client", "sctp", "host6:9080"), want: "alpha sees client"},
			{name: "from outside, the same port by TCP", run: dial("client", "tcp", "host:9080"), want: "refused"},
			{name: "from outside, a port published for TCP", run: dial("client", "sctp", "host:9081"), want: "refused"},
			{name: "from outside, a port that is not published", run: dial("client", "sctp", "alpha:81"), want: "timeout"},
		},
		steps: []probe{
			{name: "held against programs", run: hostPort("sctp", ":9080"), want: "in use"},
			{name: "stopped: port free", run: stopThen("alpha", hostPort("sctp", ":9080")), want: "free"},
			{name: "stopped: from outside", run: dial("client", "sctp", "host:9080"), want: "refused"},
		},
	}}
}

// optionTable has the probes for the options of bridge networks.
func optionTable() []group {
	again := "eth1"
	if suite.version.major < 28 {
		again = "eth2" // engines before 28 never reuse an interface name
	}
	return []group{
		{
			name: "masquerade off",
			setup: func(w *world) {
				w.network("net1", "--subnet", net1, "-o", "com.docker.network.bridge.enable_ip_masquerade=false")
				w.all(
					func() { w.run("alpha", "--network", "net1", "-p", "8080:80") },
					func() { w.run("beta", "--network", "net1") },
				)
			},
			probes: []probe{
				{name: "to outside", run: dial("alpha", "tcp", "client:7000"), want: "client sees alpha",
					differs: map[int]string{28: "timeout"}, why: rawDrop},
				{name: "to outside, nothing published", run: dial("beta", "tcp", "client:7000"), want: "client sees beta",
					differs: map[int]string{28: "timeout"}, why: rawDrop},
				{name: "published", run: dial("client", "tcp", "host:8080"), want: "alpha sees client"},
				{name: "from outside to the container's address", run: dial("client", "tcp", "alpha:9"), want: "timeout"},
			},
		},
		{
			name: "host_ipv4",
			setup: func(w *world) {
				w.network("net1", "--subnet", net1, "-o", "com.docker.network.host_ipv4="+second4)
				w.run("alpha", "--network", "net1")
			},
			probes: []probe{
				{name: "to outside", run: dial("alpha", "tcp", "client:7000"), want: "client sees second"},
				{name: "to the host", run: dial("alpha", "tcp", "host:7000"), want: "host sees alpha"},
			},
		},
		{
			name: "host_binding_ipv4",
			setup: func(w *world) {
				w.network("net1", "--subnet", net1, "-o", "com.docker.network.bridge.host_binding_ipv4=127.0.0.1")
				w.run("alpha", "--network", "net1", "-p", "8080:80")
			},
			probes: []probe{
				{name: "from outside", run: dial("client", "tcp", "host:8080"), want: "refused"},
				{name: "from the host", run: dial("host", "tcp", "lo:8080"), want: "alpha sees gw.net1"},
			},
		},
		{
			name: "icc off",
			setup: func(w *world) {
				w.network("net1", "--subnet", net1, "-o", "com.docker.network.bridge.enable_icc=false")
				w.all(
					func() { w.run("alpha", "--network", "net1", "-p", "8080:80") },
					func() { w.run("beta", "--network", "net1") },
				)
			},
			probes: []probe{
				{name: "container to container", run: dial("alpha", "tcp", "beta:80"), want: "timeout"},
				{name: "published, from outside", run: dial("client", "tcp", "host:8080"), want: "alpha sees client"},
				{name: "published, from the same network", run: dial("beta", "tcp", "host:8080"), want: "alpha sees gw.net1"},
				{name: "published, from the container itself", run: dial("alpha", "tcp", "host:8080"), want: "alpha sees gw.net1"},
				{name: "to outside", run: dial("alpha", "tcp", "client:7000"), want: "client sees host"},
				{name: "to the gateway", run: dial("alpha", "tcp", "gw.net1:7000"), want: "host sees alpha"},
			},
		},
		{
			name: "internal",
			setup: func(w *world) {
				w.network("net1", "--subnet", net1, "--internal")
				w.network("net2", "--subnet", net2)
				w.all(
					func() { w.run("alpha", "--network", "net1", "-p", "8080:80") },
					func() { w.run("beta", "--network", "net1") },
					func() { w.run("other", "--network", "net2", "-p", "8090:80") },
				)
			},
			probes: []probe{
				{name: "container to container by name", run: dial("alpha", "tcp", "name/beta:80"), want: "beta sees alpha"},
				{name: "routes", run: fact("alpha", routes), want: "10.201.0.0/24 dev eth0",
					differs: map[int]string{20: "10.201.0.0/24 dev eth0, default via gw.net1 dev eth0", 26: ""}, why: noDefault},
				{name: "to outside", run: dial("alpha", "tcp", "client:7000"), want: "unreachable",
					differs: map[int]string{20: "timeout", 26: ""}, why: noDefault},
				{name: "to the host's LAN address", run: dial("alpha", "tcp", "host:7000"), want: "unreachable",
					differs: map[int]string{20: "host sees alpha", 26: ""}, why: noDefault},
				{name: "to the gateway address", run: dial("alpha", "tcp", "gw.net1:7000"), want: "host sees alpha"},
				{name: "host to container", run: dial("host", "tcp", "alpha:80"), want: "alpha sees gw.net1"},
				{name: "port not published", run: dial("client", "tcp", "host:8080"), want: "refused"},
				{name: "from outside to the container's address", run: dial("client", "tcp", "alpha:80"), want: "timeout"},
				{name: "from another network", run: dial("other", "tcp", "alpha:80"), want: "timeout"},
				{name: "interface", run: fact("alpha", interfaceFacts), want: "eth0 mtu 1500 up"},
			},
			steps: []probe{
				{name: "to outside with a route of its own", run: dialWithRoute("alpha", "client:7000"), want: "timeout"},
			},
		},
		{
			name: "names and MTU",
			setup: func(w *world) {
				w.network("net1", "--subnet", net1, "-o", "com.docker.network.bridge.name=brtest",
					"-o", "com.docker.network.container_iface_prefix=lanx", "-o", "com.docker.network.driver.mtu=1400")
				w.all(
					func() { w.run("alpha", "--network", "net1") },
					func() { w.run("beta", "--network", "name=net1,driver-opt=com.docker.network.endpoint.ifname=up0") },
				)
			},
			probes: []probe{
				{name: "interface", run: fact("alpha", interfaceFacts), want: "lanx0 mtu 1400 up"},
				{name: "name of one endpoint's interface", run: fact("beta", interfaceFacts), want: "up0 mtu 1400 up",
					differs: map[int]string{20: "lanx0 mtu 1400 up"}, why: "the built-in driver knows the option since 28"},
				{name: "bridge", run: func(w *world) string {
					br, err := w.bridge("gw.net1")
					if err != nil {
						return err.Error()
					}
					return br.Name
				}, want: "brtest"},
				{name: "to outside", run: dial("alpha", "tcp", "client:7000"), want: "client sees host"},
			},
		},
		{
			name: "two networks",
			setup: func(w *world) {
				w.network("net1", "--subnet", net1)
				w.network("net2", "--subnet", net2)
				w.all(
					func() { w.run("alpha", "--network", "net1", "-p", "8080:80") },
					func() { w.run("beta", "--network", "net1") },
					func() { w.run("other", "--network", "net2") },
				)
			},
			steps: []probe{
				{name: "connect while running", run: command("network", "connect", "net2", "alpha"), want: "ok"},
				{name: "connected: routes", run: fact("alpha", routes), want: "10.201.0.0/24 dev eth0, 10.202.0.0/24 dev eth1, default via gw.net1 dev eth0"},
				{name: "connected: first network", run: dial("alpha", "tcp", "name/beta:80"), want: "beta sees alpha@net1"},
				{name: "connected: second network", run: dial("alpha", "tcp", "name/other:80"), want: "other sees alpha@net2"},
				{name: "connected: published", run: dial("client", "tcp", "host:8080"), want: "alpha sees client"},
				{name: "disconnect the second", run: command("network", "disconnect", "net2", "alpha"), want: "ok"},
				{name: "disconnected: second network", run: dial("alpha", "tcp", "other:80"), want: "timeout"},
				{name: "disconnected: published", run: dial("client", "tcp", "host:8080"), want: "alpha sees client"},
				{name: "connect again", run: command("network", "connect", "net2", "alpha"), want: "ok"},
				{name: "connected again: routes", run: fact("alpha", routes),
					want: "10.201.0.0/24 dev eth0, 10.202.0.0/24 dev " + again + ", default via gw.net1 dev eth0"},
				{name: "disconnect the first", run: command("network", "disconnect", "net1", "alpha"), want: "ok"},
				{name: "first gone: routes", run: fact("alpha", destinations), want: "10.202.0.0/24, default via gw.net2"},
				{name: "first gone: to outside", run: dial("alpha", "tcp", "client:7000"), want: "client sees host"},
				{name: "first gone: published", run: dial("client", "tcp", "host:8080"), want: "alpha sees client"},
				{name: "connect the first again", run: command("network", "connect", "net1", "alpha"), want: "ok"},
				{name: "both: published", run: dial("client", "tcp", "host:8080"), want: "alpha sees client"},
				{name: "stopped: port free", run: stopThen("alpha", hostPort("tcp", ":8080")), want: "free"},
			},
		},
	}
}

// command runs docker and then reads the containers' addresses.
func command(args ...string) func(*world) string {
	return func(w *world) string {
		if _, err := w.e.docker(args...); err != nil {
			return err.Error()
		}
		w.readContainers()
		return "ok"
	}
}

// dialWithRoute adds the default route that the driver left out, like a container with NET_ADMIN
// could.
func dialWithRoute(container, to string) func(*world) string {
	return func(w *world) string {
		if _, err := output(w.at(container, "busybox", "ip", "route", "replace", "default", "via", w.address["gw.net1"])); err != nil {
			return err.Error()
		}
		return w.dialFrom(container, "tcp", to)
	}
}

// addressTable has the probes for addresses that the user chose, and for exhausted or overlapping subnets.
func addressTable() []group {
	return []group{
		{
			name: "addresses",
			setup: func(w *world) {
				w.network("net1", "--subnet", net1, "--ip-range", "10.201.0.128/25", "--gateway", "10.201.0.254", "--aux-address", "printer=10.201.0.129")
				w.run("auto", "--network", "net1")
				w.run("fixed", "--network", "net1", "--ip", "10.201.0.50", "--mac-address", "02:11:22:33:44:55")
			},
			probes: []probe{
				{name: "from the range, gateway as asked", run: fact("auto", func(w *world, ifs []iface) string {
					p, err := netip.ParsePrefix(ifs[0].Addrs[0])
					if err != nil {
						return err.Error()
					}
					in := netip.MustParsePrefix("10.201.0.128/25").Contains(p.Addr())
					return fmt.Sprintf("in range %t /%d %s", in, p.Bits(), routes(w, ifs))
				}), want: "in range true /24 10.201.0.0/24 dev eth0, default via gw.net1 dev eth0"},
				{name: "--ip outside the range", run: fact("fixed", func(_ *world, ifs []iface) string { return strings.Join(ifs[0].Addrs, " ") }),
					want: "10.201.0.50/24"},
				{name: "--mac-address", run: fact("fixed", func(_ *world, ifs []iface) string { return ifs[0].MAC }), want: "02:11:22:33:44:55"},
				{name: "gateway", run: func(w *world) string { return w.address["gw.net1"] }, want: "10.201.0.254"},
				{name: "reach", run: dial("auto", "tcp", "fixed:80"), want: "fixed sees auto"},
			},
			steps: []probe{
				{name: "--ip twice", run: refusedIP("10.201.0.50", "address 10.201.0.50 of pool 10.201.0.0/24 is in use: next free is 10.201.0.1"),
					want: refusedWell},
				{name: "--ip of the gateway", run: refusedIP("10.201.0.254",
					"address 10.201.0.254 of pool 10.201.0.0/24 is in use by the gateway: next free is 10.201.0.1"), want: refusedWell},
				{name: "--ip of an aux address", run: refusedIP("10.201.0.129",
					"address 10.201.0.129 of pool 10.201.0.0/24 is in use: next free is 10.201.0.1"),
					want: refusedWell},
				{name: "--ip outside the subnet", run: refusedIP("10.99.0.1", "10.99.0.1"), want: refusedWell},
			},
		},
		{
			name: "exhaustion",
			setup: func(w *world) {
				w.network("net1", "--subnet", "10.201.0.0/30")
				w.run("alpha", "--network", "net1")
			},
			steps: []probe{
				{name: "last address", run: fact("alpha", func(_ *world, ifs []iface) string { return strings.Join(ifs[0].Addrs, " ") }),
					want: "10.201.0.2/30"},
				{name: "one too many", run: refusedIP("", "no free address left in pool 10.201.0.0/30: 2 of 2 are in use",
					"remove a container, or create the network with a larger --subnet"), want: refusedWell},
				{name: "after release", run: func(w *world) string {
					w.e.must(w, "rm", "-f", "alpha")
					w.e.run(w, "alpha", "--network", "net1")
					return "ok"
				}, want: "ok"},
			},
		},
		{
			name: "same subnet twice",
			setup: func(w *world) {
				w.network("net1", "--subnet", net1)
				w.run("alpha", "--network", "net1")
			},
			steps: []probe{
				{name: "second network", run: func(w *world) string {
					args := []string{"network", "create", "-d", w.driver, "--subnet", net1}
					if w.driver == ours {
						args = append(args, "--ipam-driver", ours)
					}
					_, err := w.e.docker(append(args, "again")...)
					if err == nil {
						w.e.must(w, "network", "rm", "again")
						return "accepted"
					}
					says := "Pool overlaps with other one on this address space"
					if w.driver == ours {
						says = "subnet 10.201.0.0/24 is in use by network"
					}
					if !strings.Contains(lastLine(err), says) {
						return lastLine(err)
					}
					return refusedWell
				}, want: refusedWell},
				{name: "first one works", run: dial("alpha", "tcp", "client:7000"), want: "client sees host"},
			},
		},
		{
			name: "automatic subnets",
			setup: func(w *world) {
				w.network("net1")
				w.network("net2")
				w.all(
					func() { w.run("alpha", "--network", "net1", "-p", "8080:80") },
					func() { w.run("beta", "--network", "net1") },
					func() { w.run("other", "--network", "net2") },
				)
			},
			probes: []probe{
				{name: "container to container", run: dial("alpha", "tcp", "name/beta:80"), want: "beta sees alpha"},
				{name: "to another network", run: dial("alpha", "tcp", "other:80"), want: "timeout"},
				{name: "published", run: dial("client", "tcp", "host:8080"), want: "alpha sees client"},
				{name: "to outside", run: dial("alpha", "tcp", "client:7000"), want: "client sees host"},
			},
		},
		{
			name: "long names",
			setup: func(w *world) {
				long := strings.Repeat("a-very-long-network-name.", 4)
				w.network(long+"1", "--subnet", net1)
				w.network(long+"2", "--subnet", net2)
				w.run("alpha", "--network", long+"1")
				w.run("other", "--network", long+"2")
			},
			probes: []probe{
				{name: "to outside", run: dial("alpha", "tcp", "client:7000"), want: "client sees host"},
				{name: "to the other", run: dial("alpha", "tcp", "other:80"), want: "timeout"},
			},
		},
	}
}

// refusedIP requests an address of net1 that is not available, or any address if none is. The
// engine itself rejects addresses outside the subnet.
func refusedIP(ip string, says ...string) func(*world) string {
	return func(w *world) string {
		args := []string{"--network", "net1"}
		theirs := "no available IPv4 addresses on this network's address pools"
		if ip != "" {
			args, theirs = append(args, "--ip", ip), "Address already in use"
		}
		if ip == "10.99.0.1" {
			theirs = "10.99.0.1"
		}
		return refused(w, refusalWords{says, []string{theirs}}, args...)
	}
}

// ipv6Table has dual-stack networks, with subnets to which outside hosts have no route (NAT66).
func ipv6Table() []group {
	return []group{
		{
			name: "dual stack",
			setup: func(w *world) {
				w.network("net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
				w.network("net2", "--subnet", net2, "--ipv6", "--subnet", net2v6)
				w.all(
					func() {
						w.run("alpha", "--network", "net1", "-p", "8080:80", "-p", "8053:53/udp", "-p", "[::1]:8083:80", "-p", "["+second6+"]:8084:80")
					},
					func() { w.run("beta", "--network", "net1") },
					func() { w.run("other", "--network", "net2") },
				)
			},
			probes: []probe{
				{name: "container to container", run: dial("alpha", "tcp", "beta6:80"), want: "beta sees alpha"},
				{name: "by name, IPv6", run: dial("alpha", "tcp6", "name/beta:80"), want: "beta sees alpha"},
				{name: "by name, IPv4", run: dial("alpha", "tcp4", "name/beta:80"), want: "beta sees alpha"},
				{name: "to the gateway address", run: dial("alpha", "tcp", "gw.net16:7000"), want: "host sees alpha"},
				{name: "host to container", run: dial("host", "tcp", "alpha6:80"), want: "alpha sees gw.net1"},
				{name: "to outside", run: dial("alpha", "tcp", "client6:7000"), want: "client sees host"},
				{name: "to outside, udp", run: dial("alpha", "udp", "client6:7000"), want: "client sees host"},
				{name: "to outside, ping", run: ping("alpha", "client6"), want: "answer"},
				{name: "to outside, IPv4", run: dial("alpha", "tcp", "client:7000"), want: "client sees host"},
				{name: "to another network", run: dial("alpha", "tcp", "other6:80"), want: "timeout"},
				{name: "from outside to the container's address", run: dial("client", "tcp", "alpha6:80"), want: "timeout",
					differs: map[int]string{20: "alpha sees client"}, why: unrouted},
				{name: "published, from outside", run: dial("client", "tcp", "host6:8080"), want: "alpha sees client"},
				{name: "published, from outside, udp", run: dial("client", "udp", "host6:8053"), want: "alpha sees client"},
				{name: "published, from outside, IPv4", run: dial("client", "tcp", "host:8080"), want: "alpha sees client"},
				{name: "published, from the host by [::1]", run: dial("host", "tcp", "lo6:8080"), want: "alpha sees gw.net1"},
				{name: "published, from the host by its address", run: dial("host", "tcp", "host6:8080"), want: "alpha sees host"},
				{name: "published, host IP ::1", run: dial("host", "tcp", "lo6:8083"), want: "alpha sees gw.net1"},
				{name: "published, host IP ::1 from outside", run: dial("client", "tcp", "host6:8083"), want: "refused"},
				{name: "published, host IP of the LAN", run: dial("client", "tcp", "second6:8084"), want: "alpha sees client"},
				{name: "published, other address than the host IP", run: dial("client", "tcp", "host6:8084"), want: "refused"},
				{name: "published, from the same network", run: dial("beta", "tcp", "host6:8080"), want: "alpha sees gw.net1"},
				{name: "published, from the container itself", run: dial("alpha", "tcp", "host6:8080"), want: "alpha sees gw.net1"},
				{name: "published, from another network", run: dial("other", "tcp", "host6:8080"), want: "alpha sees other",
					differs: map[int]string{0: "alpha sees gw.net1"}, why: proxied},
				{name: "routes", run: fact("alpha", routes),
					want: "10.201.0.0/24 dev eth0, default via gw.net1 dev eth0, default via gw.net1 dev eth0, fd00:201::/64 dev eth0"},
			},
		},
		{
			name:   "IPv6 only",
			engine: 28,
			setup: func(w *world) {
				w.network("net1", "--ipv4=false", "--ipv6", "--subnet", net1v6)
				w.all(
					func() { w.run("alpha", "--network", "net1", "-p", "8080:80") },
					func() { w.run("beta", "--network", "net1") },
				)
			},
			probes: []probe{
				{name: "container to container by name", run: dial("alpha", "tcp", "name/beta:80"), want: "beta sees alpha"},
				{name: "to outside", run: dial("alpha", "tcp", "client6:7000"), want: "client sees host"},
				{name: "published", run: dial("client", "tcp", "host6:8080"), want: "alpha sees client"},
				{name: "published, from the host by [::1]", run: dial("host", "tcp", "lo6:8080"), want: "alpha sees gw.net1"},
				{name: "published, by IPv4", run: dial("client", "tcp", "host:8080"), want: "refused"},
			},
		},
	}
}

const modeOption = "com.docker.network.bridge.gateway_mode_ipv4="

// modeTable has the options that the built-in bridge has had since 27 and 28.
func modeTable() []group {
	return []group{
		{
			name: "mode routed", builtinSince: 28,
			setup: func(w *world) {
				w.network("net1", "--subnet", net1, "-o", modeOption+"routed")
				w.network("net2", "--subnet", net2)
				w.foreign("bridged", "--subnet", net3)
				w.all(
					func() {
						w.run("alpha", append([]string{"--network", "net1", "-p", "8080:80"}, servers("tcp:80", "tcp:81")...)...)
					},
					func() { w.run("other", "--network", "net2") },
					func() { w.run("third", "--network", "bridged") },
				)
			},
			probes: []probe{
				{name: "published port at the container's address", run: dial("client", "tcp", "alpha:80"), want: "alpha sees client"},
				{name: "other port at the container's address", run: dial("client", "tcp", "alpha:81"), want: "timeout"},
				{name: "published port at the host's address", run: dial("client", "tcp", "host:8080"), want: "refused"},
				{name: "ping from outside", run: ping("client", "alpha"), want: "answer"},
				{name: "published port, from another network", run: dial("other", "tcp", "alpha:80"), want: "alpha sees other",
					differs: map[int]string{28: "alpha sees gw.net1"}, why: "the built-in bridge translates what goes to another network"},
				{name: "other port, from another network", run: dial("other", "tcp", "alpha:81"), want: "timeout"},
				{name: "ping from another network", run: ping("other", "alpha"), want: "answer"},
				{name: "published port, from a built-in bridge network", run: dial("third", "tcp", "alpha:80"), want: "alpha sees gw.net1"},
				{name: "to outside", run: dial("alpha", "tcp", "client:7000"), want: "client sees alpha"},
			},
		},
		{
			name: "mode nat-unprotected", builtinSince: 28,
			setup: func(w *world) {
				w.network("net1", "--subnet", net1, "-o", modeOption+"nat-unprotected")
				w.network("net2", "--subnet", net2)
				w.run("alpha", append([]string{"--network", "net1", "-p", "8080:80"}, servers("tcp:80", "tcp:81")...)...)
				w.run("other", "--network", "net2")
			},
			probes: []probe{
				{name: "any port at the container's address", run: dial("client", "tcp", "alpha:81"), want: "alpha sees client"},
				{name: "published port at the host's address", run: dial("client", "tcp", "host:8080"), want: "alpha sees client"},
				{name: "to outside", run: dial("alpha", "tcp", "client:7000"), want: "client sees host"},
				{name: "from another network", run: dial("other", "tcp", "alpha:81"), want: "alpha sees other",
					differs: map[int]string{28: "timeout"}, why: "open to the LAN is open to the other networks of the host too"},
			},
		},
		{
			name: "mode isolated", builtinSince: 28,
			setup: func(w *world) {
				w.network("net1", "--subnet", net1, "--internal", "-o", modeOption+"isolated")
				w.run("alpha", "--network", "net1")
				w.run("beta", "--network", "net1")
			},
			probes: []probe{
				{name: "container to container by name", run: dial("alpha", "tcp", "name/beta:80"), want: "beta sees alpha"},
				{name: "to outside", run: dial("alpha", "tcp", "client:7000"), want: "unreachable"},
				{name: "bridge has no address", run: func(w *world) string {
					if out := w.e.net(w, "ip", "-4", "addr", "show"); strings.Contains(out, "10.201.0.") {
						return out
					}
					return "none"
				}, want: "none"},
			},
		},
		{
			name: "trusted interfaces", builtinSince: 28,
			setup: func(w *world) {
				w.network("net1", "--subnet", net1, "-o", "com.docker.network.bridge.trusted_host_interfaces=lan0")
				w.run("alpha", append([]string{"--network", "net1", "-p", "80"}, servers("tcp:80", "tcp:81")...)...)
			},
			probes: []probe{
				{name: "published port at the container's address", run: dial("client", "tcp", "alpha:80"), want: "alpha sees client"},
				{name: "other port at the container's address", run: dial("client", "tcp", "alpha:81"), want: "timeout"},
			},
		},
		{
			name: "inhibit_ipv4", builtinSince: 28,
			setup: func(w *world) {
				w.network("net1", "--subnet", net1, "-o", "com.docker.network.bridge.inhibit_ipv4=true")
				w.run("alpha", "--network", "net1")
				w.run("beta", "--network", "net1")
			},
			probes: []probe{
				{name: "container to container", run: dial("alpha", "tcp", "beta:80"), want: "beta sees alpha"},
				{name: "host to container", run: dial("host", "tcp", "alpha:80"), want: "unreachable"},
			},
		},
	}
}
