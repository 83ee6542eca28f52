package ruleset

import (
	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/internal/datapath"
)

// A container publishes its ports on one network, and the policy of another may name them. Translating such a port to the
// container's address on that other network would send requests and replies through different interfaces, which strict
// reverse path filtering drops, also in the container. So the port keeps its address, and these rules apply the policy there.

func portRuleSets() (defs []Set) {
	verdict := []field{fieldDeny}
	for _, v6 := range families {
		defs = append(defs,
			Set{Set: datapath.SetPortRuleClients, v6: v6, Ranged: true, Key: []field{fieldSubnet, fieldTo, fieldProto, fieldPorts}, data: verdict},
			Set{Set: datapath.SetPortRuleDefault, v6: v6, Ranged: true, Key: []field{fieldSubnet, fieldProto, fieldPorts}, data: verdict},
			Set{Set: datapath.SetPortRuleHost, v6: v6, Ranged: true, Key: []field{fieldSubnet, fieldProto, fieldPorts}, data: verdict})
	}
	return defs
}

// portRules returns the rules for those ports. Their verdict includes that of the address's own network, so an allowed
// packet skips the other rules for the server.
func portRules() []Rule {
	accept, leave := verdict(expr.VerdictAccept), verdict(expr.VerdictReturn)
	within := isIn("pass", iif, oif)
	rs := []Rule{
		// The port may be on a network without a policy.
		in("policies", goTo("port_rules")),
		// With br_netfilter, the frames between the ports of a bridge pass here too.
		in("port_rules", within, lacksCtBits(expr.CtKeySTATUS, ctStatusDNAT), leave),
	}
	for _, v6 := range families {
		ip, from, to := family(v6), saddr(v6), daddr(v6)
		name := func(set datapath.Set) string { return suffix(string(set)+"_range", v6) }
		clients, others, host := name(datapath.SetPortRuleClients), name(datapath.SetPortRuleDefault), name(datapath.SetPortRuleHost)
		own, shared, routed := suffix("hairpin", v6), suffix("shared_subnets", v6), suffix("routed_nets", v6)
		rs = append(rs,
			// A client that shares a network with the server is no outside client.
			in("port_rules", reply, within, ip, isIn(own, to, oif), leave),
			in("port_rules", reply, ip, isIn(shared, to, oif, from), leave),
			in("port_rules", reply, ip, isIn(routed, to, iif), leave),
			// A reply gets the verdict of its request.
			in("port_rules", reply, ip, verdictFrom(clients, to, from, l4proto, sport), accept),
			in("port_rules", reply, ip, verdictFrom(others, from, l4proto, sport), accept),
			in("port_rules", reply, ip, leave),
			// A client that shares a network with the server is no outside client.
			in("port_rules", within, ip, isIn(own, from, iif), leave),
			in("port_rules", ip, isIn(shared, from, iif, to), leave),
			in("port_rules", ip, isIn(routed, from, oif), leave),
			// Some clients have a verdict of their own.
			in("port_rules", ip, verdictFrom(clients, from, to, l4proto, dport), accept),
			in("port_rules", ip, verdictFrom(others, to, l4proto, dport), accept),
			// The policy of another of the server's networks may decide about this port.
			in("from_host", request, ip, verdictFrom(host, to, l4proto, dport), accept),
			in("to_host", reply, ip, verdictFrom(host, from, l4proto, sport), accept))
	}
	return rs
}
