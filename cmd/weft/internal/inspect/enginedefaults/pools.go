package enginedefaults

import (
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/ipam/options"
)

// Pools returns the value of POOLS that follows Docker's default-address-pools, and the pools that weft cannot use.
//
// Docker avoids the host's IPv4 routes, and so weft's subnets, but not its IPv6 routes. It allocates from the bottom,
// so weft takes the upper half of an IPv6 pool.
func Pools(pools []engine.Pool) (setting string, unusable []netip.Prefix) {
	var ranges []string
	for _, p := range withoutNested(pools) {
		r := options.Range{Prefix: p.Base.Masked(), Size: p.Size}
		if r.Prefix.Addr().Is6() {
			r.Prefix = netip.PrefixFrom(netipx.PrefixLastIP(r.Prefix), r.Prefix.Bits()+1).Masked()
		}
		if _, err := options.ParsePools(r.String()); err != nil {
			unusable = append(unusable, p.Base)
			continue
		}
		ranges = append(ranges, r.String())
	}
	return strings.Join(ranges, ","), unusable
}

// withoutNested sorts pools and drops those that lie in another, as Docker does.
func withoutNested(pools []engine.Pool) (list []engine.Pool) {
	byBase := func(a, b engine.Pool) int { return a.Base.Compare(b.Base) }
	for _, p := range slices.SortedStableFunc(slices.Values(pools), byBase) {
		if len(list) == 0 || !list[len(list)-1].Base.Overlaps(p.Base) {
			list = append(list, p)
		}
	}
	return list
}

// Exceeds reports whether a value of POOLS yields subnets outside Docker's pools of the same IP family.
func Exceeds(setting string, pools []engine.Pool) bool {
	ranges, _ := options.ParsePools(setting) // The plugin uses its defaults instead of an invalid value.
	var builder netipx.IPSetBuilder
	for _, p := range pools {
		builder.AddPrefix(p.Base.Masked())
	}
	allowed, _ := builder.IPSet() // An invalid pool allows nothing.
	for _, p := range pools {
		otherFamily := func(r options.Range) bool { return r.Prefix.Addr().Is4() != p.Base.Addr().Is4() }
		own := slices.DeleteFunc(slices.Clone(ranges), otherFamily)
		if len(own) == 0 || slices.ContainsFunc(own, func(r options.Range) bool { return !allowed.ContainsPrefix(r.Prefix) }) {
			return true
		}
	}
	return false
}
