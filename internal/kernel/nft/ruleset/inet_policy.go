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

// Policies: who may reach a container, and whom it may reach. The chains here only drop, and each has its own
// hook, so a packet that they let through still meets all others.
//
// A packet is between a container, which has elements of its own, and somebody who has a class. nft has no words
// for a map's answer as part of the next key, so the packet's priority holds the class until the packet is allowed.

// ruled has the sets with verdicts. For each, there is one for a port, one for several, and one for all packets.
// The first that knows the packet decides.
var ruled = []datapath.Set{datapath.SetInto, datapath.SetOutOf, datapath.SetFrameInto, datapath.SetFrameOutOf}

func ruledSets(set datapath.Set, v6 bool, container field) []Set {
	leadsTo := []field{fieldDeny}
	return []Set{
		{Set: set, v6: v6, Key: []field{fieldClass, container, fieldProto, fieldPort}, data: leadsTo},
		{Set: set, v6: v6, Ranged: true, Key: []field{fieldClass, container, fieldProto, fieldPorts}, data: leadsTo},
		{Set: set, v6: v6, any: true, Key: []field{fieldClass, container}, data: leadsTo},
	}
}

// policySets returns the sets of the table inet weft.
func policySets() []Set {
	leadsTo := []field{fieldClass}
	defs := []Set{{Set: datapath.SetPoliced, Key: []field{fieldLink}}}
	for _, v6 := range families {
		defs = append(defs,
			Set{Set: datapath.SetMember, v6: v6, Key: []field{fieldHost}, data: leadsTo},
			Set{Set: datapath.SetOutside, v6: v6, Key: []field{fieldSubnet, fieldLink}, data: leadsTo},
			Set{Set: datapath.SetShutIn, v6: v6, Key: []field{fieldHost}},
			Set{Set: datapath.SetShutOut, v6: v6, Key: []field{fieldClass, fieldHost}})
		defs = append(defs, ruledSets(datapath.SetInto, v6, fieldHost)...)
		defs = append(defs, ruledSets(datapath.SetOutOf, v6, fieldHost)...)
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
		base("enter", nftables.ChainHookForward, *nftables.ChainPriorityMangle-1),
		base("leave", nftables.ChainHookForward, *nftables.ChainPriorityMangle-1),
		base("to_host", nftables.ChainHookInput, *nftables.ChainPriorityFilter-1),
		base("from_host", nftables.ChainHookOutput, *nftables.ChainPriorityFilter-1),
	}
	names := []string{"into_network", "out_of_network", "allowed"}
	for _, v6 := range families {
		for _, name := range []string{"asked_by", "asked", "answers_to", "answers", "asks", "answered"} {
			names = append(names, suffix(name, v6))
		}
	}
	for _, name := range names {
		cs = append(cs, &nftables.Chain{Name: name, Table: t})
	}
	return cs
}

var (
	noted    = meta(expr.MetaKeyPRIORITY, 1) // the class
	question = isByte(tracked(expr.CtKeyDIRECTION), 0)
	answer   = isByte(tracked(expr.CtKeyDIRECTION), 1)
	// related matches errors, which are about a connection that was judged itself.
	related = ctBits(expr.CtKeySTATE, expr.CtStateBitRELATED)
	// unclear matches packets of which connection tracking does not know who asked whom.
	unclear = ctBits(expr.CtKeySTATE, expr.CtStateBitINVALID|expr.CtStateBitUNTRACKED)
)

func tracked(key expr.CtKey) source {
	return source{func(reg uint32) expr.Any { return &expr.Ct{Key: key, Register: reg} }, 1}
}

// note sets the packet's priority to the class that the map has for the key. It does not match if there is none. Rules
// also use it to ask only that: of a map's answer that nobody uses, nft would not print the question.
func note(set string, key ...source) []expr.Any {
	return append(concat(key...),
		&expr.Lookup{SourceRegister: firstRegister, DestRegister: firstRegister, IsDestRegSet: true, SetName: set},
		&expr.Meta{Key: expr.MetaKeyPRIORITY, SourceRegister: true, Register: firstRegister})
}

// framePassed is the priority of frames that the table bridge weft has let pass. With bridge netfilter, they also pass
// the table inet weft, which knows neither the containers on other hosts nor, without tracking, who asked. The kernel
// clears the priority of what containers send. As queues see it, it is that of other packets: the last digit is 0.
const framePassed = 0x77656670

func setPriority(n uint32) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: firstRegister, Data: binaryutil.NativeEndian.PutUint32(n)},
		&expr.Meta{Key: expr.MetaKeyPRIORITY, SourceRegister: true, Register: firstRegister},
	}
}

// decide takes the verdict that the map has for the key, if any. If that is to go on, the rule does.
func decide(set string, key ...source) []expr.Any {
	return append(concat(key...), &expr.Lookup{SourceRegister: firstRegister, DestRegister: unix.NFT_REG_VERDICT, IsDestRegSet: true, SetName: set})
}

// judge returns the rules between a container and the noted class. port is that of who was asked. name completes
// the names of sets. What is allowed goes to the chain allowed.
func judge(chain string, rules datapath.Set, name func(string) string, ip []expr.Any, container, port source, allowed string) []Rule {
	return []Rule{
		in(chain, ip, decide(name(string(rules)), noted, container, l4proto, port), goTo(allowed)),
		in(chain, ip, decide(name(string(rules)+"_range"), noted, container, l4proto, port), goTo(allowed)),
		in(chain, ip, decide(name(string(rules)+"_any"), noted, container), goTo(allowed)),
	}
}

