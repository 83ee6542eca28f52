package ports

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
)

// clients knows the TCP connections of all proxies. If there are too many, the client with the most gives one up for a
// client with fewer: connections may be idle for ever, and one client must not close the ports to the others.
type clients struct {
	files *files

	mu   sync.Mutex
	last uint64
	all  map[netip.Addr]map[*passed]struct{}
}

// passed is a connection through a proxy.
type passed struct {
	client netip.Addr // for IPv6 its /64, of which a client may use any address
	port   *int       // files of the port's proxy; see files.take
	number uint64
	end    func() // resets both sides
	gone   bool   // another one has its files
	// admitted reports whether the policy still lets the client in; nil: no policy is asked.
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

// Enter lets in a connection that others pass on with [Splice], or returns false if there are too many. Then leave has to
// follow. ofPort counts the files of all that would be one port's here. end resets the connection; it must not wait.
func (s *Sockets) Enter(client netip.Addr, ofPort *int, end func()) (leave func(), ok bool) {
	x := &passed{client: client, port: ofPort, end: end}
	return func() { s.proxy.clients.leave(x) }, s.proxy.clients.enter(x)
}

// enter lets a connection in, or returns false if there are too many. Then leave has to follow.
func (c *clients) enter(x *passed) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.files.take(tcpFiles, x.port) {
		y := c.most(x)
		if y == nil {
			return false
		}
		y.gone = true
		c.remove(y)
		c.files.pass(tcpFiles, y.port, x.port)
		y.end()
	}
	if c.all == nil {
		c.all = map[netip.Addr]map[*passed]struct{}{}
	}
	if c.all[x.client] == nil {
		c.all[x.client] = map[*passed]struct{}{}
	}
	c.last++
	x.number = c.last
	c.all[x.client][x] = struct{}{}
	return true
}

// leave reverses enter.
func (c *clients) leave(x *passed) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !x.gone {
		c.remove(x)
		c.files.give(tcpFiles, x.port)
	}
}

// list returns all connections.
func (c *clients) list() (all []*passed) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, of := range c.all {
		all = slices.AppendSeq(all, maps.Keys(of))
	}
	return all
}

// remove forgets a connection; c.mu is held.
func (c *clients) remove(x *passed) {
	if delete(c.all[x.client], x); len(c.all[x.client]) == 0 {
		delete(c.all, x.client)
	}
}

// most returns the oldest connection of the client with the most, if x's client has at least two fewer: on its port if
// that is full, else on all. c.mu is held.
func (c *clients) most(x *passed) (oldest *passed) {
	full := c.files.full(tcpFiles, x.port)
	count := func(client netip.Addr) (n int, first *passed) {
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
