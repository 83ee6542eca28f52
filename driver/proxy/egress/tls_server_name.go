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

// connectTLS connects to the server named in the client's ClientHello, and returns the bytes read from the client.
// The original destination is used only if it is an address of that name.
func (n *network) connectTLS(ctx context.Context, c *client, origDst netip.Addr) (*net.TCPConn, []byte, error) {
	name, received, err := readClientHello(ctx, c)
	to := netip.AddrPortFrom(origDst, allowlist.HTTPS).String()
	switch {
	case errors.Is(err, errNoData): // a port probe is not recorded as a refusal
	case err != nil:
		n.refuse(c.from, to, err.Error())
	case !c.allowed.Name(name, allowlist.HTTPS):
		n.refuse(c.from, name, "TLS server name not allowed")
		err = errors.ErrUnsupported
	default:
		server, err := n.connect(ctx, c.from, name, allowlist.HTTPS, origDst)
		return server, received, err
	}
	_, _ = c.Write(accessDenied)
	_ = c.CloseWrite()
	return nil, nil, err
}

// errNoData means that the client closed the connection without sending anything.
var errNoData = errors.New("the client sent no data")

// readClientHello returns the server name in lower case, and all bytes that it has read.
//
// It refuses an encrypted ClientHello, whose hidden inner name could select another site behind the same front end.
// That includes the dummy extension (GREASE), which cannot be told apart from a real one.
func readClientHello(ctx context.Context, c net.Conn) (name string, received []byte, err error) {
	_ = c.SetDeadline(time.Now().Add(helloTimeout))
	l := &recordingConn{Conn: c}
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
	case len(l.recorded) == 0 && !errors.Is(err, os.ErrDeadlineExceeded):
		return "", nil, fmt.Errorf("%w: %w", errNoData, err)
	case !errors.Is(err, heard):
		return "", nil, fmt.Errorf("TLS: %w", err)
	case name == "":
		return "", nil, errors.New("TLS without a server name")
	}
	return name, l.recorded, nil
}

// recordingConn records what is read from a connection, and discards writes.
type recordingConn struct {
	net.Conn
	recorded []byte
}

// Read implements [net.Conn].
func (l *recordingConn) Read(b []byte) (int, error) {
	b = b[:min(len(b), maxHelloSize-len(l.recorded))]
	if len(b) == 0 {
		return 0, errors.New("hello too long")
	}
	k, err := l.Conn.Read(b)
	l.recorded = append(l.recorded, b[:k]...)
	return k, err
}

// Write implements [net.Conn].
func (l *recordingConn) Write(b []byte) (int, error) { return io.Discard.Write(b) }

// Close implements [net.Conn].
func (l *recordingConn) Close() error { return nil }
