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
	if s.from.Member && n.unadvertised(s.to) {
		s.from.Addr = client.addr(v6)
		return p.DecideToUnadvertised(s.from, s.to, n.RoutedSubnets, q.Proto, q.Port)
	}
	if len(n.RoutedSubnets) == 0 || !s.from.Member || !s.to.Member || client.Host == server.Host {
		return p.Decide(s.from, s.to, q.Proto, q.Port)
	}
	s.from.Addr, s.to.Addr = client.addr(v6), server.addr(v6)
	return p.DecideAcrossHosts(s.from, s.to, q.Proto, q.Port)
}

// unadvertised reports whether a party is an address of a routed network that no host of its cluster advertises.
func (n Network) unadvertised(p policy.Party) bool {
	contains := func(subnet netip.Prefix) bool { return subnet.Contains(p.Addr) }
	return !n.LocalGroups && !p.Member && slices.ContainsFunc(n.RoutedSubnets, contains)
}

// member returns the container that a word names, or the zero Member.
func (n Network) member(word string) Member {
	if i := slices.IndexFunc(n.Members, func(m Member) bool { return m.matches(word) }); i >= 0 {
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
