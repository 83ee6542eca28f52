package ruleset

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// Policies say who may reach a container, and whom it may reach. The chains here only drop, and have base chains of
// their own, so a packet that they accept still passes all other chains.
//
// A packet travels between a container, which has its own elements, and a peer, which has a class. nft cannot express
// the result of a map as part of the next key, so the packet's priority holds the class until the packet is allowed.

// policySets returns the sets of the table inet weft.
func policySets() []Set {
	leadsTo := []field{fieldClass}
	defs := []Set{{Set: datapath.SetPoliced, Key: []field{fieldLink}}}
	for _, v6 := range families {
		defs = append(defs,
			Set{Set: datapath.SetMember, v6: v6, Key: []field{fieldHost}, data: leadsTo},
			Set{Set: datapath.SetRoutedMember, v6: v6, Key: []field{fieldLink, fieldHost}, data: leadsTo},
			Set{Set: datapath.SetNoGatewayDNS, v6: v6, Key: []field{fieldHost}},
			Set{Set: datapath.SetShutIn, v6: v6, Key: []field{fieldHost}},
			Set{Set: datapath.SetShutOut, v6: v6, Key: []field{fieldClass, fieldHost}})
		defs = append(defs, zoneSets(datapath.BridgeZones, v6)...)
		defs = append(defs, verdictMapSets(datapath.SetInto, v6, fieldHost)...)
		defs = append(defs, verdictMapSets(datapath.SetOutOf, v6, fieldHost)...)
	}
	return defs
}

// policyChains returns the chains of the table inet weft. In forward, they come before those of other programs that may
// set a priority; in output, after the translation of published ports.
func policyChains(t *nftables.Table) []*nftables.Chain {
	accept := nftables.ChainPolicyAccept
	base := func(name string, hook *nftables.ChainHook, prio nftables.ChainPriority) *nftables.Chain {
		return &nftables.Chain{Name: name, Table: t, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: &prio, Policy: &accept}
	}
	cs := []*nftables.Chain{
		// Chain policies selects forwarded packets from or to networks with a policy.
		base("policies", nftables.ChainHookForward, *nftables.ChainPriorityMangle-1),
		// Chain to_host applies policies to packets from containers to this host.
		base("to_host", nftables.ChainHookInput, *nftables.ChainPriorityFilter-1),
		// Chain from_host applies policies to packets from this host to containers.
		base("from_host", nftables.ChainHookOutput, *nftables.ChainPriorityFilter-1),
	}
	names := []string{
		// Chain both_policies applies the policy of a connection's client, and then that of its server.
		"both_policies",
		// Chain into_network selects connections whose server is a container with a policy.
		"into_network",
		// Chain out_of_network selects connections whose client is a container with a policy, and finds the class of
		// the server.
		"out_of_network",
		// Chain shared_network applies the policy of the client's network to a port that one of its containers publishes
		// on another network.
		"shared_network",
		// Chain port_rules applies to a container's port the policy of another of its networks, which names that port.
		"port_rules",
		// Chain allowed restores the priority, which held a class. It returns, because the policy of the other side may
		// still drop the packet.
		"allowed",
	}
	for _, v6 := range families {
		for _, name := range []string{
			// Chain asked_by finds the class of a client that sends to a container.
			"asked_by",
			// Chain asked applies a container's ingress rules to a request.
			"asked",
			// Chain answers_to finds the class of a client that a container replies to.
			"answers_to",
			// Chain answers applies a container's ingress rules to its reply.
			"answers",
			// Chain asks_for finds the class of an outside server that a container sends to.
			"asks_for",
			// Chain answered_by finds the class of an outside server that replies to a container.
			"answered_by",
			// Chain asks applies a container's egress rules to its request.
			"asks",
			// Chain answered applies a container's egress rules to a reply that it gets.
			"answered",
		} {
			names = append(names, suffix(name, v6))
		}
	}
	for _, name := range names {
		cs = append(cs, &nftables.Chain{Name: name, Table: t})
	}
	return cs
}

var (
	peerClass = meta(expr.MetaKeyPRIORITY, 1) // the packet's priority holds the class of the container's peer
	request   = isByte(tracked(expr.CtKeyDIRECTION), 0)
	reply     = isByte(tracked(expr.CtKeyDIRECTION), 1)
	// related matches ICMP errors. The policy was already applied to their connection.
	related = ctBits(expr.CtKeySTATE, expr.CtStateBitRELATED)
	// noDirection matches packets for which connection tracking does not know the direction.
	noDirection = ctBits(expr.CtKeySTATE, expr.CtStateBitINVALID|expr.CtStateBitUNTRACKED)
)

func tracked(key expr.CtKey) source {
	return source{func(reg uint32) expr.Any { return &expr.Ct{Key: key, Register: reg} }, 1}
}

