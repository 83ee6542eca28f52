package policy

import (
	"net/netip"
	"slices"
)

// With IPv6, the devices of a LAN have public addresses from the provider's prefix. But on a rented server, the same
// prefix may hold the machines of strangers. So an address in one of the host's on-link prefixes is judged twice, as
// internet and as lan, and a connection needs both verdicts.

// WithOnLink returns the policy as it applies on a host with these on-link IPv6 prefixes. The result is for decisions
// only: its text does not have the prefixes.
func (p Policy) WithOnLink(prefixes []netip.Prefix) Policy {
	p.OnLink = PublicPrefixes(prefixes)
	return p
}

// PublicPrefixes returns those of the prefixes that are not private, sorted.
func PublicPrefixes(prefixes []netip.Prefix) (public []netip.Prefix) {
	for _, prefix := range prefixes {
		if !Private(prefix.Addr()) {
			public = append(public, prefix.Masked())
		}
	}
	slices.SortFunc(public, netip.Prefix.Compare)
	return slices.Compact(public)
}

// TellsLANFromInternet reports whether the policy may treat private and public addresses differently.
func (p Policy) TellsLANFromInternet() bool {
	return p.Leaving() == EgressInternet || p.Leaving() == EgressLAN || len(p.peers(KindInternet, KindLAN)) > 0
}

// isOnLink reports whether a party is an outside address in one of the host's on-link prefixes.
func (p Policy) isOnLink(x Party) bool {
	return !x.Member && slices.ContainsFunc(p.OnLink, func(prefix netip.Prefix) bool { return prefix.Contains(x.Addr) })
}

// asLAN returns a party as the second verdict sees it.
func (p Policy) asLAN(x Party) Party {
	x.countsAsLAN = p.isOnLink(x)
	return x
}

// private reports whether an outside address matches lan, and not internet.
func (p Party) private() bool { return p.countsAsLAN || Private(p.Addr) }

// DependsOnLink reports whether the host's on-link prefixes can change a verdict of the Table.
func (t *Table) DependsOnLink() bool { return t != nil && t.dependsOnLink }

// OnLink returns the public on-link prefixes that the Table applies.
func (t *Table) OnLink() []netip.Prefix {
	if t == nil {
		return nil
	}
	return t.policy.OnLink
}

// WithOnLink returns the Table for a host with these on-link IPv6 prefixes, or t itself if they change nothing. here
// has the local containers.
func (t *Table) WithOnLink(prefixes []netip.Prefix, here []Container) *Table {
	if !t.DependsOnLink() || slices.Equal(PublicPrefixes(prefixes), t.OnLink()) {
		return t
	}
	return newTable(t.policy.WithOnLink(prefixes), t.place, t.routedSubnets).With(here, t.others)
}
