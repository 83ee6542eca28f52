package mode

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// Checked reports whether the endpoint may send only from its own addresses.
func Checked(n record.Network, e record.Endpoint) bool {
	return !n.Options.NoAntispoof && !e.Sender.Any && e.MAC != (datapath.MAC{})
}

// antispoofElements returns the nftables set elements that list the source addresses the endpoint may use.
func antispoofElements(n record.Network, e record.Endpoint) []datapath.Element {
	if !Checked(n, e) {
		return nil
	}
	port := record.HostEnd(e.ID)
	list := []datapath.Element{{Set: datapath.SetPorts, Link: port}}
	for _, m := range append([]datapath.MAC{e.MAC}, e.Sender.MACs...) {
		list = append(list, datapath.Element{Set: datapath.SetSenders, Link: port, MAC: m})
		list = append(list, source(port, interfaceID(linkLocal, m)))
	}
	for _, a := range e.Addrs {
		list = append(list, source(port, a.Addr()))
		list = append(list, datapath.Element{Set: datapath.SetBindings, Link: port, MAC: e.MAC, Net: hostPrefix(a.Addr())})
	}
	if n.Options.Bridge != "" && n.Has(record.IPv6) {
		// Containers accept router advertisements from the LAN, and derive addresses from their MAC address (SLAAC).
		// The prefixes may change at any time, so an address with a zero prefix matches any prefix.
		list = append(list, source(port, interfaceID(netip.PrefixFrom(netip.IPv6Unspecified(), 64), e.MAC)))
	}
	for _, p := range allowedSources(e) {
		if p.IsSingleIP() {
			list = append(list, source(port, p.Addr()))
		} else {
			list = append(list, datapath.Element{Set: datapath.SetSourceNets, Link: port, Net: p})
		}
	}
	return list
}

// SourceAddrs returns the MAC and IP addresses that the endpoint may send from, or the zero value if it may send from
// any address.
func SourceAddrs(n record.Network, e record.Endpoint) datapath.InterfaceAddrs {
	if !Checked(n, e) {
		return datapath.InterfaceAddrs{}
	}
	return datapath.InterfaceAddrs{MAC: e.MAC, Addr4: e.Addr(record.IPv4), Addr6: e.Addr(record.IPv6)}
}

// HasFurtherAddress reports whether an address that the IPAM has not assigned to an endpoint is its own: one of
// allowed_addresses, or an IPv6 address that the kernel derives from its MAC address.
func HasFurtherAddress(e record.Endpoint, a netip.Addr) bool {
	if a.Is6() && interfaceID(netip.PrefixFrom(a, 64), e.MAC) == a {
		return true
	}
	return slices.ContainsFunc(e.Sender.Addrs, func(p netip.Prefix) bool { return p.IsSingleIP() && p.Addr() == a })
}

// MayUseAddress reports whether anti-spoofing lets an endpoint send from an address.
func MayUseAddress(e record.Endpoint, a netip.Addr) bool {
	isAssigned := slices.ContainsFunc(e.Addrs, func(p netip.Prefix) bool { return p.Addr() == a })
	isAllowed := slices.ContainsFunc(allowedSources(e), func(p netip.Prefix) bool { return p.Contains(a) })
	return isAssigned || isAllowed || HasFurtherAddress(e, a)
}

func source(port string, a netip.Addr) datapath.Element {
	return datapath.Element{Set: datapath.SetSources, Link: port, Net: hostPrefix(a)}
}

var linkLocal = netip.MustParsePrefix("fe80::/64")

// interfaceID returns the address in a /64 that the kernel derives from a MAC address (RFC 4291, appendix A).
func interfaceID(p netip.Prefix, m datapath.MAC) netip.Addr {
	a := p.Addr().As16()
	copy(a[8:], []byte{m[0] ^ 2, m[1], m[2], 0xff, 0xfe, m[3], m[4], m[5]})
	return netip.AddrFrom16(a)
}
