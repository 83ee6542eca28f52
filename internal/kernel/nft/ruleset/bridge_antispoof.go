package ruleset

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// The anti-spoofing rules of the table bridge weft check a container's frames before its bridge sees them. So they
// apply to frames to other ports, to the tunnel and to the host alike.

// Reason is why the table dropped a frame.
type Reason string

// The reasons for which the anti-spoofing rules drop a frame.
const (
	ReasonMAC      Reason = "mac"      // forged source MAC address
	ReasonAddress  Reason = "address"  // forged source IP address
	ReasonARP      Reason = "arp"      // forged sender in an ARP packet
	ReasonNeighbor Reason = "neighbor" // neighbor discovery claims another device's address
	ReasonRouter   Reason = "router"   // router advertisement or ICMP redirect
	ReasonDHCP     Reason = "dhcp"     // reply of a DHCP server
	ReasonType     Reason = "type"     // the frame is neither IP nor ARP, is addressed to bridges, or is unreadable
)

// ReasonFlows counts the requests that a policy has passed without recording them, so that it drops their replies.
const ReasonFlows Reason = datapath.UnrecordedFlows

// Reasons lists those of the anti-spoofing rules.
var Reasons = []Reason{ReasonMAC, ReasonAddress, ReasonARP, ReasonNeighbor, ReasonRouter, ReasonDHCP, ReasonType}

const (
	// countedPorts is how many ports can have a counter for each reason. A port has at most one, so no container can
	// fill the set.
	countedPorts = 1 << 16
	// countedFor is how long a count is kept after the last frame.
	countedFor = 24 * time.Hour
)

// DroppedFor is the prefix of the sets that count dropped frames.
const DroppedFor = "dropped_"

func (r Reason) set() string   { return DroppedFor + string(r) }
func (r Reason) chain() string { return "drop_" + string(r) }

// frameChains returns every chain of the table. Its hook comes before those of iptables (see br_netfilter).
func frameChains(t *nftables.Table) []*nftables.Chain {
	accept, prio := nftables.ChainPolicyAccept, nftables.ChainPriority(-200)
	// Chain frames checks the source addresses of each frame that a container sends, before its bridge sees it.
	cs := []*nftables.Chain{{Name: "frames", Table: t, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPrerouting, Priority: &prio, Policy: &accept}}
	for _, name := range []string{
		// Chain frame_arp lets a container claim only its own addresses in ARP.
		"frame_arp",
		// Chain content4 keeps a container from acting as a DHCP server or router in IPv4.
		"content4",
		// Chain content6 keeps a container from acting as a DHCP server in IPv6, and passes ICMPv6 on.
		"content6",
		// Chain icmp6 keeps a container from acting as a router, and passes neighbor advertisements on.
		"icmp6",
		// Chain advertisement6 copies the target of a neighbor advertisement to its source address.
		"advertisement6",
		// Chain claimed6 checks the target of a neighbor advertisement, which has been copied to the source address.
		"claimed6",
		// Chain unspecified6 checks packets from the address ::.
		"unspecified6",
		// Chain solicitation6 copies the target of duplicate address detection to its source address.
		"solicitation6",
		// Chain wanted6 checks the target of duplicate address detection, which has been copied to the source address.
		// It restores the source ::.
		"wanted6",
	} {
		cs = append(cs, &nftables.Chain{Name: name, Table: t})
	}
	for _, r := range Reasons {
		// Chain drop_REASON counts the frame for its port and that reason, and drops it.
		cs = append(cs, &nftables.Chain{Name: r.chain(), Table: t})
	}
	return cs
}

// frameSets returns every set of the table.
func frameSets() []Set {
	defs := []Set{
		{Set: datapath.SetPorts, Key: []field{fieldLink}},
		{Set: datapath.SetSenders, Key: []field{fieldLink, fieldMAC}},
	}
	for _, v6 := range families {
		defs = append(defs,
			Set{Set: datapath.SetSources, v6: v6, Key: []field{fieldLink, fieldHost}},
			Set{Set: datapath.SetBindings, v6: v6, Key: []field{fieldLink, fieldMAC, fieldHost}},
			Set{Set: datapath.SetSourceNets, v6: v6, Key: []field{fieldSubnet, fieldLink}},
		)
	}
	for _, r := range Reasons {
		defs = append(defs, Set{Set: datapath.Set(r.set()), Key: []field{fieldLink}, Counts: true})
	}
	return defs
}

