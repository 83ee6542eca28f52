//go:build e2e

package daemon

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// The two releases translate connections from docker0 to a LAN container to different addresses.
func TestConnectionsToLANContainerSurviveUpgradeAndDowngrade(t *testing.T) {
	t.Parallel()
	before, now := releasetest.Build(t, "0ed34a03"), servetest.Program
	h := downgradeHost{newLAN(t)}
	h.host.Exec("sh", "-ec", `ip addr add 10.77.0.3/24 dev lan0; ip route add default via 10.77.0.1
		ip link add docker0 up type bridge; ip addr add 10.8.0.1/24 dev docker0; ip link add veth0 up master docker0 type veth peer name far`)
	h.serve(before)
	h.run("web", "lan", h.create("lan", usedNetwork{
		subnets: []string{"10.77.0.0/24,10.77.0.64/28"}, options: `"mode":"macvlan","parent":"lan0","host_access":"true"`, gateway: "10.77.0.1",
	}))
	address := statusOf(t, h.Plugin).Endpoints[0].Addrs[0]
	own := strings.Fields(h.host.Exec("ip", "-4", "-br", "addr", "show", record.OwnLink(servetest.HexID("lan"))))
	hop := netip.MustParsePrefix(own[2]).Addr().String()
	web, client := netnstest.New(t), netnstest.New(t)
	h.host.Do(func() {
		web.Take(record.PeerEnd(servetest.HexID("weblan")), "eth0", address)
		client.Take("far", "eth0", netip.MustParsePrefix("10.8.0.2/24"))
	})
	web.Exec("sh", "-ec", "ip route add "+hop+" dev eth0; ip route add 10.77.0.3 via "+hop) // the routes that Join returns
	client.Gateway(netip.MustParseAddr("10.8.0.1"))

	var open [][2]net.Conn
	for i, step := range []struct{ program, source string }{{before, hop}, {now, "10.77.0.3"}, {before, hop}} {
		if i > 0 {
			h.serve(step.program)
		}
		ends := connectedPair(t, client, web, address.Addr())
		if source, _, _ := net.SplitHostPort(ends[1].RemoteAddr().String()); source != step.source {
			t.Errorf("step %d: the container sees %s, want %s", i, source, step.source)
		}
		open = append(open, ends)
		for _, c := range open {
			passByte(t, c[0], c[1])
			passByte(t, c[1], c[0])
		}
		if drift := statusOf(t, h.Plugin).Drift; drift.Error != "" || drift.Repairs > 0 {
			t.Errorf("step %d: %+v", i, drift)
		}
	}
}

// connectedPair returns the client's and the server's end of a new TCP connection.
func connectedPair(t *testing.T, client, server *netnstest.NS, at netip.Addr) (ends [2]net.Conn) {
	t.Helper()
	var l net.Listener
	var err error
	server.Do(func() { l, err = net.ListenTCP("tcp4", &net.TCPAddr{IP: at.AsSlice()}) })
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	dialer := net.Dialer{Timeout: waittest.Timeout}
	client.Do(func() { ends[0], err = dialer.DialContext(t.Context(), "tcp4", l.Addr().String()) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ends[0].Close() })
	if ends[1], err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ends[1].Close() })
	return ends
}

func passByte(t *testing.T, from, to net.Conn) {
	t.Helper()
	if _, err := from.Write([]byte{1}); err != nil {
		t.Fatal(err)
	}
	_ = to.SetReadDeadline(time.Now().Add(waittest.Timeout))
	if _, err := to.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
}
