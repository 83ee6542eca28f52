package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/lanlink"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// requestDHCPPool creates a pool whose addresses the DHCP server on a link assigns. The subnet is the
// server's; if the user gave one, it is compared with the server's.
func (i *IPAM) requestDHCPPool(ctx context.Context, r options.Request) (space.ID, netip.Prefix, error) {
	link, given := r.Options.DHCP, r.Prefix.IsValid()
	if r.Global() {
		return space.ID{}, netip.Prefix{}, fmt.Errorf("ipam option dhcp=%s: the leader of a swarm cannot ask a server for other hosts; "+
			"create the network with --config-only on each node", link)
	}
	if r.Bits != 0 {
		return space.ID{}, netip.Prefix{}, fmt.Errorf("ipam option dhcp=%s: the subnet is the LAN's; leave --subnet out, or set the whole subnet", link)
	}
	release, err := i.lockChanges(ctx, atServer)
	if err != nil {
		return space.ID{}, netip.Prefix{}, err
	}
	err = i.dhcp.Identify(ctx)
	release() // release the lock, so that waiting for the server blocks no other request
	if err != nil {
		return space.ID{}, netip.Prefix{}, err
	}
	var router netip.Prefix
	if r.Prefix, router, err = i.discoverSubnet(ctx, link, r); err != nil {
		return space.ID{}, netip.Prefix{}, err
	}
	if err := r.Options.CheckFallback(r.Prefix); err != nil {
		return space.ID{}, netip.Prefix{}, err
	}
	if given && r.Sub.IsValid() {
		return space.ID{}, netip.Prefix{}, fmt.Errorf("ipam option dhcp=%s: the server chooses addresses; leave --ip-range out", link)
	}
	if release, err = i.lockChanges(ctx, atServer); err != nil {
		return space.ID{}, netip.Prefix{}, err
	}
	defer release()
	r.Space = i.spaceOnLocked(link, r.Prefix.Addr().Is6())
	if err := i.addPoolLocked(ctx, r.ID, r.Options); err != nil {
		return r.ID, router, err
	}
	i.latest = r.Pool
	return r.ID, router, nil
}

// spaceOnLocked returns the address space for a new pool on a link. Each network has its own space, because a container
// needs another DHCP client on each network. The engine requests a network's IPv4 pool, then its IPv6 pool, and then
// creates the network. The caller holds the changes lock of atServer.
func (i *IPAM) spaceOnLocked(link string, six bool) string {
	if k := i.latest; six && k.DHCP() == link && k.Prefix.Addr().Is4() && i.pool(k) != nil && i.unmatched(k) < 0 {
		return k.Space
	}
	for n := 1; ; n++ {
		s := space.Leased(link, n)
		if len(i.poolsWhere(func(k space.Pool) bool { return k.Space == s })) == 0 {
			return s
		}
	}
}

// discoverSubnet returns the subnet of a pool with DHCP, and its router. The subnet is the requested one,
// unless the server contradicts it, or else the server's.
func (i *IPAM) discoverSubnet(ctx context.Context, link string, r options.Request) (subnet, router netip.Prefix, err error) {
	ctx, cancel := withResponseMargin(ctx)
	defer cancel()
	client := i.probeClient(link, &r.Options)
	if !r.V6 && !r.Prefix.IsValid() || r.Prefix.Addr().Is4() {
		host, err := i.addressed(ctx, link)
		if err != nil {
			return subnet, router, fmt.Errorf("read the host's addresses: %w", err)
		}
		return i.dhcp.DiscoverSubnet(ctx, link, client, r.Prefix, host)
	}
	if subnet = r.Prefix; !subnet.IsValid() {
		host, err := i.host(ctx)
		if err != nil {
			return subnet, router, fmt.Errorf("read the host's routes: %w", err)
		}
		if subnet, err = i.dhcp.DiscoverSubnet6(ctx, link, client, host); err != nil {
			return subnet, router, err
		}
	}
	return subnet, leases.NoGateway(subnet), nil // DHCPv6 names no router: containers learn it from router advertisements
}

// lacksDHCPv6 reports whether the request for an IPv6 pool without a subnet has failed because no server offers an
// address. A stateless DHCPv6 server refuses.
func lacksDHCPv6(r options.Request, err error) bool {
	return r.V6 && !r.Prefix.IsValid() && (errors.Is(err, dhcp.ErrSilent) || errors.Is(err, dhcp.ErrRefused))
}

// router returns the router that the server names for a pool.
func (i *IPAM) router(ctx context.Context, p *pool) (netip.Addr, error) {
	ctx, cancel := withResponseMargin(ctx)
	defer cancel()
	p.mu.Lock()
	client := i.probeClient(p.DHCP(), &p.Options)
	p.mu.Unlock()
	return i.dhcp.Router(ctx, p.DHCP(), client, p.Prefix)
}

// probeClient returns the DHCP client that requests an offer on a link only to learn the subnet and router.
func (i *IPAM) probeClient(link string, o *options.Pool) dhcp.Identity {
	s := i.dhcp.Client(space.Leased(link, 1), "", options.MAC{})
	o.DHCPOptionsFor("").Apply(&s, "")
	s.Probe = true
	return s
}

// autoLink returns the interface that dhcp=auto means: the one with an address in the subnet, else that of the default
// route. An IPv6 pool has the interface of its network's IPv4 pool.
func (i *IPAM) autoLink(ctx context.Context, r options.Request) (string, error) {
	release, err := i.lockChanges(ctx, atServer)
	if err != nil {
		return "", err
	}
	four := i.latest
	release()
	if (r.V6 || r.Prefix.Addr().Is6()) && four.Prefix.Addr().Is4() && i.noteOn(four.Prefix).autoLink != "" && i.unmatched(four) < 0 {
		return four.DHCP(), nil
	}
	if r.Prefix.IsValid() {
		link, err := i.lanInterface(ctx, r.Prefix)
		if !errors.Is(err, lanlink.ErrNoAddress) {
			return link, lanlink.Advise(err, "dhcp")
		}
	}
	link, err := i.lanInterface(ctx)
	return link, lanlink.Advise(err, "dhcp")
}
