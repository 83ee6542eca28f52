package egress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/allowlist"
)

// httpProxy proxies HTTP. It checks every request, because one connection may carry requests for several hosts.
// Requests are parsed and written again, so that proxy and server agree where each one ends.
type httpProxy struct {
	n     *network
	ctx   context.Context //nolint:containedctx // of the network's service; net.Listener has none
	conns chan net.Conn
}

func (n *network) newHTTPProxy(ctx context.Context) *httpProxy {
	return &httpProxy{n, ctx, make(chan net.Conn)}
}

// redirectedConn is a connection with its original destination.
type redirectedConn struct {
	*client
	origDst netip.Addr
}

// handle hands a connection to the HTTP server.
func (w *httpProxy) handle(c *client, origDst netip.Addr) {
	select {
	case w.conns <- redirectedConn{c, origDst}:
	case <-w.ctx.Done():
		_ = c.Close()
	}
}

// Accept implements [net.Listener].
func (w *httpProxy) Accept() (net.Conn, error) {
	select {
	case c := <-w.conns:
		return c, nil
	case <-w.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close implements [net.Listener].
func (w *httpProxy) Close() error { return nil }

// Addr implements [net.Listener].
func (w *httpProxy) Addr() net.Addr { return &net.TCPAddr{} }

type connKey struct{}

// run serves until the context of the service ends.
func (w *httpProxy) run() {
	quiet := log.New(io.Discard, "", 0) //nolint:forbidigo // containers cause these lines; refusals have their own
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host, r.Out.URL.RawQuery, r.Out.Host = "http", hostOf(r.In), r.In.URL.RawQuery, ""
			if !strings.EqualFold(r.Out.Header.Get("Upgrade"), "websocket") { // other upgrades, such as h2c, could carry requests for unchecked hosts
				r.Out.Header.Del("Connection")
				r.Out.Header.Del("Upgrade")
			}
		},
		Transport: &http.Transport{
			DialContext: func(ctx context.Context, _, to string) (net.Conn, error) {
				c, name := ctx.Value(connKey{}).(redirectedConn), strings.TrimSuffix(to, ":80")
				return w.n.connect(w.ctx, c.from, name, allowlist.HTTP, c.origDst) //nolint:contextcheck // see lookup
			},
			DisableCompression: true,
			DisableKeepAlives:  true, // never share an authenticated connection between containers
		},
		FlushInterval: -1,
		ErrorLog:      quiet,
		ErrorHandler: func(out http.ResponseWriter, r *http.Request, err error) {
			if errors.Is(err, context.Canceled) { // net/http cancels the request after a half-close as well as after a close
				err = errors.New("the client closed its side of the connection before the answer")
			}
			http.Error(out, fmt.Sprintf("weft: %s: %v", r.URL.Host, err), http.StatusBadGateway)
		},
	}
	s := &http.Server{
		Handler: http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
			c, name := r.Context().Value(connKey{}).(redirectedConn), hostOf(r)
			if r.URL.Opaque != "" { // an opaque URI would be sent unchanged, and may name another host
				http.Error(out, "weft: malformed URI", http.StatusBadRequest)
				return
			}
			if r.Method == http.MethodConnect || !c.allowed.Name(name, allowlist.HTTP) {
				w.n.refuse(c.from, name, "HTTP host not allowed")
				http.Error(out, "weft: egress_allow of this container's network does not allow this host", http.StatusForbidden)
				return
			}
			proxy.ServeHTTP(out, r)
		}),
		BaseContext:       func(net.Listener) context.Context { return w.ctx }, // canceling this context ends WebSockets
		ConnContext:       func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
		ReadHeaderTimeout: helloTimeout, IdleTimeout: time.Minute, MaxHeaderBytes: maxHelloSize,
		DisableGeneralOptionsHandler: true, ErrorLog: quiet,
	}
	defer context.AfterFunc(w.ctx, func() { _ = s.Close() })()
	_ = s.Serve(w) // Serve returns when the context ends
}

// hostOf returns the host name of a request: from an absolute URI, if it has one, else from the header.
func hostOf(r *http.Request) string {
	name := r.Host
	if host, _, err := net.SplitHostPort(name); err == nil {
		name = host
	}
	return strings.TrimSuffix(strings.ToLower(name), ".")
}
