package dhcp

import (
	"net/netip"
	"slices"
)

// Server is a DHCP server that has made an offer.
type Server struct {
	Address netip.Addr // zero with DHCPv6
	Offered netip.Prefix
	Router  netip.Addr
}

// OtherSubnetError is an [ErrSilent] after which only servers of another subnet are known to run, as when the LAN has a
// new router.
type OtherSubnetError struct {
	Link    string
	Subnet  netip.Prefix
	silence error
}

func (e *OtherSubnetError) Error() string { return e.silence.Error() }
func (e *OtherSubnetError) Unwrap() error { return e.silence }

// OtherSubnet returns the subnet that has replaced own, judging by the servers of its LAN. ok is false if any of them
// serves own, or if they disagree.
func OtherSubnet(own netip.Prefix, servers []Server) (other netip.Prefix, ok bool) {
	if !own.IsValid() || len(servers) == 0 {
		return netip.Prefix{}, false
	}
	other = servers[0].Offered.Masked()
	for _, s := range servers {
		if s.serves(own) || s.Offered.Masked() != other {
			return netip.Prefix{}, false
		}
	}
	return other, other.Addr().IsGlobalUnicast() && !other.IsSingleIP()
}

// serves reports whether a server offers an address of a subnet, or is in that subnet and has a second one beside it.
func (s Server) serves(subnet netip.Prefix) bool {
	return subnet.Contains(s.Offered.Addr()) || subnet.Contains(s.Address) && !subnet.Overlaps(s.Offered)
}

// noteServer adds the sender of an offer to the servers that the exchange has heard.
func (x *exchange) noteServer(offer Lease) {
	s := Server{Address: offer.Server, Offered: offer.Address, Router: offer.Router}
	i := slices.IndexFunc(x.heard, func(o Server) bool { return o.Address == s.Address })
	switch {
	case i < 0 && len(x.heard) < maxServers:
		x.heard = append(x.heard, s)
	case s.serves(x.within): // no other server may hide this one
		x.heard[max(i, 0)] = s
	}
}
