package infoblox_test

import (
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// The emulator's ranges follow these sources:
//   - NIOS 9.0's manual, "Configuring the Next Available Network or IP Address": the next available address is the
//     first unused one of a network, a DHCP range or a reserved range.
//   - That page, and infobloxopen/terraform-provider-infoblox#314: a network's next available address is in no range.
//   - infobloxopen/infoblox-client, objects.py: the argument FIRST-LAST,VIEW, the fields of a range, and the types of
//     usage. Its issue 149: the argument must match a range.

// These are values of a range's server_association_type. No DHCP server serves a reserved range.
const dhcpRange, reservedRange = "MEMBER", "NONE"

// plantRange adds a range to the default view.
func (e *emulator) plantRange(association, name string, addresses netipx.IPRange) *row {
	fields := object{
		"network_view": "default", "network": e.around("default", addresses.From()).text("network"),
		"start_addr": addresses.From().String(), "end_addr": addresses.To().String(), "server_association_type": association,
	}
	if name != "" {
		fields["name"] = name
	}
	e.plant(v6(addresses.From())+"range", fields)
	return e.rows[len(e.rows)-1]
}

func (r *row) addresses() netipx.IPRange {
	addresses, _ := netipx.ParseIPRange(r.text("start_addr") + "-" + r.text("end_addr"))
	return addresses
}

// rangeType returns the type of usage that a range gives its addresses.
func (r *row) rangeType() string {
	if r.text("server_association_type") == reservedRange {
		return "RESERVED_RANGE"
	}
	return "DHCP_RANGE"
}

func (e *emulator) ranges(network *row) []*row {
	return slices.DeleteFunc(slices.Clone(e.rows), func(r *row) bool {
		return !has("range ipv6range", r.kind) || r.net() != network.net() || r.text("network_view") != network.text("network_view")
	})
}

// supply returns the addresses from which func:nextavailableip chooses, or nil if text is no network and no range.
func (e *emulator) supply(view, text string) *netipx.IPSet {
	var b netipx.IPSetBuilder
	if addresses, err := netipx.ParseIPRange(text); err == nil {
		n := e.around(view, addresses.From())
		if n == nil || !slices.ContainsFunc(e.ranges(n), func(r *row) bool { return r.addresses() == addresses }) {
			return nil
		}
		b.AddRange(addresses)
	} else {
		p, _ := netip.ParsePrefix(text)
		n := e.around(view, p.Addr())
		if n == nil || n.net() != p {
			return nil
		}
		b.AddPrefix(p)
		b.Remove(p.Addr())
		if p.Addr().Is4() {
			b.Remove(netipx.PrefixLastIP(p))
		}
		for _, r := range e.ranges(n) {
			b.RemoveRange(r.addresses())
		}
	}
	set, _ := b.IPSet()
	return set
}

func (e *emulator) firstUnused(view string, supply *netipx.IPSet) (netip.Addr, bool) {
	for _, part := range supply.Ranges() {
		for a := part.From(); part.Contains(a); a = a.Next() {
			if !slices.ContainsFunc(e.rows, func(r *row) bool { return r.text("network_view") == view && r.addr() == a }) {
				return a, true
			}
		}
	}
	return netip.Addr{}, false
}
