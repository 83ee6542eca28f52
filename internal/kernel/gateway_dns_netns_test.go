package kernel

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestGatewayDNSWorksBesideServerOnPort53(t *testing.T) {
	t.Parallel()
	checkGatewayDNS(t)
}

func TestGatewayDNSWorksInUserNamespace(t *testing.T) {
	if netnstest.InUserNamespace(t) {
		checkGatewayDNS(t)
	}
}

// checkGatewayDNS queries the gateway of an internal network with a closed policy. Port 53 is published on all
// addresses, and the host's firewall admits a single port.
func checkGatewayDNS(t *testing.T) {
	t.Helper()
	k, host := newKernel(t)
	s := network()
	s.Elements = append(s.Elements,
		datapath.Element{Set: datapath.SetInternal, Link: "wfnet"},
		datapath.Element{Set: datapath.SetResolver, Link: "wfnet"},
		datapath.Element{Set: datapath.SetMember, Net: prefix("10.7.0.2/32"), Class: datapath.ClassHost + 1},
		datapath.Element{Set: datapath.SetShutOut, Net: prefix("10.7.0.2/32"), Class: datapath.ClassHost},
		datapath.Element{Set: datapath.SetDNS, Link: "wfnet", Net: prefix("10.7.0.1/32")},
		datapath.Element{Set: datapath.SetDNS, Link: "wfnet", Net: prefix("fd07::1/128")},
	)
	for _, proto := range []datapath.Proto{datapath.TCP, datapath.UDP} {
		s.Add(socketsOf(proto, 53, "10.8.0.2:53", "0.0.0.0", "::"))
		s.Elements = append(s.Elements,
			datapath.Element{Set: datapath.SetPublished, Net: prefix("0.0.0.0/0"), Proto: proto, Port: 53, To: lanAddr("10.8.0.2"), ToPort: 53},
			datapath.Element{Set: datapath.SetProxied, Net: prefix("::/0"), Proto: proto, Port: 53},
		)
	}
	ensure(t, k, s)
	for _, link := range []string{"wfnet", "wfap"} { // without offloading, receivers verify checksums
		if err := k.links.NoOffload(link); err != nil {
			t.Fatal(err)
		}
	}
	admitted := datapath.DNSPort
	if !k.WritesPackets() {
		admitted = datapath.DNSListenPort
	}
	host.Exec("nft", fmt.Sprintf("add table inet host; add chain inet host input { type filter hook input priority 10; }; "+
		"add rule inet host input meta l4proto { tcp, udp } th dport != %d drop", admitted))
	container := netnstest.New(t)
	container.Take("wfap", "eth0", prefix("10.7.0.2/24"), prefix("fd07::2/64"))

	for _, gateway := range addrs("10.7.0.1", "fd07::1") {
		awaitPing(t, container, gateway.String())
		asked := netip.AddrPortFrom(gateway, datapath.DNSPort).String()
		listening := netip.AddrPortFrom(gateway, datapath.DNSListenPort).String()
		var client net.Conn
		container.Do(func() { client = dialUDP(t, asked) })
		if _, err := roundTrip(client, []byte("query")); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("%s without a server: %v, want a refusal", asked, err)
		}
		echoDatagrams(t, listening)
		if _, err := roundTrip(client, []byte("query")); err != nil {
			t.Errorf("UDP: %v", err)
		}
		if gateway.Is4() {
			omitUDPChecksums(t, client)
			if _, err := roundTrip(client, []byte("query")); err != nil {
				t.Errorf("UDP without a checksum: %v", err)
			}
		}
		closeLater(t)(net.Listen("tcp", listening))
		container.Do(func() { closeLater(t)(net.DialTimeout("tcp", asked, waittest.Timeout)) })
	}
}

// omitUDPChecksums makes an IPv4 socket send datagrams with the checksum 0.
func omitUDPChecksums(t *testing.T, c net.Conn) {
	t.Helper()
	raw, err := c.(*net.UDPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	set := func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_NO_CHECK, 1) }
	if err := raw.Control(set); err != nil {
		t.Fatal(err)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// echoDatagrams listens at an address, and returns each datagram to its sender.
func echoDatagrams(t *testing.T, at string) {
	t.Helper()
	server, err := net.ListenPacket("udp", at)
	closeLater(t)(server, err)
	go func() {
		buf := make([]byte, 512)
		for {
			n, from, err := server.ReadFrom(buf)
			if err != nil {
				return
			}
			_, _ = server.WriteTo(buf[:n], from)
		}
	}()
}
