package datapath

import (
	"fmt"
	"net/netip"
	"strconv"
)

// Proto is an IP protocol number.
type Proto uint8

// The protocols whose ports can be published.
const (
	TCP  Proto = 6
	UDP  Proto = 17
	SCTP Proto = 132
)

// String returns the protocol's name as users write it.
func (p Proto) String() string {
	switch p {
	case TCP:
		return "tcp"
	case UDP:
		return "udp"
	case SCTP:
		return "sctp"
	}
	return fmt.Sprintf("proto-%d", uint8(p))
}

// Socket is a host port that weft holds open while it is published, so that no other program can
// take it. A proxy forwards to the container what translation cannot handle and what therefore
// reaches the socket itself: connections from [::1], and from IPv6 to an IPv4-only container.
type Socket struct {
	Proto Proto
	Host  netip.AddrPort
	To    netip.AddrPort
	// More is the number of further consecutive ports, both on the host and in the container.
	More uint16
}

// PortRequest requests one host port, with the same number on every host address.
type PortRequest struct {
	Proto Proto
	Hosts []netip.Addr
	// First and Last are the range from which the port is chosen; if both are 0, the kernel chooses.
	First, Last uint16
	// More is the number of further consecutive ports after First; Last must then equal First.
	More uint16
	// DryRun only checks that the request can be granted now. It leaves no port reserved.
	DryRun bool
}

func (x Socket) String() string {
	if x.More == 0 {
		return fmt.Sprintf("listen %s %s to %s", x.Proto, x.Host, x.To)
	}
	return fmt.Sprintf("listen %s %s-%d to %s-%d", x.Proto, x.Host, x.Host.Port()+x.More, x.To, x.To.Port()+x.More)
}

func portRange(first, more uint16) string {
	if more == 0 {
		return strconv.Itoa(int(first))
	}
	return fmt.Sprintf("%d-%d", first, int(first)+int(more))
}
