package ruleset

import (
	"github.com/google/nftables/expr"
)

// postrouting returns the rules for the source address of outgoing packets.
func postrouting() []Rule {
	var rs []Rule
	for _, v6 := range families {
		// Packets from the host to a LAN container that has a route back keep the host's source address. Translating
		// the address to itself keeps other programs from translating it.
		rs = append(rs, in("postrouting", family(v6), isIn(suffix("near", v6), saddr(v6), daddr(v6)), keepSource(v6)))
	}
	rs = append(rs,
		// Masquerade the host when it uses a published port at 127.0.0.1, because the container could not reply to that
		// address.
		in("postrouting", ctBits(expr.CtKeySTATUS, ctStatusDNAT), loopback(12), isIn("bridges", oif), masquerade()),
	)
	// On a network that spans hosts, all hosts have the same address on their bridges. So hairpin NAT uses another
	// address of the host, or clients on two hosts would look alike.
	rs = append(rs, in("postrouting", ctBits(expr.CtKeySTATUS, ctStatusDNAT),
		family(false), isIn("hairpin4", saddr(false), oif), snat("hairpin_as", false, oif)))
	for _, v6 := range families {
		// Masquerade a client that uses a published port of a container in its own subnet, because the reply must
		// return through the host.
		rs = append(rs, in("postrouting", ctBits(expr.CtKeySTATUS, ctStatusDNAT),
			family(v6), isIn(suffix("hairpin", v6), saddr(v6), oif), masquerade()),
			// Masquerade a client on another LAN of the container, to which the container would otherwise reply
			// directly.
			in("postrouting", ctBits(expr.CtKeySTATUS, ctStatusDNAT),
				family(v6), isIn(suffix("beside", v6), saddr(v6), daddr(v6)), masquerade()),
			// Masquerade every client of a published port on an existing bridge, because the container's route back may
			// bypass the host.
			in("postrouting", ctBits(expr.CtKeySTATUS, ctStatusDNAT),
				family(v6), isIn(suffix("attached", v6), oif, daddr(v6)), masquerade()))
	}
	rs = append(rs, bridgeToLANContainer()...)
	for _, v6 := range families {
		// Masquerade other packets to a LAN container, which always has a route to the address of the host sub-interface.
		rs = append(rs, in("postrouting", isIn("own", oif), family(v6), isIn(suffix("attached", v6), oif, daddr(v6)), masquerade()))
	}
	for _, v6 := range families {
		// Masquerade clients from outside the network's subnets, so that a container with several networks replies
		// through this network, whatever its default route is.
		rs = append(rs, in("postrouting", family(v6), isIn(suffix("reply", v6), oif), isNotIn(suffix("home", v6), saddr(v6), oif), masquerade()))
	}
	for _, v6 := range families {
		routeless, hasRoute := suffix("no_default_route", v6), suffix("has_route", v6)
		// Masquerade clients to which a container without a default route could not reply.
		rs = append(rs, in("postrouting", family(v6), isIn(routeless, daddr(v6)), isNotIn(hasRoute, saddr(v6), daddr(v6)), masquerade()))
	}
	rs = append(rs, masqueradeBetweenBridges()...)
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

// bridgeToLANContainer returns the rules by which a LAN container sees containers on the host's bridges as the rest of
// the LAN does: at the host's address. Servers trust their own subnet, so clients of published ports, VPNs and virtual
// machines must not get that address.
func bridgeToLANContainer() []Rule {
	var rs []Rule
	for _, v6 := range families {
		asHost := snat("lan_source", v6, oif, daddr(v6))
		// Translate packets from those of weft's networks that are masqueraded towards the LAN.
		rs = append(rs, in("postrouting", isIn("bridges", iif), family(v6), isIn(suffix("masquerade", v6), saddr(v6)), asHost))
		// Translate packets from the engine's bridges.
		rs = append(rs, in("postrouting", isIn("engine_bridges", iif), family(v6), asHost))
	}
	return rs
}
