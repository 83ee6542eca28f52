package ruleset

import (
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// This file has the policy rules for frames between the ports of a bridge; policyFrames explains them.

const (
	// maxFlows limits the recorded flows of each protocol and IP family, and maxFlowPorts the bridge ports that start them.
	maxFlows, maxFlowPorts = 1 << 20, 1 << 16
	// A port may start newFlowBurst flows at once, which covers all its source ports for two servers, and then so many a
	// second. Until the first ones expire, that is less than half of maxFlows, so it leaves room for others. Beyond that,
	// its requests pass but the replies may not.
	newFlowBurst                   = 1 << 17
	newUDPFlowRate, newTCPFlowRate = 2000, 35
	udpFlowTimeout                 = 3 * time.Minute // the idle time of a UDP flow, counted from the last datagram in either direction
	// udpRenewAfter is the time after which a datagram renews its flow, so a flow survives two minutes of silence.
	// Renewing with each datagram costs 1 of the 3 µs that a policy adds to a round trip: the processors of both
	// containers write and read the same memory.
	udpRenewAfter = time.Minute
	// tcpFlowTimeout is how long an idle TCP flow is kept. It exceeds the two hours after which Linux sends a
	// keepalive.
	tcpFlowTimeout = 3 * time.Hour
	// tcpAttemptTimeout replaces it before the handshake has ended and after a reset, so that a port scan leaves nothing behind.
	tcpAttemptTimeout = 2 * time.Minute
	// highPort is the first ephemeral port of Linux by default.
	highPort = 32768
)

// These sets have the rate of new flows of each bridge port.
const (
	setUDPFlowRates datapath.Set = "askers_udp"
	setTCPFlowRates datapath.Set = "askers_tcp"
)

// policyFrameSets returns the sets of the table bridge weft.
func policyFrameSets() []Set {
	leadsTo := []field{fieldClass}
	defs := []Set{
		{Set: datapath.SetFramePort, Key: []field{fieldLink}, data: leadsTo},
		{Set: datapath.SetFrameTwins, Key: []field{fieldLink}},
		{Set: datapath.SetFrameShutIn, Key: []field{fieldLink}},
		{Set: datapath.SetFrameShutOut, Key: []field{fieldClass, fieldLink}},
		{Set: setUDPFlowRates, Key: []field{fieldLink}, Counts: true, size: maxFlowPorts},
		{Set: setTCPFlowRates, Key: []field{fieldLink}, Counts: true, size: maxFlowPorts},
		{Set: datapath.Set(ReasonFlows.set()), Key: []field{fieldLink}, Counts: true},
	}
	defs = append(defs, verdictMapSets(datapath.SetFrameInto, false, fieldLink)...)
	defs = append(defs, verdictMapSets(datapath.SetFrameOutOf, false, fieldLink)...)
	for _, v6 := range families {
		defs = append(defs, Set{Set: datapath.SetFrameRemote, v6: v6, Key: []field{fieldLink, fieldHost}, data: leadsTo})
		defs = slices.Concat(defs, zoneSets(datapath.PortZones, v6), plainFlows.sets(v6), overlapFlows.sets(v6))
	}
	return defs
}

// policyFrameChains returns the chains of the table bridge weft.
func policyFrameChains(t *nftables.Table) []*nftables.Chain {
	accept, prio := nftables.ChainPolicyAccept, nftables.ChainPriority(-199)
	base := func(name string, hook *nftables.ChainHook) *nftables.Chain {
		return &nftables.Chain{Name: name, Table: t, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: &prio, Policy: &accept}
	}
	cs := []*nftables.Chain{
		// Chain switched applies policies to frames between two ports of a bridge.
		base("switched", nftables.ChainHookForward),
		// Chain local_in finds frames from a container's link-local or SLAAC address to the host.
		base("local_in", nftables.ChainHookInput),
		// Chain local_out finds frames from the host to a container's link-local or SLAAC address.
		base("local_out", nftables.ChainHookOutput),
		// Chain after_local_in removes the mark of an accepted frame, because the host may route it to another network.
		{
			Name: "after_local_in", Table: t, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookInput,
			Priority: new(prio + 1), Policy: &accept,
		},
	}
	for _, name := range []string{
		// Chain link_local lets only neighbor discovery and multicast listener messages pass.
		"link_local",
		// Chain to_container finds the class of a frame's sender, for a container with a policy.
		"to_container",
		// Chain to_station finds the class of a frame's receiver, if a container sends to the LAN or to another host.
		"to_station",
		// Chain frame_into tries a frame to a container as a request, then as a reply.
		"frame_into",
		// Chain frame_out_of tries a frame from a container as a request, then as a reply.
		"frame_out_of",
		// Chain frame_fragment handles fragments other than the first, which have no ports.
		"frame_fragment",
		// Chain frame_control lets ICMP errors and neighbor discovery pass under any policy.
		"frame_control",
		// Chain frame_asked applies a container's ingress rules to a request. It returns if a rule denies it.
		"frame_asked",
		// Chain frame_answered applies a container's egress rules to a reply that it gets.
		"frame_answered",
		// Chain frame_asks applies a container's egress rules to its request. It returns if a rule denies it.
		"frame_asks",
		// Chain frame_answers applies a container's ingress rules to its reply.
		"frame_answers",
		// Chain answer_into drops a frame to a container unless it can be an allowed reply.
		"answer_into",
		// Chain answer_out_of drops a frame from a container unless it can be an allowed reply.
		"answer_out_of",
		// Chain frame_allowed passes an allowed request, and renews the entry of its flow.
		"frame_allowed",
		// Chain frame_new records a new flow, so that its replies pass.
		"frame_new",
		// Chain answer_allowed passes an allowed reply, and renews the entry of its flow.
		"answer_allowed",
		// Chain answer_into_twin is answer_into for networks with overlapping subnets.
		"answer_into_twin",
		// Chain answer_out_of_twin is answer_out_of for networks with overlapping subnets.
		"answer_out_of_twin",
		// Chain frame_allowed_twin is frame_allowed for networks with overlapping subnets.
		"frame_allowed_twin",
		// Chain frame_new_twin is frame_new for networks with overlapping subnets.
		"frame_new_twin",
		// Chain answer_allowed_twin is answer_allowed for networks with overlapping subnets.
		"answer_allowed_twin",
		// Chain frame_passes accepts a frame, and marks it so that the table inet weft does not apply the policy again.
		"frame_passes",
	} {
		cs = append(cs, &nftables.Chain{Name: name, Table: t})
	}
	return cs
}

var (
	ip4 = is(protocol, []byte{0x08, 0x00})
	ip6 = is(protocol, []byte{0x86, 0xdd})
	// isSYN matches the first segment of a connection: SYN without ACK.
	isSYN = tcpFlags(tcpSYN|tcpACK, expr.CmpOpEq, tcpSYN)
)

func hasFlag(flag byte) []expr.Any { return tcpFlags(flag, expr.CmpOpNeq, 0) }

// policyFrames returns the policy rules of the table bridge weft. Not every kernel tracks connections there. So a frame
// passes if it is allowed as a request, or if it can be a reply: the request in the other direction is allowed and, as
// far as the rules can tell, was sent. They record UDP requests. They record who opened a TCP connection unless the
// ports show it: most clients connect from a high port to a lower one. The frame's priority holds the class of the
// container's peer.
func policyFrames() []Rule {
	ports := string(datapath.SetFramePort)
	remote := string(datapath.SetFrameRemote)
	isHost := is(peerClass, datapath.ClassHost.Bytes())
	rs := []Rule{
		in("switched", priorityFrom(ports, oif), goTo("to_container")),
		in("switched", priorityFrom(ports, iif), goTo("to_station")),

		// The sender is a container on this host, a container on another host, or a device on the LAN.
		in("to_container", ip4, priorityFrom(ports, iif), goTo("frame_into")),
		in("to_container", ip6, priorityFrom(ports, iif), goTo("frame_into")),
		in("to_container", ip4, priorityFrom(remote+"4", iif, saddr(false)), goTo("frame_into")),
		in("to_container", ip6, priorityFrom(remote+"6", iif, saddr(true)), goTo("frame_into")),
	}
	for i, ip := range [][]expr.Any{ip4, ip6} {
		v6 := families[i]
		rs = slices.Concat(rs,
			byZone("to_container", ip, datapath.PortZones, v6, saddr(v6), oif, "frame_into"),
			byZone("to_station", ip, datapath.PortZones, v6, daddr(v6), iif, "frame_out_of"))
	}
	rs = append(rs,
		in("to_container", is(protocol, []byte{0x08, 0x06}), goTo("frame_passes")), // ARP
		in("to_container", drop()), // drop frames from a sender that the policy does not know

		// The receiver is a device on the LAN, or a container on another host, whose own host applies the policy.
		in("to_station", is(protocol, []byte{0x08, 0x06}), goTo("frame_passes")),
		// The address of `weft expose` on another host counts as this host. No policy is applied to it there.
		in("to_station", ip4, priorityFrom(remote+"4", oif, daddr(false)), isHost, goTo("frame_out_of")),
		in("to_station", ip6, priorityFrom(remote+"6", oif, daddr(true)), isHost, goTo("frame_out_of")),
		in("to_station", goTo("frame_allowed")),

		// The table inet weft applies the policy between containers and this host. It knows containers by address, but
		// link-local addresses are not unique on a host. So they serve only for neighbor discovery.
		in("local_in", isLinkLocal(8), priorityFrom(ports, iif), goTo("link_local")),
		in("local_out", isLinkLocal(24), priorityFrom(ports, oif), goTo("link_local")),
		in("link_local", isICMP(unix.IPPROTO_ICMPV6, 130, 143), verdict(expr.VerdictAccept)),
		in("link_local", drop()),
	)
	rs = append(rs, onlyWith(featureExistingBridge, slaacAndHost())...)
	tcp := isByte(l4proto, unix.IPPROTO_TCP)
	for _, direction := range []struct{ chain, request, maybe, reply string }{
		{"frame_into", "frame_asked", "answer_into", "frame_answered"},
		{"frame_out_of", "frame_asks", "answer_out_of", "frame_answers"},
	} {
		rs = append(rs,
			// Later fragments and ICMP control messages have their own chains.
			in(direction.chain, ip4, isFragment4(expr.CmpOpNeq, 0), goTo("frame_fragment")),
			in(direction.chain, ip6, isLaterFragment(), goTo("frame_fragment")),
			in(direction.chain, isByte(l4proto, unix.IPPROTO_ICMP), jump("frame_control")),
			in(direction.chain, isByte(l4proto, unix.IPPROTO_ICMPV6), jump("frame_control")),
			// Try the frame as a request.
			in(direction.chain, jump(direction.request)),
			// The policy has denied the frame as a request. A denied TCP connection ends at once, although its segments
			// could also be replies in a connection that was opened in the other direction.
			in(direction.chain, tcp, fromOverlapping, ip4, isIn(overlapFlows.tcp(false), overlapFlows.reverseKey(false)...), goTo(direction.maybe)),
			in(direction.chain, tcp, fromOverlapping, ip6, isIn(overlapFlows.tcp(true), overlapFlows.reverseKey(true)...), goTo(direction.maybe)),
			in(direction.chain, tcp, connectsDown(sport, dport), fromOverlapping, drop()),
			in(direction.chain, tcp, ip4, isIn(plainFlows.tcp(false), plainFlows.reverseKey(false)...), goTo(direction.maybe)),
			in(direction.chain, tcp, ip6, isIn(plainFlows.tcp(true), plainFlows.reverseKey(true)...), goTo(direction.maybe)),
			in(direction.chain, tcp, connectsDown(sport, dport), drop()),
			in(direction.chain, goTo(direction.maybe)))
		rs = append(rs, replyChecks(plainFlows, direction.maybe, direction.reply)...)
		rs = append(rs, replyChecks(overlapFlows, direction.maybe, direction.reply)...)
	}
	same := func(s string) string { return s }
	for _, j := range []struct {
		chain     string
		rules     datapath.Set
		container source
		port      source
		shut      []expr.Any
		otherwise []expr.Any // the verdict if no rule matches the frame and the container's default is to deny
		allowed   string     // the chain for allowed frames
	}{
		{"frame_asked", datapath.SetFrameInto, oif, dport, isIn(string(datapath.SetFrameShutIn), oif), goTo("answer_into"), "frame_allowed"},
		{"frame_answered", datapath.SetFrameOutOf, oif, sport, isIn(string(datapath.SetFrameShutOut), peerClass, oif), drop(), "answer_allowed"},
		{"frame_asks", datapath.SetFrameOutOf, iif, dport, isIn(string(datapath.SetFrameShutOut), peerClass, iif), goTo("answer_out_of"), "frame_allowed"},
		{"frame_answers", datapath.SetFrameInto, iif, sport, isIn(string(datapath.SetFrameShutIn), iif), drop(), "answer_allowed"},
	} {
		rs = append(rs, policyVerdicts(j.chain, j.rules, same, nil, j.container, j.port, j.allowed)...)
		// If no policy rule matches the frame, the container's default applies.
		rs = append(rs, in(j.chain, j.shut, j.otherwise), in(j.chain, goTo(j.allowed)))
	}
	return append(slices.Concat(toOverlapFlows(), rs, alwaysPass(), recordFlows(plainFlows), recordFlows(overlapFlows)),
		in("frame_passes", setPriority(framePassed)),
		in("frame_passes", verdict(expr.VerdictAccept)))
}

// slaacAndHost returns the rules between this host and the addresses that containers on an existing bridge derive from
// the router's advertisements. The table inet weft does not know these addresses, and would take them for devices of the LAN.
func slaacAndHost() []Rule {
	ports, assigned := string(datapath.SetFramePort), suffix(string(datapath.SetBindings), true)
	etherDestination, host := payload(expr.PayloadBaseLLHeader, 0, 6), setClass(datapath.ClassHost)
	from, to := saddr(true), daddr(true)
	return []Rule{
		in("local_in", ip6, isDerived(iif, from), isNotIn(assigned, iif, etherSource, from), priorityFrom(ports, iif), host, goTo("frame_out_of")),
		in("local_out", ip6, isDerived(oif, to), isNotIn(assigned, oif, etherDestination, to), priorityFrom(ports, oif), host, goTo("frame_into")),
		in("after_local_in", is(peerClass, binaryutil.NativeEndian.PutUint32(framePassed)), priorityFrom(ports, iif), setPriority(0)),
	}
}

// alwaysPass returns the rules for traffic that every network needs: ICMP errors, neighbor discovery, and later
// fragments, which have no ports and are useless without the first one.
func alwaysPass() []Rule {
	pass, tcp := goTo("frame_passes"), isByte(l4proto, unix.IPPROTO_TCP)
	return []Rule{
		// The second eight bytes of a TCP segment have its flags. They must be in the same fragment as the ports (RFC
		// 3128).
		in("frame_fragment", ip4, isFragment4(expr.CmpOpEq, 1), tcp, drop()),
		in("frame_fragment", ip6, isFragment(expr.CmpOpEq, 8), tcp, drop()),
		// Later fragments pass, because the policy was applied to the packet's first fragment.
		in("frame_fragment", ip4, pass),
		in("frame_fragment", isNot(l4proto, []byte{unix.IPPROTO_RAW}), pass),
		in("frame_fragment", drop()), // drop a fragment that continues the extension headers

		// ICMP errors, multicast listener messages and neighbor discovery always pass.
		in("frame_control", isICMP(unix.IPPROTO_ICMP, 3, 3), pass),
		in("frame_control", isICMP(unix.IPPROTO_ICMP, 11, 12), pass),
		in("frame_control", isICMP(unix.IPPROTO_ICMPV6, 1, 4), pass),
		in("frame_control", isICMP(unix.IPPROTO_ICMPV6, 130, 137), pass),
		in("frame_control", isICMP(unix.IPPROTO_ICMPV6, 143, 143), pass), // type 143 reports membership of multicast groups
	}
}

// isFragment4 compares the offset of a fragment of an IPv4 packet, in units of eight bytes.
func isFragment4(op expr.CmpOp, offset byte) []expr.Any {
	return append(concat(payload(expr.PayloadBaseNetworkHeader, 6, 2)),
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 2, Mask: []byte{0x1f, 0xff}, Xor: []byte{0, 0}},
		&expr.Cmp{Op: op, Register: firstRegister, Data: []byte{0, offset}})
}

