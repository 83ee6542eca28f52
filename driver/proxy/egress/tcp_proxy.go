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
	case n.listed(to.Addr(), to.Port()): // the address is listed with this port; addresses allowed on all ports bypass the proxy
		server, err = n.dial(ctx, to.Port(), to.Addr())
	case to.Port() == allowlist.HTTP:
		web.handle(c, to.Addr())
		return
	case to.Port() == allowlist.HTTPS:
		server, received, err = n.connectTLS(ctx, c, to.Addr())
	default:
		name, ok := n.nameOf(to)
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
	from  netip.Addr
	leave func()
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
	if n.isContainerAddr(from) {
		if leave, ok := n.Enter(from, &n.files, end); ok {
			return &client{c, from, sync.OnceFunc(func() { leave(); end() })}, true
		}
	}
	end()
	return nil, false
}
