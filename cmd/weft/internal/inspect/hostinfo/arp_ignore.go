package hostinfo

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/kernel/sysctl"
)

// ignoresARP reports whether a link has a /32 for which the kernel answers no ARP request.
func ignoresARP(l Link) bool {
	if !slices.ContainsFunc(l.Addrs, func(a netip.Prefix) bool { return a.Addr().Is4() && a.IsSingleIP() }) {
		return false
	}
	needsSubnet, err := sysctl.New().ARPNeedsSubnet(l.Name)
	return err == nil && needsSubnet
}
