package kernel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtnl"
	"github.com/weftnet/weft/internal/remedy"
)

// Underlay returns the underlay that want names: an address of this host, or an interface, whose
// first IPv4 address or else first IPv6 address is used. For "", it is the interface that leads to
// the peers, else that of the default route with the lowest metric, IPv4 before IPv6.
func (k *Kernel) Underlay(ctx context.Context, want string, peers ...netip.Addr) (datapath.Underlay, error) {
	all, err := k.links.List(ctx)
	if err != nil {
		return datapath.Underlay{}, fmt.Errorf("list links: %w", err)
	}
	if want == "" {
		u, ok, err := k.underlayToPeers(ctx, all, peers)
		if ok || err != nil {
			return u, err
		}
		return k.defaultUnderlay(ctx, all)
	}
	if a, err := netip.ParseAddr(want); err == nil {
		return k.underlayOf(ctx, all, a.Unmap())
	}
	addrs, err := k.stableAddresses(ctx)
	if err != nil {
		return datapath.Underlay{}, err
	}
	i := slices.IndexFunc(all, func(l rtnl.Link) bool { return l.Name == want })
	if i < 0 {
		return datapath.Underlay{}, fmt.Errorf("setting UNDERLAY=%s: this host has no such interface or address; %s", want, underlayRemedy(all, addrs))
	}
	own := all[i]
	switch {
	case own.Ours():
		return datapath.Underlay{}, fmt.Errorf("setting UNDERLAY: %s is a network of this plugin; set it to one of %s", want, underlays(all, addrs))
	case !own.Up:
		return datapath.Underlay{}, fmt.Errorf("setting UNDERLAY: interface %s is down; run: ip link set %s up", want, want)
	}
	list := slices.Clone(addrs[own.Index])
	// Sort IPv4 first. The sort is stable, to keep the kernel's order within a family.
	slices.SortStableFunc(list, func(a, b netip.Prefix) int { return a.Addr().BitLen() - b.Addr().BitLen() })
	if len(list) == 0 {
		return datapath.Underlay{}, fmt.Errorf("setting UNDERLAY: interface %s has no address that other hosts could use; %s",
			want, underlayRemedy(all, addrs))
	}
	return datapath.Underlay{Addr: list[0].Addr(), Link: want, MTU: own.MTU, Net: list[0].Masked(), Dead: !own.Running}, nil
}

// underlayToPeers returns the underlay that leads to the first peer with a route. The list may include this host
// itself, because it may be the same on all hosts.
func (k *Kernel) underlayToPeers(ctx context.Context, all []rtnl.Link, peers []netip.Addr) (u datapath.Underlay, ok bool, err error) {
	addrs, err := k.stableAddresses(ctx)
	if err != nil {
		return u, false, err
	}
	for _, p := range peers {
		routes, err := k.links.RouteTo(p)
		if err != nil || len(routes) == 0 || routes[0].Type != unix.RTN_UNICAST {
			continue // there is no route to the peer, or the peer is this host
		}
		i := slices.IndexFunc(all, func(o rtnl.Link) bool { return o.Index == routes[0].LinkIndex })
		if i < 0 || all[i].Ours() {
			continue
		}
		src, _ := netip.AddrFromSlice(routes[0].Src)
		src = src.Unmap()
		own := addrs[all[i].Index]
		sameFamily := slices.IndexFunc(own, func(o netip.Prefix) bool { return o.Addr().Is4() == p.Is4() })
		switch {
		case slices.ContainsFunc(own, func(o netip.Prefix) bool { return o.Addr() == src }), p.Is4() && src.IsGlobalUnicast():
		case sameFamily >= 0: // the kernel chose a temporary address (RFC 8981), so use a stable one
			src = own[sameFamily].Addr()
		default:
			continue
		}
		return datapath.Underlay{Addr: src, Link: all[i].Name, MTU: all[i].MTU, Net: subnetOf(src, own)}, true, nil
	}
	return u, false, nil
}

// subnetOf returns the subnet of an address, or the zero Prefix if the address is not in own.
func subnetOf(a netip.Addr, own []netip.Prefix) netip.Prefix {
	i := slices.IndexFunc(own, func(p netip.Prefix) bool { return p.Addr() == a })
	if i < 0 {
		return netip.Prefix{}
	}
	return own[i].Masked()
}

