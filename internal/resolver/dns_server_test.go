package resolver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/goleak"

	"github.com/weftnet/weft/internal/testutil/pipetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestMain(m *testing.M) {
	forwardTimeout = waittest.Timeout // every upstream resolver of these tests responds
	goleak.VerifyTestMain(m)
}

var web4, web6 = netip.MustParseAddr("10.44.0.2"), netip.MustParseAddr("fd44::2")

// serve runs a resolver on a free port of a permitted client address, and returns its address.
func serve(t *testing.T, change func(*Config)) string {
	t.Helper()
	c := Config{
		Permits: func(a netip.Addr) bool { return a == netip.MustParseAddr("127.0.0.1") },
		Find:    func(name string, _ netip.Addr) ([]netip.Addr, bool) { return []netip.Addr{web4, web6}, name == "web" },
		Name: func(a, _ netip.Addr) (string, bool) {
			return map[netip.Addr]string{web4: "web.blue", web6: "web.blue"}[a], netip.MustParsePrefix("10.44.0.0/16").Contains(a) || a == web6
		},
		upstream: func() []string { return nil },
	}
	if change != nil {
		change(&c)
	}
	var streams net.Listener
	var packets *net.UDPConn
	waittest.For(t, "a port that is free for TCP and UDP", func() (err error) {
		streams, err = net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		c.At = netip.MustParseAddrPort(streams.Addr().String())
		packets, err = c.listen(t.Context(), new(net.ListenConfig))
		if err != nil {
			_ = streams.Close()
		}
		return err
	})
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.serve(ctx, packets, streams) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return c.At.String()
}

// query sends a DNS query, and returns the response code and the answer data.
func query(t *testing.T, network, at, name string, kind uint16) string {
	t.Helper()
	c := dns.Client{Net: network, Timeout: waittest.Timeout}
	a, _, err := c.Exchange(new(dns.Msg).SetQuestion(name, kind), at)
	if err != nil {
		t.Fatalf("%s %s by %s: %v", name, dns.TypeToString[kind], network, err)
	}
	text := []string{dns.RcodeToString[a.Rcode]}
	for _, rr := range a.Answer {
		text = append(text, strings.TrimPrefix(rr.String(), rr.Header().String()))
	}
	return strings.Join(text, " ")
}

func TestServerAnswersAddressAndReverseQueries(t *testing.T) {
	at := serve(t, nil)
	for _, network := range []string{"udp", "tcp"} {
		for _, q := range []struct {
			name string
			kind uint16
			want string
		}{
			{"web.", dns.TypeA, "NOERROR 10.44.0.2"},
			{"WeB.", dns.TypeAAAA, "NOERROR fd44::2"},
			{"web.", dns.TypeMX, "NOERROR"},
			{"db.", dns.TypeA, "REFUSED"},
			{"2.0.44.10.in-addr.arpa.", dns.TypePTR, "NOERROR web.blue."},
			{"3.0.44.10.in-addr.arpa.", dns.TypePTR, "NXDOMAIN"},
			{"2.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.4.4.d.f.ip6.arpa.", dns.TypePTR, "NOERROR web.blue."},
			{"x.in-addr.arpa.", dns.TypePTR, "REFUSED"},
		} {
			if got := query(t, network, at, q.name, q.kind); got != q.want {
				t.Errorf("%s %s by %s: %s, want %s", q.name, dns.TypeToString[q.kind], network, got, q.want)
			}
		}
	}
}

// startUpstream runs an upstream resolver, and returns its address.
func startUpstream(t *testing.T, h dns.HandlerFunc) string {
	t.Helper()
	p, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &dns.Server{PacketConn: p, Handler: h}
	ended := make(chan struct{})
	go func() { defer close(ended); _ = s.ActivateAndServe() }()
	t.Cleanup(func() { _ = p.Close(); <-ended })
	return p.LocalAddr().String()
}

