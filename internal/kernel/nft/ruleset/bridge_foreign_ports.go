package ruleset

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

func foreignPortSets() []Set { return []Set{{Set: datapath.SetForeignPorts, Key: []field{fieldLink}}} }

func foreignPortChains(t *nftables.Table) []*nftables.Chain {
	return []*nftables.Chain{
		// Chain foreign_input selects what a container behind an egress gateway sends to this host through a bridge of Docker's.
		{
			Name: "foreign_input", Table: t, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookInput,
			Priority: new(nftables.ChainPriority(-200)), Policy: new(nftables.ChainPolicyAccept),
		},
		// Chain foreign_port keeps that container from bypassing its gateway there.
		{Name: "foreign_port", Table: t},
	}
}

// foreignPorts is privateOnly for the networks of other programs, where weft knows only the container's bridge port. The
// frames for the bridge's other containers do not pass these rules.
func foreignPorts() []Rule {
	rs := []Rule{
		in("foreign_input", isIn(string(datapath.SetForeignPorts), iif), goTo("foreign_port")),
		// Neighbor discovery uses multicast and link-local addresses.
		in("foreign_port", isICMP(unix.IPPROTO_ICMPV6, 130, 143), verdict(expr.VerdictAccept)),
		// The internet is reached through the egress gateway, or not at all.
		in("foreign_port", ip4, isPublic(false, daddr(false)), counter(), drop()),
		in("foreign_port", ip6, isPublic(true, daddr(true)), counter(), drop()),
	}
	for _, t := range dnsTransports {
		// A DNS server on the LAN or on this host would pass the query on.
		rs = append(rs, in("foreign_port", slices.Concat(isByte(l4proto, t.proto), isPort(datapath.DNSPort)), counter(), drop()))
	}
	return rs
}
