package stubresolver

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"
)

// Port is the port of DNS.
const Port = 53

// Status says how a lookup ended.
type Status string

// These are the ends of a lookup.
const (
	InHosts  Status = "in /etc/hosts"
	InDNS    Status = "in DNS"
	NotFound Status = "not found"      // a server says that the name has no address
	Failed   Status = "server failure" // such as SERVFAIL or REFUSED
	NoReply  Status = "no reply"
)

// Result is the result of a lookup. Addresses of the preferred IP family come first.
type Result struct {
	Status Status
	Addrs  []netip.Addr
}

// Query says how to look a name up.
type Query struct {
	Name    string
	IPv6    bool          // whether to prefer IPv6
	Timeout time.Duration // how long to wait for each server
	// Dial opens a UDP socket in the container's network namespace.
	Dial func(netip.AddrPort) (net.Conn, error)
}

// Lookup returns the addresses of a name.
func (c Config) Lookup(ctx context.Context, q Query) Result {
	if list := c.inHosts(q.Name); len(list) > 0 {
		return Result{InHosts, q.preferredFirst(list)}
	}
	status := NotFound
	for _, name := range c.search.NameList(q.Name) {
		if _, valid := dns.IsDomainName(name); !valid {
			continue
		}
		r := q.askServers(ctx, c.Servers, name)
		if r.Status == InDNS || r.Status == NoReply {
			return r
		}
		if r.Status == Failed {
			status = Failed
		}
	}
	return Result{Status: status}
}

// Replies reports whether a server replies to a query at all. It asks for localhost, which servers do not forward.
func Replies(ctx context.Context, server netip.Addr, timeout time.Duration, dial func(netip.AddrPort) (net.Conn, error)) bool {
	q := Query{Timeout: timeout, Dial: dial}
	return q.exchange(ctx, server, "localhost.", dns.TypeA).Status != NoReply
}

// askServers queries the servers in turn, until one says whether the name exists.
func (q Query) askServers(ctx context.Context, servers []netip.Addr, name string) Result {
	status := NoReply
	for _, server := range servers {
		r := q.askServer(ctx, server, name)
		if r.Status == InDNS || r.Status == NotFound {
			return r
		}
		if r.Status == Failed {
			status = Failed
		}
	}
	return Result{Status: status}
}

// askServer queries both IP families at once. The other family counts only if the preferred one has no address.
func (q Query) askServer(ctx context.Context, server netip.Addr, name string) Result {
	ctx, cancel := context.WithTimeout(ctx, q.Timeout)
	defer cancel()
	preferredType, otherType := dns.TypeA, dns.TypeAAAA
	if q.IPv6 {
		preferredType, otherType = otherType, preferredType
	}
	done := make(chan Result)
	go func() { done <- q.exchange(ctx, server, name, otherType) }()
	preferred := q.exchange(ctx, server, name, preferredType)
	if preferred.Status == InDNS {
		cancel()
	}
	other := <-done
	if preferred.Status != InDNS && other.Status == InDNS {
		return other
	}
	return preferred
}

// exchange sends one query, and waits for the reply until ctx ends.
func (q Query) exchange(ctx context.Context, server netip.Addr, name string, recordType uint16) Result {
	conn, err := q.Dial(netip.AddrPortFrom(server, Port))
	if err != nil {
		return Result{Status: NoReply}
	}
	defer func() { _ = conn.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	query := new(dns.Msg).SetQuestion(name, recordType)
	query.SetEdns0(dns.DefaultMsgSize, false) // a long answer then needs no TCP
	client := dns.Client{Timeout: q.Timeout}
	reply, _, err := client.ExchangeWithConnContext(ctx, query, &dns.Conn{Conn: conn})
	if err != nil {
		return Result{Status: NoReply}
	}
	if reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError {
		return Result{Status: Failed}
	}
	if list := addresses(reply); len(list) > 0 {
		return Result{InDNS, list}
	}
	return Result{Status: NotFound}
}

func addresses(reply *dns.Msg) (list []netip.Addr) {
	for _, record := range reply.Answer {
		var ip net.IP
		switch r := record.(type) {
		case *dns.A:
			ip = r.A
		case *dns.AAAA:
			ip = r.AAAA
		}
		if a, ok := netip.AddrFromSlice(ip); ok {
			list = append(list, a.Unmap())
		}
	}
	return list
}

func (q Query) preferredFirst(list []netip.Addr) []netip.Addr {
	if i := slices.IndexFunc(list, func(a netip.Addr) bool { return a.Is6() == q.IPv6 }); i > 0 {
		list[0], list[i] = list[i], list[0]
	}
	return list
}
