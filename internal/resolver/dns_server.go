package resolver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/miekg/dns"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/udp"
)

// Port is the port at which the servers of dns=true listen.
const Port = datapath.DNSListenPort

const (
	// ttl is the TTL of answers about containers, in seconds. It is short, because a recreated container may have
	// another address.
	ttl            = 5
	tcpIdleTimeout = 5 * time.Second // the time after which an idle TCP connection is closed
	maxTCPQueries  = 32              // the limit on queries per TCP connection
	maxUDPSize     = 1232            // the largest UDP message in bytes; this size avoids fragmentation on any path
)

// Config says which clients the server serves, and which names exist.
type Config struct {
	At netip.AddrPort
	// Link is the interface on which UDP queries must arrive, unless they come from this host. "" means any.
	Link string
	// Permits reports whether a client may send queries.
	Permits func(netip.Addr) bool
	// Find returns the addresses of a name in lower case, without the last dot. ok is false if there is no such
	// name here.
	Find func(name string, from netip.Addr) (list []netip.Addr, ok bool)
	// Name returns the name of an address, or "". ok is false if this server is not authoritative for the address.
	Name func(a, from netip.Addr) (name string, ok bool)
	// Forwards reports whether a client's queries for other names go to this host's resolvers. It may be nil.
	Forwards func(from netip.Addr) bool
	// HasRecords reports whether a client gets the SRV and TXT records of a name from those resolvers, whatever Find and
	// Forwards say. It may be nil.
	HasRecords func(name string, from netip.Addr) bool
	// Blocked reports whether a forwarded answer with this address for the name is replaced by "no such name". It may
	// be nil.
	Blocked func(name string, a netip.Addr) bool
	// Complete answers "no such name" for other names, because the client has no other server for them.
	Complete bool
	// Outdated is called when no upstream resolver responds and the host has replaced resolv.conf. The engine
	// bind-mounts that file, so the plugin reads the old one until it restarts, or the host gives it a copy.
	Outdated func()

	upstream func() []string // upstream lets tests replace the list of upstream resolvers
	conf     string          // conf lets tests replace the path of resolv.conf
}

// server is a running resolver.
type server struct {
	Config
	ctx    context.Context //nolint:containedctx // of Run; dns.Handler has none
	limits limits
}

// Run serves DNS until ctx ends. If it cannot listen, it returns an error, and may be called again.
func Run(ctx context.Context, c Config) error {
	listen := new(net.ListenConfig)
	packets, err := c.listen(ctx, listen)
	if err != nil {
		return listenError(c.At, err)
	}
	streams, err := listen.Listen(ctx, "tcp", c.At.String())
	if err != nil {
		_ = packets.Close()
		return listenError(c.At, err)
	}
	return c.serve(ctx, packets, streams)
}

// serve serves DNS on the sockets until ctx ends, and closes them.
func (c Config) serve(ctx context.Context, packets *net.UDPConn, streams net.Listener) (err error) {
	if c.upstream == nil {
		c.upstream = upstream
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	s := &server{Config: c, ctx: ctx}
	s.limits.allowed = c.Permits
	servers := []*dns.Server{
		{PacketConn: filteredPacketConn{packets, c.Link, &s.limits}, Handler: s, UDPSize: maxUDPSize},
		{Listener: filteredListener{streams, &s.limits}, Handler: s, MaxTCPQueries: maxTCPQueries, IdleTimeout: func() time.Duration { return tcpIdleTimeout }},
	}
	ended := make(chan error, len(servers))
	var g sync.WaitGroup
	for _, x := range servers {
		g.Go(func() { ended <- x.ActivateAndServe() })
	}
	select {
	case <-ctx.Done():
	case err = <-ended:
	}
	stop()
	// Close the sockets instead of calling Shutdown, which waits for slow clients and fails if a server has not started
	// yet.
	_, _ = packets.Close(), streams.Close()
	s.limits.close()
	g.Wait()
	if err != nil {
		return fmt.Errorf("%s: %w", c.At, err)
	}
	return nil
}

// listen opens the socket for UDP.
func (c Config) listen(ctx context.Context, l *net.ListenConfig) (*net.UDPConn, error) {
	p, err := l.ListenPacket(ctx, "udp", c.At.String())
	if err != nil {
		return nil, err //nolint:wrapcheck // see listenError
	}
	packets := p.(*net.UDPConn) //nolint:forcetypeassert // that is what "udp" returns
	if err := udp.EnablePacketInfo(packets); err != nil {
		return nil, errors.Join(err, packets.Close())
	}
	return packets, nil
}

// CheckPort returns an error if another program has bound Port on all addresses. unused is an address of this
// host that no program binds explicitly.
func CheckPort(unused netip.Addr) error {
	probing.Lock()
	defer probing.Unlock()
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(unused, Port)))
	if err == nil {
		_ = c.Close()
	} else if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("another program has port %d, where weft serves DNS; `ss -lunp 'sport = :%[1]d'` names it", Port)
	}
	return nil
}

// probing keeps one call of CheckPort from finding the socket of another.
var probing sync.Mutex

func listenError(at netip.AddrPort, err error) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%s: another program of this host uses this port; have it listen at its own addresses only", at)
	}
	return fmt.Errorf("%s: %w", at, err)
}

