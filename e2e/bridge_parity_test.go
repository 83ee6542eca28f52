//go:build e2e

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// TestBridgeBehavesLikeBuiltinDriver runs the same probes against the built-in bridge driver and weft, on the same
// engine, and prints both results.
//
//tier:everyday/reach containers on a bridge network reach each other, the host and the LAN
//tier:everyday/publish published ports
//tier:everyday/sctp published SCTP ports
//tier:everyday/dual_stack IPv6
func TestBridgeBehavesLikeBuiltinDriver(t *testing.T) {
	t.Parallel()
	parity.Run(t, harness.NewEngine(t, nil), parity.Everyday(t, parityTable()))
}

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
	proxied   = "the built-in bridge masquerades or proxies these connections; ours keeps the client's address, unless it has masquerade_bridges=true"
	rawDrop   = "engine 28 drops in its raw table whatever comes for a container's address in mode nat, answers to connections of the container included"
	noDefault = "the built-in bridge of 20.10 leaves a default route in internal networks; engine 28 and ours do not"
)

// parityTable returns all probes for mode bridge.
func parityTable() []parity.Group {
	return slices.Concat(reachTable(), sctpTable(), optionTable(), egressTable(), addressTable(), ipv6Table(), modeTable())
}

// servers returns the command of a container that listens on additional ports.
func servers(specs ...string) []string {
	return append([]string{harness.Image, "/probe", "serve"}, specs...)
}

func reachTable() []parity.Group {
	return []parity.Group{
		{
			Name: "reach",
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1)
				w.Network("net2", "--subnet", net2)
				w.Foreign("bridged", "--subnet", net3)
				w.All(
					func() { w.Run("alpha", "--network", "net1") },
					func() { w.Run("beta", "--network", "net1", "--network-alias", "bee") },
					func() { w.Run("other", "--network", "net2") },
					func() { w.Run("third", "--network", "bridged") },
				)
			},
			Probes: []parity.Probe{
				{Name: "container to container, tcp", Run: parity.Dial("alpha", "tcp", "beta:80"), Want: "beta sees alpha"},
				{Name: "container to container, udp", Run: parity.Dial("alpha", "udp", "beta:53"), Want: "beta sees alpha"},
				{Name: "container to container, ping", Run: parity.Ping("alpha", "beta"), Want: "answer"},
				{Name: "by name", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: "beta sees alpha"},
				{Name: "by alias", Run: parity.Dial("alpha", "tcp", "name/bee:80"), Want: "beta sees alpha"},
				{Name: "name of another network", Run: parity.Unknown("alpha", "other"), Want: "no such name"},
				{Name: "to the gateway address", Run: parity.Dial("alpha", "tcp", "gw.net1:7000"), Want: "host sees alpha"},
				{Name: "to the gateway address, udp", Run: parity.Dial("alpha", "udp", "gw.net1:7000"), Want: "host sees alpha"},
				{Name: "to the host's LAN address", Run: parity.Dial("alpha", "tcp", "host:7000"), Want: "host sees alpha"},
				{Name: "to the gateway address of another network", Run: parity.Dial("alpha", "tcp", "gw.net2:7000"), Want: "host sees alpha"},
				{Name: "host to container", Run: parity.Dial("host", "tcp", "alpha:80"), Want: "alpha sees gw.net1"},
				{Name: "host to container, ping", Run: parity.Ping("host", "alpha"), Want: "answer"},
				{Name: "to outside, tcp", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees host"},
				{Name: "to outside, udp", Run: parity.Dial("alpha", "udp", "client:7000"), Want: "client sees host"},
				{Name: "to outside, ping", Run: parity.Ping("alpha", "client"), Want: "answer"},
				{Name: "to another network of the driver", Run: parity.Dial("alpha", "tcp", "other:80"), Want: "timeout"},
				{Name: "from another network of the driver", Run: parity.Dial("other", "tcp", "alpha:80"), Want: "timeout"},
				{Name: "to a built-in bridge network", Run: parity.Dial("alpha", "tcp", "third:80"), Want: "timeout"},
				{Name: "from a built-in bridge network", Run: parity.Dial("third", "tcp", "alpha:80"), Want: "timeout"},
				{Name: "ping from a built-in bridge network", Run: parity.Ping("third", "alpha"), Want: "no answer"},
				{Name: "from outside to the container's address", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "timeout"},
				{Name: "from outside to the container's address, udp", Run: parity.Dial("client", "udp", "alpha:53"), Want: "timeout"},
				{Name: "from outside to the container's address, ping", Run: parity.Ping("client", "alpha"), Want: "no answer"},
				{Name: "routes", Run: parity.Fact("alpha", parity.Routes), Want: "10.201.0.0/24 dev eth0, default via gw.net1 dev eth0"},
				{Name: "interface", Run: parity.Fact("alpha", interfaceFacts), Want: "eth0 mtu 1500 up"},
				{Name: "MAC address", Run: parity.Fact("alpha", macKind), Want: "derived from the address",
					Differs: map[int]string{28: "random"}, Why: "derived addresses stay the same when a container is started again; engine 28 gave them up"},
				{Name: "bridge promiscuity", Run: bridgePromiscuity, Want: "off"},
			},
			Steps: []parity.Probe{
				{Name: "restart: started again", Run: restart("alpha"), Want: "ok"},
				{Name: "restart: to outside", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees host"},
				{Name: "restart: reached by name", Run: parity.Dial("beta", "tcp", "name/alpha:80", "-wait", harness.Patience()), Want: "alpha sees beta"},
			},
		},
		publishGroup(),
	}
}

