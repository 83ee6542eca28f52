package egress

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// groupsByAddress has the groups of the containers of one network.
type groupsByAddress map[netip.Addr][]string

func (g groupsByAddress) of(_ string, a netip.Addr) []string { return g[a] }

// containerNames is a Directory that gives all clients the same answers.
type containerNames map[string]netip.Addr

func (c containerNames) Find(_ record.Network, name string, _ netip.Addr) ([]netip.Addr, bool) {
	a, ok := c[name]
	return []netip.Addr{a}, ok
}

func (containerNames) Reverse(record.Network, netip.Addr, netip.Addr) string { return "" }

var (
	member   = netip.MustParseAddr("127.0.0.2")
	outsider = netip.MustParseAddr("127.0.0.3")
	site     = netip.MustParseAddr("93.184.215.14")
)

// groupNetwork returns a network on loopback whose cache has pay.example, which only the group app may reach.
func groupNetwork(t *testing.T, groups groupsByAddress) *network {
	t.Helper()
	n := testNetwork(t, "app -> pay.example, pay.example:22; all.example")
	n.rec.Subnets = []record.Subnet{{Pool: netip.MustParsePrefix("127.0.0.0/8")}}
	n.Groups = groups.of
	n.Enter = func(netip.Addr, *int, func()) (func(), bool) { return func() {}, true }
	n.cacheAnswer("pay.example", []netip.Addr{site}, nil, time.Hour)
	return n
}

// connectFrom returns both ends of a connection that the network has admitted.
func connectFrom(t *testing.T, n *network, from netip.Addr) (net.Conn, *client) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	out, err := net.DialTCP("tcp", &net.TCPAddr{IP: from.AsSlice()}, l.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = out.Close() })
	_ = out.SetDeadline(time.Now().Add(waittest.Timeout))
	accepted, err := l.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	in, ok := n.admit(t.Context(), accepted)
	if !ok {
		t.Fatal("not admitted")
	}
	return out, in
}

func TestCachedNameOfGroupIsWithheldFromOthers(t *testing.T) {
	former := netip.MustParseAddr("127.0.0.4")
	n := groupNetwork(t, groupsByAddress{member: {"app"}, former: {"_app"}})
	for from, want := range map[netip.Addr]bool{member: true, outsider: false, former: false} {
		if list, _ := n.find(t.Context(), "pay.example", from); slices.Contains(list, site) != want {
			t.Errorf("%s finds %v", from, list)
		}
		_, c := connectFrom(t, n, from)
		if name, ok := n.nameOf(c.allowed, netip.AddrPortFrom(site, 22)); ok != want || (name != "") != want {
			t.Errorf("%s may connect to %q: %t", from, name, ok)
		}
	}
}

func TestNamesOfContainersNeedNoEntry(t *testing.T) {
	db := netip.MustParseAddr("10.2.0.3")
	n := groupNetwork(t, nil)
	n.Containers = containerNames{"db": db}
	if list, ok := n.find(t.Context(), "db", outsider); !ok || !slices.Equal(list, []netip.Addr{db}) || n.refused.total > 0 {
		t.Errorf("db is at %v, after %d refusals", list, n.refused.total)
	}
}

func TestConnectionGainsNothingFromNextHolderOfItsAddress(t *testing.T) {
	groups := groupsByAddress{}
	n := groupNetwork(t, groups)
	_, before := connectFrom(t, n, outsider)
	groups[outsider] = []string{"app"}
	_, after := connectFrom(t, n, outsider)
	if before.allowed.Knows("pay.example") || !after.allowed.Knows("pay.example") {
		t.Errorf("the earlier connection has %q, and the later %q", before.allowed, after.allowed)
	}
}

func TestDisconnectResetsConnectionsOfOneAddress(t *testing.T) {
	n := groupNetwork(t, groupsByAddress{member: {"app"}})
	ended, endedIn := connectFrom(t, n, member)
	kept, keptIn := connectFrom(t, n, outsider)
	n.disconnect(member)
	if _, err := ended.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the address's connection: %v", err)
	}
	_, _ = keptIn.Write([]byte{1})
	if _, err := kept.Read(make([]byte, 1)); err != nil {
		t.Errorf("another connection: %v", err)
	}
	_ = endedIn.Close()
	_ = keptIn.Close()
	if len(n.clients) > 0 {
		t.Errorf("%d closed connections are still tracked", len(n.clients))
	}
}
