package kernel

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/ports"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestBroadcastsReachPublishedPortOnlyWhereAllowed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name             string
		bridge           string // the client's bridge; only wfclient belongs to this instance
		group            uint32
		internal, denied bool
		vpn              bool // whether a VPN takes the route to the client
		answered         bool
	}{
		{name: "LAN", bridge: "br-lan", answered: true},
		{name: "LAN beside a VPN", bridge: "br-lan", vpn: true, answered: true},
		{name: "another network", bridge: "wfclient", answered: true},
		{name: "denied by the policy", bridge: "br-lan", denied: true},
		{name: "internal network", bridge: "wfclient", internal: true},
		{name: "network of Docker", bridge: "br-0123456789ab"},
		{name: "another instance", bridge: "wfother", group: datapath.Group + 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			k, host := newKernel(t)
			policy := func(netip.Addr, datapath.Proto, netip.AddrPort) bool { return !c.denied }
			configurePorts(k, host, ports.Config{Admits: k.admits(policy), AdmitsBroadcasts: k.admitsBroadcasts})
			s := network()
			s.Add(socketsOf(datapath.UDP, 7359, "10.7.0.2:80", "0.0.0.0", "::"))
			for _, x := range socketsOf(datapath.UDP, 9000, "10.7.0.2:80", "0.0.0.0", "::").Sockets {
				x.More = 1 // a range has dual-stack sockets
				s.Sockets = append(s.Sockets, x)
			}
			if c.bridge == "wfclient" {
				gateways := []netip.Prefix{prefix("192.0.2.1/24"), prefix("fd09::1/64")}
				s.Bridges = append(s.Bridges, datapath.Bridge{Name: c.bridge, MAC: mac(9), MTU: 1500, Addrs: gateways})
			} else {
				host.Exec("sh", "-ec", `ip link add $0 group $1 up type bridge
					ip addr add 192.0.2.1/24 dev $0; ip addr add fd09::1/64 dev $0 nodad`, c.bridge, fmt.Sprint(c.group))
			}
			if c.internal {
				s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetInternal, Link: "wfclient"})
			}
			ensure(t, k, s)
			host.Exec("ip", "link", "add", "wire", "up", "master", c.bridge, "type", "veth", "peer", "name", "peer")
			container, client := netnstest.New(t), netnstest.New(t)
			container.Take("wfap", "eth0", prefix("10.7.0.2/24"))
			client.Take("peer", "eth0", prefix("192.0.2.9/24"), prefix("fd09::9/64"))
			senders := serveUDP(t, container)
			reachable(t, "10.7.0.2")
			awaitPing(t, client, "192.0.2.1")
			awaitPing(t, client, "fd09::1")
			if c.vpn {
				host.Exec("sh", "-ec", `ip link add vpn0 up type veth peer name vpn1; ip link set vpn1 up
					for v in -4 -6; do ip $v route add default dev vpn0 table 52; ip $v rule add pref 5270 lookup 52; done`)
				followVPN(t, k)
			}

			for _, to := range addrs("255.255.255.255", "192.0.2.255", "224.0.0.1", "ff02::1") {
				for _, port := range []uint16{7359, 9000} {
					sock := sendBroadcast(t, client, netip.AddrPortFrom(to, port))
					if !c.answered {
						continue
					}
					_ = sock.SetReadDeadline(time.Now().Add(waittest.Timeout))
					_, from, err := sock.ReadFromUDPAddrPort(make([]byte, 16))
					if err != nil || from.Port() != port {
						t.Fatalf("%s, port %d: reply from %s: %v", to, port, from, err)
					}
				}
			}
			if !c.answered {
				time.Sleep(silence)
				if n := senders(); n > 0 {
					t.Errorf("%d broadcasts reached the container", n)
				}
			}
		})
	}
}

