package driver

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// addOverlapping creates the nth bridge network in 10.1.0.0/24 and fd00:1::/64, with the containers web and db.
func (h *machine) addOverlapping(t *testing.T, n int, allow string) policed {
	t.Helper()
	id := strings.Repeat(fmt.Sprint(n), 64)
	_, err := h.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{
		NetworkID: id,
		Options: map[string]any{plugin.OptionGeneric: map[string]any{
			"egress": "engine", "policy": "closed", "allow": allow + "; lan,internet -> *", "priority": fmt.Sprint(n),
			"com.docker.network.bridge.inhibit_ipv4": "true", "com.docker.network.bridge.gateway_mode_ipv6": "isolated",
		}},
		IPv4Data: []*wire.IPAMData{{Pool: "10.1.0.0/24", Gateway: "10.1.0.1/24"}},
		IPv6Data: []*wire.IPAMData{{Pool: "fd00:1::/64", Gateway: "fd00:1::1/64"}},
	})
	h.ok("CreateNetwork", err)
	p := policed{h, map[string]testPeer{}}
	for i, name := range []string{"web", "db"} {
		s := testPeer{name, netnstest.New(t), fmt.Sprintf("10.1.0.%d", i+2), fmt.Sprintf("fd00:1::%d", i+2)}
		ep := strings.Repeat(fmt.Sprintf("e%d%de", n, i), 16)
		_, err := h.d.handleCreateEndpoint(t.Context(), plugin.CreateEndpointRequest{NetworkID: id, EndpointID: ep,
			Options: map[string]any{"group": name}, Interface: &wire.EndpointInterface{Address: s.v4 + "/24", AddressIPv6: s.v6 + "/64"}})
		h.ok("CreateEndpoint", err)
		joined, err := h.d.handleJoin(t.Context(), plugin.JoinRequest{NetworkID: id, EndpointID: ep, SandboxKey: sandboxKey + ep})
		h.ok("Join", err)
		s.ns.Take(joined.InterfaceName.SrcName, "eth0", netip.MustParsePrefix(s.v4+"/24"), netip.MustParsePrefix(s.v6+"/64"))
		s.listen(t)
		p.all[name] = s
	}
	return p
}

// udpFlow returns both ends of a flow between the ports 5000 of web and db. The addresses start with prefix.
func (p policed) udpFlow(t *testing.T, prefix string) (web, db net.Conn) {
	t.Helper()
	open := func(name, from, to string) (c net.Conn) {
		var err error
		d := net.Dialer{LocalAddr: &net.UDPAddr{IP: net.ParseIP(prefix + from), Port: 5000}}
		p.all[name].ns.Do(func() { c, err = d.DialContext(t.Context(), "udp", net.JoinHostPort(prefix+to, "5000")) })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	return open("web", "2", "3"), open("db", "3", "2")
}

// passDatagram sends a datagram, and returns an error if it does not arrive soon.
func passDatagram(from, to net.Conn) error {
	if _, err := from.Write([]byte("x")); err != nil {
		return err
	}
	_ = to.SetReadDeadline(time.Now().Add(patience(false)))
	_, err := to.Read(make([]byte, 1))
	return err
}

func TestOverlappingNetworksShareNeitherPoliciesNorFlows(t *testing.T) {
	t.Parallel()
	tiertest.OnlyAll(t, "takes seconds")
	host := netnstest.Enter(t)
	h := newHost(t)
	networks := []policed{
		h.addOverlapping(t, 1, "web -> db udp 5000 tcp 80"),
		h.addOverlapping(t, 2, "web -> db udp 5000 tcp 81"),
		h.addOverlapping(t, 3, "web -> db udp 5000; db -> web"),
		h.addOverlapping(t, 4, "web -> db udp 5000"),
	}
	h.idle("creating overlapping networks")
	h.restart()
	both := []string{"web", "db"}
	networks[0].matrix(t, both, both, "web db tcp 80")
	networks[1].matrix(t, both, both, "web db tcp 81")
	networks[2].matrix(t, both, both, "db web")

	for _, prefix := range []string{"10.1.0.", "fd00:1::"} {
		for _, i := range []int{1, 0, 3} {
			web, db := networks[i].udpFlow(t, prefix)
			if passDatagram(db, web) == nil {
				t.Errorf("network %d, %s: a reply passed, although the request was sent on another network", i, prefix)
			}
			h.ok("request", waittest.Poll(func() error { return passDatagram(web, db) }))
			h.ok("reply", waittest.Poll(func() error { return passDatagram(db, web) }))
		}
	}
	if entries := host.Exec("conntrack", "-L"); strings.Contains(entries, "10.1.0.") || strings.Contains(entries, "fd00:1::") {
		t.Errorf("the host tracks connections of overlapping networks:\n%s", entries)
	}

	// A device on the host's LAN has the address of web, and is subject to none of the policies.
	device := testPeer{name: "device", ns: netnstest.New(t)}
	runIP(t, "link", "add", "lan0", "up", "type", "veth", "peer", "name", "lan1")
	runIP(t, "addr", "add", "10.1.0.3/24", "dev", "lan0")
	device.ns.Take("lan1", "eth0", netip.MustParsePrefix("10.1.0.2/24"))
	device.listen(t)
	if !(testPeer{ns: host, v4: "10.1.0.3"}).reaches(t, "tcp", "10.1.0.2:80", true) {
		t.Error("the host does not reach a device that has a container's address")
	}
	networks[1].matrix(t, both, both, "web db tcp 81")
}
