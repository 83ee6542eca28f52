package policy

import (
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/datapath"
)

// zone is a set of addresses outside a network that all rules treat the same.
type zone struct {
	name  string // the zone's name, which is unique within the network
	class datapath.Class
	nets  []netip.Prefix
}

var everywhere = prefixes("0.0.0.0/0", "::/0")

// zones divides the address space into the fewest zones that the rules distinguish. Two subnets are either nested or
// disjoint, so a zone consists of subnets minus the nested subnets that the rules treat differently.
func zones(p Policy) []zone {
	var named []netip.Prefix
	for _, x := range p.peers(KindNet) {
		named = append(named, x.Net)
	}
	byKind := p.TellsLANFromInternet()
	nets := slices.Concat(everywhere, named)
	if byKind {
		nets = slices.Concat(nets, datapath.LANNets, p.OnLink)
	}
	nets = datapath.WithNAT64(nets)
	slices.SortFunc(nets, netip.Prefix.Compare)
	nets = slices.Compact(nets)
	sets := map[string]*netipx.IPSetBuilder{}
	var order []string
	for _, n := range nets {
		key := zoneName(n, named, p.OnLink, byKind)
		if sets[key] == nil {
			sets[key] = &netipx.IPSetBuilder{}
			order = append(order, key)
		}
		sets[key].AddPrefix(n)
		for _, in := range nets {
			if in != n && n.Overlaps(in) && in.Bits() > n.Bits() {
				sets[key].RemovePrefix(in)
			}
		}
	}
	var out []zone
	for _, key := range order {
		if s, err := sets[key].IPSet(); err == nil && len(s.Prefixes()) > 0 {
			out = append(out, zone{name: key, nets: s.Prefixes()})
		}
	}
	return out
}

// zoneName returns the name of the zone for a subnet. The name lists the rules' subnets that contain the subnet,
// smallest first, followed by "lan", "on-link" or "wan" if the rules distinguish these, or else by "any".
func zoneName(n netip.Prefix, named, onLink []netip.Prefix, byKind bool) string {
	behind := n // behind is the embedded IPv4 subnet if n is a NAT64 prefix, and n itself otherwise
	if datapath.NAT64.Overlaps(n) && n.Bits() >= datapath.NAT64.Bits() {
		behind = netip.PrefixFrom(Behind(n.Addr()), n.Bits()-datapath.NAT64.Bits())
	}
	within := func(n netip.Prefix) func(netip.Prefix) bool {
		return func(p netip.Prefix) bool { return p.Bits() <= n.Bits() && p.Contains(n.Addr()) }
	}
	var around []string
	for _, x := range named {
		if within(n)(x) || within(behind)(x) {
			around = append(around, x.String())
		}
	}
	slices.SortFunc(around, func(a, b string) int { return netip.MustParsePrefix(b).Bits() - netip.MustParsePrefix(a).Bits() })
	switch {
	case !byKind:
		around = append(around, "any")
	case slices.ContainsFunc(datapath.LANNets, within(behind)):
		around = append(around, "lan")
	case slices.ContainsFunc(onLink, within(n)):
		around = append(around, "on-link")
	default:
		around = append(around, "wan")
	}
	return strings.Join(slices.Compact(around), " ")
}
