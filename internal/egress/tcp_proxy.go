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
	"github.com/weftnet/weft/internal/kernel/origin"
	"github.com/weftnet/weft/internal/kernel/ports"
)

const (
	// helloTime is for a client to say whom it wants, and helloSize how many bytes that may take.
	helloTime, helloSize = 10 * time.Second, 64 << 10
	// dialTime is for all addresses of a name together. The next one is tried after dialNext at the latest.
	dialTime, dialNext = 10 * time.Second, 250 * time.Millisecond
	// encryptedHello is the TLS extension encrypted_client_hello (RFC 9849).
	encryptedHello = 0xfe0d
)

// take passes a connection on, or refuses it.
func (n *network) take(ctx context.Context, c *client, web *web) {
	to, err := origin.Of(c.TCPConn)
	if err != nil {
		n.log.WithError(err).Debug("egress_allow: a connection that the firewall did not lead here")
		_ = c.Close()
		return
	}
	var server *net.TCPConn
	var said []byte
	switch {
	case n.listed(to.Addr(), to.Port()): // what is allowed at all ports does not come here
		server, err = n.dial(ctx, to.Port(), to.Addr())
	case to.Port() == allowlist.HTTP:
		web.take(c, to.Addr())
		return
	case to.Port() == allowlist.HTTPS:
		server, said, err = n.secure(ctx, c, to.Addr())
	default:
		name, ok := n.named(to)
		switch err = errors.ErrUnsupported; {
		case ok && name == "": // several
			server, err = n.dial(ctx, to.Port(), to.Addr())
		case ok:
			server, err = n.connect(ctx, c.from, name, to.Port(), to.Addr())
		case name != "":
			n.refuse(c.from, fmt.Sprintf("%s:%d", name, to.Port()), "port not allowed")
		default:
			n.refuse(c.from, to.String(), "address not allowed")
		}
	}
	defer func() { _ = c.Close() }() // once more, to count
	if err != nil {
		_ = c.SetLinger(0) // like a closed port
		return
	}
	if len(said) > 0 {
		if _, err := server.Write(said); err != nil {
			_ = server.Close()
			return
		}
	}
	ports.Splice(ctx, c.TCPConn, server)
}

// client is a connection of a container. It counts until it is closed.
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

// enter counts a connection, or closes it if there are too many. It ends with ctx, or if another container needs its files.
func (n *network) enter(ctx context.Context, c *net.TCPConn) (*client, bool) {
	from := c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
	ctx, end := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { _, _ = c.SetLinger(0), c.Close() })
	if n.has(from) {
		if leave, ok := n.Enter(from, &n.files, end); ok {
			return &client{c, from, sync.OnceFunc(func() { leave(); end() })}, true
		}
	}
	end()
	return nil, false
}
