package ruleset

import (
	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// Older kernels look up a reverse path only in the prerouting hook, where the outgoing link is unknown. There, the
// check covers packets between the subnets of routed networks, and the forward chains trust no other packet.
//
// Upstream: seen on Linux 5.10 (not 6.1).

// mayBeForged matches, in the forward hook, the packets from a routed network's address that have passed no reverse path
// check. other is the one of the packet's addresses that the rule does not know to be in the network's subnets.
func mayBeForged(support Support, v6 bool, other source) []expr.Any {
	if support.ForwardFIB {
		return failsReversePath()
	}
	return isNotIn(suffix("routed_subnets", v6), other)
}

// earlyReversePathChain returns the chain of earlyReversePath. It runs after all translations.
func earlyReversePathChain(t *nftables.Table) *nftables.Chain {
	accept := nftables.ChainPolicyAccept
	return &nftables.Chain{
		Name: "reverse_path", Table: t, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPrioritySecurity, Policy: &accept,
	}
}

// earlyReversePath returns the rules that drop forged packets before they are routed.
func earlyReversePath() []Rule {
	accept := verdict(expr.VerdictAccept)
	rs := []Rule{
		// Replies and ICMP errors may take any path.
		in("reverse_path", isReply(), accept),
		in("reverse_path", related, accept),
		// The host does not route these links, so they may have the same subnet.
		in("reverse_path", isIn("internal", iif), accept),
		in("reverse_path", isIn("switched", iif), accept),
	}
	for _, v6 := range families {
		subnets := suffix("routed_subnets", v6)
		rs = append(rs, in("reverse_path", family(v6), isIn(subnets, saddr(v6)), isIn(subnets, daddr(v6)), failsReversePath(), drop()))
	}
	return rs
}