// priorityFrom sets the packet's priority to the class that the map has for the key. It does not match if there is
// none. Rules also use it as a mere test, because nft does not print a map lookup whose result is unused.
func priorityFrom(set string, key ...source) []expr.Any {
	return append(concat(key...),
		&expr.Lookup{SourceRegister: firstRegister, DestRegister: firstRegister, IsDestRegSet: true, SetName: set},
		&expr.Meta{Key: expr.MetaKeyPRIORITY, SourceRegister: true, Register: firstRegister})
}

// framePassed is the priority of frames that the table bridge weft has accepted. With br_netfilter, they also pass the
// table inet weft, which knows neither the containers on other hosts nor, without tracking, the direction. The kernel
// clears the priority of frames from containers. Queues treat it as the default priority: its last digit is 0.
const framePassed = 0x77656670

func setPriority(n uint32) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: firstRegister, Data: binaryutil.NativeEndian.PutUint32(n)},
		&expr.Meta{Key: expr.MetaKeyPRIORITY, SourceRegister: true, Register: firstRegister},
	}
}

// setClass sets the packet's priority to a class.
func setClass(c datapath.Class) []expr.Any {
	return setPriority(binary.NativeEndian.Uint32(c.Bytes()))
}

// policies returns the policy rules of the table inet weft. Forwarded packets that are neither from nor to the bridge
// of a network with a policy pass at once.
func policies(support Support) []Rule {
	accept, policed := verdict(expr.VerdictAccept), string(datapath.SetPoliced)
	rs := []Rule{
		in("policies", isIn(policed, oif), goTo("both_policies")),
		in("policies", isIn(policed, iif), goTo("both_policies")),
		// The table bridge weft has already applied the policy.
		in("both_policies", is(peerClass, binaryutil.NativeEndian.PutUint32(framePassed)), accept),
		// The client's policy and the server's must both allow the connection.
		in("both_policies", jump("out_of_network")),
		// The policy of another of the server's networks may decide about this port.
		in("both_policies", jump("port_rules")).onlyWith(featurePortRules),
		in("both_policies", jump("into_network")),
		in("to_host", isLoopback(), accept),
		// The proxy has checked the policy for its real client, and marks its packets. The connection has the mark
		// already, unless it began while the table was missing.
		in("from_host", request, allowed(), setConnAcceptMark(), accept),
		// Accept replies to the proxy, which has checked the policy for its real client.
		in("to_host", reply, ctBits(expr.CtKeyMARK, datapath.AcceptMark), accept),
	}
	for _, chain := range []string{"into_network", "out_of_network", "to_host", "from_host"} {
		rs = append(rs,
			// Accept ICMP errors about a known connection.
			in(chain, related, accept),
			// Accept neighbor discovery, which with br_netfilter also passes here between containers.
			in(chain, isByte(l4proto, unix.IPPROTO_ICMPV6), ctBits(expr.CtKeySTATE, expr.CtStateBitUNTRACKED), accept))
	}
	// A container may ping its gateway.
	for _, proto := range []byte{unix.IPPROTO_ICMP, unix.IPPROTO_ICMPV6} {
		rs = append(rs, in("to_host", request, isByte(l4proto, proto), toLink(), accept), in("from_host", reply, isByte(l4proto, proto), accept))
	}
	// A container may use its gateway for DNS, unless the policy closes its queries.
	for _, proto := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
		for _, v6 := range families {
			hasDNS := slices.Concat(family(v6), isNotIn(suffix(string(datapath.SetNoGatewayDNS), v6), saddr(v6)))
			rs = append(rs, in("to_host", request, isByte(l4proto, proto), isPort(53), toLink(), hasDNS, accept))
		}
		rs = append(rs, in("from_host", reply, isByte(l4proto, proto), is(sport, port(53)), accept))
	}
	rs = append(rs, onlyWith(featurePortRules, portRules())...)
	for _, v6 := range families {
		// A container may send replies from its addresses on other networks. With a new connection from such an
		// address, it would pass for a client on the LAN. The set hairpin has the network's own subnets: the host has
		// no route to one without a gateway, whose frames pass here with br_netfilter.
		rs = append(rs, in("translated", ctBits(expr.CtKeySTATE, expr.CtStateBitNEW), isIn(policed, iif), isIn("bridges", iif),
			failsReversePath(), family(v6), isNotIn(suffix("hairpin", v6), saddr(v6), iif), drop()))
		rs = append(rs, policiesOf(support, v6)...)
	}
	// The kernel derives the priority of a packet that it forwards from the type of service (rt_tos2priority).
	tos := func(bits byte) []expr.Any {
		return slices.Concat(family(false), concat(payload(expr.PayloadBaseNetworkHeader, 1, 1)), []expr.Any{
			&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 1, Mask: []byte{0x18}, Xor: []byte{0}},
			&expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: []byte{bits}},
		})
	}
	return append(rs,
		in("allowed", setPriority(0)),
		in("allowed", tos(0x08), setPriority(2)),
		in("allowed", tos(0x10), setPriority(6)),
		in("allowed", tos(0x18), setPriority(4)))
}

