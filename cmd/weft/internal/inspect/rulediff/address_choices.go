package rulediff

import (
	"cmp"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// addressQuery asks for addresses that a condition has, or lacks.
type addressQuery struct {
	cond         *condition
	has          bool
	peerOnBridge bool // whether the sample's peer is on another bridge of the host
}

// addressChoice is an address that a variant may get.
type addressChoice struct {
	addr    netip.Addr
	isLocal bool
	link    string // the interface whose subnet has it, or ""
}

// addressChoices returns the best address first. It searches once for each query.
func (c *comparison) addressChoices(q addressQuery) []addressChoice {
	list, known := c.addresses[q]
	if known {
		return list
	}
	named := q.cond.someAddresses()
	slices.SortStableFunc(named, func(a, b netip.Addr) int { return cmp.Compare(c.distance(q, a), c.distance(q, b)) })
	for _, addrs := range [][]netip.Addr{named, {distantPeers[c.family]}, c.containerAddresses(q.cond), c.local} {
		for _, addr := range addrs {
			if familyOf(addr) != c.family || q.cond.hasAddress(addr) != q.has {
				continue
			}
			l, _ := linkWith(c.links, addr)
			list = append(list, addressChoice{addr, slices.Contains(c.local, addr), l.Name})
		}
	}
	c.addresses[q] = list
	return list
}

// distance is 0 if an address keeps a sample's peer outside, or on a bridge of Docker's, and 1 if it moves it.
func (c *comparison) distance(q addressQuery, addr netip.Addr) int {
	if _, isOnBridge := linkWith(c.otherBridges, addr); isOnBridge == q.peerOnBridge {
		return 0
	}
	return 1
}

// someAddresses returns addresses near both ends of the condition's first ranges.
func (c *condition) someAddresses() (list []netip.Addr) {
	const most = 8
	for _, r := range c.addresses[:min(len(c.addresses), most)] {
		if r.From() == r.To() {
			list = append(list, r.From())
		} else {
			list = append(list, r.From().Next(), r.To().Prev())
		}
	}
	return list
}

// containerAddresses returns addresses of the network: near both ends of its subnets, and next to the ends of each
// part that a condition selects.
func (c *comparison) containerAddresses(cond *condition) (list []netip.Addr) {
	for _, subnet := range c.network.Subnets {
		whole := netipx.RangeOfPrefix(subnet)
		list = append(list, whole.From().Next().Next(), whole.To().Prev())
		selected := cond.addresses
		if cond.set != nil {
			selected = cond.set.within(subnet)
		}
		for _, r := range selected {
			if whole.Overlaps(r) {
				list = append(list, r.From(), r.From().Next(), r.To().Next())
			}
		}
	}
	return list
}