// Unknown names are forwarded to the host's resolvers. If one resolver fails, the next one is queried.
func TestUnknownNamesAreForwardedWithFailover(t *testing.T) {
	var refused atomic.Int32
	bad := startUpstream(t, func(w dns.ResponseWriter, q *dns.Msg) {
		refused.Add(1)
		_ = w.WriteMsg(new(dns.Msg).SetRcode(q, dns.RcodeServerFailure))
	})
	good := startUpstream(t, func(w dns.ResponseWriter, q *dns.Msg) {
		a := new(dns.Msg).SetReply(q)
		for i := range 100 { // 100 records do not fit into a packet without EDNS
			hdr := dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
			a.Answer = append(a.Answer, &dns.A{Hdr: hdr, A: net.IPv4(192, 0, 2, byte(i))})
		}
		_ = w.WriteMsg(a)
	})
	list := []string{bad, good}
	at := serve(t, func(c *Config) {
		c.Forwards, c.upstream = always, func() []string { return list }
	})
	a, _, err := (&dns.Client{Timeout: waittest.Timeout}).Exchange(new(dns.Msg).SetQuestion("example.org.", dns.TypeA), at)
	if err != nil {
		t.Fatal(err)
	}
	if len(a.Answer) == 0 || len(a.Answer) == 100 || !a.Truncated || refused.Load() == 0 {
		t.Errorf("%d addresses, truncated %v, %d refused", len(a.Answer), a.Truncated, refused.Load())
	}
	if got := query(t, "udp", at, "web.", dns.TypeA); got != "NOERROR 10.44.0.2" {
		t.Errorf("a container: %s", got)
	}
	if got := query(t, "udp", at, "example.org.", dns.TypeAXFR); got != "REFUSED" {
		t.Errorf("a whole zone: %s", got)
	}
	at = serve(t, func(c *Config) {
		c.Forwards, c.upstream = always, func() []string { return []string{bad} }
	})
	if got := query(t, "udp", at, "example.org.", dns.TypeA); got != "SERVFAIL" {
		t.Errorf("no resolver answers: %s", got)
	}
}

// A query with EDNS gets this server's own OPT record, even if the query is forwarded. A query without EDNS gets none.
func TestEDNSOptionsAreNotForwarded(t *testing.T) {
	far := startUpstream(t, func(w dns.ResponseWriter, q *dns.Msg) {
		a := new(dns.Msg).SetReply(q)
		if o := q.IsEdns0(); o != nil && len(o.Option) > 0 { // EDNS options are hop-by-hop, so none may be forwarded
			a.Rcode = dns.RcodeFormatError
		}
		a.SetEdns0(4096, false)
		a.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_NSID{Code: dns.EDNS0NSID, Nsid: "aa"}}
		_ = w.WriteMsg(a)
	})
	at := serve(t, func(c *Config) { c.Forwards, c.upstream = always, func() []string { return []string{far} } })
	opt := func(version uint8, do bool) dns.RR {
		o := new(dns.Msg).SetEdns0(4096, do).IsEdns0()
		o.SetVersion(version)
		o.Option = []dns.EDNS0{&dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: "0123456789abcdef"}}
		return o
	}
	for _, network := range []string{"udp", "tcp"} {
		for _, c := range []struct {
			name string
			opts []dns.RR
			want string
		}{
			{"web.", nil, "NOERROR"},
			{"web.", []dns.RR{opt(0, false)}, "NOERROR version 0 size 1232 do false options 0"},
			{"web.", []dns.RR{opt(0, true)}, "NOERROR version 0 size 1232 do true options 0"},
			{"3.0.44.10.in-addr.arpa.", []dns.RR{opt(0, true)}, "NXDOMAIN version 0 size 1232 do true options 0"},
			{"web.", []dns.RR{opt(1, false)}, "BADVERS version 0 size 1232 do false options 0"},
			{"web.", []dns.RR{opt(0, false), opt(0, false)}, "FORMERR version 0 size 1232 do false options 0"},
			{"example.org.", nil, "NOERROR"},
			{"example.org.", []dns.RR{opt(0, true)}, "NOERROR version 0 size 1232 do true options 0"},
			{"example.org.", []dns.RR{opt(1, false)}, "BADVERS version 0 size 1232 do false options 0"},
		} {
			if network == "tcp" && c.name == "example.org." {
				continue // the upstream resolver has only UDP
			}
			q := new(dns.Msg).SetQuestion(c.name, dns.TypeA)
			q.Extra = c.opts
			a, _, err := (&dns.Client{Net: network, Timeout: waittest.Timeout}).Exchange(q, at)
			if err != nil {
				t.Fatalf("%s with %v by %s: %v", c.name, c.opts, network, err)
			}
			got := dns.RcodeToString[a.Rcode]
			if a.Rcode == dns.RcodeBadVers {
				got = "BADVERS" // code 16 is also named BADSIG
			}
			for _, rr := range a.Extra {
				if o, ok := rr.(*dns.OPT); ok {
					got += fmt.Sprintf(" version %d size %d do %v options %d", o.Version(), o.UDPSize(), o.Do(), len(o.Option))
				}
			}
			if got != c.want {
				t.Errorf("%s with %v by %s: %s, want %s", c.name, c.opts, network, got, c.want)
			}
		}
	}
}

