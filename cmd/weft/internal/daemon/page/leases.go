package page

import (
	"net/netip"
	"time"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// Lease is the DHCP lease of one of an endpoint's addresses.
type Lease struct {
	Address netip.Addr `json:"address"`
	Expires time.Time  `json:"expires"`
	Refused bool       `json:"refused,omitempty"` // the server has taken the address back

	link string
	mac  string
}

// leaseIndex has the leases by address. Several LANs can have the same address.
type leaseIndex map[netip.Addr][]Lease

func indexLeases(pools []poolstatus.Pool) leaseIndex {
	index := leaseIndex{}
	for _, p := range pools {
		if p.DHCP == nil {
			continue
		}
		for _, l := range p.DHCP.Leases {
			lease := Lease{Address: l.Address, Expires: l.Expires.Truncate(time.Second), Refused: l.Refused, link: p.DHCP.Link, mac: l.MAC}
			index[l.Address] = append(index[l.Address], lease)
		}
	}
	return index
}

// of returns the leases of an endpoint whose network is on link. With ipvlan, their MAC address is not the endpoint's.
func (index leaseIndex) of(e status.Endpoint, link string) (list []Lease) {
	for _, a := range e.Addrs {
		for _, l := range index[a.Addr()] {
			if l.link == link || l.mac == e.MAC.String() {
				list = append(list, l)
			}
		}
	}
	return list
}
