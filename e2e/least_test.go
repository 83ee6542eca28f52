//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestEachNetworkKindPassesSmokeTest has a minimal case for each kind of network, for kernels on which no other test
// runs, such as Debian's own in make vm, and for features that not every kernel has. All cases run on one pair of
// engines, because an emulated one needs a minute to start.
func TestEachNetworkKindPassesSmokeTest(t *testing.T) {
	t.Parallel()
	// An emulated machine needs minutes for a second engine.
	two := nightly(t.Name() + ": an overlay of two hosts, VLANs with DHCP and the host rebooted, ipvlan and the plugin killed")
	if !two {
		needKind(t, "ipvlan") // Without ipvlan, other tests cover all remaining cases.
	}
	l := newLAN(t)
	all := members{l.host(t, "host", []string{host4 + "/24", host6 + "/64", second4 + "/24", second6 + "/64"}, nil, func(*engine) {})}
	if two {
		all = append(all, l.host(t, "host2", []string{underlayAddr(2) + "/24", "2001:db8:1::12/64"}, nil, func(*engine) {}))
		for i, e := range all {
			e.installPlugin(t, "PEERS="+all[1-i].vtep(), "SECRET="+secret, "UNDERLAY=lan0")
		}
	} else {
		all[0].installPlugin(t)
	}
	type least struct {
		name string
		run  func(t *testing.T, all members)
	}
	list := []least{
		{"bridge", smokeBridge},
		{"DHCP on macvlan", smokeLease},
		{"DHCP on ipvlan", leaseOnIPvlan},
	}
	// The parity case comes last, because the host keeps the settings that it learns from the LAN's router.
	parity := least{"parity", kindsParity}
	if two {
		list = append(list, least{"overlay", smokeOverlay}, least{"encrypted overlay", encryptedOverlay},
			least{"VLAN of the host", hostVLAN}, least{"DHCP on a VLAN", leaseOnVLAN},
			least{"DHCP on a VLAN, rebooted", leaseOnVLANRebooted}, least{"ipvlan, killed", killedOnIPvlan})
	}
	for _, x := range append(list, parity) {
		t.Run(x.name, func(t *testing.T) {
			x.run(t, all)
			all[0].removeAll(t)
			all[0].checkClean(t)
		})
	}
}

// smokeBridge publishes a port, at which the container sees the client's own address, and connects
// out through the host's address.
func smokeBridge(t *testing.T, all members) {
	t.Helper()
	e := all[0]
	e.oursNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	e.run(t, "web", "--network", "net1", "-p", "8080:80")
	e.sees(t, e.lan.client, host4+":8080", client4)
	e.sees(t, e.lan.client, "["+host6+"]:8080", client6)
	e.run(t, "near", "--network", "net1")
	e.dials(t, "near", e.address(t, "web", "net1"), "web")
	e.lan.client.serve(t, "tcp:7000")
	c, err := e.in("near", "/probe", "dial", "-wait", patience(), "tcp", client4+":7000")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := output(c); err != nil || !strings.Contains(out, fmt.Sprintf("%q", host4)) {
		t.Errorf("going out: %s %v, want it seen as %s", out, err, host4)
	}
	e.checkAgrees(t)
}

// smokeOverlay has a network across both hosts, on which frames bypass the bridges.
func smokeOverlay(t *testing.T, all members) {
	t.Helper()
	all.network(t, "blue")
	boxes := []string{"alpha", "beta"}
	for i, e := range all {
		e.run(t, boxes[i], "--network", "blue", "--hostname", e.name)
	}
	for i, e := range all {
		other := all[1-i]
		for _, a := range other.addresses(t, boxes[1-i], "blue") {
			e.dials(t, boxes[i], a, other.name)
		}
		if out := e.net(t, "nft", "list", "tables", "netdev"); !strings.Contains(out, "weft") {
			t.Errorf("%s has no shortcuts: %q", e.name, out)
		}
		e.checkAgrees(t)
	}
	for i, e := range all {
		e.must(t, "rm", "-f", boxes[i])
		e.must(t, "network", "rm", "blue")
	}
	for _, e := range all {
		e.checkClean(t) // A host is clean only after the other host has withdrawn the network.
	}
}

// encryptedOverlay sends traffic between containers of two hosts. None of it may leave the hosts unencrypted, even
// after the plugin was killed.
func encryptedOverlay(t *testing.T, all members) {
	t.Helper()
	all.encrypted(t, "true", "udp dport 7957", "handshake")
}

