package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/options"
)

// leaseOrFallback leases an address or, while no server answers, assigns one of the fallback range. The
// container keeps that one until it is created anew.
func (i *IPAM) leaseOrFallback(ctx context.Context, p *pool, r addressRequest) (netip.Addr, error) {
	p.mu.Lock()
	sub, silent := p.Options.FallbackIn(p.Prefix), p.leases.Silence()
	p.mu.Unlock()
	if !sub.IsValid() || r.want.IsValid() && !sub.Contains(r.want) {
		a, err := i.lease(ctx, p, r)
		if errors.Is(err, dhcp.ErrSilent) {
			err = fmt.Errorf("%w; Docker does not try again: run `docker start` when the server is back, or create the network with --ipam-opt %s=RANGE", err, options.Fallback)
		}
		return a, err
	}
	if silent == nil {
		a, err := i.lease(ctx, p, r)
		if !errors.Is(err, dhcp.ErrSilent) {
			return a, err
		}
		silent = err
		p.mu.Lock()
		p.leases.Silent(err)
		p.mu.Unlock()
	}
	// From here on, as in a pool without a server.
	if r.id.Sub = sub; sub == p.Prefix {
		r.id.Sub = netip.Prefix{}
	}
	if r.avoid.IsValid() {
		r.name = "" // the name keeps its binding for the next time
	}
	a, _, err := i.pick(ctx, p, r)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("%w; and from %s=%s: %w", silent, options.Fallback, sub, err)
	}
	i.log.WithField("pool", p.Prefix.String()).WithError(silent).Warnf("a container has %s from %s until it is created again", a, options.Fallback)
	return a, nil
}