// If the host has replaced resolv.conf and the old resolvers do not respond, the server calls Outdated.
func TestReplacedResolvConfIsReported(t *testing.T) {
	path := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	var told atomic.Int32
	at := serve(t, func(c *Config) {
		c.Forwards, c.Outdated = always, func() { told.Add(1) }
		c.conf = fmt.Sprintf("/proc/self/fd/%d", f.Fd()) // this path keeps pointing to the old file, as a bind mount does
	})
	for replaced, want := range []int32{0, 1} {
		if replaced == 1 {
			if err := os.WriteFile(path+".new", nil, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Rename(path+".new", path); err != nil {
				t.Fatal(err)
			}
		}
		if got := query(t, "udp", at, "example.org.", dns.TypeA); got != "SERVFAIL" || told.Load() != want {
			t.Errorf("%s, told %d times, want %d", got, told.Load(), want)
		}
	}
}

// Clients that are not permitted get no response, not even a refusal, and their connections are closed.
func TestUnpermittedClientsGetNoResponse(t *testing.T) {
	at := serve(t, nil)
	from := func(network string) error {
		d := &net.Dialer{LocalAddr: &net.UDPAddr{IP: net.IPv4(127, 0, 0, 2)}}
		if network == "tcp" {
			d.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}
		}
		c := dns.Client{Net: network, Dialer: d, Timeout: 300 * time.Millisecond} // the test expects no response, so the timeout is short
		_, _, err := c.Exchange(new(dns.Msg).SetQuestion("web.", dns.TypeA), at)
		return err
	}
	for _, network := range []string{"udp", "tcp"} {
		if from(network) == nil {
			t.Errorf("an unpermitted client gets a response by %s", network)
		}
	}
	if got := query(t, "udp", at, "web.", dns.TypeA); got != "NOERROR 10.44.0.2" {
		t.Errorf("and then a container: %s", got)
	}
}

// One container cannot use up the query rate or forwarding slots that others need.
func TestQueryLimitsArePerContainer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := netip.MustParseAddr("10.44.0.2"), netip.MustParseAddr("10.44.0.3")
		l := limits{allowed: func(netip.Addr) bool { return true }}
		admitted, begun := 0, 0
		for range 10 * maxQueriesPerSecond {
			if l.admit(a) {
				admitted++
			}
			if l.waiting.Begin(a, maxForwarded) {
				begun++
			}
		}
		if admitted != maxQueriesPerSecond || begun != maxForwarded {
			t.Errorf("%d questions are answered, %d wait", admitted, begun)
		}
		if !l.admit(b) || !l.waiting.Begin(b, maxForwarded) {
			t.Error("another container is not answered")
		}
		l.waiting.End(a)
		if !l.waiting.Begin(a, maxForwarded) || l.waiting.Begin(a, maxForwarded) {
			t.Error("a question that has ended makes room for another one, not for two")
		}
		time.Sleep(time.Second)
		if !l.admit(a) {
			t.Error("no question is answered in the next second")
		}
	})
}

// A container's connection beyond the limit is closed at once. Other containers can still connect.
func TestTCPConnectionLimitIsPerContainer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pipes := pipetest.Listen()
		l := filteredListener{pipes, &limits{allowed: func(netip.Addr) bool { return true }}}
		defer func() { _ = l.Close() }()
		go func() {
			for {
				if _, err := l.Accept(); err != nil {
					return
				}
			}
		}()
		staysOpen := func(from netip.Addr) bool {
			c, err := pipes.DialFrom(from)
			if err != nil {
				t.Fatal(err)
			}
			_ = c.SetReadDeadline(time.Now().Add(time.Second))
			_, err = c.Read(make([]byte, 1))
			return errors.Is(err, os.ErrDeadlineExceeded)
		}
		for i := range maxConns + 1 {
			if open := staysOpen(web4); open != (i < maxConns) {
				t.Errorf("connection %d stays open: %t", i+1, open)
			}
		}
		if !staysOpen(web6) {
			t.Error("the connection of another container is closed")
		}
	})
}

func TestRunFailsIfPortIsInUse(t *testing.T) {
	at := serve(t, nil)
	err := Run(t.Context(), Config{At: netip.MustParseAddrPort(at)})
	if err == nil || !strings.Contains(err.Error(), "another program") {
		t.Errorf("%v", err)
	}
}

