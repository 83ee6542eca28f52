package options

import (
	"fmt"
	"maps"
	"net/netip"

	"github.com/docker/go-plugins-helpers/ipam"
	"go4.org/netipx"

	"github.com/weftnet/weft/ipam/space"
)

// Request is a parsed RequestPool call.
type Request struct {
	space.ID     // the requested pool; if its Prefix is zero, weft chooses the subnet
	Bits     int // the prefix length of an automatic pool; 0 means the default of the range in POOLS
	V6       bool
	Options  Pool
}

// ParseRequest parses a request for a pool on the host with that name.
func ParseRequest(req ipam.RequestPoolRequest, host string) (Request, error) {
	r := Request{V6: req.V6}
	req, addresses, err := onHost(req, host)
	if err != nil {
		return r, err
	}
	r.Space = req.AddressSpace
	if err := space.CheckDefault(r.Space); err != nil {
		return r, err
	}
	p, err := netip.ParsePrefix(req.Pool)
	if err != nil && req.Pool != "" {
		return r, fmt.Errorf("subnet %q: not a subnet; write it as 10.0.0.0/24 or fd00:1::/64", Clip(req.Pool))
	}
	given := err == nil && !p.Addr().IsUnspecified()
	if given {
		r.Prefix = p.Masked()
	}
	if r.Options, err = Parse(req.Options, r.Prefix); err != nil {
		return r, err
	}
	if name := r.Options.Space; name != "" {
		switch {
		case r.Global():
			return r, fmt.Errorf("ipam option space=%s: the leader of a swarm already assigns addresses for all nodes; leave it out", name)
		case !given:
			return r, fmt.Errorf("ipam option space=%s: no subnet given; set the same --subnet on every host", name)
		}
		r.Space = space.Shared(name)
	}
	if err := r.moveToTenant(); err != nil {
		return r, err
	}
	if req.Pool == "" {
		if req.SubPool != "" {
			return r, fmt.Errorf("ip-range %s: no subnet given; add --subnet", Clip(req.SubPool))
		}
		return r, nil
	}
	// Since 29.0, the engine passes "--subnet 0.0.0.0/26" on, as a request for any /26 from the default pools.
	if p.Addr().IsUnspecified() && p.Bits() > 0 {
		r.Prefix = netip.Prefix{}
		if most := p.Addr().BitLen() - 2; p.Bits() > most || req.SubPool != "" {
			return r, fmt.Errorf("subnet %s: stands for any subnet of that size; use a prefix length up to /%d, and no --ip-range", p, most)
		}
		r.Bits, r.V6 = p.Bits(), p.Addr().Is6()
		return r, nil
	}
	r.Prefix = p.Masked() // this may be 0.0.0.0/0, which Validate rejects
	if req.SubPool != "" {
		if r.Sub, err = netip.ParsePrefix(req.SubPool); err != nil {
			return r, fmt.Errorf("ip-range %q: %s", Clip(req.SubPool), rangeAdvice(req.SubPool))
		}
		r.Sub = r.Sub.Masked()
		if r.Sub == r.Prefix {
			r.Sub = netip.Prefix{}
		}
	}
	if addresses.IsValid() {
		r.ID = r.WithRange(addresses)
	}
	return r, r.Validate()
}

// onHost resolves the options that may differ from host to host. It returns the request with the host's interface for
// DHCP and without range=, and the host's range.
func onHost(req ipam.RequestPoolRequest, host string) (_ ipam.RequestPoolRequest, addresses netipx.IPRange, err error) {
	req.Options = maps.Clone(req.Options)
	dropServersForPlaceholders(req)
	if typed, ok := req.Options["dhcp"]; ok {
		link, err := LinkOn(typed, host)
		if err != nil {
			return req, addresses, fmt.Errorf("ipam option dhcp=%s: %w", Clip(typed), withCause(typed, err))
		}
		req.Options["dhcp"] = link
		if link == "" {
			delete(req.Options, "dhcp")
		}
	}
	if typed, ok := req.Options[Ranges]; ok {
		if addresses, err = rangeOn(req, host); err != nil {
			return req, addresses, fmt.Errorf("ipam option %s: %w", Ranges, withCause(typed, err))
		}
		delete(req.Options, Ranges)
	}
	return req, addresses, nil
}