func publishGroup() parity.Group {
	return parity.Group{
		Name: "publish",
		Setup: func(w *parity.World) {
			w.Network("net1", "--subnet", net1)
			w.Network("net2", "--subnet", net2)
			w.Foreign("bridged", "--subnet", net3)
			w.Foreign("inside", "--subnet", net4, "--internal")
			w.All(
				func() {
					w.Run("alpha", append([]string{"--network", "net1", "-p", "8080:80", "-p", "8053:53/udp", "-p", "8000-8003:8000-8003",
						"-p", "127.0.0.1:8081:80", "-p", harness.Second4 + ":8082:80", "-p", "90"},
						servers("tcp:80", "udp:53", "tcp:8000", "tcp:8001", "tcp:8002", "tcp:8003", "tcp:90")...)...)
				},
				func() { w.Run("beta", "--network", "net1") },
				func() { w.Run("other", "--network", "net2", "-p", "8090:80") },
				func() { w.Run("third", "--network", "bridged", "-p", "8091:80") },
				func() { w.Run("sealed", "--network", "inside") },
			)
		},
		Probes: []parity.Probe{
			{Name: "from outside, tcp", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees client"},
			{Name: "from outside, by the host's other address", Run: parity.Dial("client", "tcp", "second:8080"), Want: "alpha sees client"},
			{Name: "from outside, udp", Run: parity.Dial("client", "udp", "host:8053"), Want: "alpha sees client"},
			{Name: "from outside, first of a range", Run: parity.Dial("client", "tcp", "host:8000"), Want: "alpha sees client"},
			{Name: "from outside, last of a range", Run: parity.Dial("client", "tcp", "host:8003"), Want: "alpha sees client"},
			{Name: "from outside, after the range", Run: parity.Dial("client", "tcp", "host:8004"), Want: "refused"},
			{Name: "from outside, port chosen by the driver", Run: dialRandom("alpha", 90), Want: "alpha sees client"},
			{Name: "from outside, host IP 127.0.0.1", Run: parity.Dial("client", "tcp", "host:8081"), Want: "refused"},
			{Name: "from outside, host IP of the LAN", Run: parity.Dial("client", "tcp", "second:8082"), Want: "alpha sees client"},
			{Name: "from outside, other address than the host IP", Run: parity.Dial("client", "tcp", "host:8082"), Want: "refused"},
			{Name: "from outside, by IPv6 to an IPv4 container", Run: parity.Dial("client", "tcp", "host6:8080"), Want: "alpha sees gw.net1"},
			{Name: "from outside, the container's own address and port", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "timeout",
				Differs: map[int]string{20: "alpha sees client"}, Why: unrouted},
			{Name: "from the host by its LAN address", Run: parity.Dial("host", "tcp", "host:8080"), Want: "alpha sees host"},
			{Name: "from the host by 127.0.0.1", Run: parity.Dial("host", "tcp", "lo:8080"), Want: "alpha sees gw.net1"},
			{Name: "from the host by 127.0.0.1, udp", Run: parity.Dial("host", "udp", "lo:8053"), Want: "alpha sees gw.net1"},
			{Name: "from the host by [::1]", Run: parity.Dial("host", "tcp", "lo6:8080"), Want: "alpha sees gw.net1"},
			{Name: "from the host by its IPv6 address", Run: parity.Dial("host", "tcp", "host6:8080"), Want: "alpha sees gw.net1"},
			{Name: "from the host, host IP 127.0.0.1", Run: parity.Dial("host", "tcp", "lo:8081"), Want: "alpha sees gw.net1"},
			{Name: "from the host by the gateway address", Run: parity.Dial("host", "tcp", "gw.net1:8080"), Want: "alpha sees gw.net1"},
			{Name: "from the same network by the host's address", Run: parity.Dial("beta", "tcp", "host:8080"), Want: "alpha sees gw.net1"},
			{Name: "from the same network by the gateway address", Run: parity.Dial("beta", "tcp", "gw.net1:8080"), Want: "alpha sees gw.net1"},
			{Name: "from the same network, udp", Run: parity.Dial("beta", "udp", "host:8053"), Want: "alpha sees gw.net1",
				Differs: map[int]string{20: "timeout"}, Why: "docker-proxy of 20.10 answers from the bridge's address instead of the one asked"},
			{Name: "from the container itself", Run: parity.Dial("alpha", "tcp", "host:8080"), Want: "alpha sees gw.net1"},
			{Name: "from another network by the host's address", Run: parity.Dial("other", "tcp", "host:8080"), Want: "alpha sees other",
				Differs: map[int]string{0: "alpha sees gw.net1"}, Why: proxied},
			{Name: "from another network, host IP 127.0.0.1", Run: parity.Dial("other", "tcp", "host:8081"), Want: "refused"},
			{Name: "from a built-in network by the host's address", Run: parity.Dial("third", "tcp", "host:8080"), Want: "alpha sees gw.net1"},
			{Name: "from an internal built-in network by its gateway's address", Run: parity.Dial("sealed", "tcp", "gw.inside:8080"), Want: "timeout"},
			{Name: "to a built-in network's port by the host's address", Run: parity.Dial("alpha", "tcp", "host:8091"), Want: "third sees gw.bridged"},
			{Name: "from another network, port and container address", Run: parity.Dial("other", "tcp", "alpha:80"), Want: "timeout"},
		},
		Steps: []parity.Probe{
			{Name: "taken by a container", Run: refusedPort("8080:80", "8080"), Want: refusedWell},
			{Name: "taken by a program", Run: takenByProgram("tcp", 8999), Want: refusedWell},
			{Name: "taken by a program, udp", Run: takenByProgram("udp", 8998), Want: refusedWell},
			{Name: "held against programs", Run: hostPort("tcp", ":8080"), Want: "in use"},
			{Name: "held against programs, udp", Run: hostPort("udp", ":8053"), Want: "in use"},
			{Name: "restart: started again", Run: restart("alpha"), Want: "ok"},
			{Name: "restart: from outside", Run: parity.Dial("client", "tcp", "host:8080", "-wait", harness.Patience()), Want: "alpha sees client"},
			{Name: "restart: from outside, udp", Run: parity.Dial("client", "udp", "host:8053", "-wait", harness.Patience()), Want: "alpha sees client"},
			{Name: "stopped: port free", Run: stopThen("alpha", hostPort("tcp", ":8080")), Want: "free"},
			{Name: "stopped: udp port free", Run: hostPort("udp", ":8053"), Want: "free"},
			{Name: "stopped: from outside", Run: parity.Dial("client", "tcp", "host:8080"), Want: "refused"},
		},
	}
}

// interfaceFacts returns the facts that are the same for every container of a network.
func interfaceFacts(_ *parity.World, ifs []harness.Iface) string {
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
func macKind(_ *parity.World, ifs []harness.Iface) string {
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
func bridgePromiscuity(w *parity.World) string {
	br, err := w.Bridge("gw.net1")
	if err != nil {
		return err.Error()
	}
	if br.Promiscuity != 0 {
		return fmt.Sprintf("%s is promiscuous", br.Name)
	}
	return "off"
}

// restart restarts a container and reads its new address.
func restart(name string) func(*parity.World) string {
	return func(w *parity.World) string {
		if out, err := w.Engine.Docker("restart", name); err != nil {
			return err.Error() + out
		}
		w.ReadContainers()
		return "ok"
	}
}

// stopThen stops a container and then runs a check.
func stopThen(name string, run func(*parity.World) string) func(*parity.World) string {
	return func(w *parity.World) string {
		if out, err := w.Engine.Docker("stop", name); err != nil {
			return err.Error() + out
		}
		return run(w)
	}
}

// hostPort reports whether a program on the host could listen at an address.
func hostPort(proto, addr string) func(*parity.World) string {
	return func(w *parity.World) string {
		out, err := harness.Output(w.Engine.InNet(harness.Suite.Probe, "free", proto, addr))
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
func refused(w *parity.World, says refusalWords, args ...string) string {
	defer func() { _, _ = w.Engine.Docker("rm", "-f", "refused") }()
	err := w.Engine.TryRun("refused", args...)
	if err == nil {
		return "accepted"
	}
	words := says.theirs
	if w.Driver == harness.Driver {
		words = says.ours
	}
	if len(words) == 0 {
		return "nothing is asked of the error: " + harness.LastLine(err)
	}
	for _, x := range words {
		if !strings.Contains(harness.LastLine(err), x) {
			return fmt.Sprintf("the error does not say %q: %s", x, harness.LastLine(err))
		}
	}
	return refusedWell
}

// refusedPort publishes a host port that a container on the network net1 has.
func refusedPort(publish, port string) func(*parity.World) string {
	return func(w *parity.World) string {
		return refused(w, refusalWords{
			[]string{"port " + port + "/tcp on 0.0.0.0 is already published for ", "stop that container, or choose another host port"},
			[]string{":" + port + " failed", "port is already allocated"}, // Docker names 0.0.0.0 or ::, as it happens.
		}, "--network", "net1", "-p", publish)
	}
}

// takenByProgram publishes a port on which a program on the host listens.
func takenByProgram(proto string, port int) func(*parity.World) string {
	return func(w *parity.World) string {
		c := w.Engine.Serve(w, fmt.Sprintf("%s:%d", proto, port))
		defer harness.KillProcess(c)
		return refused(w, refusalWords{
			[]string{fmt.Sprintf("port %d/%s on 0.0.0.0 is in use by another program", port, proto), "stop it, or choose another host port"},
			[]string{fmt.Sprintf("0.0.0.0:%d", port), "address already in use"},
		}, "--network", "net1", "-p", fmt.Sprintf("%d:80/%s", port, proto))
	}
}

// dialRandom finds out which port was chosen and connects to it from outside.
func dialRandom(container string, port uint16) func(*parity.World) string {
	return func(w *parity.World) string {
		p, err := w.PublishedPort(container, port)
		if err != nil {
			return err.Error()
		}
		return w.DialFrom("client", "tcp", fmt.Sprintf("host:%d", p))
	}
}

// sctpTable has the probes of published SCTP ports.
func sctpTable() []parity.Group {
	return []parity.Group{{
		Name: "sctp",
		Setup: func(w *parity.World) {
			netnstest.NeedsSCTP(w)
			w.Network("net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
			w.Run("server", append([]string{"--network", "net1", "-p", "9080:80/sctp", "-p", "9081:80/tcp"}, servers("sctp:80", "sctp:81", "tcp:80")...)...)
		},
		Probes: []parity.Probe{
			{Name: "from outside", Run: parity.Dial("client", "sctp", "host:9080"), Want: "server sees client"},
			{Name: "from outside, IPv6", Run: parity.Dial("client", "sctp", "host6:9080"), Want: "server sees client"},
			{Name: "from outside, the same port by TCP", Run: parity.Dial("client", "tcp", "host:9080"), Want: "refused"},
			{Name: "from outside, a port published for TCP", Run: parity.Dial("client", "sctp", "host:9081"), Want: "refused"},
			{Name: "from outside, a port that is not published", Run: parity.Dial("client", "sctp", "server:81"), Want: "timeout"},
		},
		Steps: []parity.Probe{
			{Name: "held against programs", Run: hostPort("sctp", ":9080"), Want: "in use"},
			{Name: "stopped: port free", Run: stopThen("server", hostPort("sctp", ":9080")), Want: "free"},
			{Name: "stopped: from outside", Run: parity.Dial("client", "sctp", "host:9080"), Want: "refused"},
		},
	}}
}

// optionTable has the probes for the options of bridge networks.
func optionTable() []parity.Group {
	again := "eth1"
	if harness.Suite.Version.Major < 28 {
		again = "eth2" // engines before 28 never reuse an interface name
	}
	return []parity.Group{
		{
			Name: "masquerade off",
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1, "-o", "com.docker.network.bridge.enable_ip_masquerade=false")
				w.All(
					func() { w.Run("alpha", "--network", "net1", "-p", "8080:80") },
					func() { w.Run("beta", "--network", "net1") },
				)
			},
			Probes: []parity.Probe{
				{Name: "to outside", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees alpha",
					Differs: map[int]string{28: "timeout"}, Why: rawDrop},
				{Name: "to outside, nothing published", Run: parity.Dial("beta", "tcp", "client:7000"), Want: "client sees beta",
					Differs: map[int]string{28: "timeout"}, Why: rawDrop},
				{Name: "published", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees client"},
				{Name: "from outside to the container's address", Run: parity.Dial("client", "tcp", "alpha:9"), Want: "timeout"},
			},
		},
		{
			Name: "host_ipv4",
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1, "-o", "com.docker.network.host_ipv4="+harness.Second4)
				w.Run("alpha", "--network", "net1")
			},
			Probes: []parity.Probe{
				{Name: "to outside", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees second"},
				{Name: "to the host", Run: parity.Dial("alpha", "tcp", "host:7000"), Want: "host sees alpha"},
			},
		},
		{
			Name: "host_binding_ipv4",
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1, "-o", "com.docker.network.bridge.host_binding_ipv4=127.0.0.1")
				w.Run("alpha", "--network", "net1", "-p", "8080:80")
			},
			Probes: []parity.Probe{
				{Name: "from outside", Run: parity.Dial("client", "tcp", "host:8080"), Want: "refused"},
				{Name: "from the host", Run: parity.Dial("host", "tcp", "lo:8080"), Want: "alpha sees gw.net1"},
			},
		},
		{
			Name: "icc off",
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1, "-o", "com.docker.network.bridge.enable_icc=false")
				w.All(
					func() { w.Run("alpha", "--network", "net1", "-p", "8080:80") },
					func() { w.Run("beta", "--network", "net1") },
				)
			},
			Probes: []parity.Probe{
				{Name: "container to container", Run: parity.Dial("alpha", "tcp", "beta:80"), Want: "timeout"},
				{Name: "published, from outside", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees client"},
				{Name: "published, from the same network", Run: parity.Dial("beta", "tcp", "host:8080"), Want: "alpha sees gw.net1"},
				{Name: "published, from the container itself", Run: parity.Dial("alpha", "tcp", "host:8080"), Want: "alpha sees gw.net1"},
				{Name: "to outside", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees host"},
				{Name: "to the gateway", Run: parity.Dial("alpha", "tcp", "gw.net1:7000"), Want: "host sees alpha"},
			},
		},
		{
			Name: "internal",
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1, "--internal")
				w.Network("net2", "--subnet", net2)
				w.All(
					func() { w.Run("alpha", "--network", "net1", "-p", "8080:80") },
					func() { w.Run("beta", "--network", "net1") },
					func() { w.Run("other", "--network", "net2", "-p", "8090:80") },
				)
			},
			Probes: []parity.Probe{
				{Name: "container to container by name", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: "beta sees alpha"},
				{Name: "routes", Run: parity.Fact("alpha", parity.Routes), Want: "10.201.0.0/24 dev eth0",
					Differs: map[int]string{20: "10.201.0.0/24 dev eth0, default via gw.net1 dev eth0", 26: ""}, Why: noDefault},
				{Name: "to outside", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "unreachable",
					Differs: map[int]string{20: "timeout", 26: ""}, Why: noDefault},
				{Name: "to the host's LAN address", Run: parity.Dial("alpha", "tcp", "host:7000"), Want: "unreachable",
					Differs: map[int]string{20: "host sees alpha", 26: ""}, Why: noDefault},
				{Name: "to the gateway address", Run: parity.Dial("alpha", "tcp", "gw.net1:7000"), Want: "host sees alpha"},
				{Name: "host to container", Run: parity.Dial("host", "tcp", "alpha:80"), Want: "alpha sees gw.net1"},
				{Name: "port not published", Run: parity.Dial("client", "tcp", "host:8080"), Want: "refused"},
				{Name: "from outside to the container's address", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "timeout"},
				{Name: "from another network", Run: parity.Dial("other", "tcp", "alpha:80"), Want: "timeout"},
				{Name: "interface", Run: parity.Fact("alpha", interfaceFacts), Want: "eth0 mtu 1500 up"},
			},
			Steps: []parity.Probe{
				{Name: "to outside with a route of its own", Run: dialWithRoute("alpha", "client:7000"), Want: "timeout"},
			},
		},
		{
			Name: "names and MTU",
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1, "-o", "com.docker.network.bridge.name=brtest",
					"-o", "com.docker.network.container_iface_prefix=lanx", "-o", "com.docker.network.driver.mtu=1400")
				w.All(
					func() { w.Run("alpha", "--network", "net1") },
					func() { w.Run("beta", "--network", "name=net1,driver-opt=com.docker.network.endpoint.ifname=up0") },
				)
			},
			Probes: []parity.Probe{
				{Name: "interface", Run: parity.Fact("alpha", interfaceFacts), Want: "lanx0 mtu 1400 up"},
				{Name: "name of one endpoint's interface", Run: parity.Fact("beta", interfaceFacts), Want: "up0 mtu 1400 up",
					Differs: map[int]string{20: "lanx0 mtu 1400 up"}, Why: "the built-in driver knows the option since 28"},
				{Name: "bridge", Run: func(w *parity.World) string {
					br, err := w.Bridge("gw.net1")
					if err != nil {
						return err.Error()
					}
					return br.Name
				}, Want: "brtest"},
				{Name: "to outside", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees host"},
			},
		},
		{
			Name: "two networks",
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1)
				w.Network("net2", "--subnet", net2)
				w.All(
					func() { w.Run("alpha", "--network", "net1", "-p", "8080:80") },
					func() { w.Run("beta", "--network", "net1") },
					func() { w.Run("other", "--network", "net2") },
				)
			},
			Steps: []parity.Probe{
				{Name: "connect while running", Run: command("network", "connect", "net2", "alpha"), Want: "ok"},
				{Name: "connected: routes", Run: parity.Fact("alpha", parity.Routes), Want: "10.201.0.0/24 dev eth0, 10.202.0.0/24 dev eth1, default via gw.net1 dev eth0"},
				{Name: "connected: first network", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: "beta sees alpha@net1"},
				{Name: "connected: second network", Run: parity.Dial("alpha", "tcp", "name/other:80"), Want: "other sees alpha@net2"},
				{Name: "connected: published", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees client"},
				{Name: "disconnect the second", Run: command("network", "disconnect", "net2", "alpha"), Want: "ok"},
				{Name: "disconnected: second network", Run: parity.Dial("alpha", "tcp", "other:80"), Want: "timeout"},
				{Name: "disconnected: published", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees client"},
				{Name: "connect again", Run: command("network", "connect", "net2", "alpha"), Want: "ok"},
				{Name: "connected again: routes", Run: parity.Fact("alpha", parity.Routes),
					Want: "10.201.0.0/24 dev eth0, 10.202.0.0/24 dev " + again + ", default via gw.net1 dev eth0"},
				{Name: "disconnect the first", Run: command("network", "disconnect", "net1", "alpha"), Want: "ok"},
				{Name: "first gone: routes", Run: parity.Fact("alpha", parity.Destinations), Want: "10.202.0.0/24, default via gw.net2"},
				{Name: "first gone: to outside", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees host"},
				{Name: "first gone: published", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees client"},
				{Name: "connect the first again", Run: command("network", "connect", "net1", "alpha"), Want: "ok"},
				{Name: "both: published", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees client"},
				{Name: "stopped: port free", Run: stopThen("alpha", hostPort("tcp", ":8080")), Want: "free"},
			},
		},
	}
}

// command runs docker and then reads the containers' addresses.
func command(args ...string) func(*parity.World) string {
	return func(w *parity.World) string {
		if _, err := w.Engine.Docker(args...); err != nil {
			return err.Error()
		}
		w.ReadContainers()
		return "ok"
	}
}

// dialWithRoute adds the default route that the driver left out, like a container with NET_ADMIN
// could.
func dialWithRoute(container, to string) func(*parity.World) string {
	return func(w *parity.World) string {
		if _, err := harness.Output(w.At(container, "busybox", "ip", "route", "replace", "default", "via", w.Address["gw.net1"])); err != nil {
			return err.Error()
		}
		return w.DialFrom(container, "tcp", to)
	}
}

// addressTable has the probes for addresses that the user chose, and for exhausted or overlapping subnets.
func addressTable() []parity.Group {
	return []parity.Group{
		{
			Name: "addresses",
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1, "--ip-range", "10.201.0.128/25", "--gateway", "10.201.0.254", "--aux-address", "printer=10.201.0.129")
				w.Run("auto", "--network", "net1")
				w.Run("fixed", "--network", "net1", "--ip", "10.201.0.50", "--mac-address", "02:11:22:33:44:55")
			},
			Probes: []parity.Probe{
				{Name: "from the range, gateway as asked", Run: parity.Fact("auto", func(w *parity.World, ifs []harness.Iface) string {
					p, err := netip.ParsePrefix(ifs[0].Addrs[0])
					if err != nil {
						return err.Error()
					}
					in := netip.MustParsePrefix("10.201.0.128/25").Contains(p.Addr())
					return fmt.Sprintf("in range %t /%d %s", in, p.Bits(), parity.Routes(w, ifs))
				}), Want: "in range true /24 10.201.0.0/24 dev eth0, default via gw.net1 dev eth0"},
				{Name: "--ip outside the range", Run: parity.Fact("fixed", func(_ *parity.World, ifs []harness.Iface) string { return strings.Join(ifs[0].Addrs, " ") }),
					Want: "10.201.0.50/24"},
				{Name: "--mac-address", Run: parity.Fact("fixed", func(_ *parity.World, ifs []harness.Iface) string { return ifs[0].MAC }), Want: "02:11:22:33:44:55"},
				{Name: "gateway", Run: func(w *parity.World) string { return w.Address["gw.net1"] }, Want: "10.201.0.254"},
				{Name: "reach", Run: parity.Dial("auto", "tcp", "fixed:80"), Want: "fixed sees auto"},
			},
			Steps: []parity.Probe{
				{Name: "--ip twice", Run: refusedIP("10.201.0.50", "address 10.201.0.50 of pool 10.201.0.0/24 is in use: next free is 10.201.0.1"),
					Want: refusedWell},
				{Name: "--ip of the gateway", Run: refusedIP("10.201.0.254",
					"address 10.201.0.254 of pool 10.201.0.0/24 is in use by the gateway: next free is 10.201.0.1"), Want: refusedWell},
				{Name: "--ip of an aux address", Run: refusedIP("10.201.0.129",
					"address 10.201.0.129 of pool 10.201.0.0/24 is in use: next free is 10.201.0.1"),
					Want: refusedWell},
				{Name: "--ip outside the subnet", Run: refusedIP("10.99.0.1", "10.99.0.1"), Want: refusedWell},
			},
		},
		{
			Name: "exhaustion",
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", "10.201.0.0/30")
				w.Run("alpha", "--network", "net1")
			},
			Steps: []parity.Probe{
				{Name: "last address", Run: parity.Fact("alpha", func(_ *parity.World, ifs []harness.Iface) string { return strings.Join(ifs[0].Addrs, " ") }),
					Want: "10.201.0.2/30"},
				{Name: "one too many", Run: refusedIP("", "no free address left in pool 10.201.0.0/30: 2 of 2 are in use",
					"remove a container, or create the network with a larger --subnet"), Want: refusedWell},
				{Name: "after release", Run: func(w *parity.World) string {
					w.Engine.Must(w, "rm", "-f", "alpha")
					w.Engine.Run(w, "alpha", "--network", "net1")
					return "ok"
				}, Want: "ok"},
			},
		},
		{
			Name: "same subnet twice",
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1)
				w.Run("alpha", "--network", "net1")
			},
			Steps: []parity.Probe{
				{Name: "second network", Run: func(w *parity.World) string {
					args := []string{"network", "create", "-d", w.Driver, "--subnet", net1}
					if w.Driver == harness.Driver {
						args = append(args, "--ipam-driver", harness.Driver)
					}
					_, err := w.Engine.Docker(append(args, "again")...)
					if err == nil {
						w.Engine.Must(w, "network", "rm", "again")
						return "accepted"
					}
					says := "Pool overlaps with other one on this address space"
					if w.Driver == harness.Driver {
						says = "subnet 10.201.0.0/24 is in use by network"
					}
					if !strings.Contains(harness.LastLine(err), says) {
						return harness.LastLine(err)
					}
					return refusedWell
				}, Want: refusedWell},
				{Name: "first one works", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees host"},
			},
		},
		{
			Name: "automatic subnets",
			Setup: func(w *parity.World) {
				w.Network("net1")
				w.Network("net2")
				w.All(
					func() { w.Run("alpha", "--network", "net1", "-p", "8080:80") },
					func() { w.Run("beta", "--network", "net1") },
					func() { w.Run("other", "--network", "net2") },
				)
			},
			Probes: []parity.Probe{
				{Name: "container to container", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: "beta sees alpha"},
				{Name: "to another network", Run: parity.Dial("alpha", "tcp", "other:80"), Want: "timeout"},
				{Name: "published", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees client"},
				{Name: "to outside", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees host"},
			},
		},
		{
			Name: "long names",
			Setup: func(w *parity.World) {
				long := strings.Repeat("a-very-long-network-name.", 4)
				w.Network(long+"1", "--subnet", net1)
				w.Network(long+"2", "--subnet", net2)
				w.Run("alpha", "--network", long+"1")
				w.Run("other", "--network", long+"2")
			},
			Probes: []parity.Probe{
				{Name: "to outside", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees host"},
				{Name: "to the other", Run: parity.Dial("alpha", "tcp", "other:80"), Want: "timeout"},
			},
		},
	}
}

// refusedIP requests an address of net1 that is not available, or any address if none is. The
// engine itself rejects addresses outside the subnet.
func refusedIP(ip string, says ...string) func(*parity.World) string {
	return func(w *parity.World) string {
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
func ipv6Table() []parity.Group {
	return []parity.Group{
		{
			Name: "dual stack",
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
				w.Network("net2", "--subnet", net2, "--ipv6", "--subnet", net2v6)
				w.All(
					func() {
						w.Run("alpha", "--network", "net1", "-p", "8080:80", "-p", "8053:53/udp", "-p", "[::1]:8083:80", "-p", "["+harness.Second6+"]:8084:80")
					},
					func() { w.Run("beta", "--network", "net1") },
					func() { w.Run("other", "--network", "net2") },
				)
			},
			Probes: []parity.Probe{
				{Name: "container to container", Run: parity.Dial("alpha", "tcp", "beta6:80"), Want: "beta sees alpha"},
				{Name: "by name, IPv6", Run: parity.Dial("alpha", "tcp6", "name/beta:80"), Want: "beta sees alpha"},
				{Name: "by name, IPv4", Run: parity.Dial("alpha", "tcp4", "name/beta:80"), Want: "beta sees alpha"},
				{Name: "to the gateway address", Run: parity.Dial("alpha", "tcp", "gw.net16:7000"), Want: "host sees alpha"},
				{Name: "host to container", Run: parity.Dial("host", "tcp", "alpha6:80"), Want: "alpha sees gw.net1"},
				{Name: "to outside", Run: parity.Dial("alpha", "tcp", "client6:7000"), Want: "client sees host"},
				{Name: "to outside, udp", Run: parity.Dial("alpha", "udp", "client6:7000"), Want: "client sees host"},
				{Name: "to outside, ping", Run: parity.Ping("alpha", "client6"), Want: "answer"},
				{Name: "to outside, IPv4", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees host"},
				{Name: "to another network", Run: parity.Dial("alpha", "tcp", "other6:80"), Want: "timeout"},
				{Name: "from outside to the container's address", Run: parity.Dial("client", "tcp", "alpha6:80"), Want: "timeout",
					Differs: map[int]string{20: "alpha sees client"}, Why: unrouted},
				{Name: "published, from outside", Run: parity.Dial("client", "tcp", "host6:8080"), Want: "alpha sees client"},
				{Name: "published, from outside, udp", Run: parity.Dial("client", "udp", "host6:8053"), Want: "alpha sees client"},
				{Name: "published, from outside, IPv4", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees client"},
				{Name: "published, from the host by [::1]", Run: parity.Dial("host", "tcp", "lo6:8080"), Want: "alpha sees gw.net1"},
				{Name: "published, from the host by its address", Run: parity.Dial("host", "tcp", "host6:8080"), Want: "alpha sees host"},
				{Name: "published, host IP ::1", Run: parity.Dial("host", "tcp", "lo6:8083"), Want: "alpha sees gw.net1"},
				{Name: "published, host IP ::1 from outside", Run: parity.Dial("client", "tcp", "host6:8083"), Want: "refused"},
				{Name: "published, host IP of the LAN", Run: parity.Dial("client", "tcp", "second6:8084"), Want: "alpha sees client"},
				{Name: "published, other address than the host IP", Run: parity.Dial("client", "tcp", "host6:8084"), Want: "refused"},
				{Name: "published, from the same network", Run: parity.Dial("beta", "tcp", "host6:8080"), Want: "alpha sees gw.net1"},
				{Name: "published, from the container itself", Run: parity.Dial("alpha", "tcp", "host6:8080"), Want: "alpha sees gw.net1"},
				{Name: "published, from another network", Run: parity.Dial("other", "tcp", "host6:8080"), Want: "alpha sees other",
					Differs: map[int]string{0: "alpha sees gw.net1"}, Why: proxied},
				{Name: "routes", Run: parity.Fact("alpha", parity.Routes),
					Want: "10.201.0.0/24 dev eth0, default via gw.net1 dev eth0, default via gw.net1 dev eth0, fd00:201::/64 dev eth0"},
			},
		},
		{
			Name:   "IPv6 only",
			Engine: 28,
			Setup: func(w *parity.World) {
				w.Network("net1", "--ipv4=false", "--ipv6", "--subnet", net1v6)
				w.All(
					func() { w.Run("alpha", "--network", "net1", "-p", "8080:80") },
					func() { w.Run("beta", "--network", "net1") },
				)
			},
			Probes: []parity.Probe{
				{Name: "container to container by name", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: "beta sees alpha"},
				{Name: "to outside", Run: parity.Dial("alpha", "tcp", "client6:7000"), Want: "client sees host"},
				{Name: "published", Run: parity.Dial("client", "tcp", "host6:8080"), Want: "alpha sees client"},
				{Name: "published, from the host by [::1]", Run: parity.Dial("host", "tcp", "lo6:8080"), Want: "alpha sees gw.net1"},
				{Name: "published, by IPv4", Run: parity.Dial("client", "tcp", "host:8080"), Want: "refused"},
			},
		},
	}
}

const modeOption = "com.docker.network.bridge.gateway_mode_ipv4="

// modeTable has the options that the built-in bridge has had since 27 and 28.
func modeTable() []parity.Group {
	return []parity.Group{
		{
			Name: "mode routed", BuiltinSince: 28,
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1, "-o", modeOption+"routed")
				w.Network("net2", "--subnet", net2)
				w.Foreign("bridged", "--subnet", net3)
				w.All(
					func() {
						w.Run("alpha", append([]string{"--network", "net1", "-p", "8080:80"}, servers("tcp:80", "tcp:81")...)...)
					},
					func() { w.Run("other", "--network", "net2") },
					func() { w.Run("third", "--network", "bridged") },
				)
			},
			Probes: []parity.Probe{
				{Name: "published port at the container's address", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
				{Name: "other port at the container's address", Run: parity.Dial("client", "tcp", "alpha:81"), Want: "timeout"},
				{Name: "published port at the host's address", Run: parity.Dial("client", "tcp", "host:8080"), Want: "refused"},
				{Name: "ping from outside", Run: parity.Ping("client", "alpha"), Want: "answer"},
				{Name: "published port, from another network", Run: parity.Dial("other", "tcp", "alpha:80"), Want: "alpha sees other",
					Differs: map[int]string{28: "alpha sees gw.net1"}, Why: "the built-in bridge translates what goes to another network"},
				{Name: "other port, from another network", Run: parity.Dial("other", "tcp", "alpha:81"), Want: "timeout"},
				{Name: "ping from another network", Run: parity.Ping("other", "alpha"), Want: "answer"},
				{Name: "published port, from a built-in bridge network", Run: parity.Dial("third", "tcp", "alpha:80"), Want: "alpha sees gw.net1"},
				{Name: "to outside", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees alpha"},
			},
		},
		{
			Name: "mode nat-unprotected", BuiltinSince: 28,
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1, "-o", modeOption+"nat-unprotected")
				w.Network("net2", "--subnet", net2)
				w.Run("alpha", append([]string{"--network", "net1", "-p", "8080:80"}, servers("tcp:80", "tcp:81")...)...)
				w.Run("other", "--network", "net2")
			},
			Probes: []parity.Probe{
				{Name: "any port at the container's address", Run: parity.Dial("client", "tcp", "alpha:81"), Want: "alpha sees client"},
				{Name: "published port at the host's address", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees client"},
				{Name: "to outside", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees host"},
				{Name: "from another network", Run: parity.Dial("other", "tcp", "alpha:81"), Want: "alpha sees other",
					Differs: map[int]string{28: "timeout", 29: "alpha sees gw.net1"}, Why: "open to the LAN is open to the other networks too, without masquerading"},
			},
		},
		{
			Name: "mode isolated", BuiltinSince: 28,
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1, "--internal", "-o", modeOption+"isolated")
				w.Run("alpha", "--network", "net1")
				w.Run("beta", "--network", "net1")
			},
			Probes: []parity.Probe{
				{Name: "container to container by name", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: "beta sees alpha"},
				{Name: "to outside", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "unreachable"},
				{Name: "bridge has no address", Run: func(w *parity.World) string {
					if out := w.Engine.Net(w, "ip", "-4", "addr", "show"); strings.Contains(out, "10.201.0.") {
						return out
					}
					return "none"
				}, Want: "none"},
			},
		},
		{
			Name: "trusted interfaces", BuiltinSince: 28,
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1, "-o", "com.docker.network.bridge.trusted_host_interfaces=lan0")
				w.Run("alpha", append([]string{"--network", "net1", "-p", "80"}, servers("tcp:80", "tcp:81")...)...)
			},
			Probes: []parity.Probe{
				{Name: "published port at the container's address", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
				{Name: "other port at the container's address", Run: parity.Dial("client", "tcp", "alpha:81"), Want: "timeout"},
			},
		},
		{
			Name: "inhibit_ipv4", BuiltinSince: 28,
			Setup: func(w *parity.World) {
				w.Network("net1", "--subnet", net1, "-o", "com.docker.network.bridge.inhibit_ipv4=true")
				w.Run("alpha", "--network", "net1")
				w.Run("beta", "--network", "net1")
			},
			Probes: []parity.Probe{
				{Name: "container to container", Run: parity.Dial("alpha", "tcp", "beta:80"), Want: "beta sees alpha"},
				{Name: "host to container", Run: parity.Dial("host", "tcp", "alpha:80"), Want: "unreachable"},
			},
		},
	}
}

// egressTable has the probes for values of the option egress that the built-in bridge does not have.
func egressTable() []parity.Group {
	return []parity.Group{{
		Name: "routes and egress=engine", BuiltinSince: parity.Never,
		Setup: func(w *parity.World) {
			w.Network("net1", "--subnet", net1, "-o", "routes=192.0.2.0/24 via 10.201.0.9")
			w.Network("net2", "--subnet", net2, "-o", "egress=engine")
			w.All(
				func() { w.Run("alpha", "--network", "net1") },
				func() { w.Run("beta", "--network", "net2", "-p", "8080:80") },
			)
		},
		Probes: []parity.Probe{
			{Name: "routes", Run: parity.Fact("alpha", parity.Routes), Want: "10.201.0.0/24 dev eth0, 192.0.2.0/24 via 10.201.0.9 dev eth0, default via gw.net1 dev eth0"},
			{Name: "to outside by the engine's bridge", Run: parity.Dial("beta", "tcp", "client:7000"), Want: "client sees host"},
			{Name: "published by the engine", Run: parity.Dial("client", "tcp", "host:8080"), Want: "beta sees client"},
			{Name: "docker port", Run: func(w *parity.World) string {
				return strings.Fields(w.Engine.Must(w, "port", "beta", "80/tcp") + " none")[0]
			},
				Want: "0.0.0.0:8080"},
		},
	}}
}