// policiesOf returns the policy rules for one address family. The packet's priority holds the class of the container's
// peer, because nft cannot use the result of one map in the key of the next.
func policiesOf(support Support, v6 bool) []Rule {
	ip, from, to := family(v6), saddr(v6), daddr(v6)
	name := func(s string) string { return suffix(s, v6) }
	member := name(string(datapath.SetMember))
	remote := name(string(datapath.SetRoutedMember))
	shutIn, shutOut := name(string(datapath.SetShutIn)), name(string(datapath.SetShutOut))
	host, unadvertised := setClass(datapath.ClassHost), setClass(datapath.ClassUnadvertised)
	toOwnSubnet := isIn(name(string(datapath.SetRoutedNets)), to, iif)
	within := isIn("pass", iif, oif) // matches packets that are routed back into the network from which they came
	rs := []Rule{
		// Without tracking, a request cannot be told from a reply.
		in("into_network", noDirection, ip, priorityFrom(member, to), drop()),
		in("into_network", noDirection, ip, priorityFrom(member, from), drop()),
		// The server is the destination of a request, and the source of a reply.
		in("into_network", request, ip, priorityFrom(member, to), goTo(name("asked_by"))),
		in("into_network", reply, ip, priorityFrom(member, from), goTo(name("answers_to"))),
		// A container of the same network has its own class; any other address has the class of the policy subnet
		// (zone) that contains it.
		in(name("asked_by"), within, ip, priorityFrom(member, from), goTo(name("asked"))),
		// A container on another host of a routed network has its class only on the link to which its route leads.
		in(name("asked_by"), ip, priorityFrom(remote, oif, from), mayBeForged(support, v6, from), drop()),
		in(name("asked_by"), ip, priorityFrom(remote, oif, from), goTo(name("asked"))),
		// A container of the same network has its own class; any other address has the class of the policy subnet
		// (zone) that contains it.
		in(name("answers_to"), within, ip, priorityFrom(member, to), goTo(name("answers"))),
		in(name("answers_to"), ip, priorityFrom(remote, iif, to), goTo(name("answers"))),

		// Within a network, only the server's rules apply.
		in("out_of_network", within, ip, priorityFrom(member, from), priorityFrom(member, to), goTo("allowed")),
		// The server is a container on another host of a routed network.
		in("out_of_network", request, ip, priorityFrom(remote, iif, to), goTo(name("asks"))),
		in("out_of_network", reply, ip, priorityFrom(remote, oif, from), goTo(name("answered"))),
		// Any other address of a routed network may be a container too. It is also checked as an outside address.
		in("out_of_network", request, ip, toOwnSubnet, priorityFrom(member, from), unadvertised, jump(name("asks"))),
		// The client is the source of a request, and the destination of a reply.
		in("out_of_network", request, ip, priorityFrom(member, from), goTo(name("asks_for"))),
		in("out_of_network", reply, ip, priorityFrom(member, to), goTo(name("answered_by"))),

		// Without tracking, a request cannot be told from a reply.
		in("to_host", noDirection, ip, priorityFrom(member, from), drop()),
		// As a container's peer, the host has a policy class of its own.
		in("to_host", request, ip, priorityFrom(member, from), host, goTo(name("asks"))),
		in("to_host", reply, ip, priorityFrom(member, from), host, goTo(name("answers"))),
		// Without tracking, a request cannot be told from a reply.
		in("from_host", noDirection, ip, priorityFrom(member, to), drop()),
		// As a container's peer, the host has a policy class of its own.
		in("from_host", request, ip, priorityFrom(member, to), host, goTo(name("asked"))),
		in("from_host", reply, ip, priorityFrom(member, to), host, goTo(name("answered"))),
	}
	// The peer is outside the network.
	zones := datapath.BridgeZones
	rs = slices.Concat(rs,
		byZone(name("asked_by"), ip, zones, v6, from, oif, name("asked")),
		byZone(name("answers_to"), ip, zones, v6, to, iif, name("answers")),
		byZone(name("asks_for"), ip, zones, v6, to, iif, name("asks")),
		byZone(name("answered_by"), ip, zones, v6, from, oif, name("answered")))
	for _, j := range []struct {
		chain     string
		rules     datapath.Set
		container source
		port      source
		shut      []expr.Any
	}{
		{"asked", datapath.SetInto, to, dport, isIn(shutIn, to)},
		{"answers", datapath.SetInto, from, sport, isIn(shutIn, from)},
		{"asks", datapath.SetOutOf, from, dport, isIn(shutOut, peerClass, from)},
		{"answered", datapath.SetOutOf, to, sport, isIn(shutOut, peerClass, to)},
	} {
		rs = append(rs, policyVerdicts(name(j.chain), j.rules, name, ip, j.container, j.port, "allowed")...)
		// If no policy rule matches the packet, the container's default applies.
		rs = append(rs, in(name(j.chain), ip, j.shut, drop()), in(name(j.chain), goTo("allowed")))
	}
	return rs
}
