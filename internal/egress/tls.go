package egress

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/allowlist"
)

// accessDenied is a TLS record with a fatal alert: the client reports it instead of a broken connection.
var accessDenied = []byte{21, 3, 1, 0, 2, 2, 49}

// secure connects a TLS client to the server whose name it says, and returns what it has said. The address that it chose
// counts only if it is one of that name.
func (n *network) secure(ctx context.Context, c *client, wish netip.Addr) (*net.TCPConn, []byte, error) {
	name, said, err := hello(ctx, c)
	to := netip.AddrPortFrom(wish, allowlist.HTTPS).String()
	switch {
	case errors.Is(err, errSilent): // it only looked whether somebody answers
	case err != nil:
		n.refuse(c.from, to, err.Error())
	case !n.allowed.Name(name, allowlist.HTTPS):
		n.refuse(c.from, name, "TLS server name not allowed")
		err = errors.ErrUnsupported
	default:
		server, err := n.connect(ctx, c.from, name, allowlist.HTTPS, wish)
		return server, said, err
	}
	_, _ = c.Write(accessDenied)
	_ = c.CloseWrite()
	return nil, nil, err
}

// errSilent means that the client has gone without a word.
var errSilent = errors.New("the client said nothing")

// hello reads a ClientHello, and returns its server name in lower case, and all that it has read.
//
// An encrypted one has another server name inside, which decides where the front of several sites leads. Clients also send
// the extension without content, so that nobody can tell: these are refused too.
func hello(ctx context.Context, c net.Conn) (name string, said []byte, err error) {
	_ = c.SetDeadline(time.Now().Add(helloTime))
	l := &listener{Conn: c}
	heard := errors.New("heard")
	err = tls.Server(l, &tls.Config{GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		name = strings.ToLower(h.ServerName)
		if slices.Contains(h.Extensions, encryptedHello) {
			return nil, errors.New("encrypted client hello; turn it off in the client")
		}
		return nil, heard
	}}).HandshakeContext(ctx)
	_ = c.SetDeadline(time.Time{})
	switch {
	case len(l.said) == 0 && !errors.Is(err, os.ErrDeadlineExceeded):
		return "", nil, fmt.Errorf("%w: %w", errSilent, err)
	case !errors.Is(err, heard):
		return "", nil, fmt.Errorf("TLS: %w", err)
	case name == "":
		return "", nil, errors.New("TLS without a server name")
	}
	return name, l.said, nil
}

// listener is a connection that only listens, and remembers what it heard.
type listener struct {
	net.Conn
	said []byte
}

// Read implements [net.Conn].
func (l *listener) Read(b []byte) (int, error) {
	b = b[:min(len(b), helloSize-len(l.said))]
	if len(b) == 0 {
		return 0, errors.New("hello too long")
	}
	k, err := l.Conn.Read(b)
	l.said = append(l.said, b[:k]...)
	return k, err
}

// Write implements [net.Conn].
func (l *listener) Write(b []byte) (int, error) { return io.Discard.Write(b) }

// Close implements [net.Conn].
func (l *listener) Close() error { return nil }
