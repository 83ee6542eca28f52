package mode

import (
	"errors"
	"fmt"

	"github.com/weftnet/weft/driver/record"
)

// errTenantClosed is the reason why weft publishes no ports of a tenant's LAN network.
var errTenantClosed = errors.New("the host has no route into a tenant's subnet; use the container's own address, or -o egress=engine")

// ForTenant sets the options that keep the host out of a tenant's subnets, and rejects those that need it there. It
// runs before Validate.
func ForTenant(b Backend, n *record.Network) error {
	t := b.Traits(*n)
	if option := needsHostInSubnet(*n, t); option != "" {
		return fmt.Errorf("%s needs the host in the subnet, but the host has no address and no route in a tenant's; remove one of the two", option)
	}
	if t.BypassesHost() || t.Spans { // the host has no address there by default
		return nil
	}
	n.Options.InhibitIPv4 = true
	n.Options.Gateway6 = record.GatewayIsolated
	if n.Options.Egress != "" || n.Internal {
		return nil
	}
	n.Options.Egress = record.EgressEngine
	if err := CheckEngineEgress(*n); err != nil {
		return err
	}
	if !n.Options.Policy.Zero() || n.Options.Rates != (record.Rates{}) {
		return errors.New("a tenant's published ports and traffic to the outside bypass policies and rates; " +
			"accept that with -o egress=engine, or leave no way out with --internal")
	}
	return nil
}

// needsHostInSubnet returns an option of the network that works only if the host has an address in its subnet or a
// route to it, or "".
func needsHostInSubnet(n record.Network, t Traits) string {
	o := n.Options
	ownBridge := !t.BypassesHost()
	routes := func(m record.GatewayMode) bool { return m == record.GatewayRouted || m == record.GatewayUnprotected }
	for _, option := range []struct {
		given bool
		name  string
	}{
		{n.Mode == record.ModeRouted, "mode=routed"},
		{t.Routed, "ipvlan_mode=" + o.SubMode},
		{o.HostAccess, "host_access=true"},
		{o.Via.Set(), "egress through a container"},
		{len(o.EgressAllow) > 0, "egress_allow"},
		{o.DNS, o.DNSOption()},
		{o.Discovery.On(), "discovery"},
		{o.Publish == record.PublishAll, "publish=all"},
		{o.Reply == record.ReplySame, "reply"},
		{o.HostFirewall, "host_firewall"},
		{routes(o.Gateway4), "gateway_mode_ipv4=" + string(o.Gateway4)},
		{routes(o.Gateway6), "gateway_mode_ipv6=" + string(o.Gateway6)},
		{o.HostBinding.IsValid(), "host_binding_ipv4"},
		{len(o.Trusted) > 0, "trusted_host_interfaces"},
		{o.Host4.IsValid(), "host_ipv4"},
		{o.Host6.IsValid(), "host_ipv6"},
		{ownBridge && o.Egress == record.EgressDriver, "egress=driver"},
		{ownBridge != o.Masquerade && !n.Internal, fmt.Sprint("enable_ip_masquerade=", o.Masquerade)},
	} {
		if option.given {
			return option.name
		}
	}
	return ""
}
