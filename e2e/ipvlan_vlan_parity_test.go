//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
)

// These are the subnets of the LAN's VLANs, and of networks behind the host in the routing modes of ipvlan. The client
// is the router in each.
const (
	vlanClient, vlanNet = "203.0.113.100", "203.0.113.0/24"
	qinqClient, qinqNet = "10.212.0.100", "10.212.0.0/24"
	layer3Net           = "10.211.0.0/24"
)

// TestIPvlanAndVLANsBehaveLikeBuiltinDrivers compares weft with the built-in drivers in modes that not every kernel
// supports: ipvlan, VLANs, no parent.
func TestIPvlanAndVLANsBehaveLikeBuiltinDrivers(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"ipvlan", "vlan", "dummy"} {
		harness.NeedKind(t, kind)
	}
	table := slices.Concat(ipvlanTable(), layer3Table(), vlanTable(), noParentTable(), routerTable("ipvlan"))
	// The machine whose kernel supports these modes is emulated, and needs minutes per group.
	everyday := []string{"ipvlan, publish", "macvlan on a VLAN"}
	var rest []string
	for _, g := range table {
		if !slices.Contains(everyday, g.Name) {
			rest = append(rest, g.Name)
		}
	}
	if len(table) != len(rest)+len(everyday) {
		t.Errorf("of %d groups %d are left to nightly, and %d are not", len(table), len(rest), len(everyday))
	}
	if !harness.Nightly(t.Name() + ": the built-in drivers' half, and " + strings.Join(rest, "; ")) {
		table = slices.DeleteFunc(table, func(g parity.Group) bool { return slices.Contains(rest, g.Name) })
		for i := range table {
			table[i].BuiltinSince = parity.Never
		}
	}
	parity.Run(t, harness.NewEngine(t, nil), table)
}

