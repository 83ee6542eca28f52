package egress

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/allowlist"
	"github.com/weftnet/weft/internal/kernel/origdst"
	"github.com/weftnet/weft/internal/kernel/ports"
)

const (
	// helloTimeout and maxHelloSize limit a client's TLS ClientHello or HTTP header.
	helloTimeout, maxHelloSize = 10 * time.Second, 64 << 10
	// dialTimeout covers all addresses of a name. The next address is tried after dialStagger at the latest.
	dialTimeout, dialStagger = 10 * time.Second, 250 * time.Millisecond
	// encryptedHello is the TLS extension encrypted_client_hello (RFC 9849).
	encryptedHello = 0xfe0d
)

// proxy proxies a connection, or refuses it.
func (n *network) proxy(ctx context.Context, c *client, web *httpProxy) {
	to, err := origdst.Of(c.TCPConn)
	if err != nil {
		n.log.WithError(err).Debug("egress_allow: connection was not redirected by the firewall")
		_ = c.Close()
		return
	}
	var server *net.TCPConn
	var received []byte
	switch {
	case listed(c.allowed, to.Addr(), to.Port()): // the address is listed with this port; addresses allowed on all ports bypass the proxy
		server, err = n.dial(ctx, to.Port(), to.Addr())
	case to.Port() == allowlist.HTTP:
		web.handle(c, to.Addr())
		return
	case to.Port() == allowlist.HTTPS:
		server, received, err = n.connectTLS(ctx, c, to.Addr())
	default:
		name, ok := n.nameOf(c.allowed, to)
		err = errors.ErrUnsupported // err keeps this value if the connection is refused
		switch {
		case ok && name == "": // several allowed names have this address
			server, err = n.dial(ctx, to.Port(), to.Addr())
		case ok:
			server, err = n.connect(ctx, c.from, name, to.Port(), to.Addr())
		case name != "":
			n.refuse(c.from, fmt.Sprintf("%s:%d", name, to.Port()), "port not allowed")
		default:
			n.refuse(c.from, to.String(), "address not allowed")
		}
	}
	defer func() { _ = c.Close() }() // Splice closes only the socket; client.Close also releases the connection's slot
	if err != nil {
		_ = c.SetLinger(0) // send a reset, as a closed port would
		return
	}
	if len(received) > 0 {
		if _, err := server.Write(received); err != nil {
			_ = server.Close()
			return
		}
	}
	ports.Splice(ctx, c.TCPConn, server)
}

// client is a container's connection. It counts against the limits until it is closed.
type client struct {
	*net.TCPConn
	from netip.Addr
	// allowed has the entries of the container that opened the connection. Another may have its address by now.
	allowed allowlist.List
	reset   func() // reset ends the connection from any goroutine.
	leave   func()
}

// Close implements [net.Conn].
func (c *client) Close() error {
	defer c.leave()
	return c.TCPConn.Close()
}

// admit admits a connection, or closes it if it is not a container's or exceeds the limits. An admitted connection
// is closed when ctx ends, or when another container needs its file descriptors.
func (n *network) admit(ctx context.Context, c *net.TCPConn) (*client, bool) {
	from := c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
	ctx, end := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { _, _ = c.SetLinger(0), c.Close() })
	if !n.isContainerAddr(from) {
		end()
		return nil, false
	}
	leave, ok := n.Enter(from, &n.files, end)
	if !ok {
		end()
		return nil, false
	}
	admitted := &client{TCPConn: c, from: from, reset: end}
	admitted.leave = sync.OnceFunc(func() {
		n.untrack(admitted)
		leave()
		end()
	})
	n.track(admitted) // In this order, disconnect misses no connection that has the list of an earlier container.
	admitted.allowed = n.allowedFor(from)
	return admitted, true
}

func (n *network) track(c *client) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clients[c] = true
}

func (n *network) untrack(c *client) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.clients, c)
}

// disconnect resets the connections from an address.
func (n *network) disconnect(from netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.clients {
		if c.from == from {
			c.reset()
		}
	}
}