var (
	etherSource = payload(expr.PayloadBaseLLHeader, 6, 6)
	protocol    = meta(expr.MetaKeyPROTOCOL, 1) // the EtherType behind one VLAN tag; newer kernels also look behind two tags, and into PPPoE
	arpFormat   = payload(expr.PayloadBaseNetworkHeader, 2, 4)
	arpMAC      = payload(expr.PayloadBaseNetworkHeader, 8, 6)
	arpAddr     = payload(expr.PayloadBaseNetworkHeader, 14, 4)
	arpTarget   = payload(expr.PayloadBaseNetworkHeader, 24, 4)
	ndTarget    = payload(expr.PayloadBaseTransportHeader, 8, 16)
)

// Types of ICMP and ICMPv6 messages.
const (
	redirect4             = 5
	routerAdvertisement   = 134
	neighborSolicitation  = 135
	neighborAdvertisement = 136
	redirect6             = 137
)

// antiSpoofing returns the anti-spoofing rules. A rule does not match a frame in which it cannot read a field, so a
// frame passes only by a rule that could read it. Each rule repeats its protocol: otherwise nft prints the addresses in
// a form that it cannot load.
func antiSpoofing() []Rule {
	accept := verdict(expr.VerdictAccept)
	ip4, ip6, arp := is(protocol, []byte{0x08, 0x00}), is(protocol, []byte{0x86, 0xdd}), is(protocol, []byte{0x08, 0x06})
	udp, icmp6 := isByte(l4proto, unix.IPPROTO_UDP), isByte(l4proto, unix.IPPROTO_ICMPV6)
	sources, nets := string(datapath.SetSources), string(datapath.SetSourceNets)
	const dhcp4, dhcp6 = 68, 546 // the UDP ports of DHCP clients, which accept replies from any source port
	bindings := string(datapath.SetBindings)
	notMulticast := isNot(meta(expr.MetaKeyPKTTYPE, 1), []byte{unix.PACKET_MULTICAST})
	rs := []Rule{
		// One lookup suffices for most frames: those with the container's own MAC and IP address. Multicast frames
		// may be addressed to bridges, and take the rules below.
		in("frames", ip4, notMulticast, isIn(bindings+"4", iif, etherSource, saddr(false)), goTo("content4")),
		in("frames", ip6, notMulticast, isIn(bindings+"6", iif, etherSource, saddr(true)), goTo("content6")),
		// Only the ports of containers are checked, first for the source MAC address.
		in("frames", isNotIn(string(datapath.SetPorts), iif), accept),
		in("frames", isNotIn(string(datapath.SetSenders), iif, etherSource), dropFor(ReasonMAC)),
		// The MAC addresses 01:80:c2:00:00:xx are reserved for bridges (IEEE 802.1D), which do not forward all of them.
		in("frames", is(payload(expr.PayloadBaseLLHeader, 0, 5), []byte{0x01, 0x80, 0xc2, 0, 0}), dropFor(ReasonType)),
		// The source is an address of the container, or in one of its subnets.
		in("frames", ip4, isIn(sources+"4", iif, saddr(false)), goTo("content4")),
		in("frames", ip6, isIn(sources+"6", iif, saddr(true)), goTo("content6")),
		in("frames", arp, goTo("frame_arp")),
		in("frames", ip4, isIn(nets+"4", saddr(false), iif), goTo("content4")),
		in("frames", ip6, isIn(nets+"6", saddr(true), iif), goTo("content6")),
		// The source has the container's interface identifier with any prefix, as in SLAAC.
		in("frames", ip6, isDerived(iif, saddr(true)), goTo("content6")),
		in("frames", ip4, is(saddr(false), make([]byte, 4)), goTo("content4")), // the container has no address yet
		in("frames", ip6, is(saddr(true), make([]byte, 16)), goTo("unspecified6")),
		// Any other source address is forged.
		in("frames", ip4, dropFor(ReasonAddress)),
		in("frames", ip6, dropFor(ReasonAddress)),
		// Drop frames that are neither IP nor ARP. A packet behind a second VLAN tag would be hidden from these rules,
		// but not from the receiver.
		in("frames", dropFor(ReasonType)),

		// Allow only ARP for IPv4 over Ethernet, with the container's own MAC address.
		in("frame_arp", isNot(arpFormat, []byte{0x08, 0x00, 6, 4}), dropFor(ReasonARP)),
		in("frame_arp", arp, isNotIn(string(datapath.SetSenders), iif, arpMAC), dropFor(ReasonARP)),
		// An ARP probe asks whether an address is in use. A probe for another device's address would keep that device
		// from using it.
		in("frame_arp", arp, is(arpAddr, make([]byte, 4)), isIn(sources+"4", iif, arpTarget), accept),
		in("frame_arp", arp, is(arpAddr, make([]byte, 4)), isIn(nets+"4", arpTarget, iif), accept),
		// If a container's address came from a plugin, engines 28 and 29 announce it by ARP with the IP addresses
		// 0.0.0.0: the engine uses the first 4 bytes of the address's 16-byte form.
		// Upstream: Docker 28.5.2, 29.6.0: daemon/libnetwork/internal/l2disco/unsol_arp_linux.go, NewUnsolARP.
		in("frame_arp", arp, is(arpAddr, make([]byte, 4)), is(arpTarget, make([]byte, 4)), accept),
		// The sender address must be the container's.
		in("frame_arp", arp, isIn(sources+"4", iif, arpAddr), accept),
		in("frame_arp", arp, isIn(nets+"4", arpAddr, iif), accept),
		in("frame_arp", dropFor(ReasonARP)),

		in("content4", isByte(l4proto, unix.IPPROTO_TCP), accept),
		in("content4", udp, isPort(dhcp4), dropFor(ReasonDHCP)),
		in("content4", isByte(l4proto, unix.IPPROTO_ICMP), isByte(icmpType, redirect4), dropFor(ReasonRouter)),
		// Accept any IP protocol that the kernel can read from the packet, except 255 (IPPROTO_RAW).
		in("content4", isNot(l4proto, []byte{unix.IPPROTO_RAW}), accept),
		in("content4", dropFor(ReasonType)),

		in("content6", isByte(l4proto, unix.IPPROTO_TCP), accept),
		in("content6", icmp6, goTo("icmp6")),
		in("content6", udp, isPort(dhcp6), dropFor(ReasonDHCP)),
		in("content6", udp, isNot(dport, port(dhcp6)), accept),
		in("content6", isLaterFragment(), accept),
		// Drop a first UDP fragment that is so full of extension headers that the port is in the second fragment.
		in("content6", udp, dropFor(ReasonType)),
		// Accept any IP protocol that the kernel can read from the packet, except 255 (IPPROTO_RAW).
		in("content6", isNot(l4proto, []byte{unix.IPPROTO_RAW}), accept),
		in("content6", dropFor(ReasonType)),

		in("icmp6", icmp6, isByte(icmpType, routerAdvertisement), dropFor(ReasonRouter)),
		in("icmp6", icmp6, isByte(icmpType, redirect6), dropFor(ReasonRouter)),
		in("icmp6", icmp6, isNot(icmpType, []byte{neighborAdvertisement}), accept),
		in("icmp6", isLaterFragment(), accept),
		in("icmp6", icmp6, isByte(icmpType, neighborAdvertisement), goTo("advertisement6")),
		in("icmp6", dropFor(ReasonNeighbor)),
		// nft 1.0.6 cannot load a lookup of the target address of a neighbor advertisement. So copy the target to the
		// source address, where it is valid too. The rule must not name ICMPv6: nft 1.1 would print the target as a
		// typed field, and could not load that rule again. The copy must be one write: Linux 7.3 does not carry out a
		// copy in two halves.
		// Upstream: Linux 7.2.13 (not 6.1.195): net/netfilter/nft_payload.c, nft_nh_write_ok_ip6.
		in("advertisement6", setSource6(ndTarget), goTo("claimed6")),
		in("advertisement6", dropFor(ReasonNeighbor)),
		in("claimed6", ip6, isIn(sources+"6", iif, saddr(true)), accept),
		in("claimed6", ip6, isIn(nets+"6", saddr(true), iif), accept),
		in("claimed6", ip6, isDerived(iif, saddr(true)), accept),
		in("claimed6", dropFor(ReasonNeighbor)),

		// A device without an address solicits routers, reports its multicast groups, and probes its future address.
		in("unspecified6", isNot(l4proto, []byte{unix.IPPROTO_ICMPV6}), dropFor(ReasonAddress)),
		in("unspecified6", icmp6, isByte(icmpType, neighborSolicitation), goTo("solicitation6")),
		in("unspecified6", goTo("icmp6")),
		in("solicitation6", setSource6(ndTarget), goTo("wanted6")),
		in("solicitation6", dropFor(ReasonNeighbor)),
		in("wanted6", ip6, isIn(sources+"6", iif, saddr(true)), setSource6(unspecifiedAddr), accept),
		in("wanted6", ip6, isIn(nets+"6", saddr(true), iif), setSource6(unspecifiedAddr), accept),
		in("wanted6", ip6, isDerived(iif, saddr(true)), setSource6(unspecifiedAddr), accept),
		in("wanted6", dropFor(ReasonNeighbor)),
	}
	for _, r := range Reasons {
		// Counting and dropping are separate rules, because the counting rule ends early if there is no memory for
		// another counter.
		rs = append(rs, in(r.chain(), count(r)), in(r.chain(), drop()))
	}
	return rs
}

