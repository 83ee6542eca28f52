package ipam

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/ipam/space"
)

// A DHCP server does not tell its range, and refuses the address of a sleeping phone as it refuses one that it does not
// assign. So only the user can say which addresses are static. That is a fact about the LAN, and outlives its networks.

const (
	// staticKeys starts the key of a LAN's static ranges. The link follows.
	staticKeys = "ipam/dhcp-static/"
	// maxStaticRanges limits the separate ranges of a link.
	maxStaticRanges = 256
)

// staticRanges returns the static ranges on a pool's LAN.
func (i *IPAM) staticRanges(ctx context.Context, p *pool) (ranges []netipx.IPRange) {
	for link, declared := range i.static.All() {
		inSubnet := slices.ContainsFunc(declared, netipx.RangeOfPrefix(p.Prefix).Overlaps)
		if inSubnet && i.leadsToLANOf(ctx, link, p) {
			ranges = append(ranges, declared...)
		}
	}
	return ranges
}

// declaredStatic reports whether an address of a pool with DHCP is static.
func (i *IPAM) declaredStatic(ctx context.Context, p *pool, a netip.Addr) bool {
	return inRanges(i.staticRanges(ctx, p), a)
}

func inRanges(ranges []netipx.IPRange, a netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(r netipx.IPRange) bool { return r.Contains(a) })
}

// useStatic assigns a request's fixed address as in a pool without DHCP, and releases the leases that this makes obsolete.
func (i *IPAM) useStatic(ctx context.Context, q *leaseRequest, obsolete []idleLease) (netip.Addr, error) {
	p := q.pool
	formerNames := i.namesWith(p, q.rules.Fixed())
	r := q.addressRequest
	r.want = q.rules.Fixed()
	if err := i.probeBeforeDisplacing(ctx, p, r); err != nil {
		return netip.Addr{}, err
	}
	a, _, err := i.pick(ctx, p, r)
	if err != nil {
		return netip.Addr{}, err
	}
	if err := i.keepStaticOnLink(ctx, p, a); err != nil {
		i.log.WithError(err).Debug("recording a static address failed")
	}
	i.releaseIdle(ctx, obsolete)
	i.recordDisplaced(ctx, formerNames, displacement{Address: a, By: q.name})
	i.forgetDisplaced(ctx, q.name, p.Prefix)
	p.leases.ForgetAddress(ctx, a)
	if !q.rules.Numbered {
		p.leases.ForgetClient(ctx, q.rules.Client)
	}
	return a, nil
}

// keepStaticOnLink records a static address for a pool's link, if it was declared under a former name. Only the host's
// own address shows that both are one LAN, and at a boot that may come too late.
func (i *IPAM) keepStaticOnLink(ctx context.Context, p *pool, a netip.Addr) error {
	if inRanges(i.static.Get(p.DHCP()), a) {
		return nil
	}
	release, err := i.lockChanges(ctx, atServer)
	if err != nil {
		return err
	}
	defer release()
	if !i.declaredStatic(ctx, p, a) { // the user has just removed it
		return nil
	}
	return i.changeStaticLocked(ctx, p.DHCP(), func(set *netipx.IPSetBuilder) { set.Add(a) })
}

// commandStatic is `weft address static`. It may be repeated.
func (i *IPAM) commandStatic(ctx context.Context, o Order) (string, error) {
	addresses := netipx.IPRangeFrom(o.Address, cmp.Or(o.Last, o.Address))
	if !addresses.IsValid() {
		return "", fmt.Errorf("static %s to %s: not a range; write it as 192.168.1.2-49", o.Address, o.Last)
	}
	release, err := i.lockChanges(ctx, atServer)
	if err != nil {
		return "", err
	}
	defer release()
	if o.Remove {
		return i.removeStaticLocked(ctx, o, addresses)
	}
	p, err := i.poolForStatic(ctx, o, addresses)
	if err != nil {
		return "", err
	}
	if err := i.changeStaticLocked(ctx, p.DHCP(), func(set *netipx.IPSetBuilder) { set.AddRange(addresses) }); err != nil {
		return "", err
	}
	done := fmt.Sprintf("%s on %s is static: --ip and reservations get it without DHCP", rangeText(addresses), p.DHCP())
	if leased := i.leasedWithin(p, addresses); leased.IsValid() {
		done += fmt.Sprintf("\nbut the DHCP server has leased %s; take it out of the server's range, or run `weft address static --remove %s`",
			leased, rangeText(addresses))
	}
	return done, nil
}

