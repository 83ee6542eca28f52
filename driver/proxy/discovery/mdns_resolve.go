package discovery

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/weftnet/weft/internal/supervise"
)

// Only an SRV record tells whether a service's port is published. A responder announces it once, and does not repeat it
// in its list of service types. So if the relay has restarted since, or the entry has expired, the relay holds the
// answer and queries the container.

const (
	resolveWait     = time.Second            // how long an answer is held
	resolvePoll     = 100 * time.Millisecond // how often held answers are checked
	requeryInterval = 3 * time.Second        // the least time before the relay repeats a question of its own
)

// takeUnresolved removes the answers from a container's response that lack an SRV record. It returns them, with the
// questions for those records.
func (o *outward) takeUnresolved(m *dns.Msg) (held []dns.RR, questions []dns.Question) {
	if len(o.published(o.from)) == 0 {
		return nil, nil
	}
	o.learnAll(m)
	var ready []dns.RR
	for _, rr := range m.Answer {
		if q, needed := o.questionFor(rr); needed {
			held = append(held, rr)
			questions = append(questions, q)
		} else {
			ready = append(ready, rr)
		}
	}
	m.Answer = ready
	return held, questions
}

// questionFor returns the question that the container must answer before a record can be translated, if there is one.
func (o *outward) questionFor(rr dns.RR) (q dns.Question, needed bool) {
	subject := rr.Header().Name
	if ptr, ok := rr.(*dns.PTR); ok {
		subject = ptr.Ptr
	}
	switch n := parseName(subject); {
	case rr.Header().Ttl == 0 || rr.Header().Rrtype == dns.TypeSRV || !o.listed(n.service):
	case n.kind == typeName:
		return typeQuestion(n.service), !o.publishesType(n.service)
	case n.kind == instanceName:
		_, known := o.known.ports.get(offer{o.from, strings.ToLower(subject)})
		return dns.Question{Name: subject, Qtype: dns.TypeSRV}, !known
	}
	return q, false
}

// typeQuestion returns the question for the instances of a service type.
func typeQuestion(service string) dns.Question {
	return dns.Question{Name: service + ".local.", Qtype: dns.TypePTR}
}

// dueQuestions returns the questions that the container has not just been asked, and records them as asked. Otherwise,
// a responder that sends the same records for every question would keep the relay asking.
func (o *outward) dueQuestions(questions []dns.Question) (due []dns.Question) {
	for _, q := range questions[:min(len(questions), maxPerOwner)] {
		key := offer{o.from, strings.ToLower(q.Name)}
		if last, ok := o.known.asked.get(key); !ok || time.Since(last) >= requeryInterval {
			o.known.asked.put(o.from, key, time.Now())
			due = append(due, q)
		}
	}
	return due
}

// awaitResolved waits until all records can be translated, for at most resolveWait.
func (o *outward) awaitResolved(ctx context.Context, records []dns.RR) {
	ctx, cancel := context.WithTimeout(ctx, resolveWait)
	defer cancel()
	unresolved := func(rr dns.RR) bool {
		_, needed := o.questionFor(rr)
		return needed
	}
	for slices.ContainsFunc(records, unresolved) {
		if !supervise.Sleep(ctx, resolvePoll) {
			return
		}
	}
}
