package kernel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// Addressed returns the host's addresses with their subnets, by interface, except those of weft's links. If prefixes
// are given, it returns only addresses whose subnet overlaps one of them, and queries the kernel for no other
// interfaces.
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

// OnLinkPrefixes returns the global IPv6 prefixes of the host's links, including weft's networks.
func (k *Kernel) OnLinkPrefixes(ctx context.Context) ([]netip.Prefix, error) {
	return k.links.OnLinkPrefixes(ctx)
}

// linksInSubnets removes from addrs the addresses whose subnet overlaps none of the given prefixes, and returns the
// links that still have an address. Without prefixes, it removes none and returns all links.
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

// Link returns the properties of a host link. ok is false if the link does not exist.
func (k *Kernel) Link(ctx context.Context, name string) (f datapath.LinkFacts, ok bool, err error) {
	x, err := k.links.Get(name)
	if errors.Is(err, datapath.ErrAbsent) {
		return f, false, nil
	}
	if err != nil {
		return f, false, err
	}
	tentative := 0
	var unstable []netip.Prefix
	addrs, err := k.links.AddressesWith(ctx, x.Index, func(a rtnl.Address) bool {
		if a.Flags&unix.IFA_F_TENTATIVE != 0 {
			tentative++
		}
		if a.Addr().Is6() && a.Flags&(unix.IFA_F_DEPRECATED|unix.IFA_F_TEMPORARY|unix.IFA_F_DADFAILED) != 0 {
			unstable = append(unstable, a.Prefix)
			return false
		}
		return true
	})
	if err != nil {
		return f, false, err
	}
	f = factsOf(x)
	f.Addrs = slices.Concat(addrs[x.Index], unstable) // the first address in a subnet serves as a source
	f.Tentative = tentative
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

// Links returns all links of the host, without their addresses and rp_filter.
func (k *Kernel) Links(ctx context.Context) ([]datapath.LinkFacts, error) {
	all, err := k.links.List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	names := make(map[int]string, len(all))
	for _, x := range all {
		names[x.Index] = x.Name
	}
	list := make([]datapath.LinkFacts, len(all))
	for i, x := range all {
		list[i] = factsOf(x)
		list[i].Master = names[x.Master]
	}
	return list, nil
}

// factsOf returns the properties of a link that need no further query.
func factsOf(x rtnl.Link) datapath.LinkFacts {
	return datapath.LinkFacts{Name: x.Name, Kind: x.Kind, Ours: x.Ours(), Other: x.Another(), Up: x.Up, MTU: x.MTU, MAC: x.MAC, VLAN: x.VLAN()}
}

// AllSubInterfaces returns the macvlan and ipvlan interfaces in all network namespaces to which a sub-interface of weft
// may have been moved. If one of the namespaces cannot be queried, it returns an error.
func (k *Kernel) AllSubInterfaces(ctx context.Context) ([]datapath.Sub, error) {
	return k.links.AllSubInterfaces(ctx)
}

// RemoveSubInterface deletes the sub-interface of a parent that has the address a in a container.
func (k *Kernel) RemoveSubInterface(ctx context.Context, parent string, a netip.Addr) error {
	return k.links.RemoveSubInterface(ctx, parent, a)
}

// Present reports whether the host has a link with that name.
func (k *Kernel) Present(name string) (bool, error) {
	_, err := k.links.Get(name)
	if errors.Is(err, datapath.ErrAbsent) {
		return false, nil
	}
	return err == nil, err
}

// WaitMACFree waits until no other macvlan on the same parent has the MAC address of the named macvlan. A macvlan in a
// namespace that is being deleted keeps its address for a moment.
func (k *Kernel) WaitMACFree(ctx context.Context, name string) error {
	return k.links.WaitMACFree(ctx, name)
}

// LinkIndex returns the interface index of a link.
func (k *Kernel) LinkIndex(name string) (int, error) { return k.links.Index(name) }

// HasLinkIndex reports whether a link has this interface index.
func (k *Kernel) HasLinkIndex(index int) (bool, error) { return k.links.HasIndex(index) }
