package mode

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/record"
)

// checkDiscovery rejects discovery where the relay would be a way past the network's limits, or has nothing to do.
func checkDiscovery(n record.Network) error {
	o := n.Options
	switch {
	case !o.Discovery.On() && (o.Discovery.LAN != "" || len(o.Discovery.Types) > 0):
		return errors.New("options discovery_lan and discovery_types: have no effect without discovery; add -o discovery=mdns,ssdp, or remove them")
	case !o.Discovery.On():
		return nil
	case n.Internal:
		return errors.New("option discovery: conflicts with --internal, which keeps containers from the LAN; remove one of the two")
	case o.Bridge != "":
		return fmt.Errorf("option discovery: has no effect with bridge=%s, whose containers hear its other devices without a relay; remove one of the two", o.Bridge)
	case o.Egress != record.EgressDriver:
		return fmt.Errorf("option discovery: would bypass egress=%s; remove one of the two", o.Egress)
	case len(o.EgressAllow) > 0:
		return errors.New("option discovery: would bypass egress_allow; remove one of the two")
	case !o.Policy.Zero():
		return errors.New("option discovery: would bypass the network's policy; use a network of its own for each")
	case slices.ContainsFunc(n.Subnets, func(s record.Subnet) bool { return s.Router() != s.Gateway.Addr() }):
		return errors.New("option discovery: would bypass the router that --aux-address DefaultGatewayIPv4 or DefaultGatewayIPv6 names; remove one of the two")
	case !slices.ContainsFunc(gateways(n), func(p netip.Prefix) bool { return p.Addr().Is4() }):
		return errors.New("option discovery: needs an IPv4 address on the bridge; add an IPv4 --subnet, or remove com.docker.network.bridge.inhibit_ipv4")
	}
	return checkDiscoveryTypes(o.Discovery)
}

// checkDiscoveryTypes rejects a type without its protocol, and a protocol without a type.
func checkDiscoveryTypes(d record.Discovery) error {
	if len(d.Types) == 0 {
		return nil
	}
	var mdns, ssdp bool
	for _, t := range d.Types {
		several := t == record.TypesDefault || t == record.TypesAll
		m := d.MDNS && (several || strings.HasPrefix(t, "_"))
		s := d.SSDP && (several || !strings.HasPrefix(t, "_"))
		if !m && !s {
			return fmt.Errorf("option discovery_types: %s has no effect with discovery=%s; types such as _ipp._tcp need mdns, those such as MediaServer ssdp", t, d)
		}
		mdns, ssdp = mdns || m, ssdp || s
	}
	if mdns != d.MDNS || ssdp != d.SSDP {
		return errors.New("option discovery_types: needs types for both mdns and ssdp; add one such as _ipp._tcp or MediaServer, or add default")
	}
	return nil
}
