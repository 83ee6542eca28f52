package nft

import (
	"net/netip"

	"github.com/weftnet/weft/internal/datapath"
)

func policySample() []datapath.Element {
	els := []datapath.Element{
		{Set: datapath.SetPoliced, Link: "wfa"},
		{Set: datapath.SetNoGatewayDNS, Net: netip.MustParsePrefix("10.1.0.2/32")},
		{Set: datapath.SetNoGatewayDNS, Net: netip.MustParsePrefix("fd00:1::2/128")},
		{Set: datapath.SetFramePort, Link: "p1", Class: 0x1234},
		{Set: datapath.SetFrameTwins, Link: "p1"},
		{Set: datapath.SetFrameShutIn, Link: "p1"},
		{Set: datapath.SetFrameShutOut, Class: 0x12ff, Link: "p1"},
	}
	for client, server := range map[string]string{"192.168.0.0/16": "10.1.0.2", "fc00::/7": "fd00:1::2"} {
		to := netip.MustParseAddr(server)
		at := netip.PrefixFrom(to, to.BitLen())
		els = append(els,
			datapath.Element{Set: datapath.SetPortRuleClients, Net: netip.MustParsePrefix(client), To: to, Proto: datapath.TCP, Port: 80},
			datapath.Element{Set: datapath.SetPortRuleDefault, Net: at, Proto: datapath.TCP, Port: 80, More: 2, Deny: true},
			datapath.Element{Set: datapath.SetPortRuleHost, Net: at, Proto: datapath.UDP, Port: 53})
	}
	els = append(els, datapath.Element{Set: datapath.SetDivertedPorts, Link: "p1"})
	rules := func(set datapath.Set, container datapath.Element) {
		container.Set = set
		for _, e := range []datapath.Element{
			{Class: datapath.ClassHost, Proto: datapath.TCP, Port: 80},
			{Class: 0xff01, Proto: datapath.TCP, Port: 81, Deny: true},
			{Class: 0x1234, Proto: 1, More: 65535},
			{Class: 0x1234, Proto: datapath.TCP, Port: 4096, More: 4095},
			{Class: 0x1234, Proto: datapath.TCP, Port: 256, More: 255},
			{Class: 0x1200},
			{Class: datapath.ClassUnadvertised},
			{Class: datapath.ClassUnadvertised, Proto: datapath.UDP, Port: 80, More: 15},
			{Class: 0x0012, Deny: true},
		} {
			e.Set, e.Link, e.Net = set, container.Link, container.Net
			els = append(els, e)
		}
	}
	rules(datapath.SetFrameInto, datapath.Element{Link: "p1"})
	rules(datapath.SetFrameOutOf, datapath.Element{Link: "p1"})
	for i := range anyHost {
		a, net := hostPrefix(subnet(200, 1)[i].Addr()), subnet(1, 0)[i].Masked()
		els = append(els,
			datapath.Element{Set: datapath.SetMember, Net: a, Class: 0x1234},
			datapath.Element{Set: datapath.SetOutside, Net: net, Link: "wfa", Class: 2},
			datapath.Element{Set: datapath.SetOutside, Net: net, Link: "wfb", Class: 3},
			datapath.Element{Set: datapath.SetOutsideDefault, Net: anyHost[i], Link: "wfa", Class: 4},
			datapath.Element{Set: datapath.SetOutsideLeaving, Net: net, Link: "wfa", Class: 5},
			datapath.Element{Set: datapath.SetOutsideLAN, Net: anyHost[i], Link: "wfa", Class: 6},
			datapath.Element{Set: datapath.SetFrameZoneLeaving, Net: net, Link: "p1", Class: 5},
			datapath.Element{Set: datapath.SetFrameZoneLAN, Net: anyHost[i], Link: "p1", Class: 6},
			datapath.Element{Set: datapath.SetFrameZoneDefault, Net: anyHost[i], Link: "p1", Class: 4},
			datapath.Element{Set: datapath.SetRoutedNets, Net: net, Link: "wfa"},
			datapath.Element{Set: datapath.SetRoutedSubnets, Net: net},
			datapath.Element{Set: datapath.SetShutIn, Net: a},
			datapath.Element{Set: datapath.SetShutOut, Class: 0x12ff, Net: a},
			datapath.Element{Set: datapath.SetFrameRemote, Link: "vx", Net: a, Class: 0x1234},
			datapath.Element{Set: datapath.SetFrameZone, Link: "p1", Net: net, Class: 0x1234})
		rules(datapath.SetInto, datapath.Element{Net: a})
		rules(datapath.SetOutOf, datapath.Element{Net: a})
	}
	return els
}
