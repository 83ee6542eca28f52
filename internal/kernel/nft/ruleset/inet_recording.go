package ruleset

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// routedRecordingSets returns the sets with which the table inet weft records connections.
func routedRecordingSets() []Set {
	defs := routedRecorder.sets()
	for _, v6 := range families {
		defs = append(defs, Set{Set: datapath.SetRecorded, v6: v6, Key: []field{fieldHost}})
	}
	return defs
}

// routedRecordingChains returns the chains with which the table inet weft records connections.
func routedRecordingChains(t *nftables.Table) []*nftables.Chain {
	return append([]*nftables.Chain{
		// Chain record_forward selects the forwarded packets of recorded containers, and those of their clients.
		recordingChain(t, "record_forward", nftables.ChainHookForward, *nftables.ChainPriorityMangle-2),
		// Chain record_input selects the packets from recorded containers to this host.
		recordingChain(t, "record_input", nftables.ChainHookInput, *nftables.ChainPriorityFilter-2),
		// Chain record_output selects the packets from this host to recorded containers.
		recordingChain(t, "record_output", nftables.ChainHookOutput, *nftables.ChainPriorityFilter-2),
	}, routedRecorder.chains(t)...)
}

// routedRecording returns the rules that record what the host routes, sends and receives. Connection tracking says
// which end is the client.
func routedRecording() (rs []Rule) {
	accept := verdict(expr.VerdictAccept)
	from, to := recordSide{routedRecorder, false}, recordSide{routedRecorder, true}
	for _, v6 := range families {
		recorded := suffix(string(datapath.SetRecorded), v6)
		fromContainer := slices.Concat(request, family(v6), isIn(recorded, saddr(v6)), isBridge(metaIIFKind))
		toContainer := slices.Concat(request, family(v6), isIn(recorded, daddr(v6)))
		rs = append(rs,
			in("record_forward", fromContainer, goTo(from.chain("record"))),
			in("record_forward", toContainer, goTo(to.chain("record"))),
			in("record_input", fromContainer, goTo(from.chain("record"))),
			// The proxy of published ports marks its packets, and reports its real clients itself.
			in("record_output", toContainer, mark(expr.CmpOpEq), goTo(to.chain("record"))))
	}
	for _, s := range routedRecorder.sides() {
		chain := s.chain("record")
		for _, proto := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP, unix.IPPROTO_SCTP} {
			rs = append(rs,
				in(chain, isByte(l4proto, proto), ctBits(expr.CtKeySTATE, expr.CtStateBitESTABLISHED), goTo(s.chain("open"))),
				in(chain, isByte(l4proto, proto), goTo(s.chain("started"))))
		}
		// An ICMP error belongs to another connection.
		rs = append(rs, in(chain, related, accept))
		rs = append(rs, in(chain, goTo(s.chain("portless"))))
		rs = slices.Concat(rs, s.entries(), s.rates())
	}
	return rs
}
