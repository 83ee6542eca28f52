package ruleset

import (
	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/internal/datapath"
)

// This file has the rules for containers that use a published port of a container on another bridge.

func betweenBridgesSets() (defs []Set) {
	for _, v6 := range families {
		defs = append(defs,
			Set{Set: datapath.SetSharedSubnets, v6: v6, Key: []field{fieldSubnet, fieldLink, fieldTo}},
			Set{Set: datapath.SetMemberAlias, v6: v6, Key: []field{fieldLink, fieldHost}, data: []field{fieldClass}},
			Set{Set: datapath.SetMasqueradeBridges, v6: v6, Key: []field{fieldLink}},
		)
	}
	return defs
}

// masqueradeBetweenBridges returns the rules for the source address of a published port's clients on the instance's
// other bridges. Docker and other instances masquerade the clients on their bridges themselves.
func masqueradeBetweenBridges() (rs []Rule) {
	published := ctBits(expr.CtKeySTATUS, ctStatusDNAT)
	for _, v6 := range families {
		ip, client := family(v6), saddr(v6)
		hasOption := isIn(suffix("masquerade_bridges", v6), oif)
		rs = append(rs,
			// With masquerade_bridges=true, translate the client as if it left the host, as Docker does.
			in("postrouting", published, ip, hasOption, isIn("bridges", iif), snat("snat", v6, client)),
			in("postrouting", published, ip, hasOption, isIn("bridges", iif), isIn(suffix("masquerade", v6), client), masquerade()),
			// Masquerade a client on another bridge of the server, to which the server would otherwise reply directly.
			in("postrouting", published, ip, isIn(suffix("shared_subnets", v6), client, iif, daddr(v6)), masquerade()),
		)
	}
	return rs
}

// sharedNetworkPolicy returns the rules that keep a client from bypassing the policy of a network that it shares with the
// server, by way of a port that the server publishes on another network.
func sharedNetworkPolicy() []Rule {
	rs := []Rule{
		// At a published port, the policy of a network that has both containers must allow the connection too.
		in("both_policies", ctBits(expr.CtKeySTATUS, ctStatusDNAT), goTo("shared_network")),
	}
	for _, v6 := range families {
		ip, from, to := family(v6), saddr(v6), daddr(v6)
		shared, member, alias := suffix("shared_subnets", v6), suffix("member", v6), suffix("member_alias", v6)
		rs = append(rs,
			// The client's elements have a verdict for each class of its network, and so for the server's.
			in("shared_network", request, ip, isIn(shared, from, iif, to), priorityFrom(member, from), priorityFrom(alias, iif, to), goTo(suffix("asks", v6))),
			in("shared_network", reply, ip, isIn(shared, to, oif, from), priorityFrom(alias, oif, from), goTo(suffix("answered", v6))),
			// Drop the request if the groups of either side are unknown, as for an address that the client has added itself.
			in("shared_network", request, ip, isIn("policed", iif), isIn(shared, from, iif, to), drop()),
		)
	}
	return rs
}
