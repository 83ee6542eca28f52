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

// SLAACAddresses returns the addresses that the interface with the address assigned has derived from router
// advertisements. It omits those that others should not connect to: deprecated, temporary and duplicate ones.
func (p *Namespace) SLAACAddresses(ctx context.Context, assigned netip.Addr) ([]netip.Addr, error) {
	var all []netlink.Addr
	err := p.withNetlink(func(h *netlink.Handle) (err error) {
		all, err = rtsock.Dump(ctx, func() ([]netlink.Addr, error) { return h.AddrList(nil, unix.AF_UNSPEC) })
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	i := slices.IndexFunc(all, func(a netlink.Addr) bool { return a.IP.Equal(assigned.AsSlice()) })
	if i < 0 {
		return nil, nil
	}
	const omitted = unix.IFA_F_PERMANENT | unix.IFA_F_DEPRECATED | unix.IFA_F_TEMPORARY | unix.IFA_F_DADFAILED
	var list []netip.Addr
	for _, a := range all {
		ip, _ := netip.AddrFromSlice(a.IP)
		if a.LinkIndex == all[i].LinkIndex && ip.Unmap().Is6() && ip.IsGlobalUnicast() && a.Flags&omitted == 0 {
			list = append(list, ip)
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return list, nil
}
