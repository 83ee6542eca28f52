package options

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/ipam/internal/allocator"
)

// Range is a source of automatic pools: Prefix is split into pools with prefix length Size.
type Range struct {
	Prefix netip.Prefix
	Size   int
}

// String returns the form that ParsePools reads.
func (r Range) String() string { return fmt.Sprintf("%s:%d", r.Prefix, r.Size) }

// ParsePools parses a comma-separated list of cidr:size, as in 10.0.0.0/8:24,fd00:1::/48:64. An
// empty list means the defaults.
func ParsePools(s string) ([]Range, error) {
	if strings.TrimSpace(s) == "" {
		return nil, nil
	}
	var out []Range
	for f := range strings.SplitSeq(s, ",") {
		f = strings.TrimSpace(f)
		at := strings.LastIndexByte(f, ':')
		if at < 0 {
			if _, err := netip.ParsePrefix(f); err != nil {
				return nil, fmt.Errorf("%q: not a subnet; write CIDR:SIZE as in 10.0.0.0/8:24", Clip(f))
			}
			return nil, fmt.Errorf("%q: no size; write CIDR:SIZE as in 10.0.0.0/8:24", Clip(f))
		}
		p, err := netip.ParsePrefix(f[:at])
		if err != nil {
			return nil, fmt.Errorf("%q: not a subnet; write CIDR:SIZE as in 10.0.0.0/8:24", Clip(f))
		}
		if err := allocator.CheckSubnet(p); err != nil {
			return nil, fmt.Errorf("%q: %w", Clip(f), err)
		}
		size, err := strconv.Atoi(f[at+1:])
		if most := p.Addr().BitLen() - 2; err != nil || size < p.Bits() || size > most {
			return nil, fmt.Errorf("%q: invalid size; use a prefix length from %d to %d, as in %s:%d", Clip(f), p.Bits(), most, p, min(max(p.Bits(), 24), most))
		}
		for _, o := range out {
			if o.Prefix.Overlaps(p) {
				return nil, fmt.Errorf("%s overlaps %s; leave one out", p, o.Prefix)
			}
		}
		out = append(out, Range{p, size})
	}
	return out, nil
}

// DefaultPools4 are used if the setting POOLS has no IPv4 range. The host's own networks are usually in 10.0.0.0/8 or
// 192.168.0.0/16, so 172.16.0.0/12 comes first.
var DefaultPools4 = []Range{
	{netip.MustParsePrefix("172.16.0.0/12"), 24},
	{netip.MustParsePrefix("10.0.0.0/8"), 24},
	{netip.MustParsePrefix("192.168.0.0/16"), 24},
}

// swarmPools4 are the defaults for the networks of a swarm, which the host does not see in its routes. They begin far
// from where another weft on the host and the engine's own overlay driver allocate subnets.
var swarmPools4 = []Range{
	{netip.MustParsePrefix("10.128.0.0/9"), 24},
	{netip.MustParsePrefix("192.168.0.0/16"), 24},
	{netip.MustParsePrefix("172.16.0.0/12"), 24},
	{netip.MustParsePrefix("10.0.0.0/9"), 24},
}

// ForSwarm adds the default IPv4 ranges of swarm networks if ranges has no IPv4 range.
func ForSwarm(ranges []Range) []Range {
	if slices.ContainsFunc(ranges, func(r Range) bool { return r.Prefix.Addr().Is4() }) {
		return ranges
	}
	return append(ranges, swarmPools4...)
}

// ULASize is the prefix length of pools in this host's RFC 4193 prefix.
const ULASize = 64

// NewULA returns a random /48 as specified by RFC 4193.
func NewULA() netip.Prefix {
	b := [16]byte{0xfd}
	_, _ = rand.Read(b[1:6]) // crypto/rand.Read never fails
	return netip.PrefixFrom(netip.AddrFrom16(b), 48)
}

// Choose returns the first free pool in the ranges. bits is the requested prefix length, or 0 for
// each range's own.
func Choose(ranges []Range, bits int, avoid []netip.Prefix) (netip.Prefix, error) {
	avoid = slices.SortedFunc(slices.Values(avoid), func(a, b netip.Prefix) int { return a.Addr().Compare(b.Addr()) })
	var tried []string
	for _, r := range ranges {
		size := cmp.Or(bits, r.Size)
		if size < r.Prefix.Bits() {
			continue
		}
		tried = append(tried, r.Prefix.String())
		if p, ok := firstFree(r.Prefix, size, avoid); ok {
			return p, nil
		}
	}
	what := "no free pool"
	if bits != 0 {
		what = fmt.Sprintf("no free /%d", bits)
	}
	if len(tried) == 0 {
		return netip.Prefix{}, fmt.Errorf("%s: no range of POOLS is that large; set --subnet, or extend POOLS", what)
	}
	return netip.Prefix{}, fmt.Errorf("%s left in %s beside %d networks in use by pools and by the host's routes, addresses and resolvers; "+
		"remove networks, set --subnet, or extend POOLS",
		what, strings.Join(tried, ", "), len(avoid))
}

// firstFree tries the subnets of r in order and skips each conflicting network as a whole. avoid is
// sorted by address, so each network is looked at once.
func firstFree(r netip.Prefix, size int, avoid []netip.Prefix) (netip.Prefix, bool) {
	for at := r.Addr(); at.IsValid() && r.Contains(at); {
		p := netip.PrefixFrom(at, size)
		if len(avoid) == 0 || netipx.PrefixLastIP(p).Less(avoid[0].Addr()) {
			return p, true
		}
		a := avoid[0]
		avoid = avoid[1:]
		if !p.Overlaps(a) {
			continue
		}
		if a.Bits() > size {
			a = p
		}
		at = netipx.PrefixLastIP(a).Next() // the next address starts a subnet, because both prefixes end on a subnet boundary
	}
	return netip.Prefix{}, false
}
