package request

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/slaac"
	"github.com/weftnet/weft/internal/store"
)

// ErrFastPath is wrapped by the error of [Endpoint] about rates on a network with the fast path.
var ErrFastPath = errors.New("the network has fastpath=true, which allows no rates or marks")

// Endpoint parses a CreateEndpoint request into a record and its options. The MAC address stays zero
// if weft is to choose it.
func Endpoint(n record.Network, t mode.Traits, req plugin.CreateEndpointRequest) (e record.Endpoint, o record.EndpointOptions, err error) {
	o, err = record.ParseEndpointOptions(n.Mode, req.Options)
	if err != nil {
		return e, o, err
	}
	e = record.Endpoint{
		Version: store.RecordVersion, ID: req.EndpointID, Network: n.ID,
		IfName: o.IfName, Service: o.Service, Sender: o.Sender, Groups: o.Groups, VLAN: o.VLAN,
	}
	noAntispoof := o.Sender.Any || req.Options["antispoof"] == nil
	effective := record.Options{Bridge: n.Options.Bridge, ICC: true, VLAN: o.VLAN, Groups: o.Groups, NoAntispoof: noAntispoof}
	if err := mode.CheckOVS(effective); err != nil {
		return e, o, err
	}
	if len(e.Groups) == 0 {
		e.Groups = n.Options.Groups
	}
	if n.Options.FastPath && o.Rates != (record.Rates{}) {
		return e, o, fmt.Errorf("endpoint option %s: %w", o.Rates, ErrFastPath)
	}
	if e.Rates, err = o.Rates.Over(n.Options.Rates); err != nil {
		return e, o, err
	}
	if e.Addrs, err = endpointAddresses(n, t, req.Interface); err != nil {
		return e, o, err
	}
	if o.NoIPv6 { // The engine releases the IPv6 address after Join, and does not tell the driver.
		e.Addrs = slices.DeleteFunc(e.Addrs, func(a netip.Prefix) bool { return a.Addr().Is6() })
	}
	e.MAC, err = endpointMAC(n, t, req.Interface, o.MAC)
	return e, o, err
}

// endpointAddresses returns the addresses of the request, or an error if the network cannot give them to an endpoint.
func endpointAddresses(n record.Network, t mode.Traits, in *wire.EndpointInterface) ([]netip.Prefix, error) {
	addrs, err := parseAddresses(in)
	if err != nil {
		return nil, err
	}
	// A placeholder for a missing DHCPv6 lease only keeps IPv6 on in the container. It gets no gateway and no routes.
	addrs = slices.DeleteFunc(addrs, func(p netip.Prefix) bool {
		_, inSubnet := n.Subnet(p.Addr())
		return t.Parent && !inSubnet && slaac.IsPlaceholder(p.Addr())
	})
	for _, p := range addrs {
		s, err := n.SubnetOf(p.Addr())
		if err != nil {
			return nil, fmt.Errorf("address %w", err)
		}
		if p.Addr() == s.Gateway.Addr() && t.LAN != "" {
			// Other IPAM drivers do not call CheckFree, so they may assign the address of the router that weft found.
			return nil, fmt.Errorf("address %s is the gateway's; "+
				errtext.ChooseAnother+", or if an IPAM chose it, add --gateway %s or an --ip-range without it", p.Addr(), p.Addr())
		}
	}
	return addrs, nil
}

// endpointMAC returns the MAC address that the engine or the option mac chose, or zero.
func endpointMAC(n record.Network, t mode.Traits, in *wire.EndpointInterface, option datapath.MAC) (mac datapath.MAC, err error) {
	if in != nil && in.MacAddress != "" {
		if mac, err = record.ParseMAC(in.MacAddress); err != nil {
			return mac, err
		}
	}
	switch {
	case option == datapath.MAC{}:
	case mac != datapath.MAC{} && mac != option:
		return mac, fmt.Errorf("endpoint option mac=%s: the engine says %s; remove the option, or --mac-address (Compose: mac_address)", option, mac)
	default:
		mac = option
	}
	if t.ParentMAC && !t.Alone && mac != (datapath.MAC{}) {
		return mac, fmt.Errorf("MAC address %s: in mode %s, all containers have the parent's; remove it, or use mode=macvlan", mac, n.Mode)
	}
	return mac, nil
}

// EndpointAnswer returns the response to CreateEndpoint. It has only the addresses that weft chose, because the engine
// rejects a response that repeats a field of the request.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/drivers/remote/driver.go, CreateEndpoint.
func EndpointAnswer(req plugin.CreateEndpointRequest, e record.Endpoint) wire.CreateEndpointResponse {
	var in, out wire.EndpointInterface
	if req.Interface != nil {
		in = *req.Interface
	}
	if in.MacAddress == "" && e.MAC != (datapath.MAC{}) {
		out.MacAddress = e.MAC.String()
	}
	if a := e.Addr(record.IPv6); in.AddressIPv6 == "" && a.IsValid() {
		out.AddressIPv6 = e.Addrs[len(e.Addrs)-1].String() // the IPv6 address, with its mask, is last in Addrs
	}
	return wire.CreateEndpointResponse{Interface: &out}
}

// parseAddresses reads at most one address per family.
func parseAddresses(in *wire.EndpointInterface) (addrs []netip.Prefix, err error) {
	if in == nil {
		return nil, nil
	}
	for i, text := range []string{in.Address, in.AddressIPv6} {
		if text == "" {
			continue
		}
		p, err := netip.ParsePrefix(text)
		if err != nil || !record.Families[i].Of(p.Addr()) || p.Addr().Is4In6() {
			return nil, fmt.Errorf("%q is not an IPv%d address with its mask", record.Clip(text), record.Families[i])
		}
		addrs = append(addrs, p)
	}
	return addrs, nil
}

// JoinAnswer returns the response to Join.
func JoinAnswer(at mode.Attachment) plugin.JoinResponse {
	var resp plugin.JoinResponse
	if at.Link != "" {
		resp.InterfaceName = &plugin.InterfaceName{SrcName: at.Link, DstPrefix: at.Prefix, DstName: at.Name}
	}
	for _, g := range at.Gateways {
		if g.Is4() {
			resp.Gateway = g.String()
		} else {
			resp.GatewayIPv6 = g.String()
		}
	}
	for _, r := range at.Routes {
		route := &wire.StaticRoute{Destination: r.Destination.String(), RouteType: plugin.RouteConnected}
		if r.NextHop.IsValid() {
			route.RouteType, route.NextHop = plugin.RouteNextHop, r.NextHop.String()
		}
		resp.StaticRoutes = append(resp.StaticRoutes, route)
	}
	resp.DisableGatewayService = at.NoGateway
	return resp
}