// isICMP matches messages of the types from first to last.
func isICMP(proto, first, last byte) []expr.Any {
	return slices.Concat(isByte(l4proto, proto), concat(icmpType), []expr.Any{
		&expr.Range{Op: expr.CmpOpEq, Register: firstRegister, FromData: []byte{first}, ToData: []byte{last}}})
}

// isLinkLocal matches IPv6 packets with an address in fe80::/10 at an offset in the header.
func isLinkLocal(offset uint32) []expr.Any {
	return slices.Concat(ip6, concat(payload(expr.PayloadBaseNetworkHeader, offset, 2)), []expr.Any{
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 2, Mask: []byte{0xff, 0xc0}, Xor: []byte{0, 0}},
		&expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: []byte{0xfe, 0x80}}})
}

// replyChecks returns the rules that send frames to a chain if they may be replies, and drop the others.
func replyChecks(t flowTable, from, to string) []Rule {
	chain := t.chain(from)
	checkRequest := jump(to)
	tcp, udp := isByte(l4proto, unix.IPPROTO_TCP), isByte(l4proto, unix.IPPROTO_UDP)
	icmp, icmp6 := isByte(l4proto, unix.IPPROTO_ICMP), isByte(l4proto, unix.IPPROTO_ICMPV6)
	return []Rule{
		// A SYN is no reply, and neither is a segment from the client of a recorded connection.
		in(chain, tcp, isSYN, drop()),
		in(chain, tcp, ip4, isIn(t.tcp(false), t.key(false)...), drop()),
		in(chain, tcp, ip6, isIn(t.tcp(true), t.key(true)...), drop()),
		// A UDP reply needs a recorded request.
		in(chain, udp, ip4, isIn(t.udp(false), t.reverseKey(false)...), checkRequest),
		in(chain, udp, ip6, isIn(t.udp(true), t.reverseKey(true)...), checkRequest),
		in(chain, udp, drop()),
		// In ICMP, only an echo reply is a reply.
		in(chain, icmp, isNot(icmpType, []byte{0}), drop()),
		in(chain, icmp6, isNot(icmpType, []byte{129}), drop()),
		// Check whether the policy would have allowed the request.
		in(chain, checkRequest),
		in(chain, drop()),
	}
}