// withTargetLookups replaces the rules that copy the target of neighbor discovery with rules that look it up in place,
// for kernels that refuse writes into packets. Both give the same verdicts. The copy remains the first choice, because
// nft 1.0.6 prints these lookups in a form that it cannot load.
//
// Upstream: Linux 7.2.13 (not 6.1.195): net/netfilter/nft_payload.c, nft_payload_set_init.
func withTargetLookups(rs []Rule) []Rule {
	copying := []string{"advertisement6", "claimed6", "solicitation6", "wanted6"}
	rs = slices.DeleteFunc(rs, func(r Rule) bool { return slices.Contains(copying, r.Chain) })
	return slices.Concat(rs, targetLookups("advertisement6", neighborAdvertisement), targetLookups("solicitation6", neighborSolicitation))
}

// targetLookups returns the rules of a chain that accepts one type of neighbor discovery if its target is the container's.
// Each rule names the type: otherwise nft 1.1 cannot load it either.
func targetLookups(chain string, messageType byte) []Rule {
	accept := verdict(expr.VerdictAccept)
	message := slices.Concat(is(protocol, []byte{0x86, 0xdd}), isByte(l4proto, unix.IPPROTO_ICMPV6), isByte(icmpType, messageType))
	return []Rule{
		in(chain, message, isIn(string(datapath.SetSources)+"6", iif, ndTarget), accept),
		in(chain, message, isIn(string(datapath.SetSourceNets)+"6", ndTarget, iif), accept),
		in(chain, message, isDerived(iif, ndTarget), accept),
		in(chain, dropFor(ReasonNeighbor)),
	}
}

