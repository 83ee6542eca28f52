package resolver

import (
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/kernel/udp"
	"github.com/weftnet/weft/internal/supervise"
)

// These limits apply to each container, so that no container starves the others or floods the upstream resolvers.
const (
	maxQueriesPerSecond = 500 // the limit on accepted queries per second
	maxForwarded        = 50  // the limit on queries that wait for an upstream resolver
	maxConns            = 8
)

// limits counts each container's queries and connections. Only permitted clients are counted, so the maps are
// bounded.
type limits struct {
	allowed func(netip.Addr) bool
	waiting supervise.Tally[netip.Addr] // the number of forwarded queries in progress, by client

	mu      sync.Mutex
	second  time.Time // the start of the second that the counts in queries belong to
	queries map[netip.Addr]int
	conns   map[net.Conn]netip.Addr
	closed  bool
}

// admit reports whether to answer a query from an address.
func (l *limits) admit(from netip.Addr) bool {
	l.mu.Lock()
	if now := time.Now(); now.Sub(l.second) >= time.Second {
		l.second, l.queries = now, map[netip.Addr]int{}
	}
	known := l.queries[from] > 0
	l.mu.Unlock()
	if !known && !l.allowed(from) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queries[from]++
	return l.queries[from] <= maxQueriesPerSecond
}

// open registers a new connection, and reports whether it is permitted and within the limit.
func (l *limits) open(c net.Conn) bool {
	from := addrOf(c.RemoteAddr())
	if !l.allowed(from) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for _, a := range l.conns {
		if a == from {
			n++
		}
	}
	if n >= maxConns || l.closed {
		return false
	}
	if l.conns == nil {
		l.conns = map[net.Conn]netip.Addr{}
	}
	l.conns[c] = from
	return true
}

// close closes all connections.
func (l *limits) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for c := range l.conns {
		_ = c.Close()
	}
}

// filteredPacketConn drops the UDP queries that are not to be answered.
type filteredPacketConn struct {
	*net.UDPConn
	link   string
	limits *limits
}

// ReadFrom implements [net.PacketConn]. It checks the ingress link too, because a source address can be forged.
func (d filteredPacketConn) ReadFrom(b []byte) (int, net.Addr, error) {
	for oob := make([]byte, udp.PacketInfoSize); ; {
		n, control, _, from, err := d.ReadMsgUDPAddrPort(b, oob)
		if err != nil || d.fromLink(oob[:control]) && d.limits.admit(from.Addr().Unmap()) {
			return n, net.UDPAddrFromAddrPort(from), err //nolint:wrapcheck // for the server, which compares it
		}
	}
}

// fromLink reports whether a packet is from the link, or from this host itself.
func (d filteredPacketConn) fromLink(control []byte) bool {
	return d.link == "" || udp.ArrivedOn(d.UDPConn, control, d.link) || udp.ArrivedOn(d.UDPConn, control, "lo")
}

// filteredListener closes the connections that limits does not permit.
type filteredListener struct {
	net.Listener
	limits *limits
}

// Accept implements [net.Listener].
func (g filteredListener) Accept() (net.Conn, error) {
	for {
		c, err := g.Listener.Accept()
		if err != nil {
			return nil, err //nolint:wrapcheck // the DNS server compares the error
		}
		if g.limits.open(c) {
			return conn{c, g.limits}, nil
		}
		_ = c.Close()
	}
}

type conn struct {
	net.Conn
	limits *limits
}

// Write implements [net.Conn]. The deadline stops a client from holding a connection by not reading.
func (c conn) Write(b []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(tcpIdleTimeout))
	return c.Conn.Write(b) //nolint:wrapcheck // the DNS server compares the error
}

// Close implements [net.Conn].
func (c conn) Close() error {
	c.limits.mu.Lock()
	delete(c.limits.conns, c.Conn)
	c.limits.mu.Unlock()
	return c.Conn.Close() //nolint:wrapcheck // the DNS server compares the error
}
