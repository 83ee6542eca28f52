package mode

import (
	"fmt"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// checkDNS rejects dns=true and names= on networks where the host cannot serve DNS.
func checkDNS(n record.Network) error {
	switch o := n.Options; {
	case !o.DNS:
	case o.Bridge != "":
		return fmt.Errorf("option %s: the host answers at the gateway's address, which is not weft's with bridge=%s; remove one of the two",
			o.DNSOption(), o.Bridge)
	case len(gateways(n)) == 0:
		return fmt.Errorf("option %s: the host answers at the gateway's address, and has none on this network; "+
			"add --gateway, and use neither inhibit_ipv4 nor the gateway mode isolated", o.DNSOption())
	}
	return nil
}

// dnsElements returns the elements that lead queries for the gateways of a network with dns=true to its DNS server.
func dnsElements(n record.Network, bridge string) (list []datapath.Element) {
	if !n.Options.HasGatewayDNS() {
		return nil
	}
	for _, gateway := range gateways(n) {
		list = append(list, datapath.Element{Set: datapath.SetDNS, Link: bridge, Net: hostPrefix(gateway.Addr())})
	}
	return list
}
