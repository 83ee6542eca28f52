package resolver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/miekg/dns"
)

// Lookup queries this host's resolvers for a name's IPv4 and IPv6 addresses, which are valid for ttl. It sends only
// the name and returns only addresses. If the name has none, list is empty.
func Lookup(ctx context.Context, name string) (list []netip.Addr, ttl time.Duration, err error) {
	return lookup(ctx, name, upstream)
}

// LookupAt is like Lookup, but queries the given server.
func LookupAt(ctx context.Context, at netip.AddrPort, name string) ([]netip.Addr, error) {
	list, _, err := lookup(ctx, name, func() []string { return []string{at.String()} })
	return list, err
}

func lookup(ctx context.Context, name string, upstream func() []string) (list []netip.Addr, ttl time.Duration, err error) {
	type answer struct {
		msg *dns.Msg
		v6  bool
	}
	s := &server{upstream: upstream, ctx: ctx}
	answers := make(chan answer, 2)
	for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
		go func() { answers <- answer{s.ask(name, kind), kind == dns.TypeAAAA} }()
	}
	ttl, failed := time.Hour, 0
	for range 2 {
		a := <-answers
		if a.msg == nil {
			failed++
			continue
		}
		for _, r := range a.msg.Answer {
			var raw []byte
			switch r := r.(type) {
			case *dns.A:
				raw = r.A.To4()
			case *dns.AAAA:
				raw = r.AAAA
			}
			ttl = min(ttl, time.Duration(r.Header().Ttl)*time.Second)
			if addr, ok := netip.AddrFromSlice(raw); ok && addr.Is6() == a.v6 {
				list = append(list, addr)
			}
		}
	}
	if len(list) == 0 || failed > 0 { // do not cache: the name may be created, or the resolver recover, at any time
		ttl = 0
	}
	switch {
	case len(list) > 0 || failed == 0:
		return list, ttl, nil
	case replaced(currentConf()):
		err = errors.New("the host has replaced /etc/resolv.conf since the plugin started; restart the plugin")
	default:
		err = errors.New("the host's resolvers do not answer")
	}
	return nil, 0, fmt.Errorf("look up %s: %w", name, err)
}

// ask sends the host's resolvers a query that has only a name and a type. It returns nil if none answers.
func (s *server) ask(name string, kind uint16) *dns.Msg {
	q := new(dns.Msg).SetQuestion(dns.Fqdn(name), kind)
	got := s.forward(q, false)
	if got != nil && got.Truncated {
		return s.forward(q, true)
	}
	return got
}

func isSRVOrTXT(kind uint16) bool { return kind == dns.TypeSRV || kind == dns.TypeTXT }

// answerWithRecords completes a reply with the records of its question. It leaves out the addresses that a resolver adds,
// so the client has to ask for them.
func (s *server) answerWithRecords(reply *dns.Msg, name string, from netip.Addr) *dns.Msg {
	if !s.limits.waiting.Begin(from, maxForwarded) {
		reply.Rcode = dns.RcodeRefused
		return reply
	}
	defer s.limits.waiting.End(from)
	got := s.ask(name, reply.Question[0].Qtype)
	if got == nil {
		reply.Rcode = dns.RcodeServerFailure
		return reply
	}
	reply.Rcode = got.Rcode
	for _, r := range got.Answer {
		if kind := r.Header().Rrtype; isSRVOrTXT(kind) || kind == dns.TypeCNAME {
			reply.Answer = append(reply.Answer, r)
		}
	}
	return reply
}

// Loopback returns the first resolver of this host with an IPv4 loopback address, or "".
func Loopback() string { return loopback(currentConf()) }

// loopback ignores systemd-resolved if it is the only resolver, because the engine then uses its upstream servers.
func loopback(conf string) string {
	c, err := dns.ClientConfigFromFile(conf)
	if err != nil || len(c.Servers) == 1 && c.Servers[0] == "127.0.0.53" {
		return ""
	}
	for _, s := range c.Servers {
		if a, err := netip.ParseAddr(s); err == nil && a.Is4() && a.IsLoopback() {
			return s
		}
	}
	return ""
}