func (k *Kernel) defaultUnderlay(ctx context.Context, all []rtnl.Link) (datapath.Underlay, error) {
	routes, err := k.links.Routes(ctx, unix.RT_TABLE_MAIN)
	if err != nil {
		return datapath.Underlay{}, err
	}
	addrs, err := k.stableAddresses(ctx)
	if err != nil {
		return datapath.Underlay{}, err
	}
	best := bestDefaultRoute(routes)
	if best == nil {
		return datapath.Underlay{}, fmt.Errorf("underlay: this host has no default route, and none to PEERS; %s", underlayRemedy(all, addrs))
	}
	for _, own := range all {
		if !slices.ContainsFunc(best.Hops, func(h rtnl.Hop) bool { return h.Link == own.Index }) {
			continue
		}
		if best.Src.IsValid() {
			return datapath.Underlay{Addr: best.Src, Link: own.Name, MTU: own.MTU, Net: subnetOf(best.Src, addrs[own.Index])}, nil
		}
		for _, p := range addrs[own.Index] {
			if p.Addr().Is4() == best.To.Addr().Is4() {
				return datapath.Underlay{Addr: p.Addr(), Link: own.Name, MTU: own.MTU, Net: p.Masked()}, nil
			}
		}
	}
	return datapath.Underlay{}, fmt.Errorf("underlay: the default route's interface has no address that other hosts could use; %s",
		underlayRemedy(all, addrs))
}

// underlayOf returns the interface that has an address.
func (k *Kernel) underlayOf(ctx context.Context, all []rtnl.Link, a netip.Addr) (datapath.Underlay, error) {
	if !a.IsGlobalUnicast() || a.Zone() != "" { // IsGlobalUnicast also excludes loopback addresses
		return datapath.Underlay{}, fmt.Errorf("setting UNDERLAY: %s is not an address at which other hosts reach this one; "+
			"set it to an interface, or an address of one", a)
	}
	addrs, err := k.links.AddressesWith(ctx, 0, func(x rtnl.Address) bool { return x.Flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) == 0 })
	if err != nil {
		return datapath.Underlay{}, err
	}
	for _, own := range all {
		subnet := subnetOf(a, addrs[own.Index])
		if !subnet.IsValid() {
			continue
		}
		if !own.Up {
			return datapath.Underlay{}, fmt.Errorf("setting UNDERLAY: interface %s of %s is down; run: ip link set %s up", own.Name, a, own.Name)
		}
		return datapath.Underlay{Addr: a, Link: own.Name, MTU: own.MTU, Net: subnet, Dead: !own.Running}, nil
	}
	usable, err := k.stableAddresses(ctx)
	notFound := fmt.Errorf("setting UNDERLAY: this host does not have the address %s; %s", a, underlayRemedy(all, usable))
	return datapath.Underlay{}, errors.Join(err, notFound)
}

// stableAddresses returns the addresses at which other hosts can reach this one: usable global ones that are neither
// temporary (privacy extensions) nor secondary. The kernel uses the same flag for temporary and secondary addresses.
func (k *Kernel) stableAddresses(ctx context.Context) (map[int][]netip.Prefix, error) {
	const not = unix.IFA_F_SECONDARY | unix.IFA_F_DEPRECATED | unix.IFA_F_TENTATIVE | unix.IFA_F_DADFAILED
	return k.links.AddressesWith(ctx, 0, func(a rtnl.Address) bool { return a.Scope == unix.RT_SCOPE_UNIVERSE && a.Flags&not == 0 })
}

// underlayRemedy says what to do if the underlay is missing.
func underlayRemedy(all []rtnl.Link, addrs map[int][]netip.Prefix) string {
	return remedy.StartVPN("set UNDERLAY to one of " + underlays(all, addrs))
}

// underlays lists the possible underlays for an error message.
func underlays(all []rtnl.Link, addrs map[int][]netip.Prefix) string {
	const most = 8 // more interfaces would make the error message unreadable
	var list []string
	for _, l := range all {
		if l.Ours() || !l.Up || len(addrs[l.Index]) == 0 || len(list) == most {
			continue
		}
		list = append(list, fmt.Sprintf("%s (%s)", l.Name, addrs[l.Index][0].Addr()))
	}
	if len(list) == 0 {
		return "none with an address"
	}
	return strings.Join(list, ", ")
}
