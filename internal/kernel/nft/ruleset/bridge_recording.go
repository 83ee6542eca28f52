package ruleset

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// frameRecordingSets returns the sets with which the table bridge weft records connections.
func frameRecordingSets() []Set {
	return append(frameRecorder.sets(), Set{Set: datapath.SetFrameRecorded, Key: []field{fieldLink}})
}

// frameRecordingChains returns the chains with which the table bridge weft records connections.
func frameRecordingChains(t *nftables.Table) []*nftables.Chain {
	// Chain record_switched selects the frames of recorded containers between two ports of a bridge.
	base := recordingChain(t, "record_switched", nftables.ChainHookForward, -200)
	cs := append([]*nftables.Chain{base}, frameRecorder.chains(t)...)
	for _, s := range frameRecorder.sides() {
		// Chain SIDE_accepted notes a server whose client was over its rate. Its replies would count as its own requests.
		cs = append(cs, &nftables.Chain{Name: s.chain("accepted"), Table: t})
	}
	return cs
}

// frameRecording returns the rules that record frames between the ports of a bridge. Not every kernel tracks
// connections there. So the client is whoever sends the SYN, or from a high port to a lower one. Between other ports, it
// is whoever sends first.
func frameRecording() []Rule {
	const echoRequest4, echoRequest6 = 8, 128
	accept, recorded := verdict(expr.VerdictAccept), string(datapath.SetFrameRecorded)
	tcp, udp := isByte(l4proto, unix.IPPROTO_TCP), isByte(l4proto, unix.IPPROTO_UDP)
	from, to := recordSide{frameRecorder, false}, recordSide{frameRecorder, true}
	rs := []Rule{
		// Most replies need no lookup.
		in("record_switched", tcp, connectsDown(dport, sport), tcpFlags(tcpACK, expr.CmpOpNeq, 0), accept),
		in("record_switched", udp, connectsDown(dport, sport), accept),
		// A frame between two local containers is recorded once, for its sender.
		in("record_switched", isIn(recorded, iif), goTo(from.chain("record"))),
		in("record_switched", isIn(recorded, oif), goTo(to.chain("record"))),
	}
	for _, s := range frameRecorder.sides() {
		chain, started := s.chain("record"), goTo(s.chain("started"))
		for _, v6 := range families {
			// Most frames belong to a known connection.
			rs = append(rs, in(chain, s.isFamily(v6), tcp, tcpFlags(tcpSYN, expr.CmpOpEq, 0), isIn(s.set("open", v6), s.attempt(v6)...), accept))
		}
		rs = append(rs,
			// Later fragments have no ports.
			in(chain, ip4, isFragment4(expr.CmpOpNeq, 0), accept),
			in(chain, ip6, isLaterFragment(), accept),
			in(chain, udp, connectsDown(sport, dport), started),
			in(chain, tcp, isSYN, started),
			// The end of a connection, or its refusal, is no open connection.
			in(chain, tcp, tcpFlags(tcpFIN|tcpRST|tcpACK, expr.CmpOpNeq, tcpACK), accept))
		for _, v6 := range families {
			ip, served, asReply := s.isFamily(v6), s.set("served", v6), []source{daddr(v6), saddr(v6), l4proto, sport}
			rs = append(rs,
				// The frame is a reply from a known server's port. The entry has the bridge port of either end.
				in(chain, ip, isIn(served, slices.Concat([]source{oif}, asReply)...), accept),
				in(chain, ip, isIn(served, slices.Concat([]source{iif}, asReply)...), accept))
			rs = append(rs,
				in(s.chain("accepted"), ip, jump(s.chain("rate"))),
				in(s.chain("accepted"), ip, renewIn(served, s.key(asReply...), servedTimeout)))
		}
		rs = append(rs,
			in(chain, tcp, tcpFlags(tcpSYN, expr.CmpOpNeq, 0), goTo(s.chain("accepted"))),
			in(chain, tcp, goTo(s.chain("open"))),
			in(chain, udp, started),
			in(chain, isByte(l4proto, unix.IPPROTO_SCTP), started),
			// Of ICMP, only pings are recorded.
			in(chain, isByte(l4proto, unix.IPPROTO_ICMP), isNot(icmpType, []byte{echoRequest4}), accept),
			in(chain, isByte(l4proto, unix.IPPROTO_ICMPV6), isNot(icmpType, []byte{echoRequest6}), accept),
			in(chain, goTo(s.chain("portless"))))
		rs = slices.Concat(rs, s.entries(), s.rates())
	}
	return rs
}
