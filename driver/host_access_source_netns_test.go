package driver

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const addHostAddresses = "ip addr add 10.9.0.10/24 dev lan0; ip addr add fd00:9::10/64 dev lan0 nodad"

// behindBridge returns a machine at 10.SUBNET.0.2 and fd00:SUBNET::2 on another program's bridge, for which the host routes.
func (h changingHost) behindBridge(t *testing.T, bridge, subnet string) *netnstest.NS {
	t.Helper()
	v4, v6 := "10."+subnet+".0.", "fd00:"+subnet+"::"
	h.sh("b=" + bridge + `; ip link show $b || ip link add $b up type bridge
		sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.$b.accept_dad=0
		ip link add port` + subnet + ` up master $b type veth peer name far; ip addr add fe80::1/64 dev $b nodad
		ip addr replace ` + v4 + "1/24 dev $b; ip addr replace " + v6 + "1/64 dev $b nodad")
	ns := netnstest.New(t)
	ns.Take("far", "eth0", netip.MustParsePrefix(v4+"2/24"), netip.MustParsePrefix(v6+"2/64"))
	ns.Gateway(netip.MustParseAddr(v4 + "1"))
	ns.Gateway(netip.MustParseAddr(v6 + "1"))
	return ns
}

func listenAt80(t *testing.T, ns *netnstest.NS) (l *net.TCPListener) {
	t.Helper()
	var err error
	ns.Do(func() { l, err = net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv6unspecified, Port: 80}) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// wantSource checks from which address a connection arrives at the listener.
func wantSource(t *testing.T, when string, l *net.TCPListener, x connection, want string) {
	t.Helper()
	wantReached(t, when, true, x)
	_ = l.SetDeadline(time.Now().Add(waittest.Timeout))
	c, err := l.Accept()
	if err != nil {
		t.Fatalf("%s: %v", when, err)
	}
	defer func() { _ = c.Close() }()
	if got, _, _ := net.SplitHostPort(c.RemoteAddr().String()); got != want {
		t.Errorf("%s: %s sees %s, want %s", when, x.to, got, want)
	}
}

func TestOnlyBridgeContainersGetHostLANAddress(t *testing.T) {
	for _, kind := range []string{"macvlan", "ipvlan"} {
		t.Run(kind, func(t *testing.T) {
			if kind == "ipvlan" {
				netnstest.Needs(t, kind)
			}
			h := newChangingHost(t, kind)
			bridged, guest := h.behindBridge(t, "docker0", "8"), h.behindBridge(t, "br-guest", "6")
			box, _ := h.run(t, net1, ep1, "20")
			l := listenAt80(t, box)
			rec := h.d.networks[net1].rec
			hop, direct := rec.Hop4.String(), connection{bridged, "10.9.0.20:80"}
			source6, sourceIfStrict := "fd00:9::10", "10.9.0.77"
			if kind == "ipvlan" {
				source6, sourceIfStrict = rec.Hop6.String(), hop
			}
			wantSource(t, "the host has no address", l, direct, hop)

			h.change(addHostAddresses + "; ip addr add fd00:9::11/64 dev lan0 nodad preferred_lft 0")
			h.change("ip route add 10.5.0.0/24 via 10.8.0.2") // as for a VPN server in a container
			h.publish80(net1)
			wantSource(t, "docker0", l, direct, "10.9.0.10")
			wantSource(t, "docker0", l, connection{bridged, "[fd00:9::20]:80"}, source6)
			wantSource(t, "a virtual machine", l, connection{guest, "10.9.0.20:80"}, hop)
			wantSource(t, "a published port", l, connection{h.router, "10.9.0.10:8080"}, hop)
			listenAt80(t, bridged)
			wantReached(t, "the other direction", false, connection{box, "10.8.0.2:80"}, connection{box, "10.9.0.10:80"})

			h.change("ip -4 addr flush dev lan0; ip addr add 10.9.0.77/24 dev lan0")
			wantSource(t, "a new address", l, direct, "10.9.0.77")
			h.change("sysctl -qw net.ipv4.conf.all.rp_filter=1")
			wantSource(t, "strict rp_filter", l, direct, sourceIfStrict)
			if h.d.drift.Repairs > 0 {
				t.Errorf("repaired %q", h.d.drift.Repaired)
			}
		})
	}
}

func TestBridgeContainersKeepHostAddressOfJoin(t *testing.T) {
	h := newChangingHost(t, "macvlan")
	h.change(addHostAddresses)
	bridged := h.behindBridge(t, "br-0123456789ab", "6")
	box, _ := h.run(t, net1, ep1, "20")
	h.change("ip -4 addr flush dev lan0; ip addr add 10.9.0.77/24 dev lan0")
	h.kernel.Close()
	wantSource(t, "the plugin is stopped", listenAt80(t, box), connection{bridged, "10.9.0.20:80"}, "10.9.0.10")
	h.start()
	h.idle("the start")
}

func TestNewEngineBridgeGetsStableHostAddressWithoutReconciliation(t *testing.T) {
	h := newChangingHost(t, "macvlan")
	h.change(`sysctl -qw net.ipv6.conf.lan0.use_tempaddr=2 net.ipv6.conf.lan0.accept_dad=0
		ip addr add fd00:9::10/64 dev lan0 nodad mngtmpaddr`)
	box, _ := h.run(t, net1, ep1, "20")
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() { h.ns.Do(func() { _ = h.kernel.Watch(ctx) }) })
	<-h.kernel.Moved()
	bridged := h.behindBridge(t, "docker0", "8")
	waittest.Until(t, "docker0 is in the set", func() bool { return strings.Contains(h.sh("nft list set inet weft engine_bridges"), "docker0") })
	wantSource(t, "a temporary address", listenAt80(t, box), connection{bridged, "[fd00:9::20]:80"}, "fd00:9::10")
}
