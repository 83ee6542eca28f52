package ruleset

import (
	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/internal/datapath"
)

// remotePorts returns the rules for ports that only containers on other hosts publish. Any use of the port on this host
// wins, whenever it starts: a program that listens, or one that translates the port. Kernels without a fix of 2022
// crash if nft_socket looks up the socket of a packet that the host itself sends, so no such packet gets here.
func remotePorts() []Rule {
	first := Set{Set: datapath.SetElsewhere}
	rs := []Rule{
		in("later", family(false), hasKey(first.stem(), l4proto, dport), toHost(), goTo("elsewhere")),
		in("elsewhere", isIn("bridges", iif), isNotIn("internal", iif), isNotIn("pass", iif, iif), verdict(expr.VerdictReturn)), // ICC is off: see prerouting
		// A program on this host listens at the port.
		in("elsewhere", family(false), hasKey(first.stem(), l4proto, dport), hasListener(), verdict(expr.VerdictReturn)),
	}
	// Each slot has the same chance.
	for slot := range uint16(datapath.ElsewhereSlots) {
		d := Set{Set: datapath.SetElsewhere, slot: slot}
		rs = append(rs, in("elsewhere", family(false), oneOf(uint32(datapath.ElsewhereSlots-slot)), dnat(d.stem(), false, l4proto, dport)))
	}
	return rs
}
