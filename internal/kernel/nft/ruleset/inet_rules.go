package ruleset

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// Keys of the meta expression (Linux 5.6) that golang.org/x/sys/unix lacks, from enum nft_meta_keys
// in linux/netfilter/nf_tables.h.
const (
	metaIIFKind expr.MetaKey = 26
	metaOIFKind expr.MetaKey = 27
)

// rtXFRM is a key of the rt expression (Linux 4.20) that golang.org/x/sys/unix lacks, from enum nft_rt_keys there.
const rtXFRM expr.RtKey = 4

// ctStatusDNAT is a bit of a connection's status, from linux/netfilter/nf_conntrack_common.h.
const ctStatusDNAT = 1 << 5

// firstRegister is NFT_REG32_00, the first of sixteen registers of 4 bytes.
const firstRegister = 8

// Tables is the constant part of the tables: everything except the elements.
type Tables struct {
	Name   string            // of each table
	Tables []*nftables.Table // inet, and bridge if the kernel is able to
	Chains []*nftables.Chain // their names differ, whatever the table
	Rules  []Rule
	Sets   []Set
	BySet  map[Lookup]Set
	// Version changes with every change to the fields above.
	Version string
}

// Rule is a rule and the name of its chain.
type Rule struct {
	Chain string
	Exprs []expr.Any
	site  uintptr // where the source builds it; testdata/*.nft takes its comment from there
}

// New builds the tables. They are data: the same in every process of this build, except for
// the tables' name, and for what the kernel is able to do.
func New(name string, can Able) (*Tables, error) {
	t := &nftables.Table{Name: name, Family: nftables.TableFamilyINet}
	rs := &Tables{Name: name, Tables: []*nftables.Table{t}, Chains: append(chains(t), policyChains(t)...), BySet: map[Lookup]Set{}}
	rs.addSets(t, setDefs())
	rs.Rules = slices.Concat(encrypted(can.IPsec), relays(), prerouting(), fromMembers(), forward(), toBridge(), fromBridge(), guard(), postrouting(), policies(), confined())
	if can.Sockets {
		rs.Rules = append(rs.Rules, elsewhere()...)
	}
	if can.Frames {
		t := &nftables.Table{Name: name, Family: nftables.TableFamilyBridge}
		rs.Tables = append(rs.Tables, t)
		rs.Chains = slices.Concat(rs.Chains, frameChains(t), policyFrameChains(t))
		rs.addSets(t, append(frameSets(), policyFrameSets()...))
		rs.Rules = slices.Concat(rs.Rules, frames(), policyFrames())
	}
	if err := rs.fingerprint(); err != nil {
		return nil, err
	}
	return rs, nil
}

func (rs *Tables) addSets(t *nftables.Table, defs []Set) {
	for _, d := range defs {
		d.Table, d.id = t, uint32(len(rs.Sets))+1
		rs.Sets = append(rs.Sets, d)
		if !d.Counts {
			rs.BySet[d.Lookup()] = d
		}
	}
}

// Chain returns the chain with a name.
func (rs *Tables) Chain(name string) *nftables.Chain {
	return rs.Chains[slices.IndexFunc(rs.Chains, func(c *nftables.Chain) bool { return c.Name == name })]
}

// fingerprint derives the version from all constant parts.
func (rs *Tables) fingerprint() error {
	var b bytes.Buffer
	for _, c := range rs.Chains {
		b.WriteString(c.Name)
		if c.Hooknum != nil {
			fmt.Fprint(&b, c.Type, *c.Hooknum, *c.Priority, *c.Policy)
		}
	}
	for _, d := range rs.Sets {
		fmt.Fprintf(&b, "%s %v %v", d.Name(), d.Key, d.data)
	}
	for _, r := range rs.Rules {
		b.WriteString(r.Chain)
		for _, e := range r.Exprs {
			raw, err := expr.Marshal(byte(rs.Chain(r.Chain).Table.Family), e)
			if err != nil {
				return fmt.Errorf("rule in %s: %w", r.Chain, err)
			}
			b.Write(raw)
		}
	}
	h := fnv.New32a()
	_, _ = h.Write(b.Bytes()) // a hash never fails
	rs.Version = fmt.Sprintf("%08x", h.Sum32())
	return nil
}

