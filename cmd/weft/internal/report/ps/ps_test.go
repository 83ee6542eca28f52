package ps

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/layout"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/listing"
)

var httpPort = netip.MustParseAddrPort("10.0.0.2:80")

func dockerPort(ip string, public, private uint16) listing.Port {
	addr, _ := netip.ParseAddr(ip) // An exposed port has no address.
	return listing.Port{IP: addr, PublicPort: public, PrivatePort: private, Type: "tcp"}
}

func TestPortsOfWeftAndDockerAreMerged(t *testing.T) {
	for want, c := range map[string]struct {
		weft   []status.Port
		docker []listing.Port
	}{
		"0.0.0.0:8080-8081->80-81/tcp, 82-83/tcp": {
			[]status.Port{{Proto: "tcp", Host: "0.0.0.0:8080", Container: httpPort, More: 1}},
			[]listing.Port{dockerPort("", 0, 83), dockerPort("", 0, 81), dockerPort("", 0, 82), dockerPort("0.0.0.0", 8080, 80)},
		},
		"0.0.0.0:90-91->80-81/tcp, [::]:90->80/tcp, 0.0.0.0:99->82/tcp": {nil, []listing.Port{
			dockerPort("::", 90, 80), dockerPort("0.0.0.0", 99, 82), dockerPort("0.0.0.0", 91, 81), dockerPort("0.0.0.0", 90, 80),
		}},
		"80/tcp, 10.0.0.2:80/udp": {[]status.Port{{Proto: "udp", Container: httpPort}}, []listing.Port{dockerPort("", 0, 80)}},
		"192.0.2.1:80->80/tcp (waiting for the address)": {
			[]status.Port{{Proto: "tcp", Host: "192.0.2.1:80", Container: httpPort, Waiting: true}}, nil,
		},
	} {
		if got := layout.List(Ports(c.weft, c.docker)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTableHasOneLineForEachContainer(t *testing.T) {
	list := Merge([]listing.Summary{
		{ID: "c1", Name: "web", Image: "nginx@sha256:00", Status: "Up", Networks: []listing.Attachment{
			{Network: "app", Endpoint: "e1"},
			{Network: "bridge", Endpoint: "e2", Addrs: []netip.Addr{netip.MustParseAddr("172.17.0.2")}},
		}},
		{Name: "side", Image: "sha256:0123456789abcdef", Status: "Up", NetworkMode: "container:c1"},
		{Name: "old", Image: "redis", Status: "Exited", Networks: []listing.Attachment{{Network: "a\n\x1bb"}}},
	}, []status.Endpoint{{
		ID: "e1", Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")},
		Ports: []status.Port{{Proto: "tcp", Host: "0.0.0.0:8080", Container: httpPort}},
	}})
	const want = `NAME  IMAGE         STATUS  NETWORKS       ADDRESSES             PORTS
web   nginx         Up      app, bridge    10.0.0.2, 172.17.0.2  0.0.0.0:8080->80/tcp
side  0123456789ab  Up      container:web  -                     -
old   redis         Exited  a ?b           -                     -
`
	var got strings.Builder
	if err := Print(&got, list, 0); err != nil || got.String() != want {
		t.Errorf("%v; got\n%swant\n%s", err, &got, want)
	}
}

func TestCompactPortsOmitAddressOnlyForBothFamilies(t *testing.T) {
	ipv4, ipv6 := netip.IPv4Unspecified(), netip.IPv6Unspecified()
	got := CompactPorts([]Port{
		{Proto: "udp", Addr: ipv4, HostPort: 53, ContainerPort: 53, More: 1},
		{Proto: "udp", Addr: ipv6, HostPort: 53, ContainerPort: 53, More: 1},
		{Proto: "tcp", Addr: ipv4, HostPort: 8080, ContainerPort: 80},
		{Proto: "tcp", Addr: ipv6, HostPort: 8081, ContainerPort: 80},
		{Proto: "tcp", ContainerPort: 443},
	})
	if want := "53-54->53-54/udp, 0.0.0.0:8080->80, [::]:8081->80, 443/tcp"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
