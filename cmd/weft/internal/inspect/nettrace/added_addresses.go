package nettrace

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/rtsock"
)

// OtherAddresses returns the addresses of an interface besides the assigned ones, which identify it. The automatic
// ones are IPv6 addresses that are link-local, or that expire, as those of SLAAC do. Somebody has added the rest.
func (p *Namespace) OtherAddresses(ctx context.Context, assigned ...netip.Addr) (added, automatic []netip.Addr, err error) {
	var all []netlink.Addr
	err = p.withNetlink(func(h *netlink.Handle) (err error) {
		all, err = rtsock.Dump(ctx, func() ([]netlink.Addr, error) { return h.AddrList(nil, unix.AF_UNSPEC) })
		return err
	})
	if err != nil {
		return nil, nil, fmt.Errorf("list addresses: %w", err)
	}
	isAssigned := func(a netlink.Addr) bool { return slices.Contains(assigned, addrOf(a.IP)) }
	first := slices.IndexFunc(all, isAssigned)
	if first < 0 {
		return nil, nil, nil
	}
	for _, a := range all {
		ip := addrOf(a.IP)
		expires := a.Flags&unix.IFA_F_PERMANENT == 0
		switch {
		case a.LinkIndex != all[first].LinkIndex, isAssigned(a):
		case ip.Is6() && (ip.IsLinkLocalUnicast() || expires):
			automatic = append(automatic, ip)
		default:
			added = append(added, ip)
		}
	}
	return added, automatic, nil
}

// addrOf converts an address of netlink. It returns the zero Addr for nil.
func addrOf(ip []byte) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a.Unmap()
}
