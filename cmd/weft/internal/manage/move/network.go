package move

import (
	"cmp"
	"maps"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
)

// network is the definition of the moved network, or of its successor.
type network docker.Network

func (n network) compared() compare.Network {
	c := compare.Network{ID: n.ID, Name: n.Name, Driver: n.Driver, Internal: n.Internal, EnableIPv6: n.EnableIPv6, Options: n.Options}
	for _, s := range n.IPAM.Config {
		c.IPAM.Config = append(c.IPAM.Config, compare.Pool{Subnet: s.Subnet, Gateway: s.Gateway})
	}
	return c
}

// successor returns a network to be created, whose options and labels can be changed.
func (n network) successor() network {
	n.ID = ""
	n.Options = maps.Collect(maps.All(n.Options))
	n.Labels = maps.Collect(maps.All(n.Labels))
	return n
}

func onLAN(n compare.Network) bool {
	return n.Mode() == record.ModeMacvlan || n.Mode() == record.ModeIPvlan
}

// needsRouter reports whether containers leave the network through a router on the LAN.
func (n network) needsRouter() bool {
	routedByHost := strings.HasPrefix(input.Keyword(n.Options["ipvlan_mode"]), "l3")
	return onLAN(n.compared()) && !n.Internal && n.Options["parent"] != "" && !routedByHost
}

// completeSubnets adds what a running endpoint has, but docker network inspect omits before Docker 29: the gateways
// that the IPAM driver chose for the user's subnets. It adds missing subnets too.
//
// Upstream: Docker 20.10.24, 28.5.2 (not 29.6.0): daemon/network.go, buildIPAMResources.
func (n *network) completeSubnets(e engine.Endpoint) {
	n.addSubnet(netip.PrefixFrom(e.IPv4, e.Bits4), e.Gateway4)
	n.addSubnet(netip.PrefixFrom(e.IPv6, e.Bits6), e.Gateway6)
}

func (n *network) addSubnet(address netip.Prefix, gateway string) {
	if !address.IsValid() {
		return
	}
	if !address.Overlaps(hostrules.ParsePrefix(gateway)) {
		gateway = ""
	}
	for i, s := range n.IPAM.Config {
		if hostrules.ParsePrefix(s.Subnet).Overlaps(address) {
			n.IPAM.Config[i].Gateway = cmp.Or(s.Gateway, gateway)
			return
		}
	}
	n.IPAM.Config = append(n.IPAM.Config, engine.Subnet{Subnet: address.Masked().String(), Gateway: gateway})
}

// assumeGateways gives each subnet without a gateway the first address of its range, as Docker does before 29.
// Those engines do not report the gateway that they chose.
//
// Upstream: Docker 28.5.2 (not 29.6.0): daemon/network.go, buildIPAMResources.
func (n *network) assumeGateways() {
	for i, s := range n.IPAM.Config {
		first := hostrules.ParsePrefix(cmp.Or(s.IPRange, s.Subnet)).Masked().Addr()
		if first == hostrules.ParsePrefix(s.Subnet).Masked().Addr() {
			first = first.Next()
		}
		n.IPAM.Config[i].Gateway = cmp.Or(s.Gateway, first.String())
	}
}

func (n network) createArgs() []string { return docker.Network(n).CreateArgs() }

// driverText names the driver in a sentence.
func (n network) driverText() string {
	if n.compared().BuiltIn() {
		return "Docker's " + n.Driver + " driver"
	}
	return "weft"
}