// encrypted checks that no container traffic leaves the hosts in the clear. The parameter "how" is the value of the
// option encrypted, "sealed" is an nft match for the encrypted packets, and "key" is the text expected in a peer's
// status.
func (all members) encrypted(t *testing.T, how, sealed, key string) {
	t.Helper()
	all.network(t, "blue", "-o", "encrypted="+how)
	boxes := []string{"alpha", "beta"}
	for i, e := range all {
		e.run(t, boxes[i], "--network", "blue", "--hostname", e.name)
		e.net(t, "nft", "add table inet seen; add chain inet seen out { type filter hook output priority 300; }; "+
			"add rule inet seen out oifname lan0 udp dport 4793 counter; add rule inet seen out oifname lan0 "+sealed+" counter")
	}
	talk := func() {
		t.Helper()
		for i, e := range all {
			for _, a := range all[1-i].addresses(t, boxes[1-i], "blue") {
				e.dials(t, boxes[i], a, all[1-i].name)
			}
		}
	}
	talk()
	all[0].killPlugin(t)
	talk()
	all[0].waitPlugin(t)
	for _, e := range all {
		out := e.net(t, "nft", "list", "chain", "inet", "seen", "out")
		if !strings.Contains(out, "dport 4793 counter packets 0 ") || strings.Contains(out, sealed+" counter packets 0 ") {
			t.Errorf("%s sends in the clear, or nothing:\n%s", e.name, out)
		}
		e.net(t, "nft", "delete", "table", "inet", "seen")
		if out, err := e.weft(t, "status", "peers"); err != nil || !strings.Contains(out, key) {
			t.Errorf("status: %v\n%s", err, out)
		}
		e.checkAgrees(t)
	}
	for i, e := range all {
		e.must(t, "rm", "-f", boxes[i])
		e.must(t, "network", "rm", "blue")
	}
	for _, e := range all {
		e.checkClean(t) // A host is clean only after the other host has withdrawn the network.
	}
}

// smokeLease gets an address from the LAN's server and releases it.
func smokeLease(t *testing.T, all members) {
	t.Helper()
	e := all[0]
	s := e.lan.dhcpHost(t)
	e.leaseNetwork(t, "lan", "lan0", append(onMacvlan, "-o", "host_access=true")...)
	p := e.leased(t, s, "alpha", "lan")
	e.sees(t, e.machine, p.IPAddress+":80", "alpha")
	e.must(t, "rm", "-f", "alpha")
	s.has(t)
}

// leaseOnVLAN gets leases from a VLAN's server, through a parent that the plugin creates.
func leaseOnVLAN(t *testing.T, all members) {
	t.Helper()
	needKind(t, "vlan")
	e := all[0]
	newWorld(t, e, ours).joinVLAN()
	s := e.lan.dhcp(t, "lan0.10", vlanClient, "203.0.113.160", "203.0.113.190")
	// The VLAN interface is created after the pool, so no server can answer yet.
	_, err := e.docker("network", "create", "-d", ours, "--ipam-driver", ours, "--ipam-opt", "dhcp=lan0.10",
		"-o", "mode=macvlan", "-o", "parent=lan0.10", "lan")
	if text := lastLine(err); !strings.Contains(text, "lan0.10") {
		t.Errorf("no subnet: %q", text)
	}
	e.leaseNetwork(t, "lan", "lan0.10", "-o", "mode=macvlan", "-o", "parent=lan0.10", "--subnet", vlanNet, "--gateway", vlanClient)
	p := e.leased(t, s, "alpha", "lan")
	e.must(t, "restart", "alpha")
	if again := e.placeOf(t, "alpha", "lan"); again != p {
		t.Errorf("started again: %+v, before %+v", again, p)
	}
	e.removeAll(t)
	s.has(t)
}

// leaseOnIPvlan gets leases for containers that all have the card's MAC address. The server distinguishes them by
// their client identifiers.
func leaseOnIPvlan(t *testing.T, all members) {
	t.Helper()
	needKind(t, "ipvlan")
	e := all[0]
	s := e.lan.dhcpHost(t)
	e.leaseNetwork(t, "lan", "lan0", "-o", "mode=ipvlan", "-o", "parent=lan0", "-o", "host_access=true")
	e.run(t, "alpha", "--network", "lan")
	e.run(t, "beta", "--network", "lan")
	a, b := e.address(t, "alpha", "lan"), e.address(t, "beta", "lan")
	s.has(t, a, b)
	e.sees(t, e.lan.client, a+":80", "alpha")
	e.sees(t, e.lan.client, b+":80", "beta")
	e.sees(t, e.machine, a+":80", "alpha")
	e.removeAll(t)
	s.has(t)
}

// hostVLAN creates a network on an existing VLAN interface of the host.
func hostVLAN(t *testing.T, all members) {
	t.Helper()
	needKind(t, "vlan")
	e := all[0]
	e.net(t, "ip", "link", "add", "link", "lan0", "name", "lan0.30", "type", "vlan", "id", "30")
	e.net(t, "ip", "link", "set", "lan0.30", "addrgenmode", "none", "up")
	// The kernel reports the state with a short delay.
	waittest.For(t, "lan0.30 up", func() error {
		if s := e.snapshot(t, "lan0.30"); !strings.Contains(s, `"operstate":"UP"`) || strings.Contains(s, "tentative") {
			return fmt.Errorf("%s", s)
		}
		return nil
	})
	before := e.snapshot(t, "lan0.30")
	e.oursNetwork(t, "lan", "-o", "mode=macvlan", "-o", "parent=lan0.30", "--subnet", vlanNet)
	e.run(t, "alpha", "--network", "lan")
	e.removeAll(t)
	if after := e.snapshot(t, "lan0.30"); after != before {
		t.Errorf("the host's VLAN changed:\nbefore %s\nafter  %s", before, after)
	}
	e.net(t, "ip", "link", "del", "lan0.30")
}
