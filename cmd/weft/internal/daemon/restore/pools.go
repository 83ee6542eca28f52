package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/docker/go-plugins-helpers/ipam"
	"github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/slaac"
	"github.com/weftnet/weft/ipam/space"
)

// restorePools restores the pools of another driver's network.
func (r *Restorer) restorePools(ctx context.Context, d Driver, n Network) (res Result, err error) {
	res.Pools = n.Pools
	subnets := n.subnets()
	if len(subnets) < len(n.IPAM.Config) {
		return res, nil // the subnet comes from a DHCP server, which supplies it again
	}
	if res.Pools == nil && (r.unfinished[n.ID] || !slices.ContainsFunc(subnets, d.HasPool)) {
		if res.Pools, err = r.create(ctx, d, n); err != nil {
			return res, err
		}
		res.Created = true
	}
	for _, c := range n.Containers {
		if hasAddresses(d, n, c) {
			continue
		}
		if res.Pools == nil {
			if res.Pools, err = n.poolIDs(d); err != nil {
				return res, err
			}
		}
		if err := r.requestAddresses(ctx, d, c, res.Pools); err != nil {
			res.Failed = append(res.Failed, c.failed(err))
			continue
		}
		r.forgetGranted(c)
		res.Running++
	}
	return res, nil
}

// requestPool makes the calls for one subnet whose addresses weft assigns, and returns the pool's ID.
func (r *Restorer) requestPool(
	ctx context.Context, n Network, s engine.Subnet, v6, skips bool, undo *[]func(context.Context) error,
) (id string, data *network.IPAMData, err error) {
	req := n.poolRequest(s, v6)
	var p ipam.RequestPoolResponse
	if err := r.Call(ctx, plugin.PathRequestPool, req, &p); err != nil {
		return "", nil, err
	}
	*undo = append(*undo, func(ctx context.Context) error {
		return r.Call(ctx, plugin.PathReleasePool, ipam.ReleasePoolRequest{PoolID: p.PoolID}, &struct{}{})
	})
	subnet, _ := netip.ParsePrefix(p.Pool)
	// A new network would fall back to router advertisements, but the engine keeps using this one's DHCPv6 pool.
	if req.Pool == "" && slaac.IsPlaceholder(subnet.Addr()) {
		return "", nil, errors.New("no DHCPv6 server names its IPv6 subnet; check that the server is running")
	}
	if r.NotePool != nil && n.Options["parent"] == "" { // A LAN's subnet is the site's.
		if err := r.NotePool(ctx, subnet); err != nil {
			return "", nil, err
		}
	}
	data = &network.IPAMData{AddressSpace: req.AddressSpace, Pool: p.Pool, Gateway: p.Data[plugin.RequestAddressGateway]}
	if s.Gateway != "" || data.Gateway == "" && !skips {
		options := map[string]string{plugin.OptionRequestAddressType: plugin.RequestAddressGateway}
		if data.Gateway, err = r.requestAddress(ctx, p.PoolID, s.Gateway, options); err != nil {
			return "", nil, err
		}
	}
	for name, a := range s.AuxiliaryAddresses {
		if a, err = r.requestAddress(ctx, p.PoolID, a, nil); err != nil {
			return "", nil, err
		}
		if data.AuxAddresses == nil {
			data.AuxAddresses = map[string]any{}
		}
		data.AuxAddresses[name] = a
	}
	return p.PoolID, data, nil
}

// foreignIPAMData returns what another IPAM driver has assigned. If the network's settings have no gateway, it
// assumes the first address, as Docker's own driver does.
func foreignIPAMData(s engine.Subnet, skips bool) (*network.IPAMData, error) {
	subnet, err := netip.ParsePrefix(s.Subnet)
	if err != nil {
		return nil, fmt.Errorf("subnet %q: not a subnet", s.Subnet)
	}
	data := &network.IPAMData{Pool: s.Subnet}
	if subnet.Bits() == 0 { // a /0 subnet comes from the null IPAM driver, which assigns nothing
		return data, nil
	}
	if s.Gateway == "" && !skips {
		first := subnet.Masked().Addr()
		if p, err := netip.ParsePrefix(s.IPRange); err == nil {
			first = cmp.Or(p.Masked().Addr(), first)
		}
		if first == subnet.Masked().Addr() {
			first = first.Next()
		}
		s.Gateway = first.String()
	}
	mask := func(a string) string { return fmt.Sprintf("%s/%d", a, subnet.Bits()) }
	if s.Gateway != "" {
		data.Gateway = mask(s.Gateway)
	}
	for name, a := range s.AuxiliaryAddresses {
		if data.AuxAddresses == nil {
			data.AuxAddresses = map[string]any{}
		}
		data.AuxAddresses[name] = mask(a)
	}
	return data, nil
}

