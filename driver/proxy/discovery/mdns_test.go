package discovery

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"
)

// response packs a response from records in zone file syntax, each with the cache-flush bit set.
func response(tb testing.TB, records ...string) []byte {
	tb.Helper()
	m := &dns.Msg{Response: true}
	for _, s := range records {
		rr, err := dns.NewRR(s)
		if err != nil {
			tb.Fatal(err)
		}
		rr.Header().Class |= topBit
		m.Answer = append(m.Answer, rr)
	}
	return pack(m)
}

func parsed(t *testing.T, b []byte) *dns.Msg {
	t.Helper()
	m, ok := parseMDNS(b)
	if !ok {
		t.Fatalf("not parsed: %q", b)
	}
	return m
}

// lines returns the records of a response as a receiver reads them.
func lines(t *testing.T, m *dns.Msg) (out []string) {
	t.Helper()
	if b := packResponse(m, nil); b != nil {
		m = parsed(t, b)
		for _, rr := range slices.Concat(m.Answer, m.Extra) {
			out = append(out, strings.NewReplacer("\t", " ", `\`, "", "CLASS32769", "flush").Replace(rr.String()))
		}
	}
	return out
}

var webService = []string{
	"_http._tcp.local. 4500 PTR Web._http._tcp.local.",
	"Web._http._tcp.local. 120 SRV 0 0 80 box.local.",
	`Web._http._tcp.local. 4500 TXT "a=http://10.1.0.2:80" "b=10.1.0.2" "c=1"`,
	"box.local. 120 A 10.1.0.2", "box.local. 120 AAAA fd00:1::2", "2.0.1.10.in-addr.arpa. 120 PTR box.local.",
	"_services._dns-sd._udp.local. 4500 PTR _http._tcp.local.",
}

func TestMDNSResponseToLANUsesPublishedPorts(t *testing.T) {
	v, known := testView(), &services{}
	for _, c := range []struct {
		name     string
		from     netip.Addr
		in, want []string
	}{
		{"published", web, webService, []string{
			"_http._tcp.local. 120 IN PTR Web (nas:8080)._http._tcp.local.",
			"Web (nas:8080)._http._tcp.local. 120 flush SRV 0 0 8080 weft-192-168-1-10.local.",
			`Web (nas:8080)._http._tcp.local. 120 flush TXT "a=http://192.168.1.10:8080" "c=1"`,
			"_services._dns-sd._udp.local. 120 IN PTR _http._tcp.local.",
			"weft-192-168-1-10.local. 120 flush A 192.168.1.10",
		}},
		{"goodbye", web, []string{"_http._tcp.local. 0 PTR Web._http._tcp.local.", "_services._dns-sd._udp.local. 0 PTR _http._tcp.local."},
			[]string{"_http._tcp.local. 0 IN PTR Web (nas:8080)._http._tcp.local."}},
		{"subtype", web, []string{"_x._sub._http._tcp.local. 9 PTR Web._http._tcp.local."},
			[]string{"_x._sub._http._tcp.local. 9 IN PTR Web (nas:8080)._http._tcp.local."}},
		{"UDP", web, []string{"L._hap._udp.local. 9 SRV 0 0 83 box.local."},
			[]string{"L (nas:8083)._hap._udp.local. 9 flush SRV 0 0 8083 weft-192-168-1-10.local.", "weft-192-168-1-10.local. 120 flush A 192.168.1.10"}},
		{"another container", other, webService, nil},
		{"only on loopback", web, []string{
			"_ipp._tcp.local. 9 PTR P._ipp._tcp.local.", "P._ipp._tcp.local. 9 SRV 0 0 81 box.local.",
			"_services._dns-sd._udp.local. 9 PTR _ipp._tcp.local.",
		}, nil},
		{"not listed", web, []string{"S._ssh._tcp.local. 9 SRV 0 0 80 box.local."}, nil},
		{"an address as its name", web, []string{`10\.1\.0\.2._http._tcp.local. 9 SRV 0 0 80 box.local.`}, nil},
		{"the names of others", web, []string{
			"printer.local. 9 A 192.168.1.10", "nas.local. 9 A 192.168.1.66", "weft-192-168-1-10.local. 9 A 192.168.1.66",
			"_ipp._tcp.local. 0 PTR Office._ipp._tcp.local.", `Office._ipp._tcp.local. 9 TXT "x"`, "_ipp._tcp.local. 9 PTR Web._http._tcp.local.",
		}, nil},
	} {
		if diff := cmp.Diff(c.want, lines(t, v.responseOut(parsed(t, response(t, c.in...)), c.from, known))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
}

func TestMDNSResponseFromLANKeepsAllowedRecords(t *testing.T) {
	b := response(t, "_ipp._tcp.local. 9 PTR P._ipp._tcp.local.", "_ssh._tcp.local. 9 PTR S._ssh._tcp.local.",
		"_services._dns-sd._udp.local. 9 PTR _ssh._tcp.local.",
		"p.local. 9 A 192.168.1.7", "p.local. 9 AAAA fe80::7", "example.org. 9 A 192.168.1.7")
	b[7]++ // raise the answer count for an added NSEC record with an empty block
	b = append(b, 0, 0, 47, 0, 1, 0, 0, 0, 9, 0, 3, 0, 0, 0)
	want := []string{"_ipp._tcp.local. 9 flush PTR P._ipp._tcp.local.", "p.local. 9 flush A 192.168.1.7"}
	if diff := cmp.Diff(want, lines(t, testView().responseIn(parsed(t, b)))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestMDNSQuestionsAreFilteredAndTranslated(t *testing.T) {
	v, known := testView(), &services{}
	long := strings.Repeat("x", 63) + "._http._tcp.local."
	shortened := v.responseOut(parsed(t, response(t, long+" 9 SRV 0 0 80 box.local.")), web, known).Answer[0].Header().Name
	for name, want := range map[string]struct {
		in  string
		out bool
	}{
		"_http._tcp.local.":                   {"_http._tcp.local.", true},
		`Web\ \(NAS:8080\)._http._tcp.local.`: {"Web._http._tcp.local.", true},
		shortened:                             {long, true},
		`Web\ \(two:8080\)._http._tcp.local.`: {"", true},
		"Web._http._tcp.local.":               {"", true},
		"printer.local.":                      {"", true},
		"10.1.0.2.local.":                     {},
		"_ssh._tcp.local.":                    {},
		"2.0.1.10.in-addr.arpa.":              {},
	} {
		m, in := &dns.Msg{Question: []dns.Question{{Name: name, Qtype: dns.TypeANY}}}, ""
		for _, q := range v.questionsIn(m, known) {
			in += q.Name
		}
		if out := len(v.questionsOut(m)) > 0; in != want.in || out != want.out {
			t.Errorf("%s: inward %q, outward %v; want %v", name, in, out, want)
		}
	}
}

func TestOwnHostNameHasNSECForMissingTypes(t *testing.T) {
	const own = "WEFT-192-168-1-11.local."
	address := hostRecord(netip.MustParseAddr("192.168.1.11"))
	const nsec = "weft-192-168-1-11.local.\t120\tCLASS32769\tNSEC\tweft-192-168-1-11.local. A"
	for _, c := range []struct{ name, types, want string }{
		{own, "AAAA", fmt.Sprintf("[%s] []", nsec)},
		{own, "HTTPS AAAA", fmt.Sprintf("[%s] []", nsec)},
		{own, "A", fmt.Sprintf("[%s] [%s]", address, nsec)},
		{own, "A AAAA", fmt.Sprintf("[%s %s] []", address, nsec)},
		{"weft-192-168-1-12.local.", "AAAA", "[] []"},
		{"nas.local.", "AAAA", "[] []"},
	} {
		query := &dns.Msg{}
		for kind := range strings.FieldsSeq(c.types) {
			query.Question = append(query.Question, dns.Question{Name: c.name, Qtype: dns.StringToType[kind]})
		}
		m := testView().ownResponse(query)
		if got := fmt.Sprint(m.Answer, m.Extra); got != c.want {
			t.Errorf("%s %s: %s, want %s", c.name, c.types, got, c.want)
		}
	}
}

func TestRelayedMDNSIsMarkedAndProbesAreDropped(t *testing.T) {
	original := []dns.Question{{Name: "p.local.", Qtype: dns.TypeA, Qclass: dns.ClassINET | topBit}}
	q := parsed(t, packQuery(original))
	if !marked(q, 5353) || !marked(q, firstQueryPort) || marked(q, 40000) || q.Question[0].Qclass != dns.ClassINET {
		t.Errorf("query: %v", q)
	}
	m := parsed(t, response(t, "p.local. 120 A 192.168.1.7"))
	m.Id = q.Id
	if marked(m, 5353) {
		t.Error("a response that copies the ID of the query counts as relayed")
	}
	if !marked(parsed(t, packResponse(m, nil)), 5353) {
		t.Error("a relayed response is not marked")
	}
	m = parsed(t, packResponse(m, &dns.Msg{Id: 7, Question: original}))
	if h := m.Answer[0].Header(); m.Id != 7 || !slices.Equal(m.Question, original) || h.Ttl != legacyTTL || h.Class != dns.ClassINET {
		t.Errorf("reply to a legacy query: %v", m)
	}
	if _, ok := parseMDNS(pack(&dns.Msg{Question: original, Ns: m.Answer})); ok {
		t.Error("a probe crosses")
	}
}

// Whatever a container sends, the LAN may receive only names that cannot collide with those of LAN devices.
func FuzzMDNS(f *testing.F) {
	f.Add(response(f, webService...))
	f.Add(packQuery([]dns.Question{{Name: `Web\ \(nas:8080\)._http._tcp.local.`, Qtype: dns.TypeSRV}}))
	v := testView()
	f.Fuzz(func(t *testing.T, data []byte) {
		m, ok := parseMDNS(data)
		if !ok {
			return
		}
		known := &services{}
		packQuery(slices.Concat(v.questionsIn(m, known), v.questionsOut(m)))
		packResponse(v.responseIn(m.Copy()), m)
		splitResponse(v.responseIn(m.Copy()), 100)
		o := outward{view: v, from: web, known: known}
		_, questions := o.takeUnresolved(m.Copy())
		splitQuery(o.dueQuestions(questions), 100)
		b := packResponse(v.responseOut(m, web, known), nil)
		if b == nil {
			return
		}
		m = parsed(t, b)
		for _, rr := range slices.Concat(m.Answer, m.Extra) {
			name := rr.Header().Name
			switch rr := rr.(type) {
			case *dns.A:
				if a, _ := netip.AddrFromSlice(rr.A.To4()); v.isHost(a) && name == hostRecord(a).Hdr.Name {
					continue
				}
				t.Fatalf("crosses: %v", rr)
			case *dns.PTR:
				if parseName(name).kind == typeList {
					continue
				}
				name = rr.Ptr
			}
			if !strings.Contains(parseName(name).first, " (nas:") {
				t.Fatalf("crosses: %v", rr)
			}
		}
	})
}
