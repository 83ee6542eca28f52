package ipam

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/options"
)

// leaseOrFallback leases an address. While no server answers, it assigns the client's unexpired lease, or else an address
// of the fallback range. The container keeps the latter until it is created anew.
func (i *IPAM) leaseOrFallback(ctx context.Context, p *pool, r addressRequest) (netip.Addr, error) {
	p.mu.Lock()
	sub, silent := p.Options.FallbackRange(p.Prefix), p.leases.Silence()
	p.mu.Unlock()
	if silent != nil {
		a, err := i.reuseLease(ctx, p, r, silent)
		if !errors.Is(err, errNoRetainedLease) {
			return a, err
		}
	}
	if !sub.IsValid() || r.want.IsValid() && !sub.Contains(r.want) {
		a, err := i.leaseOrReuse(ctx, p, r)
		return a, adviseOnSilence(err, r.want)
	}
	if silent == nil || errors.Is(silent, errMaybeIgnored) {
		a, err := i.leaseOrReuse(ctx, p, r)
		if !serverUnreachable(err) {
			return a, err
		}
		silent = err
		p.mu.Lock()
		p.leases.Silent(err)
		p.mu.Unlock()
	}
	// Allocate from the fallback range, as in a pool without DHCP.
	r.id = p.WithRange(sub)
	if r.avoid.IsValid() {
		r.name = "" // the container's name keeps its binding for the next start
	} else if sub.Contains(r.former) {
		r.want, r.kind = r.former, book.Named
	}
	a, _, err := i.pick(ctx, p, r)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("%w; and from %s=%s: %w", silent, options.Fallback, cmp.Or(r.id.RangeText(), p.Prefix.String()), err)
	}
	p.leases.ForgetAddress(ctx, a)
	i.log.WithField("pool", p.Prefix.String()).WithError(silent).Warnf("a container has %s from %s until it is created again", a, options.Fallback)
	return a, nil
}
