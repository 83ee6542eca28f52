package driver

import (
	"net"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/driver/policy"
)

// The server admits everybody, like a host that still has the groups of the previous container at the client's address.
// The client is in no group.
func TestRoutedClientsHostAppliesPolicy(t *testing.T) {
	t.Parallel()
	h := newRoutedHost(t)
	cluster := &fakeRoutedGroups{fakeCluster{published: map[uint32]map[string]netip.Addr{}}}
	h.routed = cluster
	h.restart()
	h.d.cluster = clockOnly{}
	rec, _ := h.d.networkRecord(net1)
	var server net.PacketConn
	var err error
	h.peer.Do(func() { server, err = net.ListenPacket("udp", "[::]:80") })
	h.ok("listen", err)
	defer func() { _ = server.Close() }()

	advertised, unadvertised := map[netip.Addr]policy.Party{}, map[netip.Addr]policy.Party{}
	var clients []net.Conn
	for addr, gateway := range map[string]string{"10.1.0.200": "10.1.0.1", "fd00:1::200": "fd00:1::1"} {
		advertised[netip.MustParseAddr(addr)] = policy.Party{Member: true, Groups: []string{"db"}}
		h.peer.Exec("ip", "addr", "add", addr, "dev", "eth0", "nodad")
		h.container.Exec("ip", "route", "add", addr, "via", gateway)
		var client net.Conn
		h.container.Do(func() { client, err = net.Dial("udp", net.JoinHostPort(addr, "80")) })
		h.ok("dial", err)
		defer func() { _ = client.Close() }()
		clients = append(clients, client)
	}
	for _, c := range []struct {
		allow  string
		others map[netip.Addr]policy.Party
		want   bool
	}{
		{"* -> db udp 80", advertised, true},
		{"web -> db", advertised, false},
		{"10.1.0.2,fd00:1::2 -> db", advertised, true},
		{"lan -> db", advertised, false},
		{"lan -> db", unadvertised, true},
		{"web -> db", nil, true}, // Outside a cluster, the server's host knows no groups.
		{"web -> db", unadvertised, false},
		{"* -> db udp 80", unadvertised, true},
		{"* -> 10.1.0.0/24,fd00:1::/64", advertised, false}, // This comes last, because limited egress stays limited.
	} {
		h.ok("SetPolicy", h.d.SetPolicy(t.Context(), net1, aPolicy(t, "policy=closed\nallow "+c.allow+"\n"), NetworkDescription{}))
		cluster.others = c.others
		h.ok("Follow", h.d.Follow(t.Context(), rec.RoutedVNI()))
		for _, client := range clients {
			if got := datagramArrives(client, server, c.want); got != c.want {
				t.Errorf("allow %s, with %v: a datagram reaches %s: %t", c.allow, c.others, client.RemoteAddr(), got)
			}
		}
		h.idle(c.allow)
	}
}
