package ruleset

import (
	"github.com/google/nftables"
)

// chains returns the chains of the table inet weft, except those of policies.
func chains(t *nftables.Table) []*nftables.Chain {
	accept := nftables.ChainPolicyAccept
	base := func(name string, typ nftables.ChainType, hook *nftables.ChainHook, prio nftables.ChainPriority) *nftables.Chain {
		return &nftables.Chain{Name: name, Table: t, Type: typ, Hooknum: hook, Priority: &prio, Policy: &accept}
	}
	cs := []*nftables.Chain{
		// Chain raw_prerouting selects packets that are not tracked.
		base("raw_prerouting", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, *nftables.ChainPriorityRaw),
		// Chain strangers finds tunnel packets from unknown hosts. It runs after the raw chains of all instances.
		base("strangers", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, *nftables.ChainPriorityRaw+1),
		// Chain loopback_new finds new connections to 127.0.0.0/8, before any program translates them. As a NAT
		// chain, it sees only the first packet of each.
		base("loopback_new", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, *nftables.ChainPriorityConntrack+1),
		// Chain confined_nat applies egress_allow to new connections, before other programs translate the destination.
		base("confined_nat", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, *nftables.ChainPriorityNATDest-1),
		// Chain prerouting translates the destination of incoming connections: relay ports and published ports.
		base("prerouting", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, *nftables.ChainPriorityNATDest),
		// Chain later serves ports that containers on other hosts publish. It runs after the translations of other
		// programs.
		base("later", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, *nftables.ChainPriorityNATDest+1),
		// Chain translated filters packets once their destination is translated.
		base("translated", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, *nftables.ChainPriorityNATDest+1),
		// Chain raw_output keeps users from forging tunnel packets, and exempts the real ones from tracking. It also
		// finds the responses of mDNS and LLMNR.
		base("raw_output", nftables.ChainTypeFilter, nftables.ChainHookOutput, *nftables.ChainPriorityRaw),
		// Chain direct sends WireGuard's keepalives past a relay. It runs before connection tracking.
		base("direct", nftables.ChainTypeRoute, nftables.ChainHookOutput, *nftables.ChainPriorityRaw),
		// Chain ports_only_route selects the packets that take the routes to LAN containers without host access. It runs
		// after the reverse path filters of firewalls, which must look up the client without the tag.
		base("ports_only_route", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, *nftables.ChainPrioritySecurity),
		// Chain ports_only_output does so for the host's own packets, before any translation.
		base("ports_only_output", nftables.ChainTypeFilter, nftables.ChainHookOutput, *nftables.ChainPriorityNATDest-1),
		// Chain ports_only_sockets keeps the host's programs from these routes, before a mangle chain replaces the mark.
		base("ports_only_sockets", nftables.ChainTypeFilter, nftables.ChainHookOutput, *nftables.ChainPriorityMangle-1),
		// Chain output translates published ports for clients on this host.
		base("output", nftables.ChainTypeNAT, nftables.ChainHookOutput, *nftables.ChainPriorityNATDest),
		// Chain proxy_replies keeps the proxy's replies out of a VPN through which their requests did not come.
		base("proxy_replies", nftables.ChainTypeRoute, nftables.ChainHookOutput, *nftables.ChainPriorityMangle),
		// Chain routed_by_mark clears a mark that only served routing. It runs before the forward chains of all instances.
		base("routed_by_mark", nftables.ChainTypeFilter, nftables.ChainHookForward, *nftables.ChainPriorityMangle),
		// Chain input limits what containers and encrypted tunnels can send to the host.
		base("input", nftables.ChainTypeFilter, nftables.ChainHookInput, *nftables.ChainPriorityFilter),
		// Chain forward isolates networks. It runs just before the FORWARD chain of iptables, which reads its mark.
		base("forward", nftables.ChainTypeFilter, nftables.ChainHookForward, *nftables.ChainPriorityFilter-1),
		// Chain guard keeps the host from becoming a router. It runs after the forward chains of all instances.
		base("guard", nftables.ChainTypeFilter, nftables.ChainHookForward, *nftables.ChainPriorityFilter),
		// Chain postrouting translates source addresses, before other programs do: see keepSource.
		base("postrouting", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, *nftables.ChainPriorityNATSource-1),
	}
	// Chain leaving checks the outgoing link of tunnel packets, after the mangle chains of other programs have rerouted
	// them. It also removes the tags of LAN networks from the mark.
	cs = append(cs, base("leaving", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, *nftables.ChainPriorityRaw))
	// Chain wrapped keeps other programs' IPsec policies from applying to encrypted tunnels. It runs after everything
	// that may reroute a packet.
	cs = append(cs, base("wrapped", nftables.ChainTypeFilter, nftables.ChainHookOutput, *nftables.ChainPriorityLast))
	cs = append(cs,
		// Chain dns_nat keeps queries for the gateway of a network with dns=true from a published port 53.
		base("dns_nat", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, *nftables.ChainPriorityNATDest-1),
		// Chain dns_query leads these queries to the port of weft's DNS server, after all firewalls have seen them.
		base("dns_query", nftables.ChainTypeFilter, nftables.ChainHookInput, dnsRewritePriority),
		// Chain dns_reply restores port 53 in the replies, before connection tracking and firewalls see them.
		base("dns_reply", nftables.ChainTypeFilter, nftables.ChainHookOutput, -dnsRewritePriority),
	)
	for _, name := range []string{
		// Chain loopback accepts packets from or to 127.0.0.0/8 only from the host itself.
		"loopback",
		// Chain to_loopback checks packets to 127.0.0.0/8 after translation.
		"to_loopback",
		// Chain to_tunnel exempts the tunnel packets of members from connection tracking.
		"to_tunnel",
		// Chain stranger drops tunnel packets of unknown hosts that are for this host or for a member.
		"stranger",
		// Chain publish translates a published port to its container. A port that is published on one address wins over
		// the same port on all addresses.
		"publish",
		// Chain elsewhere translates a port that only containers on other hosts publish.
		"elsewhere",
		// Chain relay_pairs selects the packets that this host relays between a pair of other hosts.
		"relay_pairs",
		// Chain relay forwards relayed packets, but not from or to containers.
		"relay",
		// Chain relay_source translates the source of relayed packets.
		"relay_source",
		// Chain to_bridge filters packets to containers on weft's bridges.
		"to_bridge",
		// Chain to_attached filters packets to containers on an existing bridge, or behind the host sub-interface.
		"to_attached",
		// Chain host_decides leaves connections from outside to the host's own firewall.
		"host_decides",
		// Chain from_bridge filters packets from containers.
		"from_bridge",
		// Chain to_lan decides who reaches LAN containers through the host.
		"to_lan",
		// Chain to_ports_only filters packets to LAN containers without host access.
		"to_ports_only",
		// Chain resolve lets containers send only ICMP to the host, apart from queries to their DNS server.
		"resolve",
		// Chain stateless handles invalid and untracked packets under egress_allow: only neighbor discovery needs them.
		"stateless",
		// Chain confined_sent applies egress_allow to every packet, after translation.
		"confined_sent",
		// Chain confined_input applies egress_allow to packets for this host.
		"confined_input",
		// Chain reply_route decides whether the replies to a client bypass the host's VPN.
		"reply_route",
		// Chain diverted_published filters translated connections from a bridge that has an egress gateway.
		"diverted_published",
		// Chain diverted_forward filters packets that would leave a bridge without passing its egress gateway.
		"diverted_forward",
		// Chain diverted_input filters packets from a bridge with an egress gateway to this host.
		"diverted_input",
		// Chain private_forward filters what a container behind an egress gateway sends through a further network.
		"private_forward",
		// Chain private_input filters what such a container sends to this host through a further network.
		"private_input",
		// Chain name_response filters the host's mDNS and LLMNR responses on a host sub-interface.
		"name_response",
		// Chain ok accepts a packet and marks it, so that weft's rule in the FORWARD chain of iptables accepts it too.
		"ok",
	} {
		cs = append(cs, &nftables.Chain{Name: name, Table: t})
	}
	return cs
}