// policies returns the rules of the table inet weft. Packets that are neither from nor to the bridge of a network
// with a policy leave at once.
func policies() []Rule {
	accept, policed := verdict(expr.VerdictAccept), string(datapath.SetPoliced)
	rs := []Rule{
		in("enter", is(noted, binaryutil.NativeEndian.PutUint32(framePassed)), accept),
		in("leave", is(noted, binaryutil.NativeEndian.PutUint32(framePassed)), accept),
		in("enter", isIn(policed, oif), goTo("into_network")),
		in("enter", isIn(policed, iif), goTo("into_network")),
		in("leave", isIn(policed, iif), goTo("out_of_network")),
		in("leave", isIn(policed, oif), goTo("out_of_network")),
		in("to_host", isLoopback(), accept),
		// A container may send from its addresses on other networks, for answers. Here, it would pass for the LAN with them.
		in("translated", isIn(policed, iif), isIn("bridges", iif), ctBits(expr.CtKeySTATE, expr.CtStateBitNEW), cameAstray(), drop()),
		// The proxy has asked the policy about its client, who is not the host. It marks what it sends; the connection keeps
		// that for the answers.
		in("from_host", question, allowed(), keepAllowed(), accept),
		in("to_host", answer, ctBits(expr.CtKeyMARK, datapath.AcceptMark), accept),
	}
	for _, chain := range []string{"into_network", "out_of_network", "to_host", "from_host"} {
		rs = append(rs,
			in(chain, related, accept),
			// Neighbor discovery, with br_netfilter also between containers.
			in(chain, isByte(l4proto, unix.IPPROTO_ICMPV6), ctBits(expr.CtKeySTATE, expr.CtStateBitUNTRACKED), accept))
	}
	// A container may ask its gateway for names, and whether it is there.
	for _, proto := range []byte{unix.IPPROTO_ICMP, unix.IPPROTO_ICMPV6} {
		rs = append(rs, in("to_host", question, isByte(l4proto, proto), toLink(), accept), in("from_host", answer, isByte(l4proto, proto), accept))
	}
	for _, proto := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
		rs = append(rs,
			in("to_host", question, isByte(l4proto, proto), isPort(53), toLink(), accept),
			in("from_host", answer, isByte(l4proto, proto), is(sport, port(53)), accept))
	}
	for _, v6 := range families {
		rs = append(rs, policiesOf(v6)...)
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
		in("allowed", tos(0x18), setPriority(4)),
		in("allowed", accept))
}

// policiesOf returns the rules for one family.
func policiesOf(v6 bool) []Rule {
	ip, from, to := family(v6), saddr(v6), daddr(v6)
	name := func(s string) string { return suffix(s, v6) }
	member, outside := name(string(datapath.SetMember)), name(string(datapath.SetOutside))
	shutIn, shutOut := name(string(datapath.SetShutIn)), name(string(datapath.SetShutOut))
	host := setPriority(binary.NativeEndian.Uint32(datapath.ClassHost.Bytes()))
	within := isIn("pass", iif, oif) // back into the network from which it came
	rs := []Rule{
		in("into_network", unclear, ip, note(member, to), drop()),
		in("into_network", unclear, ip, note(member, from), drop()),
		in("into_network", question, ip, note(member, to), goTo(name("asked_by"))),
		in("into_network", answer, ip, note(member, from), goTo(name("answers_to"))),
		in(name("asked_by"), within, ip, note(member, from), goTo(name("asked"))),
		in(name("asked_by"), ip, note(outside, from, oif), goTo(name("asked"))),
		in(name("answers_to"), within, ip, note(member, to), goTo(name("answers"))),
		in(name("answers_to"), ip, note(outside, to, iif), goTo(name("answers"))),

		in("out_of_network", within, ip, note(member, from), note(member, to), goTo("allowed")),
		in("out_of_network", question, ip, note(member, from), note(outside, to, iif), goTo(name("asks"))),
		in("out_of_network", answer, ip, note(member, to), note(outside, from, oif), goTo(name("answered"))),

		in("to_host", unclear, ip, note(member, from), drop()),
		in("to_host", question, ip, note(member, from), host, goTo(name("asks"))),
		in("to_host", answer, ip, note(member, from), host, goTo(name("answers"))),
		in("from_host", unclear, ip, note(member, to), drop()),
		in("from_host", question, ip, note(member, to), host, goTo(name("asked"))),
		in("from_host", answer, ip, note(member, to), host, goTo(name("answered"))),
	}
	for _, j := range []struct {
		chain     string
		rules     datapath.Set
		container source
		port      source
		shut      []expr.Any
	}{
		{"asked", datapath.SetInto, to, dport, isIn(shutIn, to)},
		{"answers", datapath.SetInto, from, sport, isIn(shutIn, from)},
		{"asks", datapath.SetOutOf, from, dport, isIn(shutOut, noted, from)},
		{"answered", datapath.SetOutOf, to, sport, isIn(shutOut, noted, to)},
	} {
		rs = append(rs, judge(name(j.chain), j.rules, name, ip, j.container, j.port, "allowed")...)
		rs = append(rs, in(name(j.chain), ip, j.shut, drop()), in(name(j.chain), goTo("allowed")))
	}
	return rs
}
