package kernel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// DefaultRoute returns the interface of the host's default route with the lowest metric, IPv4 before
// IPv6, and the route's MTU in bytes: its own limit or that of the interface. Without a default
// route, it returns "" and 1500.
func (k *Kernel) DefaultRoute(ctx context.Context) (link string, mtu int, err error) {
	routes, err := k.links.Routes(ctx, unix.RT_TABLE_MAIN)
	if err != nil {
		return "", 0, err
	}
	best := bestDefaultRoute(routes)
	if best == nil {
		return "", datapath.DefaultMTU, nil
	}
	mtu = best.MTU
	for _, h := range best.Hops {
		l, err := k.links.At(h.Link)
		if errors.Is(err, datapath.ErrAbsent) {
			continue
		}
		if err != nil {
			return "", 0, err
		}
		link = cmp.Or(link, l.Name)
		if mtu == 0 || l.MTU < mtu {
			mtu = l.MTU
		}
	}
	return link, cmp.Or(mtu, datapath.DefaultMTU), nil
}

// bestDefaultRoute returns the default route with the lowest metric, IPv4 before IPv6, or nil if there is
// none.
func bestDefaultRoute(routes []rtnl.RouteEntry) *rtnl.RouteEntry {
	var best *rtnl.RouteEntry
	for i := range routes {
		r := &routes[i]
		if r.To.Bits() > 0 || r.Type != unix.RTN_UNICAST {
			continue
		}
		if best == nil || r.To.Addr().Is4() && best.To.Addr().Is6() || r.To == best.To && r.Metric < best.Metric {
			best = r
		}
	}
	return best
}

// Addressed returns the host's addresses with their subnets, by interface, except those of weft's
// links. With in, it returns only those whose subnet overlaps one of these, and asks the kernel for
// no other interfaces.
func (k *Kernel) Addressed(ctx context.Context, in ...netip.Prefix) (map[string][]netip.Prefix, error) {
	addrs, err := k.links.AddressesOf(ctx)
	if err != nil {
		return nil, err
	}
	all, err := k.linksInSubnets(ctx, addrs, in)
	if err != nil {
		return nil, err
	}
	out := make(map[string][]netip.Prefix)
	for _, l := range all {
		for _, p := range addrs[l.Index] {
			if !l.Ours() && occupies(p) {
				out[l.Name] = append(out[l.Name], p)
			}
		}
	}
	return out, nil
}

// Local reports whether an address is in a subnet of this host, including weft's networks (near), and whether it
// belongs to the host itself (own).
func (k *Kernel) Local(ctx context.Context, a netip.Addr) (near, own bool, err error) {
	addrs, err := k.links.AddressesOf(ctx)
	for _, list := range addrs {
		for _, p := range list {
			near, own = near || p.Contains(a), own || p.Addr() == a
		}
	}
	return near, own, err
}

// linksInSubnets removes from addrs the addresses whose subnet overlaps none of in, and returns the links that
// still have an address. If in is empty, it removes none and returns all links.
func (k *Kernel) linksInSubnets(ctx context.Context, addrs map[int][]netip.Prefix, in []netip.Prefix) ([]rtnl.Link, error) {
	if len(in) == 0 {
		all, err := k.links.List(ctx)
		if err != nil {
			return nil, fmt.Errorf("list links: %w", err)
		}
		return all, nil
	}
	var found []rtnl.Link
	for index, list := range addrs {
		addrs[index] = slices.DeleteFunc(list, func(p netip.Prefix) bool { return !slices.ContainsFunc(in, p.Overlaps) })
		if len(addrs[index]) == 0 {
			continue
		}
		l, err := k.links.At(index)
		if err != nil && !errors.Is(err, datapath.ErrAbsent) {
			return nil, err
		}
		if err == nil {
			found = append(found, l)
		}
	}
	return found, nil
}

// Link returns the facts of a host link. ok is false if it does not exist.
func (k *Kernel) Link(ctx context.Context, name string) (f datapath.LinkFacts, ok bool, err error) {
	x, err := k.links.Get(name)
	if errors.Is(err, datapath.ErrAbsent) {
		return f, false, nil
	}
	if err != nil {
		return f, false, err
	}
	addrs, err := k.links.AddressesWith(ctx, x.Index, nil)
	if err != nil {
		return f, false, err
	}
	f = datapath.LinkFacts{Name: x.Name, Kind: x.Kind, Ours: x.Ours(), Other: x.Another(), Up: x.Up, MTU: x.MTU, MAC: x.MAC, Addrs: addrs[x.Index]}
	if f.Strict, err = k.sysctl.Strict(name); err != nil {
		return f, false, err
	}
	if x.Master == 0 {
		return f, true, nil
	}
	all, err := k.links.List(ctx)
	if err != nil {
		return f, false, fmt.Errorf("list links: %w", err)
	}
	for _, m := range all {
		if m.Index == x.Master {
			f.Master = m.Name
		}
	}
	return f, true, nil
}

// Routers returns the routers of the default routes through a link, in the main table, the lowest
// metric first. A missing link has none.
func (k *Kernel) Routers(ctx context.Context, link string) ([]netip.Addr, error) {
	x, err := k.links.Get(link)
	if errors.Is(err, datapath.ErrAbsent) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	routes, err := k.links.Routes(ctx, unix.RT_TABLE_MAIN)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(routes, func(a, b rtnl.RouteEntry) int { return a.Metric - b.Metric })
	var out []netip.Addr
	for _, r := range routes {
		if r.To.Bits() > 0 || r.Type != unix.RTN_UNICAST {
			continue
		}
		for _, h := range r.Hops {
			sameFamily := h.Router.IsValid() && h.Router.Is4() == r.To.Addr().Is4()
			if h.Link == x.Index && sameFamily && !slices.Contains(out, h.Router) {
				out = append(out, h.Router)
			}
		}
	}
	return out, nil
}

// AllSubInterfaces returns the macvlan and ipvlan interfaces in all network namespaces to which one of
// weft's may have been moved. If the kernel does not answer for all of them, it returns an error.
func (k *Kernel) AllSubInterfaces(ctx context.Context) ([]datapath.Sub, error) {
	return k.links.AllSubInterfaces(ctx)
}

// Present reports whether the host has a link with that name.
func (k *Kernel) Present(name string) (bool, error) {
	_, err := k.links.Get(name)
	if errors.Is(err, datapath.ErrAbsent) {
		return false, nil
	}
	return err == nil, err
}

// WaitMACFree waits until no other macvlan on the same parent has this one's MAC address. A macvlan in a namespace that
// is being deleted keeps its address for a moment.
func (k *Kernel) WaitMACFree(ctx context.Context, name string) error {
	return k.links.WaitMACFree(ctx, name)
}
