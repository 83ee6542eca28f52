package ruleset

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

const llmnrPort = 5355

// nameResponses returns the rules that keep the host's mDNS and LLMNR responders from telling the LAN the addresses of
// a host sub-interface, which only containers can reach.
func nameResponses() (rs []Rule) {
	accept := verdict(expr.VerdictAccept)
	for _, number := range []uint16{datapath.MDNSPort, llmnrPort} {
		fromResponder := slices.Concat(isByte(l4proto, unix.IPPROTO_UDP), is(sport, port(number)))
		// Queries pass, so that the host finds the names of containers.
		rs = append(rs, in("raw_output", fromResponder, isIn("own", oif), isDNSResponse(), goTo("name_response")))
	}
	for _, v6 := range families {
		// A unicast response may go to a container.
		rs = append(rs, in("name_response", family(v6), isIn(suffix("attached", v6), oif, daddr(v6)), accept))
	}
	fromLinkLocal := is(payload(expr.PayloadBaseNetworkHeader, 8, 2), []byte{0xfe, 0x80})
	// The filter on the parent does not know the link-local address.
	rs = append(rs, in("name_response", family(true), fromLinkLocal, drop()))
	for _, group := range []netip.Addr{netip.MustParseAddr("224.0.0.251"), netip.MustParseAddr("ff02::fb")} {
		toGroup := slices.Concat(family(group.Is6()), is(daddr(group.Is6()), group.AsSlice()))
		// A multicast response may go to the containers if a filter on the parent drops the LAN's copy.
		rs = append(rs, in("name_response", toGroup, isIn(string(SetMDNSFiltered), oif), accept))
	}
	// All others would reach the LAN.
	return append(rs, in("name_response", drop()))
}

// isDNSResponse matches a UDP datagram whose DNS header has the QR bit.
func isDNSResponse() []expr.Any {
	return append(concat(payload(expr.PayloadBaseTransportHeader, datapath.DNSFlagsOffset, 1)),
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 1, Mask: []byte{datapath.DNSResponseBit}, Xor: []byte{0}},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: firstRegister, Data: []byte{0}},
	)
}
