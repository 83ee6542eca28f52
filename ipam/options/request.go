package options

import (
	"fmt"
	"net/netip"

	"github.com/docker/go-plugins-helpers/ipam"

	"github.com/weftnet/weft/ipam/space"
)

// Request is a parsed RequestPool call.
type Request struct {
	space.ID     // without prefix: choose one
	Bits     int // prefix length of an automatic pool; 0: the range's
	V6       bool
	Options  Pool
}

// ParseRequest parses a request for a pool on the host with that name.
func ParseRequest(req ipam.RequestPoolRequest, host string) (Request, error) {
	r := Request{V6: req.V6}
	req, err := onHost(req, host)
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
	if req.Pool == "" {
		if req.SubPool != "" {
			return r, fmt.Errorf("ip-range %s: no subnet given; add --subnet", Clip(req.SubPool))
		}
		return r, nil
	}
	// Since 29.0, the engine passes "--subnet 0.0.0.0/26" on: it asks for any /26 from the
	// pools.
	if p.Addr().IsUnspecified() && p.Bits() > 0 {
		r.Prefix = netip.Prefix{}
		if most := p.Addr().BitLen() - 2; p.Bits() > most || req.SubPool != "" {
			return r, fmt.Errorf("subnet %s: stands for any subnet of that size; use a prefix length up to /%d, and no --ip-range", p, most)
		}
		r.Bits, r.V6 = p.Bits(), p.Addr().Is6()
		return r, nil
	}
	r.Prefix = p.Masked() // also 0.0.0.0/0, which Validate rejects
	if req.SubPool != "" {
		if r.Sub, err = netip.ParsePrefix(req.SubPool); err != nil {
			return r, fmt.Errorf("ip-range %q: not a range; write it as 10.0.0.128/25", Clip(req.SubPool))
		}
		if r.Sub = r.Sub.Masked(); r.Sub == r.Prefix {
			r.Sub = netip.Prefix{}
		}
	}
	return r, r.Validate()
}
