package page

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/slaac"
)

func TestTopologyHasDockersNamesAndPorts(t *testing.T) {
	s := newSite()
	s.network("overlay", "10.44.0.0/16", 4242, "")
	s.other("beta", 2, 1)
	s.reports[0].Advertisement.Endpoints[0].Names = []string{"db", "alias"}
	s.docker.Networks = map[string]string{s.Networks[0].ID: "blue"}
	s.docker.Containers = []listing.Summary{{Name: "web", Networks: []listing.Attachment{{Endpoint: s.Endpoints[0].ID}}, Ports: []listing.Port{
		{IP: netip.IPv4Unspecified(), PublicPort: 8080, PrivatePort: 80, Type: "tcp"},
		{IP: netip.IPv6Unspecified(), PublicPort: 8080, PrivatePort: 80, Type: "tcp"},
		{PrivatePort: 443, Type: "tcp"},
	}}}
	p := draw("alpha", s.Host, s.reports, s.docker)
	got := fmt.Sprintln(p.Networks[0].Name, p.Endpoints[0].Name, p.Endpoints[0].Ports, p.Networks[1].Name, p.Endpoints[1].Name)
	if want := "blue web [8080→80] blue db\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if s.Networks[0].Name != "" || s.Endpoints[0].Container != "" {
		t.Error("the shared status was modified")
	}
}

func TestNetworksWithoutNamesAreCalledByModeAndSubnet(t *testing.T) {
	s := shop()
	s.Networks[2].Subnets = nil
	p := draw("alpha", s.Host, s.reports, s.docker)
	for i, want := range []string{"overlay 10.44.0.0/16", "bridge 172.20.0.0/24", "macvlan on eth0", "overlay 10.44.0.0/16"} {
		if got := p.Networks[i].Name; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestPlaceholderIsNotListedAsAddress(t *testing.T) {
	s := newSite()
	s.network("macvlan", "192.168.1.0/24", 0, "web")
	s.Endpoints[0].Addrs = append(s.Endpoints[0].Addrs, slaac.SubnetFor("lan"))
	if got := fmt.Sprint(draw("alpha", s.Host, nil, s.docker).Endpoints[0].Addresses); got != "[192.168.1.2]" {
		t.Errorf("the addresses are %s", got)
	}
}

func TestNetworksOfOneSubnetDifferWithoutDocker(t *testing.T) {
	s := newSite()
	s.network("macvlan", "192.168.1.0/24", 0)
	s.network("macvlan", "192.168.1.0/24", 0)
	p := draw("alpha", s.Host, nil, s.docker)
	if p.Networks[0].Name == p.Networks[1].Name {
		t.Errorf("both are named %q", p.Networks[0].Name)
	}
}

func TestEgressLabelNamesTheNextHop(t *testing.T) {
	lan := []status.Subnet{{Gateway: "192.168.1.1"}}
	group := map[string]string{"egress": "group:exit"}
	for want, n := range map[string]status.Network{
		"out through 192.168.1.1":     {Subnets: lan},
		"out through eth0":            {Subnets: lan, Link: "eth0", Options: map[string]string{"ipvlan_mode": "l3"}},
		"out through Docker":          {Egress: "engine"},
		"out through vpn":             {ID: "n", Options: group},
		"out through group:exit":      {Options: group},
		"out only where allowed":      {Options: map[string]string{"egress_allow": "example.org"}},
		"no way out":                  {Egress: "none"},
		"no way out: gateway is down": {Options: group, EgressGatewayMissing: true},
	} {
		if got := egressLabel(n, []status.Endpoint{{Network: "n", Container: "vpn", EgressGateway: true}}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
