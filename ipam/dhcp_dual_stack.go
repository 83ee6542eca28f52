package ipam

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"net/netip"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/slaac"
	"github.com/weftnet/weft/ipam/space"
)

// The engine does not start a container if either of its address requests fails. So on a network with IPv4, a request
// for which there is no DHCPv6 lease gets an address without one.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/endpoint.go, assignAddress.

// errUsePlaceholder tells RequestAddress to respond with [placeholderFor], which is outside the pool.
var errUsePlaceholder = errors.New("no IPv6 lease, so the container gets a placeholder")

// allowMissingIPv6Lease tells the rules whether, and how, a request's container can start without a lease.
func (i *IPAM) allowMissingIPv6Lease(q *leaseRequest) {
	p := q.pool
	if p.Prefix.Addr().Is4() || !i.isDualStack(p) {
		return
	}
	q.rules.LeaseOptional = true
	q.rules.HadIP = p.hadRequestedAddress(q.addressRequest)
	q.rules.AcceptsPlaceholder = i.onlyOwnDriver(p) && i.driver.AcceptsPlaceholder(p.Prefix)
}

// isDualStack reports whether the network of an IPv6 pool has an IPv4 pool too.
func (i *IPAM) isDualStack(p *pool) bool {
	if id, held := i.holder(p.Pool); held && len(i.siblings(p.Pool, id)) > 0 {
		return true
	}
	return len(i.poolsWhere(func(k space.Pool) bool { return k.Space == p.Space && k.Prefix.Addr().Is4() })) > 0
}

// hadRequestedAddress reports whether a container has run with the address that it requests.
func (p *pool) hadRequestedAddress(r addressRequest) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return r.isPinned(r.want) || r.name != "" && p.Named(r.name).Address == r.want
}

// noteMissingIPv6Lease logs a start without a lease, and shortens the wait of the next containers.
func (i *IPAM) noteMissingIPv6Lease(q *leaseRequest) {
	p := q.pool
	p.mu.Lock()
	p.leases.NoteStartWithoutLease()
	p.mu.Unlock()
	i.log.WithField("pool", p.Prefix.String()).WithError(withoutAdvice(q.failure)).
		Warn("a container starts without an IPv6 lease; its next start requests one again")
}

// useUnleased assigns the requested IPv6 address without a lease, or a random one if requested is zero.
func (i *IPAM) useUnleased(ctx context.Context, q *leaseRequest, requested netip.Addr) (netip.Addr, error) {
	i.noteMissingIPv6Lease(q)
	p, r := q.pool, q.addressRequest
	if !requested.IsValid() {
		r.name = "" // the name keeps its leased address for the next start
		r.want = p.randomFreeAddress()
	}
	if !r.want.IsValid() {
		return netip.Addr{}, q.failure
	}
	a, _, err := i.pick(ctx, p, r)
	if err == nil {
		p.leases.ForgetAddress(ctx, a)
	}
	return a, err
}

// withoutAdvice returns why there is no lease, without the advice for a container that has failed to start.
func withoutAdvice(err error) error {
	if other, ok := errors.AsType[*dhcp.OtherSubnetError](err); ok {
		return other
	}
	if errors.Is(err, dhcp.ErrSilent) {
		return dhcp.ErrSilent
	}
	return err
}

// placeholderFor returns an address for a container without a lease. With its 64 random bits, it needs neither a record
// nor a probe. Each pool has its own subnet, because the engine refuses overlapping ones in a container.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/osl/interface_linux.go, checkRouteConflict.
func placeholderFor(k space.Pool) netip.Prefix {
	subnet := slaac.SubnetFor(k.String())
	return netip.PrefixFrom(randomIPv6Address(subnet), subnet.Bits())
}

// randomFreeAddress returns an address that the server is unlikely to lease, or the zero Addr if it finds none.
func (p *pool) randomFreeAddress() netip.Addr {
	const maxAttempts = 16
	p.mu.Lock()
	defer p.mu.Unlock()
	for range maxAttempts {
		a := randomIPv6Address(p.Prefix)
		heldBack := p.At(a).Name != "" || p.ReservedFor(a) != "" || p.pinned(a)
		if assignable(p.Pool, a) && !p.Taken(a) && !heldBack {
			return a
		}
	}
	return netip.Addr{}
}

func randomIPv6Address(subnet netip.Prefix) netip.Addr {
	var a [16]byte
	_, _ = rand.Read(a[:]) // crypto/rand returns no errors
	prefix := subnet.Addr().As16()
	for n, mask := range net.CIDRMask(subnet.Bits(), 128) {
		a[n] = prefix[n]&mask | a[n]&^mask
	}
	return netip.AddrFrom16(a)
}
