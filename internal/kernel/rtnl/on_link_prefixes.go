package rtnl

import (
	"context"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// shortestOnLinkPrefix is the length of a whole site's prefix. Shorter routes without a router are a VPN's way to the
// internet, such as 2000::/3.
const shortestOnLinkPrefix = 48

// OnLinkPrefixes returns the global IPv6 prefixes that the host reaches without a router, and those of its addresses.
// A prefix may appear several times.
func (l *Links) OnLinkPrefixes(ctx context.Context) (prefixes []netip.Prefix, err error) {
	routes, err := l.Routes(ctx, unix.RT_TABLE_UNSPEC)
	if err != nil {
		return nil, err
	}
	for _, r := range routes {
		if r.leadsToOnLinkPrefix() {
			prefixes = append(prefixes, r.To)
		}
	}
	addrs, err := l.AddressesOf(ctx)
	if err != nil {
		return nil, err
	}
	for _, ofLink := range addrs {
		for _, a := range ofLink {
			if isPrefixOfLink(a) {
				prefixes = append(prefixes, a.Masked())
			}
		}
	}
	return prefixes, nil
}

// isPrefixOfLink reports whether a prefix is a global one of IPv6, with a length that the prefix of a link can have.
func isPrefixOfLink(p netip.Prefix) bool {
	return p.Addr().Is6() && p.Addr().IsGlobalUnicast() && p.Bits() >= shortestOnLinkPrefix && !p.IsSingleIP()
}

func (r RouteEntry) leadsToOnLinkPrefix() bool {
	isDirect := func(h Hop) bool { return !h.Router.IsValid() }
	return r.Type == unix.RTN_UNICAST && isPrefixOfLink(r.To) && slices.ContainsFunc(r.Hops, isDirect)
}

// changesOnLinkPrefix reports whether a route message is about an on-link IPv6 prefix outside fc00::/7.
func changesOnLinkPrefix(msg []byte) bool {
	r, err := parseRoute(msg)
	return err == nil && r.leadsToOnLinkPrefix() && !r.To.Addr().IsPrivate()
}
