package hostinfo

import (
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// trafficControl is the part of a netlink handle that rate limits use.
type trafficControl interface {
	QdiscAdd(netlink.Qdisc) error
	FilterAdd(netlink.Filter) error
}

// missingForRateLimits tries the qdiscs and the filter of rate limits on a link, and returns what the kernel lacks.
func missingForRateLimits(tc trafficControl, link int) (list []Feature) {
	root := netlink.QdiscAttrs{LinkIndex: link, Parent: netlink.HANDLE_ROOT}
	err := tc.QdiscAdd(&netlink.Tbf{QdiscAttrs: root, Rate: 1 << 20, Buffer: 1 << 20, Limit: 1 << 20})
	if unsupported(err) {
		list = append(list, Feature{"sch_tbf", "rate_in and rate_out"})
	}
	hook := netlink.QdiscAttrs{LinkIndex: link, Parent: netlink.HANDLE_CLSACT, Handle: netlink.MakeHandle(0xffff, 0)}
	err = tc.QdiscAdd(&netlink.Clsact{QdiscAttrs: hook})
	if unsupported(err) {
		return append(list, Feature{"sch_ingress", "rate_out"})
	}
	err = tc.FilterAdd(&netlink.U32{
		LinkIndex: link, Parent: netlink.HANDLE_MIN_INGRESS, Priority: 1, Protocol: unix.ETH_P_ALL,
		Actions: []netlink.Action{netlink.NewMirredAction(link)},
	})
	if unsupported(err) {
		list = append(list, Feature{"cls_u32 or act_mirred", "rate_out"})
	}
	return list
}