// subnet returns the subnet to request. The engine stores only 0.0.0.0/0 if a DHCP server supplied the subnet, and
// only 0.0.0.0/26 if the user asked for any subnet of that size; a running container's address then shows the real
// one.
func (n Network) subnet(s string) string {
	p, err := netip.ParsePrefix(s)
	if err != nil || !p.Addr().IsUnspecified() || n.IPAM.Driver != n.Plugin {
		return s
	}
	for _, c := range n.Containers {
		for _, a := range c.addrs() {
			if a.Addr().Is4() == p.Addr().Is4() && !slaac.IsPlaceholder(a.Addr()) {
				return a.Masked().String()
			}
		}
	}
	if p.Bits() == 0 {
		return ""
	}
	return s
}

// gateway returns the gateway that a running container uses in a subnet, because an engine before 29 does not report
// which one the IPAM chose for a subnet of the user's. It skips auxiliary addresses, which containers may use as their
// router (DefaultGatewayIPv4).
//
// Upstream: Docker 20.10.24, 28.5.2 (not 29.6.0): daemon/network.go, buildIPAMResources.
func (n Network) gateway(s engine.Subnet) string {
	p, err := netip.ParsePrefix(s.Subnet)
	auxiliary := slices.Collect(maps.Values(s.AuxiliaryAddresses))
	for _, c := range n.Containers {
		for _, g := range []string{c.Gateway4, c.Gateway6} {
			if a, gerr := netip.ParseAddr(g); err == nil && gerr == nil && p.Contains(a) && !slices.Contains(auxiliary, g) {
				return g
			}
		}
	}
	return ""
}

// subnets returns the network's subnets. Where the engine has only a placeholder, the running containers may show the
// real one; see subnet.
func (n Network) subnets() (list []netip.Prefix) {
	for _, s := range n.IPAM.Config {
		if p, err := netip.ParsePrefix(cmp.Or(n.subnet(s.Subnet), s.Subnet)); err == nil {
			list = append(list, p)
		}
	}
	return list
}

// poolRequest returns the request with which the engine gets the pool of a subnet.
func (n Network) poolRequest(s engine.Subnet, v6 bool) ipam.RequestPoolRequest {
	req := ipam.RequestPoolRequest{AddressSpace: space.Local, Pool: s.Subnet, SubPool: s.IPRange, Options: n.IPAM.Options, V6: v6}
	if n.Scope == "global" { // an engine without a swarm reports a global network's scope as "global"
		req.AddressSpace = space.Global
	}
	return req
}

// poolIDs queries the IPAM for the pool IDs of an existing network. It returns none if another IPAM driver assigns the
// addresses.
func (n Network) poolIDs(d Driver) (list []string, err error) {
	if n.IPAM.Driver != n.Plugin {
		return nil, nil
	}
	var inUse []netip.Addr
	for _, c := range n.Containers {
		for _, a := range c.addrs() {
			inUse = append(inUse, a.Addr())
		}
	}
	for _, s := range n.IPAM.Config {
		s.Subnet = n.subnet(s.Subnet)
		p, err := netip.ParsePrefix(s.Subnet)
		if err != nil || p.Addr().IsUnspecified() {
			continue // no container has an address of this family
		}
		id, err := d.PoolID(n.poolRequest(s, p.Addr().Is6()), inUse)
		if err != nil {
			return nil, err
		}
		list = append(list, id)
	}
	return list, nil
}
