package upgradenotes

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/engine"
)

// findClosedOnLinkPrefixes names the networks whose policy closes a path to or from one of the host's public IPv6
// prefixes, once that counts as lan.
func findClosedOnLinkPrefixes(f Facts) (notes []string) {
	prefixes := f.publicIPv6Prefixes()
	for _, shown := range f.Policies {
		n, found := f.network(shown.ID)
		rules, err := policy.Parse(shown.Policy)
		if !found || err != nil || !meetsIPv6(n, rules) {
			continue
		}
		for _, prefix := range prefixes {
			if rules.ClosedBy(prefix) {
				notes = append(notes, fmt.Sprintf("%s: its policy treats %s, a prefix of this host, as lan too, which closes paths that "+
					"were open as internet. To keep one open, name that prefix in an allow rule, and narrow a deny rule for lan", subject(n), prefix))
			}
		}
	}
	return notes
}

// meetsIPv6 reports whether a policy judges IPv6 addresses. Published ports have IPv6 clients even on a network without
// IPv6.
func meetsIPv6(n engine.Network, rules policy.Policy) bool {
	return n.EnableIPv6 || n.Options["bridge"] != "" || rules.LimitsIngress()
}

func (f Facts) publicIPv6Prefixes() []netip.Prefix {
	var prefixes []netip.Prefix
	for _, link := range f.Links {
		prefixes = append(prefixes, link.Addrs...)
	}
	prefixes = slices.DeleteFunc(prefixes, func(p netip.Prefix) bool { return p.Addr().Is4() || p.IsSingleIP() })
	return policy.PublicPrefixes(prefixes)
}
