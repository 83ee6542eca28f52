package ruleset

import (
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// prerouting returns the rules for incoming packets, and those that translate published ports, also for the host's own
// packets.
func prerouting() []Rule {
	rs := []Rule{
		// Frames that are only switched between ports are not the host's connections. With
		// br_netfilter, each frame between two containers of a cluster would be tracked on
		// both hosts, inside and outside the tunnel.
		in("raw_prerouting", isIn("switched", iif), untracked(), verdict(expr.VerdictAccept)),
		// Check packets to the UDP port of a tunnel.
		in("raw_prerouting", isByte(l4proto, unix.IPPROTO_UDP), isIn("tunnels", dport), goTo("to_tunnel")),
		// The host does not communicate on a bridge that only switches, and drops packets
		// from it.
		in("input", isIn("switched", iif), drop()),
		// Without host access, a LAN container's route to the host is only for the replies of published ports. Neighbor
		// discovery is not tracked, and passes.
		in("input", isIn("ports_only", iif), ctBits(expr.CtKeySTATE, expr.CtStateBitNEW), drop()),
		// On some bridges, the host serves only as the resolver, whose queries are accepted already. Port 53 at any other
		// address may belong to another DNS server of the host, which resolves outside names.
		in("input", isIn("resolver", iif), goTo("resolve")),
		// Containers may ping the host.
		in("resolve", isByte(l4proto, unix.IPPROTO_ICMP), verdict(expr.VerdictAccept)),
		in("resolve", isByte(l4proto, unix.IPPROTO_ICMPV6), verdict(expr.VerdictAccept)), // ICMPv6 includes neighbor discovery
		in("resolve", drop()),
		// Through the proxy, an internal network could reach ports of other networks at a
		// link-local address of the host.
		in("input", isIn("internal", iif), isByte(l4proto, unix.IPPROTO_TCP), isV6LinkLocal(), drop()),
		in("input", isIn("internal", iif), isByte(l4proto, unix.IPPROTO_UDP), isV6LinkLocal(), drop()),
		// Internal networks must not reach the published ports that the proxy serves instead of NAT at the host's other
		// addresses either.
		in("input", isIn("internal", iif), family(true), isIn("proxied_any6", l4proto, dport), drop()),
		in("input", isIn("internal", iif), family(true), isIn("proxied6", daddr(true), l4proto, dport), drop()),
		in("input", isIn("internal", iif), family(true), isIn("proxied_range6", daddr(true), l4proto, dport), drop()),
	}
	// A bridge that does not pass traffic to itself has isolated ports (ICC off). With
	// br_netfilter, a translated packet for the same bridge would go directly from one
	// isolated port to another and be dropped there. So the proxy behind the held port
	// serves it instead.
	// Upstream: Linux 6.1.195: net/bridge/br_netfilter_hooks.c, br_nf_pre_routing_finish.
	for _, v6 := range families {
		rs = append(rs, in("prerouting", isBridge(metaIIFKind), family(v6), isIn(suffix("attached", v6), iif, saddr(v6)),
			isNotIn("pass", iif, iif), verdict(expr.VerdictReturn)))
	}
	rs = append(rs,
		// On weft's own bridges with ICC off, the proxy serves published ports too.
		in("prerouting", isIn("bridges", iif), isNotIn("internal", iif), isNotIn("pass", iif, iif), verdict(expr.VerdictReturn)),
		// The reply to a packet for a link-local address must leave through the link on
		// which the packet arrived, and the container does not know that link. Such packets
		// are not forwarded either. The proxy serves them.
		in("prerouting", isV6LinkLocal(), verdict(expr.VerdictReturn)),
		// Ports are published only at the host's addresses.
		in("prerouting", toHost(), goTo("publish")),
		// A connection of the proxy keeps the mark of its packets, so that its replies pass a policy, even one that is
		// set later.
		in("output", allowed(), setConnAcceptMark()),
		// Packets from [::1] cannot be translated, because the kernel does not accept the
		// replies. The proxy behind the held port serves them.
		in("output", isV6Loopback(), verdict(expr.VerdictReturn)),
		in("output", isV6LinkLocal(), verdict(expr.VerdictReturn)),
	)
	rs = append(rs, onlyWith(featurePortsOnly, tagFirstPacket())...)
	// Ports are published only at the host's addresses.
	rs = append(rs, in("output", toHost(), goTo("publish")))
	for _, v6 := range families {
		rs = append(rs,
			in("publish", family(v6), dnat("published", v6, daddr(v6), l4proto, dport)),
			in("publish", family(v6), dnat("published_any", v6, l4proto, dport)),
			in("publish", family(v6), dnatAddress("published_range", v6, daddr(v6), l4proto, dport)),
		)
	}
	return rs
}
