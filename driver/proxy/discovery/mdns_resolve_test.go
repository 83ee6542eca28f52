package discovery

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

const httpInTypeList = "_services._dns-sd._udp.local. 4500 PTR _http._tcp.local."

func TestAnswerWaitsForExpiredSRVRecord(t *testing.T) {
	srv := dns.Question{Name: "Web._http._tcp.local.", Qtype: dns.TypeSRV}
	for answer, want := range map[string]dns.Question{httpInTypeList: typeQuestion("_http._tcp"), webService[0]: srv, webService[2]: srv} {
		synctest.Test(t, func(t *testing.T) {
			o := outward{view: testView(), from: web, known: &services{}}
			announcement := parsed(t, response(t, webService...))
			if held, _ := o.takeUnresolved(announcement); held != nil {
				t.Fatalf("held despite the SRV record: %v", held)
			}
			time.Sleep(entryExpiry)
			held, questions := o.takeUnresolved(parsed(t, response(t, answer)))
			if !slices.Equal(o.dueQuestions(questions), []dns.Question{want}) {
				t.Fatalf("%s: questions %v", answer, questions)
			}
			began := time.Now()
			time.AfterFunc(resolvePoll/2, func() { o.learnAll(announcement) })
			o.awaitResolved(t.Context(), held)
			if out := o.responseOut(&dns.Msg{Answer: held}, web, o.known); len(out.Answer) != 1 || time.Since(began) != resolvePoll {
				t.Errorf("%s: %v after %v", answer, out.Answer, time.Since(began))
			}
		})
	}
}

func TestUnpublishedTypeCausesNoQueryLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := outward{view: testView(), from: web, known: &services{}}
		for second, want := range []int{1, 0, 0, 1} {
			held, questions := o.takeUnresolved(parsed(t, response(t, httpInTypeList, "Web._http._tcp.local. 9 SRV 0 0 81 box.local.",
				"_services._dns-sd._udp.local. 9 PTR _ssh._tcp.local.", "_ipp._tcp.local. 0 PTR Gone._ipp._tcp.local.")))
			if due := o.dueQuestions(questions); len(due) != want {
				t.Errorf("after %d s: questions %v, want %d", second, due, want)
			}
			o.awaitResolved(t.Context(), held)
			if out := o.responseOut(&dns.Msg{Answer: held}, web, o.known); out.Answer != nil {
				t.Errorf("crosses: %v", out.Answer)
			}
		}
	})
}

func TestUncachedShortenedNameIsFoundByBrowsing(t *testing.T) {
	query := &dns.Msg{Question: []dns.Question{{Name: instance(strings.Repeat("x", 52)+" (nas:8080)", "_http._tcp"), Qtype: dns.TypeSRV}}}
	if got := testView().questionsIn(query, &services{}); !slices.Contains(got, typeQuestion("_http._tcp")) {
		t.Errorf("questions: %v", got)
	}
}