// connectsDown matches if a connection from one port to the other is from a high port to a lower one.
func connectsDown(from, to source) []expr.Any {
	return append(compare(from, expr.CmpOpGte, port(highPort)), compare(to, expr.CmpOpLt, port(highPort))...)
}

// recordFlows returns the rules that record flows and renew them. Only new flows count towards the limit of their port.
func recordFlows(t flowTable) []Rule {
	fromPort := isNot(meta(expr.MetaKeyIIF, 1), make([]byte, 4))
	tooManyUDP := renewIn(string(setUDPFlowRates), []source{iif}, udpFlowTimeout, overRate(newUDPFlowRate, newFlowBurst))
	tooManyTCP := renewIn(string(setTCPFlowRates), []source{iif}, tcpFlowTimeout, overRate(newTCPFlowRate, newFlowBurst))
	tcp, udp, pass := isByte(l4proto, unix.IPPROTO_TCP), isByte(l4proto, unix.IPPROTO_UDP), goTo("frame_passes")
	noteUDP := func(v6 bool, key []source) []expr.Any {
		return append(renewIn(t.udp(v6), key, udpFlowTimeout), renewIn(t.recentUDP(v6), key, udpRenewAfter)...)
	}
	var rs []Rule
	for _, x := range []struct {
		chain    string
		key      func(v6 bool) []source
		from, to source // the client's port and the server's port
	}{{t.chain("frame_allowed"), t.key, sport, dport}, {t.chain("answer_allowed"), t.reverseKey, dport, sport}} {
		// A TCP connection from a high port to a lower one is not recorded, because its ports show who the client is.
		rs = append(rs, in(x.chain, tcp, connectsDown(x.from, x.to), pass))
		for i, ip := range [][]expr.Any{ip4, ip6} {
			v6 := families[i]
			key := x.key(v6)
			rs = append(rs,
				// A connection expires soon if it is reset, or gets no further than its handshake.
				in(x.chain, tcp, hasFlag(tcpRST), ip, isIn(t.tcp(v6), key...), renewIn(t.tcp(v6), key, tcpAttemptTimeout), pass),
				in(x.chain, tcp, hasFlag(tcpSYN), ip, isIn(t.tcp(v6), key...), pass),
				// Renew a recorded flow. A UDP flow is renewed at most once a minute.
				in(x.chain, tcp, ip, isIn(t.tcp(v6), key...), renewIn(t.tcp(v6), key, tcpFlowTimeout), pass),
				in(x.chain, udp, ip, isIn(t.recentUDP(v6), key...), pass),
				in(x.chain, udp, ip, isIn(t.udp(v6), key...), noteUDP(v6, key), pass))
		}
	}
	return append(rs,
		in(t.chain("answer_allowed"), pass),
		// Record a new flow.
		in(t.chain("frame_allowed"), udp, goTo(t.chain("frame_new"))),
		in(t.chain("frame_allowed"), tcp, isSYN, goTo(t.chain("frame_new"))),
		in(t.chain("frame_allowed"), pass),
		// If the bridge port exceeds its rate of new flows, the frame is counted, and passes without being recorded. The
		// host's own frames have no port, and nft could not load a saved set with an empty name.
		in(t.chain("frame_new"), fromPort, udp, tooManyUDP, count(ReasonFlows), pass),
		in(t.chain("frame_new"), fromPort, tcp, tooManyTCP, count(ReasonFlows), pass),
		// Record the flow.
		in(t.chain("frame_new"), udp, ip4, noteUDP(false, t.key(false)), pass),
		in(t.chain("frame_new"), udp, ip6, noteUDP(true, t.key(true)), pass),
		in(t.chain("frame_new"), tcp, ip4, renewIn(t.tcp(false), t.key(false), tcpAttemptTimeout), pass),
		in(t.chain("frame_new"), tcp, ip6, renewIn(t.tcp(true), t.key(true), tcpAttemptTimeout), pass),
		in(t.chain("frame_new"), pass))
}

func compare(s source, op expr.CmpOp, value []byte) []expr.Any {
	return append(concat(s), &expr.Cmp{Op: op, Register: firstRegister, Data: value})
}

func jump(chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: chain}}
}