// A host sub-interface gets a copy of each broadcast on its parent, and those of its containers, which may be internal.
func TestBroadcastsOnHostSubInterfaceAreIgnored(t *testing.T) {
	t.Parallel()
	k, host := newKernel(t)
	host.Exec("ip", "link", "add", "lan0", "up", "type", "veth", "peer", "name", "peer")
	host.Exec("ip", "link", "add", "wfsother", "link", "lan0", "group", fmt.Sprint(datapath.Group+1), "type", "macvlan")
	ensure(t, k, datapath.State{Children: []datapath.Child{{Name: "wfsown", Parent: "lan0", Kind: "macvlan", Mode: "bridge", MAC: mac(9), Stays: true}}})
	for link, want := range map[string]bool{"lan0": true, "wfsown": false, "wfsother": false} {
		index, err := k.links.Index(link)
		if err != nil {
			t.Fatal(err)
		}
		if got := k.admitsBroadcasts(index); got != want {
			t.Errorf("%s: admitted %t, want %t", link, got, want)
		}
	}
}

func TestBroadcastsOnVLANInterfaceOfAnyInstanceAreAdmitted(t *testing.T) {
	t.Parallel()
	k, host := newKernel(t)
	ensure(t, k, network())
	host.Exec("ip", "link", "add", "wfother", "group", fmt.Sprint(datapath.Group+1), "type", "bridge")
	for _, name := range []string{"wfnet", "wfother"} {
		index, err := k.links.Index(name)
		if err != nil {
			t.Fatal(err)
		}
		link, err := k.links.At(index)
		if err != nil {
			t.Fatal(err)
		}
		for kind, want := range map[string]bool{"vlan": true, "dummy": false} {
			link.Kind = kind // Many kernels lack these kinds.
			if got := k.admitsBroadcastsFrom(link); got != want {
				t.Errorf("%s as %s: admitted %t, want %t", name, kind, got, want)
			}
		}
	}
}

// A container that repeats what it receives would otherwise cause a loop.
func TestBroadcastDoesNotReturnToItsSender(t *testing.T) {
	t.Parallel()
	k, host := newKernel(t)
	configurePorts(k, host, ports.Config{AdmitsBroadcasts: k.admitsBroadcasts})
	s := network()
	s.Add(socketsOf(datapath.UDP, 7359, "10.7.0.2:80", "0.0.0.0"))
	ensure(t, k, s)
	container := netnstest.New(t)
	container.Take("wfap", "eth0", prefix("10.7.0.2/24"))
	senders := serveUDP(t, container)
	reachable(t, "10.7.0.2")
	var sock net.Conn
	container.Do(func() { sock = dialUDP(t, "10.7.0.255:7359") })
	if _, err := sock.Write([]byte("who")); err != nil {
		t.Fatal(err)
	}
	time.Sleep(silence)
	if senders() > 0 {
		t.Error("the proxy returned the container's broadcast")
	}
}

func TestPortsDoNotWaitForBroadcastOrMulticastAddresses(t *testing.T) {
	t.Parallel()
	k, _ := newKernel(t)
	ensure(t, k, network())
	for address, want := range map[string]bool{
		"10.7.0.1": true, "127.0.0.2": true, "10.7.0.255": true, "255.255.255.255": true, "224.0.0.5": true, "ff05::2": true,
		"10.7.0.9": false, "192.0.2.255": false, "fd09::1": false,
	} {
		if got := k.Bindable(netip.MustParseAddr(address)); got != want {
			t.Errorf("%s: bindable %t, want %t", address, got, want)
		}
	}
}

// sendBroadcast sends one datagram from the client, and returns the socket for the reply.
func sendBroadcast(t *testing.T, client *netnstest.NS, to netip.AddrPort) (sock *net.UDPConn) {
	t.Helper()
	from := addrPort("192.0.2.9:0")
	if to.Addr().Is6() {
		from = addrPort("[fd09::9]:0")
	}
	var err error
	client.Do(func() { sock, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(from)) })
	closeLater(t)(sock, err)
	waittest.For(t, "a route to "+to.String(), func() error {
		_, err := sock.WriteToUDPAddrPort([]byte("who"), to)
		return err
	})
	return sock
}
