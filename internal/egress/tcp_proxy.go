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

// accessDenied is a TLS record with a fatal alert: the client reports it instead of a broken connection.
var accessDenied = []byte{21, 3, 1, 0, 2, 2, 49}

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

// connect connects to an allowed name, at the address that the client chose if it is one of the name's. See lookup for ctx.
func (n *network) connect(ctx context.Context, from netip.Addr, name string, port uint16, wish netip.Addr) (*net.TCPConn, error) {
	a, err := n.lookup(ctx, name, from)
	if err != nil {
		return nil, err
	}
	known := func(x netip.Addr) bool { return !a.known[x].IsZero() }
	list := slices.DeleteFunc(slices.Clone(a.list), func(x netip.Addr) bool { return !known(x) })
	slices.SortStableFunc(list, func(a, b netip.Addr) int { return rank(a, wish) - rank(b, wish) })
	if known(wish) && !slices.Contains(list, wish) {
		list = slices.Insert(list, 0, wish)
	}
	if len(list) == 0 {
		n.refuse(from, fmt.Sprintf("%s:%d", name, port), "leads to no address that is allowed there")
		return nil, fmt.Errorf("%s has no address that containers may reach", name)
	}
	return n.dial(ctx, port, list...)
}

// rank sorts the address that the client chose first, then those of its family.
func rank(a, wish netip.Addr) int {
	switch {
	case a == wish:
		return 0
	case a.Is4() == wish.Is4():
		return 1
	}
	return 2
}

// dial connects to the first address that answers (RFC 8305): both families by turns, and each without waiting for those
// before it. Those that another one overtook lately come last.
func (n *network) dial(ctx context.Context, port uint16, list ...netip.Addr) (*net.TCPConn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	list = n.inTurn(list)
	type result struct {
		net.Conn
		at  int
		err error
	}
	results := make(chan result)
	next := time.NewTimer(0)
	defer next.Stop()
	var errs []error
	for begun := 0; len(errs) < len(list); {
		select {
		case <-next.C:
			if begun == len(list) {
				continue
			}
			go func(at int) {
				c, err := new(net.Dialer).DialContext(ctx, "tcp", netip.AddrPortFrom(list[at], port).String())
				select {
				case results <- result{c, at, err}:
				case <-ctx.Done():
					if err == nil {
						_ = c.Close()
					}
				}
			}(begun)
			begun++
			next.Reset(dialNext)
		case r := <-results:
			if r.err == nil {
				n.overtake(list[r.at], list[:r.at])
				return r.Conn.(*net.TCPConn), nil
			}
			errs = append(errs, r.err)
			next.Reset(0)
		case <-ctx.Done():
			return nil, errors.Join(append(errs, ctx.Err())...)
		}
	}
	return nil, errors.Join(errs...)
}

// inTurn returns the addresses with the families by turns, and those that were slow lately behind the others.
func (n *network) inTurn(list []netip.Addr) []netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	turn, seen := map[netip.Addr]int{}, map[bool]int{}
	for _, a := range list {
		turn[a] = 2 * seen[a.Is4()]
		if a.Is4() != list[0].Is4() {
			turn[a]++
		}
		if time.Now().Before(n.slow[a]) {
			turn[a] += 2 * len(list)
		}
		seen[a.Is4()]++
	}
	return slices.SortedStableFunc(slices.Values(list), func(a, b netip.Addr) int { return turn[a] - turn[b] })
}

// overtake notes that an address answered before others that were asked earlier.
func (n *network) overtake(first netip.Addr, others []netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.slow, first)
	if len(n.slow) >= mostNames {
		clear(n.slow) // they are found out again
	}
	for _, a := range others {
		n.slow[a] = time.Now().Add(stays)
	}
}

// routed reports whether the host has a route to an address. It sends nothing.
func routed(ctx context.Context, a netip.Addr) bool {
	c, err := new(net.Dialer).DialContext(ctx, "udp", netip.AddrPortFrom(a, allowlist.HTTPS).String())
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}
