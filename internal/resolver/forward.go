package resolver

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// forwardTimeout covers all of the host's resolvers together. The engine waits 4 s for this server. Tests raise it.
var forwardTimeout = 3500 * time.Millisecond

// forward returns the answer of a resolver of this host, or nil.
func (s *server) forward(q *dns.Msg, tcp bool) *dns.Msg {
	list := s.upstream()
	if len(list) == 0 {
		return nil
	}
	c := &dns.Client{Timeout: forwardTimeout / time.Duration(len(list)), UDPSize: dns.MaxMsgSize}
	if tcp {
		c.Net = "tcp"
	}
	for _, at := range list {
		got, err := s.exchange(c, q, at)
		if err == nil && got.Rcode != dns.RcodeServerFailure && got.Rcode != dns.RcodeRefused {
			got.Compress = true
			return got
		}
	}
	return nil
}

// blocks reports whether a record of a forwarded answer must not reach the client.
func (s *server) blocks(r dns.RR) bool {
	var ip net.IP
	switch r := r.(type) {
	case *dns.A:
		ip = r.A
	case *dns.AAAA:
		ip = r.AAAA
	}
	a, ok := netip.AddrFromSlice(ip)
	return ok && s.Blocked(strings.ToLower(strings.TrimSuffix(r.Header().Name, ".")), a.Unmap())
}

// exchange queries one upstream resolver. It is aborted when the server stops.
func (s *server) exchange(c *dns.Client, q *dns.Msg, at string) (*dns.Msg, error) {
	to, err := c.DialContext(s.ctx, at)
	if err != nil {
		return nil, err //nolint:wrapcheck // the caller only tests for nil
	}
	defer context.AfterFunc(s.ctx, func() { _ = to.Close() })()
	defer func() { _ = to.Close() }()
	got, _, err := c.ExchangeWithConn(q, to)
	return got, err //nolint:wrapcheck // the caller only tests for nil
}