// Tag marks a rule as weft's and as of this version, with its number n. nft prints it as the rule's
// comment.
func (rs *Tables) Tag(n int) []byte {
	return userdata.AppendString(nil, userdata.TypeComment, fmt.Sprintf("weft %s %d", rs.Version, n))
}

// chains returns the chains of the table inet weft, except those of policies.
func chains(t *nftables.Table) []*nftables.Chain {
	accept := nftables.ChainPolicyAccept
	base := func(name string, typ nftables.ChainType, hook *nftables.ChainHook, prio nftables.ChainPriority) *nftables.Chain {
		return &nftables.Chain{Name: name, Table: t, Type: typ, Hooknum: hook, Priority: &prio, Policy: &accept}
	}
	cs := []*nftables.Chain{
		// Chain raw_prerouting protects loopback addresses, and selects packets that are not tracked.
		base("raw_prerouting", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, *nftables.ChainPriorityRaw),
		// Chain strangers finds tunnel packets from unknown hosts. It runs after the raw chains of all instances.
		base("strangers", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, *nftables.ChainPriorityRaw+1),
		// Chain confined_nat applies egress_allow to new connections, before other programs translate the destination.
		base("confined_nat", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, *nftables.ChainPriorityNATDest-1),
		// Chain prerouting translates the destination of incoming connections: relay ports and published ports.
		base("prerouting", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, *nftables.ChainPriorityNATDest),
		// Chain later serves ports that containers on other hosts publish. It runs after the translations of other
		// programs.
		base("later", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, *nftables.ChainPriorityNATDest+1),
		// Chain translated filters packets once their destination is translated.
		base("translated", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, *nftables.ChainPriorityNATDest+1),
		// Chain raw_output keeps users from forging tunnel packets, and exempts the real ones from tracking.
		base("raw_output", nftables.ChainTypeFilter, nftables.ChainHookOutput, *nftables.ChainPriorityRaw),
		// Chain direct sends WireGuard's keepalives past a relay. It runs before connection tracking.
		base("direct", nftables.ChainTypeRoute, nftables.ChainHookOutput, *nftables.ChainPriorityRaw),
		// Chain output translates published ports for clients on this host.
		base("output", nftables.ChainTypeNAT, nftables.ChainHookOutput, *nftables.ChainPriorityNATDest),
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
	// them.
	cs = append(cs, base("leaving", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, *nftables.ChainPriorityRaw))
	// Chain wrapped keeps other programs' IPsec policies off encrypted tunnels. It runs after everything that may
	// reroute a packet.
	cs = append(cs, base("wrapped", nftables.ChainTypeFilter, nftables.ChainHookOutput, *nftables.ChainPriorityLast))
	for _, name := range []string{
		// Chain loopback accepts packets from or to 127.0.0.0/8 only from the host itself.
		"loopback",
		// Chain tunnel exempts the tunnel packets of members from connection tracking.
		"tunnel",
		// Chain stranger drops tunnel packets of unknown hosts that are for this host or for a member.
		"stranger",
		// Chain publish translates a published port to its container. A port of one address wins over that of all
		// addresses.
		"publish",
		// Chain elsewhere translates a port that only containers on other hosts publish.
		"elsewhere",
		// Chain relay forwards relayed packets, but not from or to containers.
		"relay",
		// Chain relay_source translates the source of relayed packets.
		"relay_source",
		// Chain to_bridge filters packets to containers on weft's bridges.
		"to_bridge",
		// Chain from_bridge filters packets from containers.
		"from_bridge",
		// Chain resolve lets containers reach the host only for DNS and ICMP.
		"resolve",
		// Chain stateless handles invalid and untracked packets under egress_allow: only neighbor discovery needs them.
		"stateless",
		// Chain confined_sent applies egress_allow to every packet, after translation.
		"confined_sent",
		// Chain confined_input applies egress_allow to packets for this host.
		"confined_input",
		// Chain ok accepts a packet and marks it, so that weft's rule in the FORWARD chain of iptables accepts it too.
		"ok",
	} {
		cs = append(cs, &nftables.Chain{Name: name, Table: t})
	}
	return cs
}

var families = []bool{false, true} // is it IPv6?

// prerouting returns the rules for incoming packets, and for those that the host itself sends.
func prerouting() []Rule {
	rs := []Rule{
		// 127.0.0.0/8 belongs to the host, on whatever link such a packet arrives. The
		// kernel's own check comes too late: published ports are translated before it. And
		// weft's bridges have route_localnet on, so that 127.0.0.1:port leads into a
		// container. For ::1, the kernel checks before any table.
		in("raw_prerouting", loopback(16), goTo("loopback")),
		in("raw_prerouting", loopback(12), goTo("loopback")),
		in("loopback", isLoopback(), verdict(expr.VerdictAccept)),
		// A VRF's own loopback traffic arrives on the VRF device.
		in("loopback", isKind(metaIIFKind, "vrf"), verdict(expr.VerdictAccept)),
		in("loopback", drop()),
		// Packets to 127.0.0.0/8 at this point are replies to 127.0.0.1:port, translated
		// back before they enter their bridge, as with br_netfilter. The mark lets them
		// pass the filter there.
		in("translated", loopback(16), isBridge(metaIIFKind), allow()),
		// Frames that are only switched between ports are not the host's connections. With
		// br_netfilter, each frame between two containers of a cluster would be tracked on
		// both hosts, inside and outside the tunnel.
		in("raw_prerouting", isIn("switched", iif), untracked(), verdict(expr.VerdictAccept)),
		// Packets to the UDP port of a tunnel.
		in("raw_prerouting", isByte(l4proto, unix.IPPROTO_UDP), isIn("tunnels", dport), goTo("tunnel")),
		// The host does not communicate on a bridge that only switches, and drops packets
		// from it.
		in("input", isIn("switched", iif), drop()),
		// On some bridges, the host serves only as the resolver.
		in("input", isIn("resolver", iif), goTo("resolve")),
		// Only at the bridge's own address: other DNS servers of the host may resolve outside names for an internal
		// network.
		in("resolve", isByte(l4proto, unix.IPPROTO_UDP), isPort(53), toLink(), verdict(expr.VerdictAccept)),
		in("resolve", isByte(l4proto, unix.IPPROTO_TCP), isPort(53), toLink(), verdict(expr.VerdictAccept)),
		in("resolve", isByte(l4proto, unix.IPPROTO_ICMP), verdict(expr.VerdictAccept)),
		in("resolve", isByte(l4proto, unix.IPPROTO_ICMPV6), verdict(expr.VerdictAccept)), // also finds neighbors
		in("resolve", drop()),
		// Through the proxy, an internal network could reach ports of other networks at a
		// link-local address of the host.
		in("input", isIn("internal", iif), isByte(l4proto, unix.IPPROTO_TCP), isV6LinkLocal(), drop()),
		in("input", isIn("internal", iif), isByte(l4proto, unix.IPPROTO_UDP), isV6LinkLocal(), drop()),
		// At other addresses, the same holds for ports that the proxy serves instead of NAT.
		in("input", isIn("internal", iif), family(true), isIn("proxied_any6", l4proto, dport), drop()),
		in("input", isIn("internal", iif), family(true), isIn("proxied6", daddr(true), l4proto, dport), drop()),
		in("input", isIn("internal", iif), family(true), isIn("proxied_range6", daddr(true), l4proto, dport), drop()),
	}
	// A bridge that does not pass traffic to itself has isolated ports (ICC off). With
	// br_netfilter, a translated packet for the same bridge would go directly from one
	// isolated port to another and be dropped there. So the proxy behind the held port
	// serves it instead.
	for _, v6 := range families {
		rs = append(rs, in("prerouting", isBridge(metaIIFKind), family(v6), isIn(suffix("attached", v6), iif, saddr(v6)), isNotIn("pass", iif, iif), verdict(expr.VerdictReturn)))
	}
	rs = append(rs,
		// The same on weft's own bridges.
		in("prerouting", isIn("bridges", iif), isNotIn("internal", iif), isNotIn("pass", iif, iif), verdict(expr.VerdictReturn)),
		// The reply to a packet for a link-local address must leave through the link on
		// which the packet arrived, and the container does not know that link. Such packets
		// are not forwarded either. The proxy serves them.
		in("prerouting", isV6LinkLocal(), verdict(expr.VerdictReturn)),
		// Ports are published only at the host's addresses.
		in("prerouting", toHost(), goTo("publish")),
		// Packets from [::1] cannot be translated, because the kernel does not accept the
		// replies. The proxy behind the held port serves them.
		in("output", isV6Loopback(), verdict(expr.VerdictReturn)),
		in("output", isV6LinkLocal(), verdict(expr.VerdictReturn)),
		// Ports are published only at the host's addresses.
		in("output", toHost(), goTo("publish")),
	)
	for _, v6 := range families {
		rs = append(rs,
			in("publish", family(v6), dnat("published", v6, daddr(v6), l4proto, dport)),
			in("publish", family(v6), dnat("published_any", v6, l4proto, dport)),
			in("publish", family(v6), dnatAddress("published_range", v6, daddr(v6), l4proto, dport)),
		)
	}
	return rs
}

// elsewhere returns the rules for ports that only containers on other hosts publish. Any use of the port on this host
// wins, whenever it starts: a program that listens, or one that translates the port. Kernels without a fix of 2022
// crash if nft_socket looks up the socket of a packet that the host itself sends, so no such packet gets here.
func elsewhere() []Rule {
	first := Set{Set: datapath.SetElsewhere}
	rs := []Rule{
		in("later", family(false), hasKey(first.stem(), l4proto, dport), toHost(), goTo("elsewhere")),
		in("elsewhere", isIn("bridges", iif), isNotIn("internal", iif), isNotIn("pass", iif, iif), verdict(expr.VerdictReturn)), // ICC is off: see prerouting
		// A program on this host listens at the port.
		in("elsewhere", family(false), hasKey(first.stem(), l4proto, dport), isHeard(), verdict(expr.VerdictReturn)),
	}
	// Each slot has the same chance.
	for slot := range uint16(datapath.ElsewhereSlots) {
		d := Set{Set: datapath.SetElsewhere, slot: slot}
		rs = append(rs, in("elsewhere", family(false), oneOf(uint32(datapath.ElsewhereSlots-slot)), dnat(d.stem(), false, l4proto, dport)))
	}
	return rs
}

// fromMembers returns the rules for the tunnels of networks that span hosts. The kernel's VXLAN
// device accepts packets from any sender, at any address of the host. weft accepts them only from
// hosts that share a network, and only such hosts may send them to such a host. A container's
// packet with a member's source address arrives on a bridge that does not lead to the member.
// Several instances may use one port, each for its own networks and hosts. The instance that knows
// the sender excludes the packet from tracking, and the others accept untracked packets.
func fromMembers() []Rule {
	rs := []Rule{
		// A container that forges a member's address: the packet stays tracked, and the chain stranger drops it.
		in("tunnel", isBridge(metaIIFKind), cameAstray(), verdict(expr.VerdictAccept)),
		// If the host has an address in a network, its users may send through the tunnels, but not to them: see isUser.
		in("leaving", isIn("bridges", oif), isUser(), allow()),
	}
	for _, v6 := range families {
		members := suffix("members", v6)
		rs = append(rs,
			// The sender is a member.
			in("tunnel", family(v6), isIn(members, saddr(v6), dport), untracked()),
			// Only root and the tunnel device may send to a member's tunnel port.
			in("raw_output", isByte(l4proto, unix.IPPROTO_UDP), isUser(), family(v6), isIn(members, daddr(v6), dport), drop()),
			in("raw_output", isByte(l4proto, unix.IPPROTO_UDP), family(v6), isIn(members, daddr(v6), dport), untracked()),
		)
	}
	rs = append(rs,
		in("strangers", isByte(l4proto, unix.IPPROTO_UDP), isIn("tunnels", dport), goTo("stranger")),
		// An instance knows the sender.
		in("stranger", ctBits(expr.CtKeySTATE, expr.CtStateBitUNTRACKED), verdict(expr.VerdictAccept)),
		// The packet is for this host.
		in("stranger", toHost(), drop()),
	)
	// The device's socket also accepts broadcast, multicast and anycast.
	for _, to := range []uint32{unix.RTN_BROADCAST, unix.RTN_MULTICAST, unix.RTN_ANYCAST} {
		rs = append(rs, in("stranger", addressed(to), drop()))
	}
	for _, v6 := range families {
		// The packet would be forwarded to a member.
		rs = append(rs, in("stranger", family(v6), isIn(suffix("members", v6), daddr(v6), dport), drop()))
	}
	return rs
}

// encrypted returns the rules that confine the tunnels of encrypted networks to weft's WireGuard devices and XFRM
// interfaces, and keep all other traffic off these: other hosts must not bypass this host's firewall through them. The
// rules hold whatever happens to the device, its routes or the plugin. Every instance has them, for the devices of all
// instances.
//
// A packet that leaves an XFRM interface passes the postrouting hook again. It is not yet encrypted, but certain to be
// (rt ipsec). Another program's IPsec policy shows earlier, in the output hook: it may send the packet to another host,
// which would forward it unencrypted.
func encrypted(ipsec bool) []Rule {
	tunnel := func(known ...expr.Any) []expr.Any {
		return slices.Concat(isByte(l4proto, unix.IPPROTO_UDP), known)
	}
	var wrapped []expr.Any
	var rs []Rule
	if ipsec {
		wrapped = isWrapped(false)
		rs = append(rs, in("wrapped", tunnel(isIn("encrypted", dport)...), isWrapped(true), counter(), drop()))
	}
	return append(rs,
		// An encrypted network's tunnel never leaves in the clear.
		in("leaving", tunnel(isIn("encrypted", dport)...), wrapped, isNoCipher(oif), counter(), drop()),
		// Users of the host must not send through the encrypting device.
		in("leaving", isCipher(oif), isUser(), counter(), drop()),
		// An encrypted network's tunnel never arrives in the clear.
		in("input", tunnel(isIn("encrypted", dport)...), isNoCipher(iif), counter(), drop()),
		// Only tunnels arrive through the encrypting device.
		in("input", isCipher(iif), tunnel(isPort(datapath.EncryptedPort)...), verdict(expr.VerdictAccept)),
		in("input", isCipher(iif), counter(), drop()),
		// Nothing is forwarded from or to the encrypting device.
		in("forward", isCipher(iif), counter(), drop()),
		in("forward", isCipher(oif), counter(), drop()),
	)
}

// forward returns the rules for packets that pass through the host. With br_netfilter, frames
// within one bridge pass here too; both links are then the bridge.
func forward() []Rule {
	rs := []Rule{
		// Allowed pairs of links, such as a bridge with ICC and itself.
		in("forward", isIn("pass", iif, oif), goTo("ok")),
		// Internal networks, and bridges that only switch, are not routed.
		in("forward", isIn("internal", iif), drop()),
		in("forward", isIn("internal", oif), drop()),
		in("forward", isIn("switched", iif), drop()),
		in("forward", isIn("switched", oif), drop()),
		// To a container on one of weft's bridges.
		in("forward", isIn("bridges", oif), goTo("to_bridge")),
	}
	for _, v6 := range families {
		att := suffix("attached", v6)
		rs = append(rs,
			// Containers of an existing bridge that does not pass traffic to itself: its isolated ports (ICC off)
			// keep them apart, but not if one sends to the host's MAC address.
			in("forward", isBridge(metaIIFKind), family(v6), isIn(att, iif, saddr(v6)), isIn(att, oif, saddr(v6)), isIn(att, oif, daddr(v6)), drop()),
			// To a container on an existing bridge, or behind the host sub-interface.
			in("forward", family(v6), isIn(att, oif, daddr(v6)), goTo("ok")),
			// In and out through the source's own bridge: switched, not routed.
			in("forward", family(v6), isIn(att, oif, saddr(v6)), isIn(att, iif, saddr(v6)), goTo("ok")),
		)
	}
	// From a container.
	rs = append(rs, in("forward", isIn("bridges", iif), goTo("from_bridge")))
	for _, v6 := range families {
		rs = append(rs, in("forward", family(v6), isIn(suffix("attached", v6), iif, saddr(v6)), goTo("from_bridge")))
	}
	// No container sends to the tunnels of other hosts, at any of their addresses: the source address
	// is translated, so the other host would take the packet for one of this host. Containers of one
	// host may use the port among themselves, and so may a member in a virtual machine, whose packets
	// are untracked.
	return append(rs,
		in("forward", ctBits(expr.CtKeySTATE, expr.CtStateBitUNTRACKED), verdict(expr.VerdictAccept)),
		in("forward", isBridge(metaOIFKind), isNotIn("uplinks", oif), verdict(expr.VerdictAccept)),
		in("forward", isBridge(metaIIFKind), isNotIn("uplinks", iif), isByte(l4proto, unix.IPPROTO_UDP), isIn("tunnels", dport), drop()),
	)
}

// toBridge returns the rules for packets to containers on weft's bridges.
func toBridge() []Rule {
	rs := []Rule{
		// Known connections, and published ports.
		in("to_bridge", ctBits(expr.CtKeySTATE, expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED), goTo("ok")),
		in("to_bridge", ctBits(expr.CtKeySTATUS, ctStatusDNAT), goTo("ok")),
		// From a network without ICC to itself. Its traffic to other networks is restricted
		// too.
		in("to_bridge", isIn("bridges", iif), isNotIn("pass", iif, iif), drop()),
	}
	// The following is open to everyone, including other networks on this host. For networks of
	// other programs, such as the engine's, their owner decides first (see Hook).
	for _, v6 := range families {
		icmp, echo := byte(unix.IPPROTO_ICMP), byte(8)
		if v6 {
			icmp, echo = unix.IPPROTO_ICMPV6, 128
		}
		rs = append(rs,
			in("to_bridge", family(v6), isIn(suffix("exposed", v6), daddr(v6), l4proto, dport), goTo("ok")),
			in("to_bridge", family(v6), isIn(suffix("trusted", v6), iif, daddr(v6), l4proto, dport), goTo("ok")),
			in("to_bridge", family(v6), isIn(suffix("exposed_range", v6), daddr(v6), l4proto, dport), goTo("ok")),
			in("to_bridge", family(v6), isIn(suffix("trusted_range", v6), daddr(v6), l4proto, dport, iif), goTo("ok")),
			in("to_bridge", family(v6), isByte(l4proto, icmp), isByte(icmpType, echo), isIn(suffix("routed", v6), oif), goTo("ok")),
			in("to_bridge", family(v6), isIn(suffix("open", v6), oif), goTo("ok")),
		)
	}
	return append(rs, in("to_bridge", drop())) // everything else is closed
}

// fromBridge returns the rules for packets from containers.
func fromBridge() []Rule {
	rs := []Rule{
		// Forwarding resets the priority that a container's IPv4 packets got on arrival, and a policy does so for both
		// families. Restore it.
		in("from_bridge", family(false), note("priority4", saddr(false))),
		in("from_bridge", family(true), note("priority6", saddr(true))),
		// Known connections.
		in("from_bridge", ctBits(expr.CtKeySTATE, expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED), goTo("ok")),
	}
	// Packets without a known connection are not translated and would leave with the
	// container's address. Routed networks may have asymmetric paths, where this is normal. So
	// only packets that would be masqueraded are dropped.
	for _, v6 := range families {
		rs = append(rs, in("from_bridge", ctBits(expr.CtKeySTATE, expr.CtStateBitINVALID),
			family(v6), isIn(suffix("masquerade", v6), saddr(v6)), drop()))
	}
	return append(rs,
		// Towards another program's network, its owner decides: no mark.
		in("from_bridge", isBridge(metaOIFKind), isNotIn("uplinks", oif), verdict(expr.VerdictReturn)),
		// No container may send to the tunnel port of another host: that host would take the packet for this host's.
		in("from_bridge", isByte(l4proto, unix.IPPROTO_UDP), isIn("tunnels", dport), drop()),
		// Containers may reach everything else.
		in("from_bridge", goTo("ok")),
		in("ok", allow(), verdict(expr.VerdictAccept)),
	)
}

// guard returns the rules that drop packets between two links without containers, on a host that
// did not forward before weft turned forwarding on. Its chain comes after the forward chains of all
// instances, and accepts the packets that one of them has marked: the links do not show that a LAN
// container belongs to another instance. The rules use only positive tests of a link's kind: a
// physical link has none, and any comparison with that fails, including "is not"
// (nft_meta_get_eval_kind).
func guard() []Rule {
	return []Rule{
		// The host forwards this family for everyone.
		in("guard", isNotIn("guard", nfproto), verdict(expr.VerdictAccept)),
		in("guard", isIn("lifted", nfproto), verdict(expr.VerdictAccept)),
		// An instance of weft has accepted the packet.
		in("guard", allowed(), verdict(expr.VerdictAccept)),
		// From or to a container bridge, whoever owns it.
		in("guard", isBridge(metaIIFKind), isNotIn("uplinks", iif), verdict(expr.VerdictAccept)),
		in("guard", isBridge(metaOIFKind), isNotIn("uplinks", oif), verdict(expr.VerdictAccept)),
		// Frames within a bridge of the host's own.
		in("guard", isBridge(metaIIFKind), isBridge(metaOIFKind), verdict(expr.VerdictAccept)),
		// The host did not route this before weft turned forwarding on.
		in("guard", drop()),
	}
}

// postrouting returns the rules for the source address of outgoing packets.
func postrouting() []Rule {
	var rs []Rule
	for _, v6 := range families {
		// From the host to a LAN container with a route back: the host's address stays.
		// Translating it to itself keeps other programs from translating it.
		rs = append(rs, in("postrouting", family(v6), isIn(suffix("near", v6), saddr(v6), daddr(v6)), keepSource(v6)))
	}
	rs = append(rs,
		// The host uses a published port at 127.0.0.1. The container could not reply to
		// that address.
		in("postrouting", ctBits(expr.CtKeySTATUS, ctStatusDNAT), loopback(12), isIn("bridges", oif), masquerade()),
	)
	// On a network that spans hosts, all have the same address on their bridges. Clients of two hosts would look alike.
	rs = append(rs, in("postrouting", ctBits(expr.CtKeySTATUS, ctStatusDNAT),
		family(false), isIn("hairpin4", saddr(false), oif), snat("hairpin_as", false, oif)))
	for _, v6 := range families {
		// A client in the same subnet uses a published port. The reply must return through
		// the host.
		rs = append(rs, in("postrouting", ctBits(expr.CtKeySTATUS, ctStatusDNAT),
			family(v6), isIn(suffix("hairpin", v6), saddr(v6), oif), masquerade()),
			// The same for a client on another LAN of the container, to which the container would reply directly.
			in("postrouting", ctBits(expr.CtKeySTATUS, ctStatusDNAT),
				family(v6), isIn(suffix("beside", v6), saddr(v6), daddr(v6)), masquerade()),
			// On an existing bridge, the container's route back may lead past the host
			// for any client.
			in("postrouting", ctBits(expr.CtKeySTATUS, ctStatusDNAT),
				family(v6), isIn(suffix("attached", v6), oif, daddr(v6)), masquerade()))
	}
	for _, v6 := range families {
		// A LAN container has no route to any other address than that of the host
		// sub-interface.
		rs = append(rs, in("postrouting", isIn("own", oif), family(v6), isIn(suffix("attached", v6), oif, daddr(v6)), masquerade()))
	}
	for _, v6 := range families {
		// A container with several networks must reply to such a client through this one, whatever its default route
		// is.
		rs = append(rs, in("postrouting", family(v6), isIn(suffix("reply", v6), oif), isNotIn(suffix("home", v6), saddr(v6), oif), masquerade()))
	}
	// Other packets to containers keep their source.
	rs = append(rs, in("postrouting", isIn("bridges", oif), verdict(expr.VerdictReturn)))
	for _, v6 := range families {
		rs = append(rs,
			// With br_netfilter, frames that stay on an existing bridge pass here too,
			// from weft's endpoints and from other devices.
			in("postrouting", family(v6), isIn(suffix("attached", v6), oif, saddr(v6)), verdict(expr.VerdictReturn)),
			in("postrouting", family(v6), isIn(suffix("home", v6), saddr(v6), oif), verdict(expr.VerdictReturn)),
			// Packets that leave a network get its fixed address, or that of the outgoing link.
			in("postrouting", family(v6), snat("snat", v6, saddr(v6))),
			in("postrouting", family(v6), isIn(suffix("masquerade", v6), saddr(v6)), masquerade()),
		)
	}
	return rs
}
