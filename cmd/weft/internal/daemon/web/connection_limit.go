package web

import (
	"net"
	"slices"
	"sync"
)

const maxConns = 64 // the limit on concurrent connections

// listener limits connections. At the limit, it closes the oldest connection of the client that has the most.
type listener struct {
	net.Listener

	mu   sync.Mutex // mu guards the field open
	open []*conn    // the open connections, oldest first
}

type conn struct {
	net.Conn
	client string
	owner  *listener
}

// Accept implements [net.Listener].
func (l *listener) Accept() (net.Conn, error) {
	got, err := l.Listener.Accept()
	if err != nil {
		return nil, err //nolint:wrapcheck // for net/http, which compares it
	}
	c := &conn{Conn: got, owner: l}
	c.client, _, _ = net.SplitHostPort(got.RemoteAddr().String())
	if old := l.add(c); old != nil {
		_ = old.Close()
	}
	return c, nil
}

// add registers a connection, and returns the one to evict, or nil.
func (l *listener) add(c *conn) (old *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = append(l.open, c)
	if len(l.open) <= maxConns {
		return nil
	}
	has, most := map[string]int{}, 0
	for _, o := range l.open {
		has[o.client]++
		most = max(most, has[o.client])
	}
	return l.open[slices.IndexFunc(l.open, func(o *conn) bool { return has[o.client] == most })]
}

// Close implements [net.Conn].
func (c *conn) Close() error {
	c.owner.mu.Lock()
	c.owner.open = slices.DeleteFunc(c.owner.open, func(o *conn) bool { return o == c })
	c.owner.mu.Unlock()
	return c.Conn.Close() //nolint:wrapcheck // net/http compares the error
}
