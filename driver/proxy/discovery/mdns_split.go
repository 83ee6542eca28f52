package discovery

import (
	"slices"
	"sort"

	"github.com/miekg/dns"
)

// Responders fill their packets up to the MTU, and translated names are longer than the containers' own. Many devices
// do not reassemble fragments, so only a packet with a single record may exceed the MTU: RFC 6762, section 17.

// maxPackets limits the packets into which one message is split.
const maxPackets = 16

// splitQuery packs questions into queries of at most size bytes.
func splitQuery(questions []dns.Question, size int) [][]byte {
	return split(questions, size, packQuery)
}

// splitResponse packs a multicast response into packets of at most size bytes. If it takes several, the additional
// records become answers, so that each packet has an answer.
func splitResponse(m *dns.Msg, size int) [][]byte {
	if whole := packResponse(m, nil); fits(whole, size) {
		return [][]byte{whole}
	}
	return split(slices.Concat(m.Answer, m.Extra), size, func(records []dns.RR) []byte {
		return packResponse(&dns.Msg{Answer: records}, nil)
	})
}

// truncateResponse packs as many records as fit into the reply to a legacy query, whose sender reads only one packet.
// It sets the TC bit if answers are left out: RFC 6762, section 18.5.
func truncateResponse(m, legacy *dns.Msg, size int) []byte {
	packet, _ := fill(slices.Concat(m.Answer, m.Extra), size, func(records []dns.RR) []byte {
		answers := min(len(records), len(m.Answer))
		part := &dns.Msg{Answer: records[:answers], Extra: records[answers:]}
		part.Truncated = answers < len(m.Answer)
		return packResponse(part, legacy)
	})
	return packet
}

func split[T any](items []T, size int, encode func([]T) []byte) (packets [][]byte) {
	for len(items) > 0 && len(packets) < maxPackets {
		packet, n := fill(items, size, encode)
		packets = append(packets, packet)
		items = items[n:]
	}
	return packets
}

// fill returns a packet with the first n items: as many as fit into size bytes, but at least one.
func fill[T any](items []T, size int, encode func([]T) []byte) (packet []byte, n int) {
	if whole := encode(items); fits(whole, size) {
		return whole, len(items)
	}
	n = sort.Search(len(items), func(last int) bool { return !fits(encode(items[:last+1]), size) })
	n = max(n, 1)
	return encode(items[:n]), n
}

func fits(packet []byte, size int) bool { return packet != nil && len(packet) <= size }