// Whatever a container sends, the response must be a message of bounded size for the same query.
func FuzzAnswer(f *testing.F) {
	for _, m := range []*dns.Msg{
		new(dns.Msg).SetQuestion("web.", dns.TypeA),
		new(dns.Msg).SetQuestion("2.0.44.10.in-addr.arpa.", dns.TypePTR),
		new(dns.Msg).SetUpdate("blue."),
	} {
		b, err := m.Pack()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	s := server{
		Find: func(name string, _ netip.Addr) ([]netip.Addr, bool) { return []netip.Addr{web4, web6}, name == "web" },
		Name: func(a, _ netip.Addr) (string, bool) { return "web.blue", a == web4 }}
	f.Fuzz(func(t *testing.T, b []byte) {
		q := new(dns.Msg)
		if q.Unpack(b) != nil {
			return
		}
		a := s.answer(q, web4, false)
		out, err := a.Pack()
		if err != nil && len(q.Question) == 1 {
			t.Fatalf("%v: %v", q, err)
		}
		if a.Id != q.Id || !a.Response || len(out) > 4*len(b)+dns.MinMsgSize {
			t.Fatal(fmt.Sprint(a))
		}
	})
}

func TestParseReverseNameAcceptsOnlyFullAddresses(t *testing.T) {
	for _, a := range []netip.Addr{web4, web6} {
		name, err := dns.ReverseAddr(a.String())
		if err != nil {
			t.Fatal(err)
		}
		if got, ok := parseReverseName(strings.TrimSuffix(name, ".")); !ok || got != a {
			t.Errorf("%s: %s, %v", name, got, ok)
		}
	}
	for _, name := range []string{"web", "10.in-addr.arpa", ".in-addr.arpa", strings.Repeat("::.", 32) + "ip6.arpa", strings.Repeat("aa.", 32) + "ip6.arpa"} {
		if a, ok := parseReverseName(name); ok {
			t.Errorf("%s: %s", name, a)
		}
	}
}

// Only a complete answer with addresses may be cached for long. An upstream server may send anything.
func TestLookupGivesTTLOnlyToCompleteAnswers(t *testing.T) {
	for what, c := range map[string]struct {
		a    func(a *dns.Msg) // a changes the response to the query for A records
		want string
	}{
		"both families":                   {func(*dns.Msg) {}, "[10.44.0.2 fd44::2] 30m0s"},
		"one family":                      {func(a *dns.Msg) { a.Answer = nil }, "[fd44::2] 30m0s"},
		"no answer about IPv4":            {func(a *dns.Msg) { a.Rcode = dns.RcodeServerFailure }, "[fd44::2] 0s"},
		"truncated, and without question": {func(a *dns.Msg) { a.Truncated, a.Question = true, nil }, "[fd44::2] 0s"},
		"no such name":                    {nil, "[] 0s"},
	} {
		at := startUpstream(t, func(w dns.ResponseWriter, q *dns.Msg) {
			a := new(dns.Msg).SetReply(q)
			head := dns.RR_Header{Name: q.Question[0].Name, Rrtype: q.Question[0].Qtype, Class: dns.ClassINET, Ttl: 1800}
			switch {
			case c.a == nil:
				a.Rcode = dns.RcodeNameError
			case head.Rrtype == dns.TypeAAAA:
				a.Answer = []dns.RR{&dns.AAAA{Hdr: head, AAAA: web6.AsSlice()}}
			default:
				a.Answer = []dns.RR{&dns.A{Hdr: head, A: web4.AsSlice()}}
				c.a(a)
			}
			_ = w.WriteMsg(a)
		})
		list, ttl, err := lookup(t.Context(), "web", func() []string { return []string{at} })
		slices.SortFunc(list, netip.Addr.Compare)
		if got := fmt.Sprint(list, " ", ttl); err != nil || got != c.want {
			t.Errorf("%s: %s, %v, want %s", what, got, err, c.want)
		}
	}
}

// Engines before 26 query loopback resolvers from the host, but query the servers behind systemd-resolved from the
// container.
func TestLoopbackFindsResolverButSkipsLoneResolved(t *testing.T) {
	for conf, want := range map[string]string{
		"nameserver 127.0.0.53\noptions edns0 trust-ad": "",
		"nameserver 192.0.2.53":                         "",
		"nameserver ::1\nnameserver 192.0.2.53":         "",
		"nameserver 127.0.0.1":                          "127.0.0.1",
		"nameserver 192.0.2.53\nnameserver 127.0.0.53":  "127.0.0.53",
	} {
		path := filepath.Join(t.TempDir(), "resolv.conf")
		if err := os.WriteFile(path, []byte(conf), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := loopback(path); got != want {
			t.Errorf("%q: %q, want %q", conf, got, want)
		}
	}
}

func always(netip.Addr) bool { return true }
