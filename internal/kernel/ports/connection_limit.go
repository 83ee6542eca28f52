package ports

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
)

// clients tracks the TCP connections of all proxies. At the limit, the client with the most connections loses one
// to a client with fewer: connections may be idle forever, and one client must not lock out the others.
type clients struct {
	files *files

	mu   sync.Mutex
	last uint64
	all  map[netip.Addr]map[*proxyConn]struct{}
}

// proxyConn is a connection through a proxy.
type proxyConn struct {
	client  netip.Addr // for IPv6 its /64, of which a client may use any address
	port    *int       // files of the port's proxy; see files.take
	number  uint64
	end     func() // resets both sides
	evicted bool   // a newer connection took its files
	// admitted reports whether the policy still allows the client. It is nil if no policy applies.
	admitted func() bool
}

func clientOf(c *net.TCPConn) netip.Addr {
	a := c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap().WithZone("")
	if a.Is6() && !a.IsLoopback() {
		p, _ := a.Prefix(64) // 64 is valid
		return p.Addr()
	}
	return a
}

// Enter counts a connection that the caller forwards with [Splice] against the limits. It returns false if there
// are too many; otherwise the caller must call leave when the connection ends. ofPort counts the files of the
// connections that share the limit of one port. end resets the connection and must not block.
func (s *Sockets) Enter(client netip.Addr, ofPort *int, end func()) (leave func(), ok bool) {
	x := &proxyConn{client: client, port: ofPort, end: end}
	return func() { s.proxy.clients.release(x) }, s.proxy.clients.admit(x)
}

// admit adds a connection, or returns false if there are too many. After true, the caller must call release.
func (c *clients) admit(x *proxyConn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.files.take(tcpFiles, x.port) {
		y := c.victim(x)
		if y == nil {
			return false
		}
		y.evicted = true
		c.remove(y)
		c.files.transfer(tcpFiles, y.port, x.port)
		y.end()
	}
	if c.all == nil {
		c.all = map[netip.Addr]map[*proxyConn]struct{}{}
	}
	if c.all[x.client] == nil {
		c.all[x.client] = map[*proxyConn]struct{}{}
	}
	c.last++
	x.number = c.last
	c.all[x.client][x] = struct{}{}
	return true
}

// release undoes admit.
func (c *clients) release(x *proxyConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !x.evicted {
		c.remove(x)
		c.files.release(tcpFiles, x.port)
	}
}

// list returns all connections.
func (c *clients) list() (all []*proxyConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, of := range c.all {
		all = slices.AppendSeq(all, maps.Keys(of))
	}
	return all
}

// remove forgets a connection; c.mu is held.
func (c *clients) remove(x *proxyConn) {
	if delete(c.all[x.client], x); len(c.all[x.client]) == 0 {
		delete(c.all, x.client)
	}
}

// victim returns the connection to evict for x: the oldest of the client with the most, if x's client has at least
// two fewer. It counts only on x's port if that is full, else on all ports. The caller holds c.mu.
func (c *clients) victim(x *proxyConn) (oldest *proxyConn) {
	full := c.files.full(tcpFiles, x.port)
	count := func(client netip.Addr) (n int, first *proxyConn) {
		for y := range c.all[client] {
			if full && y.port != x.port {
				continue
			}
			if n++; first == nil || y.number < first.number {
				first = y
			}
		}
		return n, first
	}
	own, _ := count(x.client)
	most := own + 1
	for client := range c.all {
		if n, first := count(client); n > most {
			most, oldest = n, first
		}
	}
	return oldest
}