func port(n uint16) []byte { return binary.BigEndian.AppendUint16(nil, n) }

// unspecifiedAddr is the address ::.
var unspecifiedAddr = source{func(reg uint32) expr.Any { return &expr.Immediate{Register: reg, Data: make([]byte, 16)} }, 4}

// setSource6 writes the source address of an IPv6 packet. For the checksum, see redirect.
func setSource6(from source) []expr.Any {
	return append(concat(from), &expr.Payload{
		OperationType: expr.PayloadWrite, Base: expr.PayloadBaseNetworkHeader, Offset: 8, Len: 16, SourceRegister: firstRegister,
		CsumType: expr.CsumTypeInet, CsumOffset: 8, CsumFlags: unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR,
	})
}

// dropFor drops the frame, and counts it for its port.
func dropFor(r Reason) []expr.Any { return goTo(r.chain()) }

func count(r Reason) []expr.Any {
	return append(concat(iif), &expr.Dynset{SrcRegKey: firstRegister, SetName: r.set(), Operation: unix.NFT_DYNSET_OP_UPDATE,
		Timeout: countedFor, Exprs: []expr.Any{&expr.Counter{}}})
}

// isDerived matches if the bridge port may use an IPv6 address with any prefix, that is, if the set of sources has
// the address's interface identifier without a prefix.
func isDerived(link, addr source) []expr.Any {
	id := firstRegister + link.regs
	return append(concat(link, addr),
		&expr.Bitwise{SourceRegister: id, DestRegister: id, Len: 16, Mask: append(make([]byte, 8), slices.Repeat([]byte{0xff}, 8)...), Xor: make([]byte, 16)},
		&expr.Lookup{SourceRegister: firstRegister, SetName: string(datapath.SetSources) + "6"})
}

// isNot matches if the field has another value. It does not match if the packet lacks the field.
func isNot(s source, value []byte) []expr.Any {
	return append(concat(s), &expr.Cmp{Op: expr.CmpOpNeq, Register: firstRegister, Data: value})
}

// isLaterFragment matches fragments of an IPv6 packet but the first, which has the headers.
func isLaterFragment() []expr.Any { return isFragment(expr.CmpOpNeq, 0) }

// isFragment compares the offset of a fragment of an IPv6 packet, in bytes.
func isFragment(op expr.CmpOp, offset byte) []expr.Any {
	return []expr.Any{
		&expr.Exthdr{DestRegister: firstRegister, Type: unix.IPPROTO_FRAGMENT, Offset: 2, Len: 2, Op: expr.ExthdrOpIpv6},
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 2, Mask: []byte{0xff, 0xf8}, Xor: []byte{0, 0}},
		&expr.Cmp{Op: op, Register: firstRegister, Data: []byte{0, offset}},
	}
}
