package rtnl

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtsock"
)

// addresses makes the addresses of one of weft's links equal to want.
func (l *Links) addresses(ctx context.Context, kind, name string, want []netip.Prefix, d *datapath.Done) error {
	br, err := l.change.get(name)
	if err != nil {
		return fmt.Errorf("%s %s: %w", kind, name, err)
	}
	all, err := l.AddressesWith(ctx, br.Index, nil)
	if err != nil {
		return err
	}
	have := all[br.Index]
	// Remove surplus addresses first: deleting an IPv4 address also deletes the later ones in
	// its subnet.
	for _, p := range have {
		if slices.Contains(want, p) {
			continue
		}
		if err := l.delAddress(br.Index, p); err != nil {
			return fmt.Errorf("%s %s: remove address %s: %w", kind, name, p, err)
		}
		d.Say("%s %s: address %s removed", kind, name, p)
	}
	for _, p := range want {
		err := l.addAddress(br.Index, p)
		if errors.Is(err, unix.EEXIST) {
			continue
		}
		if err != nil {
			return fmt.Errorf("%s %s: add address %s: %w", kind, name, p, err)
		}
		if !slices.Contains(have, p) {
			d.Addrs = append(d.Addrs, datapath.LinkAddr{Link: name, Addr: p})
		}
		d.Say("%s %s: address %s added", kind, name, p)
	}
	return nil
}

// AddressesOf returns the addresses of every link, except the link-local IPv6 addresses, which the
// kernel manages.
func (l *Links) AddressesOf(ctx context.Context) (map[int][]netip.Prefix, error) {
	return l.AddressesWith(ctx, 0, nil)
}

// AddressesWith is like AddressesOf, but only for the link with that index (0 means all links), and for the addresses
// that want accepts. A nil want accepts all.
func (l *Links) AddressesWith(ctx context.Context, index int, want func(Address) bool) (map[int][]netip.Prefix, error) {
	list, err := l.EveryAddress(ctx, index)
	if err != nil {
		return nil, err
	}
	out := make(map[int][]netip.Prefix)
	for _, a := range list {
		if a.Addr().Is6() && a.Addr().IsLinkLocalUnicast() || want != nil && !want(a) {
			continue
		}
		out[a.Link] = append(out[a.Link], a.Prefix)
	}
	return out, nil
}

// EveryAddress returns the addresses of the link with that index, or of all (0), including those
// that the kernel manages.
func (l *Links) EveryAddress(ctx context.Context, index int) ([]Address, error) {
	list, err := rtsock.Dump(ctx, func() ([]Address, error) { return l.dumps.addresses(index) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	return list, nil
}

// DropAddress undoes the addition of an address. A missing address is not an error.
func (l *Links) DropAddress(a datapath.LinkAddr) error {
	br, err := l.change.get(a.Link)
	if errors.Is(err, datapath.ErrAbsent) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := l.delAddress(br.Index, a.Addr); err != nil {
		return fmt.Errorf("%s: remove address %s: %w", a.Link, a.Addr, err)
	}
	return nil
}

func (l *Links) addAddress(index int, p netip.Prefix) error {
	return l.lib.AddrAdd(&netlink.Bridge{Index: index}, libAddr(p))
}

// delAddress deletes an address. A missing address is not an error.
func (l *Links) delAddress(index int, p netip.Prefix) error {
	err := l.lib.AddrDel(&netlink.Bridge{Index: index}, libAddr(p))
	if errors.Is(err, unix.EADDRNOTAVAIL) {
		return nil
	}
	return err
}

// libAddr returns p in the library's form. An IPv6 address is usable at once: duplicate address
// detection cannot run before the bridge has a port, and no other device has a gateway address.
func libAddr(p netip.Prefix) *netlink.Addr {
	a := &netlink.Addr{IPNet: &net.IPNet{
		IP:   net.IP(p.Addr().AsSlice()),
		Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen()),
	}}
	if p.Addr().Is6() {
		a.Flags = unix.IFA_F_NODAD
	}
	return a
}
