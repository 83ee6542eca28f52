package ipam

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/ipam/space"
)

// idleLease is a lease whose container is stopped or removed, and the place of its record.
type idleLease struct {
	leases.Idle
	from space.Pool
	pool *pool // nil if the network is removed; the record of the name's clients has the lease then
}

func (l idleLease) name() string { return leases.NameOf(l.Key) }

// holdsAddress reports whether the server probably holds the address for a name of this host.
func (l idleLease) holdsAddress() bool { return l.Held() && !l.Numbered }

func rulesOf(idle []idleLease) (list []dhcprules.IdleLease) {
	for _, l := range idle {
		list = append(list, l.IdleLease)
	}
	return list
}

// idleLeases returns all idle leases in the order of their addresses, as the client with a key sees them.
func (i *IPAM) idleLeases(key string) (list []idleLease) {
	for _, p := range i.poolsWhere(func(k space.Pool) bool { return k.DHCP() != "" }) {
		p.mu.Lock()
		for _, l := range p.leases.IdleLeases(key) {
			list = append(list, idleLease{Idle: l, from: p.Pool, pool: p})
		}
		p.mu.Unlock()
	}
	for k, records := range i.clients.IdleLeases() {
		for _, r := range records {
			if l := i.dhcp.Idle(r); !l.Expired {
				list = append(list, idleLease{Idle: l, from: k})
			}
		}
	}
	slices.SortFunc(list, func(a, b idleLease) int {
		return cmp.Or(a.Address.Compare(b.Address), cmp.Compare(a.from.Space, b.from.Space))
	})
	return list
}

// idleLeasesBeside returns the idle leases on a pool's LAN, for a request of the client with a key.
func (i *IPAM) idleLeasesBeside(ctx context.Context, p *pool, key string) (list []idleLease) {
	onLAN := map[string]bool{}
	for _, l := range i.idleLeases(key) {
		if !p.Prefix.Contains(l.Address) {
			continue
		}
		link := l.from.DHCP()
		if _, known := onLAN[link]; !known {
			onLAN[link] = i.leadsToLANOf(ctx, link, p)
		}
		if onLAN[link] {
			l.Reusable = l.Reusable && l.pool == p
			list = append(list, l)
		}
	}
	return list
}

// leadsToLANOf reports whether a link that records name is that of a pool. Without a network of its own, it may have
// been renamed.
func (i *IPAM) leadsToLANOf(ctx context.Context, link string, p *pool) bool {
	if i.dhcp.SameLink(link, p.DHCP()) {
		return true
	}
	own := i.poolsWhere(func(k space.Pool) bool { return k.DHCP() == link && k.Prefix.Overlaps(p.Prefix) })
	return len(own) == 0 && i.sameLAN(ctx, link, p.DHCP(), p.Prefix)
}

// releaseIdle releases idle leases at their servers. Their records stay, so that a lost release can be repeated.
func (i *IPAM) releaseIdle(ctx context.Context, idle []idleLease) {
	for _, l := range idle {
		i.releaseAtServer(ctx, l)
	}
}

// releaseAtServer releases one idle lease, unless a container on its LAN has the address by now.
func (i *IPAM) releaseAtServer(ctx context.Context, l idleLease) (failed bool) {
	p := cmp.Or(l.pool, i.successorOf(ctx, l))
	if p == nil {
		return i.dhcp.ReleaseIdle(ctx, i.linkOfRemoved(ctx, l.from), l.Record)
	}
	if in, _ := i.dhcp.Find(l.Address, p.leases.Beside); in != nil {
		return false
	}
	return p.leases.ReleaseIdle(ctx, l.Record)
}

// clearWay releases the idle leases in the way of an address, and waits until the server can grant it.
func (i *IPAM) clearWay(ctx context.Context, wanted netip.Addr, obstacles []idleLease) {
	i.releaseIdle(ctx, obstacles)
	if slices.ContainsFunc(obstacles, func(l idleLease) bool { return l.Address == wanted }) {
		i.dhcp.AwaitRelease(ctx, wanted)
	}
}

// linkOfRemoved returns the link to the LAN of a removed network. It may have been renamed since.
func (i *IPAM) linkOfRemoved(ctx context.Context, k space.Pool) string {
	link, err := i.lanInterface(ctx, k.Prefix)
	if err != nil || !i.sameLAN(ctx, k.DHCP(), link, k.Prefix) {
		return k.DHCP()
	}
	return link
}

// successorOf returns a pool on the LAN of an idle lease whose network is removed, or nil.
func (i *IPAM) successorOf(ctx context.Context, l idleLease) *pool {
	for _, p := range i.poolsWhere(func(k space.Pool) bool { return k.DHCP() != "" && k.Prefix.Contains(l.Address) }) {
		if i.leadsToLANOf(ctx, l.from.DHCP(), p) {
			return p
		}
	}
	return nil
}

// endIdle releases an idle lease, and deletes its record. The name keeps its client and its preferred address.
func (i *IPAM) endIdle(ctx context.Context, l idleLease) {
	i.releaseAtServer(ctx, l)
	i.forgetIdle(ctx, l)
}

// forgetIdle deletes the record of an idle lease.
func (i *IPAM) forgetIdle(ctx context.Context, l idleLease) {
	if l.pool != nil {
		l.pool.leases.ForgetIdle(ctx, l.Address)
		return
	}
	i.clients.ForgetIdleLease(ctx, l.name(), l.from.Space, l.Address)
}

// forgetInRemovedNetworks deletes the idle leases that removed networks have left of an address that is assigned anew,
// also under a former name of the link.
func (i *IPAM) forgetInRemovedNetworks(ctx context.Context, p *pool, a netip.Addr) {
	for k, records := range i.clients.IdleLeases() {
		for _, r := range records {
			if r.Lease.Address.Addr() == a && i.leadsToLANOf(ctx, k.DHCP(), p) {
				i.clients.ForgetIdleLease(ctx, leases.NameOf(r.Key), k.Space, a)
			}
		}
	}
}

// restoreIdle requests an idle lease again that was released in vain.
func (i *IPAM) restoreIdle(ctx context.Context, p *pool, a netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, idleRequestTime)
	defer cancel()
	if err := p.leases.RestoreIdle(ctx, a); err != nil {
		i.log.WithField("pool", p.Prefix.String()).WithError(err).Infof("leasing %s again failed; its container asks for it at the next start", a)
	}
}

// idleRequestTime limits the request for an idle lease, because a container waits. A server may ping the address for 3 s.
const idleRequestTime = 4 * time.Second

// idleLeasesStatus lists the addresses that servers hold for names without a running container.
func (i *IPAM) idleLeasesStatus() (list []poolstatus.IdleLease) {
	for _, l := range i.idleLeases("") {
		if l.holdsAddress() {
			list = append(list, poolstatus.IdleLease{
				Name: l.name(), Address: l.Address, Link: l.from.DHCP(), Pool: l.from.Prefix.String(),
				Expires: clock.Date(l.Lease.Granted.Add(l.Lease.Valid), i.now()),
			})
		}
	}
	return list
}
