package ruleset

import (
	"github.com/google/nftables/expr"
)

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
