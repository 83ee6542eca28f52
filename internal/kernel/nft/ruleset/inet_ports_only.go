package ruleset

import (
	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/internal/datapath"
)

// portsOnly returns the rules for LAN networks with published ports and without host access. The host's routes to their
// containers are in a table that only packets with PortTag consult. All other packets take the way that they take with
// Docker's drivers.
func portsOnly() []Rule {
	isNew, published := ctBits(expr.CtKeySTATE, expr.CtStateBitNEW), ctBits(expr.CtKeySTATUS, ctStatusDNAT)
	tag, accept := setTag(datapath.PortTag), verdict(expr.VerdictAccept)
	rs := []Rule{
		// Tag IPv6 replies early, for reverse path filters in raw and mangle chains. IPv4 has a routing rule for that.
		in("raw_prerouting", family(true), isIn("ports_only", iif), tag),
		// Tag the replies, so that reverse path filters find the route to the container.
		in("translated", isIn("ports_only", iif), hasTag(0), tag),
		// Another program has marked the reply, and its routing rule may compare the whole mark.
		in("ports_only_route", hasTag(datapath.PortTag), hasMarkBelowTag(), setTag(0)),
		// Tag the host's own packets before translation, which routes them again.
		in("ports_only_output", published, isRequest(), hasTag(0), toHost(), tag, accept),
		// Packets from a link-local address find the containers' routes without a tag.
		in("forward", isIn("ports_only", oif), goTo("to_ports_only")),
		// Only the clients of published ports pass.
		in("to_ports_only", published, isRequest(), goTo("ok")),
		in("to_ports_only", drop()),
	}
	for _, v6 := range families {
		toContainer := isIn(suffix("ports_only_endpoints", v6), daddr(v6))
		rs = append(rs,
			// Tag the packets to a published port.
			in("ports_only_route", published, isRequest(), family(v6), toContainer, tag, accept),
			// If the client is such a container too, it came through the router, and so must the replies.
			in("ports_only_route", hasTag(datapath.PortTag), family(v6), toContainer, setTag(0)),
			// Tag the host's ICMP errors about replies, such as "fragmentation needed".
			in("ports_only_output", published, isRequest(), family(v6), toContainer, tag, accept),
			// A program may bind to the host sub-interface or to its address. Only the proxy may connect there.
			in("ports_only_sockets", isNew, isIn("ports_only", oif), lacksTag(datapath.PortTag), family(v6), toContainer, drop()),
			// A container may reach that address through a shim. It gets no reply.
			in("ports_only_sockets", isReply(), isIn("ports_only", oif), family(v6), toContainer, drop()),
		)
	}
	// The tag has served routing.
	return append(rs, in("leaving", hasTag(datapath.PortTag), setTag(0)))
}

// tagFirstPacket returns the rules that translate the first packet of the host's own connection with PortTag set.
// Translation routes the packet again, and would drop it if no other route led to the container.
//
// Upstream: seen on Linux 7.3.
func tagFirstPacket() []Rule {
	return []Rule{
		in("output", hasTag(0), toHost(), setTag(datapath.PortTag), jump("publish")),
		// The port is not published.
		in("output", hasTag(datapath.PortTag), toHost(), setTag(0), verdict(expr.VerdictReturn)),
	}
}