// poolForStatic returns a pool of the one LAN that has the addresses.
func (i *IPAM) poolForStatic(ctx context.Context, o Order, addresses netipx.IPRange) (*pool, error) {
	pools := i.poolsWhere(func(k space.Pool) bool {
		return k.DHCP() != "" && o.matchesPool(k) && k.Prefix.Contains(addresses.From()) && k.Prefix.Contains(addresses.To())
	})
	if len(pools) == 0 {
		return nil, fmt.Errorf("%s: not within the subnet of a network with DHCP; `weft status pools` lists them, and other networks take any --ip",
			rangeText(addresses))
	}
	slices.SortFunc(pools, func(a, b *pool) int { return cmp.Compare(a.Space, b.Space) })
	first := pools[0]
	i.noteRenamedLinks(ctx, first)
	for _, other := range pools {
		if !other.leases.Beside(first.leases) {
			return nil, fmt.Errorf("%s: on several LANs; add `--space %s` or `--space %s`", rangeText(addresses), first.SpaceName(), other.SpaceName())
		}
	}
	if lowest, highest := first.Usable(); addresses.Contains(lowest) && addresses.Contains(highest) {
		return nil, fmt.Errorf("%s: the whole subnet; give only addresses outside the DHCP server's range", rangeText(addresses))
	}
	return first, nil
}

// leasedWithin returns an address of a range that a server has granted on a pool's LAN, or the zero Addr.
func (i *IPAM) leasedWithin(p *pool, addresses netipx.IPRange) (leased netip.Addr) {
	for _, other := range i.poolsBeside(p) {
		other.mu.Lock()
		records := slices.Collect(maps.Values(other.leases.Saved()))
		for _, l := range other.leases.All() {
			records = append(records, l.Record)
		}
		other.mu.Unlock()
		for _, r := range records {
			if a := r.Lease.Address.Addr(); addresses.Contains(a) && r.Lease.Renew > 0 {
				return a
			}
		}
	}
	return netip.Addr{}
}

// removeStaticLocked takes addresses out of the static ranges. It needs no network. The caller holds the changes lock.
func (i *IPAM) removeStaticLocked(ctx context.Context, o Order, addresses netipx.IPRange) (string, error) {
	var lines []string
	for link, declared := range i.static.All() {
		selected := o.Space == "" || space.Pool{Space: o.Space}.DHCP() == link
		if !selected || !slices.ContainsFunc(declared, addresses.Overlaps) {
			continue
		}
		if err := i.changeStaticLocked(ctx, link, func(set *netipx.IPSetBuilder) { set.RemoveRange(addresses) }); err != nil {
			return "", err
		}
		lines = append(lines, fmt.Sprintf("%s on %s is no longer static: from their next start, containers need a lease for it", rangeText(addresses), link))
	}
	if len(lines) == 0 {
		return "", fmt.Errorf("%s: not static; `weft status pools` lists what is", rangeText(addresses))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n"), nil
}

// changeStaticLocked changes the static ranges of a link. The caller holds the changes lock.
func (i *IPAM) changeStaticLocked(ctx context.Context, link string, change func(*netipx.IPSetBuilder)) error {
	var builder netipx.IPSetBuilder
	for _, r := range i.static.Get(link) {
		builder.AddRange(r)
	}
	change(&builder)
	set, err := builder.IPSet()
	if err != nil {
		return err
	}
	ranges := set.Ranges()
	if len(ranges) > maxStaticRanges {
		return fmt.Errorf("%s: more than %d separate static ranges; declare one range that covers several", link, maxStaticRanges)
	}
	if len(ranges) == 0 {
		return i.static.DeleteFunc(ctx, func(key string, _ []netipx.IPRange) bool { return key == link })
	}
	return i.static.Put(ctx, link, ranges)
}

// rangeText returns FIRST-LAST, or the only address of a range.
func rangeText(r netipx.IPRange) string {
	if r.From() == r.To() {
		return r.From().String()
	}
	return r.String()
}

func (i *IPAM) staticStatus() (list []poolstatus.StaticRange) {
	all := i.static.All()
	for _, link := range slices.Sorted(maps.Keys(all)) {
		for _, r := range all[link] {
			list = append(list, poolstatus.StaticRange{Link: link, Range: rangeText(r)})
		}
	}
	return list
}
