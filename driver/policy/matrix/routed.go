package matrix

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/policy"
)

// decide returns the verdict of the network's policy p for a query.
func (s side) decide(p policy.Policy, q Question) policy.Decision {
	n := s.network
	p = p.ForRouted(n.RoutedSubnets).WithOnLink(n.OnLink)
	client, server := n.member(q.From), n.member(q.To)
	v6 := isIPv6(q.From) || isIPv6(q.To)
	if s.from.Member {
		s.from.Addr = client.addr(v6)
	}
	if s.to.Member {
		s.to.Addr = server.addr(v6)
	}
	path := policy.Path{RoutedSubnets: n.RoutedSubnets, SharesGroups: !n.LocalGroups, AcrossHosts: client.Host != server.Host}
	return p.DecideOn(path, s.from, s.to, q.Proto, q.Port)
}

// member returns the container that a word names, or the zero Member.
func (n Network) member(word string) Member {
	if i := slices.IndexFunc(n.Members, func(m Member) bool { return m.Matches(word) }); i >= 0 {
		return n.Members[i]
	}
	return Member{}
}

// addr returns the container's address of an IP family, or the zero Addr.
func (m Member) addr(v6 bool) netip.Addr {
	for _, a := range m.Addrs {
		if a.Is6() == v6 {
			return a
		}
	}
	return netip.Addr{}
}

func isIPv6(word string) bool {
	a, err := netip.ParseAddr(word)
	return err == nil && a.Is6()
}