func ipvlanTable() []parity.Group {
	var list []parity.Group
	for _, x := range []struct {
		name, flag string
		since      int // the first engine version whose built-in driver has the flag
		between    bool
	}{
		{"ipvlan", "", 0, true},
		{"ipvlan_flag=private", "private", 22, false},
		{"ipvlan_flag=vepa", "vepa", 22, false},
	} {
		args := lan4Args()
		if x.flag != "" {
			args = lan4Args("-o", "ipvlan_mode=l2", "-o", "ipvlan_flag="+x.flag)
		}
		list = append(list, parity.Group{
			Name: x.name, BuiltinDriver: "ipvlan", BuiltinSince: x.since,
			Setup: func(w *parity.World) {
				onLAN(w, "lan", "ipvlan", args...)
				pair(w)
			},
			Probes: append(reachProbes(x.between),
				parity.Probe{Name: "MAC address", Run: parity.Fact("alpha", mac), Want: harness.CardMAC(harness.Host4)},
				parity.Probe{Name: "the host's card", Run: card, Want: "as it was"},
			),
			Steps: []parity.Probe{
				{Name: "restart: started again", Run: restart("beta"), Want: "ok"},
				{Name: "restart: from the LAN", Run: parity.Dial("client", "tcp", "beta:80", "-wait", harness.Patience()), Want: "beta sees client"},
			},
		})
	}
	refusedByBuiltin := map[int]string{0: "refused"}
	return append(list,
		parity.Group{
			Name: "ipvlan, dual stack and mtu", BuiltinDriver: "ipvlan",
			Setup: func(w *parity.World) {
				onLAN(w, "lan", "ipvlan", lan6Args("-o", "com.docker.network.driver.mtu=1400")...)
				pair(w)
			},
			Probes: []parity.Probe{
				{Name: "container to container", Run: parity.Dial("alpha", "tcp", "beta6:80"), Want: "beta sees alpha"},
				{Name: "to the LAN", Run: parity.Dial("alpha", "tcp", "client6:7000"), Want: "client sees alpha"},
				{Name: "from the LAN", Run: parity.Dial("client", "tcp", "alpha6:80"), Want: "alpha sees client"},
				{Name: "interface", Run: parity.Fact("alpha", interfaceFacts), Want: "eth0 mtu 1400 up",
					Differs: map[int]string{0: "eth0 mtu 1500 up"}, Why: "the built-in driver ignores the option"},
				{Name: "routes", Run: parity.Fact("alpha", parity.Routes),
					Want: "198.51.100.0/24 dev eth0, 2001:db8:1::/64 dev eth0, default via client dev eth0, default via client dev eth0"},
			},
		},
		parity.Group{
			Name: "ipvlan, publish", BuiltinDriver: "ipvlan",
			Setup: func(w *parity.World) {
				onLAN(w, "lan", "ipvlan", lan4Args()...)
				pair(w, "-p", "8080:80", "-p", "8053:53/udp")
				learnHop(w)
			},
			Probes: []parity.Probe{
				{Name: "from the LAN", Run: parity.Dial("client", "tcp", "host:8080"), Want: "alpha sees hop", Differs: refusedByBuiltin, Why: noPorts},
				{Name: "from the LAN, udp", Run: parity.Dial("client", "udp", "host:8053"), Want: "alpha sees hop", Differs: refusedByBuiltin, Why: noPorts},
				{Name: "from the LAN, the container's own address", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
				{Name: "from the host", Run: parity.Dial("host", "tcp", "host:8080"), Want: "alpha sees hop", Differs: refusedByBuiltin, Why: noPorts},
				{Name: "from the host by 127.0.0.1", Run: parity.Dial("host", "tcp", "lo:8080"), Want: "alpha sees hop", Differs: refusedByBuiltin, Why: noPorts},
			},
			Steps: []parity.Probe{
				{Name: "port free when it is over", Run: afterRemoval(hostPort("tcp", ":8080")), Want: "free"},
			},
		},
		parity.Group{
			Name: "ipvlan, host_access", BuiltinDriver: "ipvlan", BuiltinSince: parity.Never,
			Setup: func(w *parity.World) {
				onLAN(w, "lan", "ipvlan", lan6Args("-o", "host_access=true")...)
				w.Foreign("bridged", "--subnet", net3)
				w.Network("own", "--subnet", net1)
				w.All(
					func() { w.Run("gamma", "--network", "own", "-p", "8091:80") },
					func() { w.Run("third", "--network", "bridged") },
				)
				pair(w)
				learnHop(w)
			},
			Probes: []parity.Probe{
				{Name: "from the host", Run: parity.Dial("host", "tcp", "alpha:80"), Want: "alpha sees host"},
				{Name: "from the host, IPv6", Run: parity.Dial("host", "tcp", "alpha6:80"), Want: "alpha sees host"},
				{Name: "to the host", Run: parity.Dial("alpha", "tcp", "host:7000"), Want: "host sees alpha"},
				{Name: "to the host, IPv6", Run: parity.Dial("alpha", "tcp", "host6:7000"), Want: "host sees alpha"},
				{Name: "from a bridged container", Run: parity.Dial("gamma", "tcp", "alpha:80"), Want: "alpha sees host"},
				{Name: "to a bridged container, published", Run: parity.Dial("alpha", "tcp", "host:8091"), Want: "gamma sees alpha"},
				{Name: "from a container on the engine's bridge", Run: parity.Dial("third", "tcp", "alpha:80"), Want: "alpha sees host"},
				{Name: "to the LAN", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees alpha"},
				{Name: "from the LAN", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
				{Name: "one MAC for the container", Run: arping("client", "198.51.100.160"), Want: harness.CardMAC(harness.Host4)},
				{Name: "one MAC for the host", Run: arping("client", harness.Host4), Want: harness.CardMAC(harness.Host4)},
			},
		},
	)
}

// layer3Table has the ipvlan modes in which the host's own table routes. The client has a route to
// 10.0.0.0/8 through the host.
func layer3Table() []parity.Group {
	var list []parity.Group
	for _, mode := range []string{"l3", "l3s"} {
		since := 0
		if mode == "l3s" {
			since = 22 // Engine 20.10 does not accept l3s.
		}
		list = append(list,
			parity.Group{
				Name: "ipvlan_mode=" + mode, BuiltinDriver: "ipvlan", BuiltinSince: since,
				Setup: func(w *parity.World) {
					onLAN(w, "lan", "ipvlan", "--subnet", layer3Net, "-o", "parent=lan0", "-o", "ipvlan_mode="+mode)
					pair(w)
				},
				Probes: []parity.Probe{
					{Name: "container to container", Run: parity.Dial("alpha", "tcp", "beta:80"), Want: "beta sees alpha"},
					{Name: "by name", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: "beta sees alpha"},
					{Name: "container to container, udp", Run: parity.Dial("alpha", "udp", "beta:53"), Want: "beta sees alpha"},
					{Name: "to the LAN", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees alpha"},
					{Name: "from the LAN", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees client"},
					{Name: "from the LAN, ping", Run: parity.Ping("client", "alpha"), Want: "answer"},
					{Name: "from the host", Run: parity.Dial("host", "tcp", "alpha:80"), Want: "unreachable"},
					{Name: "routes", Run: parity.Fact("alpha", parity.Routes), Want: "10.211.0.0/24 dev eth0, default dev eth0"},
					{Name: "interface", Run: parity.Fact("alpha", interfaceFacts), Want: "eth0 mtu 1500 up"},
				},
			},
			parity.Group{
				Name: "ipvlan_mode=" + mode + ", host_access", BuiltinDriver: "ipvlan", BuiltinSince: parity.Never,
				Setup: func(w *parity.World) {
					onLAN(w, "lan", "ipvlan", "--subnet", layer3Net, "-o", "parent=lan0", "-o", "ipvlan_mode="+mode, "-o", "host_access=true")
					w.Network("own", "--subnet", net1)
					w.Run("gamma", "--network", "own")
					pair(w)
					learnHop(w)
				},
				Probes: []parity.Probe{
					{Name: "container to container", Run: parity.Dial("alpha", "tcp", "beta:80"), Want: "beta sees alpha"},
					{Name: "from the host", Run: parity.Dial("host", "tcp", "alpha:80"), Want: "alpha sees host"},
					{Name: "to the host", Run: parity.Dial("alpha", "tcp", "host:7000"), Want: "host sees alpha"},
					{Name: "to the LAN", Run: parity.Dial("alpha", "tcp", "client:7000"), Want: "client sees alpha"},
					{Name: "from a bridged container", Run: parity.Dial("gamma", "tcp", "alpha:80"), Want: "alpha sees hop"},
					// For packets from the container, the parent's namespace considers only routes through the parent.
					{Name: "to a bridged container", Run: parity.Dial("alpha", "tcp", "gamma:80"), Want: "timeout"},
				},
			})
	}
	return list
}

// joinVLAN connects the client to VLAN 10, and to VLAN 20 within VLAN 10.
func joinVLAN(w *parity.World) {
	w.Helper()
	c := w.Engine.LAN.Client
	if _, err := harness.Output(c.InNet("ip", "link", "show", "lan0.10")); err != nil {
		c.Net(w, "ip", "link", "add", "link", "lan0", "name", "lan0.10", "type", "vlan", "id", "10")
		c.Net(w, "ip", "addr", "add", vlanClient+"/24", "dev", "lan0.10")
		c.Net(w, "ip", "link", "set", "lan0.10", "up")
		c.Net(w, "ip", "link", "add", "link", "lan0.10", "name", "lan0.10.20", "type", "vlan", "id", "20")
		c.Net(w, "ip", "addr", "add", qinqClient+"/24", "dev", "lan0.10.20")
		c.Net(w, "ip", "link", "set", "lan0.10.20", "up")
	}
	w.Learn("router", vlanClient)
	w.Learn("inner", qinqClient)
}

func vlanTable() []parity.Group {
	var list []parity.Group
	for _, kind := range []string{"macvlan", "ipvlan"} {
		list = append(list, parity.Group{
			Name: kind + " on a VLAN", BuiltinDriver: kind,
			Setup: func(w *parity.World) {
				joinVLAN(w)
				onLAN(w, "lan", kind, "--subnet", vlanNet, "--ip-range", "203.0.113.160/27", "--gateway", vlanClient, "-o", "parent=lan0.10")
				pair(w)
				w.Learn("router", vlanClient)
			},
			Probes: []parity.Probe{
				{Name: "container to container", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: "beta sees alpha"},
				{Name: "to the VLAN", Run: parity.Dial("alpha", "tcp", "router:7000"), Want: "client sees alpha"},
				{Name: "from the VLAN", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees router"},
				{Name: "from the host", Run: parity.Dial("host", "tcp", "alpha:80"), Want: "unreachable"},
				{Name: "routes", Run: parity.Fact("alpha", parity.Routes), Want: "203.0.113.0/24 dev eth0, default via router dev eth0"},
				{Name: "interface", Run: parity.Fact("alpha", interfaceFacts), Want: "eth0 mtu 1500 up"},
				{Name: "parent", Run: linkExists("lan0.10"), Want: "there"},
			},
			Steps: []parity.Probe{
				{Name: "parent when it is over", Run: afterRemoval(linkExists("lan0.10")), Want: "gone"},
			},
		})
	}
	return append(list,
		parity.Group{
			Name: "two networks on a VLAN", BuiltinDriver: "macvlan", BuiltinSince: parity.Never,
			Setup: func(w *parity.World) {
				joinVLAN(w)
				onLAN(w, "lan", "macvlan", "--subnet", vlanNet, "--ip-range", "203.0.113.160/27", "--gateway", vlanClient, "-o", "parent=lan0.10")
				onLAN(w, "lan2", "macvlan", "--subnet", "10.213.0.0/24", "-o", "parent=lan0.10")
				pair(w)
				w.Learn("router", vlanClient)
			},
			Steps: []parity.Probe{
				{Name: "one of them goes", Run: command("network", "rm", "lan2"), Want: "ok"},
				{Name: "parent stays", Run: func(w *parity.World) string { w.Networks = []string{"lan"}; return linkExists("lan0.10")(w) }, Want: "there"},
				{Name: "to the VLAN", Run: parity.Dial("alpha", "tcp", "router:7000"), Want: "client sees alpha"},
				{Name: "parent when it is over", Run: afterRemoval(linkExists("lan0.10")), Want: "gone"},
			},
		},
		parity.Group{
			Name: "a VLAN in a VLAN", BuiltinDriver: "macvlan", BuiltinSince: parity.Never,
			Setup: func(w *parity.World) {
				joinVLAN(w)
				onLAN(w, "lan", "macvlan", "--subnet", qinqNet, "--ip-range", "10.212.0.160/27", "--gateway", qinqClient,
					"-o", "parent=lan0.10.20", "-o", "host_access=true")
				pair(w)
				w.Learn("inner", qinqClient)
				learnHop(w)
			},
			Probes: []parity.Probe{
				{Name: "container to container", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: "beta sees alpha"},
				{Name: "to the VLAN", Run: parity.Dial("alpha", "tcp", "inner:7000"), Want: "client sees alpha"},
				{Name: "from the VLAN", Run: parity.Dial("client", "tcp", "alpha:80"), Want: "alpha sees inner"},
				// On the inner VLAN, the host's only address is that of the host sub-interface.
				{Name: "from the host", Run: parity.Dial("host", "tcp", "alpha:80"), Want: "alpha sees hop"},
				{Name: "parents", Run: func(w *parity.World) string { return linkExists("lan0.10")(w) + " " + linkExists("lan0.10.20")(w) }, Want: "there there"},
			},
			Steps: []parity.Probe{
				{Name: "parents when it is over",
					Run:  afterRemoval(func(w *parity.World) string { return linkExists("lan0.10")(w) + " " + linkExists("lan0.10.20")(w) }),
					Want: "gone gone"},
			},
		})
}

// linkExists reports whether the host has a link with that name.
func linkExists(name string) func(*parity.World) string {
	return func(w *parity.World) string {
		for _, l := range w.Engine.Links(w) {
			if l.Name == name {
				return "there"
			}
		}
		return "gone"
	}
}

// afterRemoval removes the group's containers and networks and then runs a check.
func afterRemoval(run func(*parity.World) string) func(*parity.World) string {
	return func(w *parity.World) string {
		w.Close()
		w.Containers, w.Networks = nil, nil
		return run(w)
	}
}

// noParentTable has the probes for macvlan and ipvlan networks without a parent.
func noParentTable() []parity.Group {
	var list []parity.Group
	for _, kind := range []string{"macvlan", "ipvlan"} {
		list = append(list, parity.Group{
			Name: kind + " without a parent", BuiltinDriver: kind,
			Setup: func(w *parity.World) {
				onLAN(w, "lan", kind, "--subnet", net1)
				pair(w, "-p", "8080:80")
			},
			Probes: []parity.Probe{
				{Name: "container to container", Run: parity.Dial("alpha", "tcp", "name/beta:80"), Want: "beta sees alpha"},
				{Name: "routes", Run: parity.Fact("alpha", parity.Routes), Want: "10.201.0.0/24 dev eth0",
					Differs: map[int]string{20: "10.201.0.0/24 dev eth0, default via gw.lan dev eth0"}, Why: noDefault},
				{Name: "interface", Run: parity.Fact("alpha", interfaceFacts), Want: "eth0 mtu 1500 up"},
				// The kernel tries for 3 s to resolve the gateway that the built-in driver sets.
				{Name: "to the LAN", Run: parity.Dial("alpha", "tcp", "client:7000", "-timeout", "5s"), Want: "unreachable"},
				{Name: "from the host", Run: parity.Dial("host", "tcp", "alpha:80"), Want: "unreachable"},
				{Name: "nothing published", Run: parity.Dial("client", "tcp", "host:8080"), Want: "refused"},
			},
			Steps: []parity.Probe{
				{Name: "dummies when it is over", Run: afterRemoval(func(w *parity.World) string {
					n := 0
					for _, l := range w.Engine.Links(w) {
						if l.Info.Kind == "dummy" {
							n++
						}
					}
					return fmt.Sprint(n)
				}), Want: "0"},
			},
		})
	}
	return list
}