// ServeDNS implements [dns.Handler].
func (s *server) ServeDNS(w dns.ResponseWriter, q *dns.Msg) {
	from := addrOf(w.RemoteAddr())
	tcp := w.LocalAddr().Network() == "tcp"
	if tcp && !s.limits.admit(from) {
		_ = w.Close()
		return
	}
	a := s.answer(q, from, tcp)
	if !tcp {
		size := dns.MinMsgSize
		if o := q.IsEdns0(); o != nil {
			size = min(max(size, int(o.UDPSize())), maxUDPSize)
		}
		a.Truncate(size)
	}
	_ = w.WriteMsg(a) // after a write error, the client retries
}

// answer returns the reply to a query. OPT records are hop-by-hop (RFC 6891, 6.2.6), so neither the query's options
// nor the upstream resolver's record are passed on.
func (s *server) answer(q *dns.Msg, from netip.Addr, tcp bool) *dns.Msg {
	isOPT := func(r dns.RR) bool { return r.Header().Rrtype == dns.TypeOPT }
	o, a := q.IsEdns0(), new(dns.Msg)
	switch first := slices.IndexFunc(q.Extra, isOPT); {
	case o != nil && slices.ContainsFunc(q.Extra[first+1:], isOPT):
		a.SetRcode(q, dns.RcodeFormatError)
	case o != nil && o.Version() != 0:
		a.SetRcode(q, dns.RcodeBadVers)
	default:
		if o != nil {
			o.Option = nil
		}
		a = s.find(q, from, tcp)
		a.Extra = slices.DeleteFunc(a.Extra, isOPT)
	}
	if o != nil {
		a.SetEdns0(maxUDPSize, o.Do())
	}
	return a
}

// find returns the answer to a question, without regard to EDNS.
func (s *server) find(q *dns.Msg, from netip.Addr, tcp bool) *dns.Msg {
	a := new(dns.Msg).SetReply(q)
	a.RecursionAvailable = true
	if len(q.Question) != 1 || q.Opcode != dns.OpcodeQuery || q.Question[0].Qclass != dns.ClassINET {
		return a.SetRcode(q, dns.RcodeRefused)
	}
	question := q.Question[0]
	name := strings.ToLower(strings.TrimSuffix(question.Name, "."))
	head := dns.RR_Header{Name: question.Name, Rrtype: question.Qtype, Class: dns.ClassINET, Ttl: ttl}
	if isSRVOrTXT(question.Qtype) && s.HasRecords != nil && s.HasRecords(name, from) {
		return s.answerWithRecords(a, name, from)
	}
	if addr, ok := parseReverseName(name); ok {
		if name, ok := s.Name(addr, from); ok {
			a.Authoritative = true
			if name == "" {
				return a.SetRcode(q, dns.RcodeNameError)
			}
			if question.Qtype == dns.TypePTR {
				a.Answer = []dns.RR{&dns.PTR{Hdr: head, Ptr: dns.Fqdn(name)}}
			}
			return a
		}
	} else if list, ok := s.Find(name, from); ok {
		a.Authoritative = true
		list = slices.Clone(list)
		rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
		for _, addr := range list {
			switch {
			case question.Qtype == dns.TypeA && addr.Is4():
				a.Answer = append(a.Answer, &dns.A{Hdr: head, A: addr.AsSlice()})
			case question.Qtype == dns.TypeAAAA && addr.Is6():
				a.Answer = append(a.Answer, &dns.AAAA{Hdr: head, AAAA: addr.AsSlice()})
			}
		}
		return a
	}
	if s.Complete {
		a.Authoritative = true
		return a.SetRcode(q, dns.RcodeNameError)
	}
	forwards := s.Forwards != nil && s.Forwards(from)
	if !forwards || question.Qtype == dns.TypeAXFR || question.Qtype == dns.TypeIXFR || !s.limits.waiting.Begin(from, maxForwarded) {
		return a.SetRcode(q, dns.RcodeRefused) // after REFUSED, the engine queries its next DNS server
	}
	defer s.limits.waiting.End(from)
	if got := s.forward(q, tcp); got != nil {
		if s.Blocked != nil && slices.ContainsFunc(got.Answer, s.blocks) {
			return a.SetRcode(q, dns.RcodeNameError)
		}
		return got
	}
	if s.Outdated != nil && replaced(cmp.Or(s.conf, currentConf())) {
		s.Outdated()
	}
	return a.SetRcode(q, dns.RcodeServerFailure)
}

// parseReverseName returns the address for a name below in-addr.arpa or ip6.arpa (RFC 1035, 3.5, and RFC 3596,
// 2.5).
func parseReverseName(name string) (netip.Addr, bool) {
	if rest, ok := strings.CutSuffix(name, ".in-addr.arpa"); ok {
		labels := strings.Split(rest, ".")
		slices.Reverse(labels)
		a, err := netip.ParseAddr(strings.Join(labels, "."))
		return a, err == nil && a.Is4()
	}
	rest, ok := strings.CutSuffix(name, ".ip6.arpa")
	digits := strings.Split(rest, ".")
	if !ok || len(digits) != 32 {
		return netip.Addr{}, false
	}
	slices.Reverse(digits)
	var text strings.Builder
	for i, d := range digits {
		if i > 0 && i%4 == 0 {
			text.WriteByte(':')
		}
		text.WriteString(d)
	}
	a, err := netip.ParseAddr(text.String())
	return a, err == nil && a.Is6() && text.Len() == 39
}

func addrOf(a net.Addr) netip.Addr {
	p, _ := netip.ParseAddrPort(a.String()) // the zero Addr matches no client
	return p.Addr().Unmap()
}
