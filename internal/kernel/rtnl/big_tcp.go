package rtnl

import (
	"fmt"

	"github.com/weftnet/weft/internal/datapath"
)

// With BIG TCP, a sender passes TCP packets of more than 64 KiB to its link. The sender's end of its veth pair decides
// their size. The host end of the receiver's pair needs the same limit: otherwise, the kernel segments each packet in
// software, which takes twice the processor time of a transfer without BIG TCP.

// loopbackIndex is the index of the loopback interface in every network namespace.
const loopbackIndex = 1

// supportsBigTCP reports whether the kernel has BIG TCP for both IP families, as Linux 6.3 and later do. Trying would
// not show it: kernels without BIG TCP accept any GSO size limit for a new link.
//
// Upstream: Linux 6.1.195: net/core/rtnetlink.c, rtnl_create_link.
func (c *conn) supportsBigTCP() (bool, error) {
	loopback, err := c.at(loopbackIndex)
	if err != nil {
		return false, fmt.Errorf("check for BIG TCP: %w", err)
	}
	return loopback.gsoSize != 0, nil
}

// gsoSize returns the GSO size limit for both ends of a pair, or 0 for the kernel's default.
func (l *Links) gsoSize(v datapath.Veth) int {
	if v.BigTCP && l.bigTCP {
		return datapath.BigTCPSize
	}
	return 0
}
