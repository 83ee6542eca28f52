package datapath

import "net/netip"

// HostAccess leads the containers of a LAN network to addresses of the host to which they have no route through the
// host sub-interface. It follows the host's addresses, and so is in no State.
type HostAccess struct {
	Link, Parent string // the host sub-interface and its parent; or the bridge of a routed network, and ""
	// Containers has the MAC address of each container address. It is zero for ipvlan.
	Containers map[netip.Addr]MAC
	// Own are Link's own IPv4 addresses, each a /32. They count as OnLink while the host's arp_ignore keeps the kernel
	// from replying for them.
	Own []netip.Addr
	// OnLink are addresses in the containers' subnets. Link answers the containers' ARP requests and neighbor
	// solicitations for them.
	OnLink []netip.Addr
	// OffLink are addresses outside these subnets. The containers' packets to them go to Link instead of the LAN's router.
	OffLink []netip.Addr
	// MDNSSources are Link's own addresses, if the containers may hear the host's mDNS responses from them. Parent keeps
	// these responses off the LAN.
	MDNSSources []netip.Addr
}

// The firewall recognizes an mDNS response by these values.
const (
	MDNSPort       = 5353
	DNSFlagsOffset = 10   // counted from the start of the UDP header
	DNSResponseBit = 0x80 // QR, in the first byte of the flags
)
