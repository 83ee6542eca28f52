package ruleset

import "github.com/weftnet/weft/internal/datapath"

// flowTable selects the sets in which policies record flows, and the chains that use them. It is the end of their
// names.
type flowTable string

const (
	// plainFlows knows a flow by its addresses and ports.
	plainFlows flowTable = ""
	// overlapFlows adds the client's bridge port, for networks whose addresses are in use on another bridge too.
	overlapFlows flowTable = "_twin"
)

// fromOverlapping matches the frames whose flows are in overlapFlows.
var fromOverlapping = isIn(string(datapath.SetFrameTwins), iif)

// chain returns the name of the table's version of a chain.
func (t flowTable) chain(name string) string { return name + string(t) }

// udp names the set that records UDP requests.
func (t flowTable) udp(v6 bool) string { return suffix("asked_udp"+string(t), v6) }

// tcp names the set that records TCP connections, in the client's direction.
func (t flowTable) tcp(v6 bool) string { return suffix("begun_tcp"+string(t), v6) }

// recentUDP names the set of the UDP flows that need no renewal yet. It must be flushed together with the set of UDP
// requests.
func (t flowTable) recentUDP(v6 bool) string { return suffix("asked_lately"+string(t), v6) }

// sets returns the table's sets of one family.
func (t flowTable) sets(v6 bool) (defs []Set) {
	key := []field{fieldHost, fieldTo, fieldPort, fieldToPort}
	if t == overlapFlows {
		key = append(key, fieldLink)
	}
	for _, name := range []string{t.udp(v6), t.tcp(v6), t.recentUDP(v6)} {
		defs = append(defs, Set{Set: datapath.Set(name), v6: v6, Key: key, Counts: true, size: maxFlows})
	}
	return defs
}

// key returns a frame's key in the table's sets.
func (t flowTable) key(v6 bool) []source {
	return t.withClientLink(iif, saddr(v6), daddr(v6), sport, dport)
}

// reverseKey returns the key of the request to which a frame would be a reply.
func (t flowTable) reverseKey(v6 bool) []source {
	return t.withClientLink(oif, daddr(v6), saddr(v6), dport, sport)
}

func (t flowTable) withClientLink(link source, key ...source) []source {
	if t == overlapFlows {
		return append(key, link)
	}
	return key
}

// RecordsFlows reports whether the set records flows. If its elements are lost, replies are dropped.
func (d Set) RecordsFlows() bool {
	switch string(d.Set) {
	case plainFlows.udp(d.v6), plainFlows.tcp(d.v6), overlapFlows.udp(d.v6), overlapFlows.tcp(d.v6):
		return true
	}
	return false
}

// toOverlapFlows returns the rules that lead the frames of networks with overlapping subnets to their own flow records.
func toOverlapFlows() (rs []Rule) {
	for _, chain := range []string{"answer_into", "answer_out_of", "frame_allowed", "answer_allowed"} {
		rs = append(rs, in(chain, fromOverlapping, goTo(overlapFlows.chain(chain))))
	}
	return rs
}
