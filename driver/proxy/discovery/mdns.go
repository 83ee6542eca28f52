package discovery

import (
	"context"
	"net/netip"
	"time"

	"github.com/miekg/dns"

	"github.com/weftnet/weft/internal/kernel/multicast"
)

var mdnsGroup = netip.MustParseAddrPort("224.0.0.251:5353")

const (
	mdnsHops   = 255             // the IP TTL of mDNS packets, which receivers may check: RFC 6762, section 11
	legacyWait = 2 * time.Second // how long to wait for responses to a legacy unicast query
)

// relayMDNS relays a message that arrived on this side.
func (x *side) relayMDNS(ctx context.Context, d multicast.Datagram) {
	m, ok := parseMDNS(d.Data)
	legacy := d.From.Port() != mdnsGroup.Port() // a query from another port is from a plain resolver, which expects unicast: RFC 6762, section 6.7
	switch {
	case !ok || marked(m, d.From.Port()):
	case !m.Response:
		x.relayQuery(ctx, d.From, m, legacy)
	case !legacy:
		x.relayResponse(ctx, d.From.Addr(), m, func(out *dns.Msg) { x.other.sendResponse(mdnsGroup, out, nil) })
	}
}

func (x *side) relayQuery(ctx context.Context, from netip.AddrPort, m *dns.Msg, legacy bool) {
	v, to, original := x.view.Load(), mdnsGroup, (*dns.Msg)(nil)
	if legacy {
		to, original = from, m
	}
	reply := func(out *dns.Msg) { x.sendResponse(to, out, original) }
	var questions []dns.Question
	if x.onLAN {
		reply(v.ownResponse(m))
		questions = v.questionsIn(m, &x.services)
	} else {
		questions = v.questionsOut(m)
	}
	if !legacy {
		x.other.sendQuery(questions)
		return
	}
	x.other.query(ctx, from.Addr(), packQuery(questions), legacyWait, func(responder netip.Addr, data []byte) {
		if answer, ok := parseMDNS(data); ok && answer.Response {
			x.other.relayResponse(ctx, responder, answer, reply)
		}
	})
}

// relayResponse translates a response that arrived on this side, and passes the result to deliver. Answers that have to
// wait for a container's SRV record follow in a second call.
func (x *side) relayResponse(ctx context.Context, from netip.Addr, m *dns.Msg, deliver func(*dns.Msg)) {
	v := x.view.Load()
	if x.onLAN {
		deliver(v.responseIn(m))
		return
	}
	o := outward{view: v, from: from, known: &x.services}
	held, questions := o.takeUnresolved(m)
	deliver(v.responseOut(m, from, &x.services))
	if len(held) == 0 || !x.other.countPending(from, 1) {
		return
	}
	x.sendQuery(o.dueQuestions(questions))
	x.tasks.Go(func() {
		defer x.other.countPending(from, -1)
		o.awaitResolved(ctx, held)
		deliver(v.responseOut(&dns.Msg{Answer: held}, from, &x.services))
	})
}

// sendQuery multicasts questions on this side.
func (x *side) sendQuery(questions []dns.Question) {
	if len(questions) == 0 {
		return
	}
	for _, packet := range splitQuery(questions, x.maxPayload()) {
		x.send(mdnsGroup, packet)
	}
}

// sendResponse sends a response on this side. legacy is the legacy query that it answers, or nil.
func (x *side) sendResponse(to netip.AddrPort, m, legacy *dns.Msg) {
	if len(m.Answer) == 0 {
		return
	}
	if legacy != nil {
		x.send(to, truncateResponse(m, legacy, x.maxPayload()))
		return
	}
	for _, packet := range splitResponse(m, x.maxPayload()) {
		x.send(to, packet)
	}
}

// maxPayload returns the size of the largest message that this side's devices receive without fragmentation. It does
// not count on jumbo frames, which do not reach the devices on Wi-Fi.
func (x *side) maxPayload() int {
	const ethernetMTU, ipAndUDPHeaders = 1500, 28
	mtu, err := x.tap.MTU()
	if err != nil || mtu > ethernetMTU {
		mtu = ethernetMTU
	}
	return mtu - ipAndUDPHeaders
}
