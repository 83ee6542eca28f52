package ruleset

import (
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// fromMembers returns the rules for the tunnels of networks that span hosts. The kernel's VXLAN
// device accepts packets from any sender, at any address of the host. weft accepts them only from
// hosts that share a network, and only such hosts may send them to such a host. A container's
// packet with a member's source address arrives on a bridge that does not lead to the member.
// Several instances may use one port, each for its own networks and hosts. The instance that knows
// the sender excludes the packet from tracking, and the others accept untracked packets.
func fromMembers() []Rule {
	rs := []Rule{
		// If a container forges a member's address, the packet stays tracked, so that the chain "stranger" drops it.
		in("to_tunnel", isBridge(metaIIFKind), failsReversePath(), verdict(expr.VerdictAccept)),
		// If the host has an address in a network, its users may send traffic into that network, but no packets to the
		// tunnel port itself: see isUser.
		in("leaving", isIn("bridges", oif), isUser(), setAcceptMark()),
	}
	for _, v6 := range families {
		members := suffix("members", v6)
		rs = append(rs,
			// Exempt tunnel packets from cluster members from connection tracking.
			in("to_tunnel", family(v6), isIn(members, saddr(v6), dport), untracked()),
			// Only root and the tunnel device may send to a member's tunnel port.
			in("raw_output", isByte(l4proto, unix.IPPROTO_UDP), isUser(), family(v6), isIn(members, daddr(v6), dport), drop()),
			in("raw_output", isByte(l4proto, unix.IPPROTO_UDP), family(v6), isIn(members, daddr(v6), dport), untracked()),
		)
	}
	rs = append(rs,
		in("strangers", isByte(l4proto, unix.IPPROTO_UDP), isIn("tunnels", dport), goTo("stranger")),
		// Accept untracked tunnel packets: an instance of weft knows their sender.
		in("stranger", ctBits(expr.CtKeySTATE, expr.CtStateBitUNTRACKED), verdict(expr.VerdictAccept)),
		// Drop tunnel packets from unknown hosts to this host.
		in("stranger", toHost(), drop()),
	)
	// The VXLAN device's socket also accepts broadcast, multicast and anycast.
	for _, to := range []uint32{unix.RTN_BROADCAST, unix.RTN_MULTICAST, unix.RTN_ANYCAST} {
		rs = append(rs, in("stranger", addressed(to), drop()))
	}
	for _, v6 := range families {
		// Drop tunnel packets from unknown hosts that would be forwarded to a member.
		rs = append(rs, in("stranger", family(v6), isIn(suffix("members", v6), daddr(v6), dport), drop()))
	}
	return rs
}

// insideVPN returns the rules that confine the tunnels of plain networks to the VPN that leads to a member. Without its
// link or its route, they would take the default route. A VPN with IPsec passes them through the hook a second time: see
// encrypted.
func insideVPN(ipsec bool) (rs []Rule) {
	var unwrapped []expr.Any
	if ipsec {
		unwrapped = isIPsec(false)
	}
	for _, v6 := range families {
		toMember := slices.Concat(isByte(l4proto, unix.IPPROTO_UDP), family(v6), isIn(suffix("vpn_members", v6), daddr(v6), dport))
		// A plain network's tunnel to a member behind a VPN leaves only by that VPN.
		rs = append(rs, in("leaving", toMember, isNotIn("vpn_links", oif), unwrapped, counter(), drop()))
	}
	return rs
}

// encrypted returns the rules that confine the tunnels of encrypted networks to weft's WireGuard devices and XFRM
// interfaces, and keep all other traffic off these: other hosts must not bypass this host's firewall through them. The
// rules hold whatever happens to the device, its routes or the plugin. They are in the kernel as long as the instance
// has an encrypted network or such a device.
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
		wrapped = isIPsec(false)
		rs = append(rs, in("wrapped", tunnel(isIn("encrypted", dport)...), isIPsec(true), counter(), drop()))
	}
	return append(rs,
		// An encrypted network's tunnel never leaves in the clear.
		in("leaving", tunnel(isIn("encrypted", dport)...), wrapped, isPlainLink(oif), counter(), drop()),
		// Users of the host must not send through the encrypting device.
		in("leaving", isEncryptingLink(oif), isUser(), counter(), drop()),
		// An encrypted network's tunnel never arrives in the clear.
		in("input", tunnel(isIn("encrypted", dport)...), isPlainLink(iif), counter(), drop()),
		// Only tunnels arrive through the encrypting device.
		in("input", isEncryptingLink(iif), tunnel(isPort(datapath.EncryptedPort)...), verdict(expr.VerdictAccept)),
		in("input", isEncryptingLink(iif), counter(), drop()),
		// Nothing is forwarded from or to the encrypting device.
		in("forward", isEncryptingLink(iif), counter(), drop()),
		in("forward", isEncryptingLink(oif), counter(), drop()),
	)
}
