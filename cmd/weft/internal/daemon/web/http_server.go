package web

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	responseInterval = 10 * time.Millisecond // the pause between responses, which leaves CPU time for the engine's calls
	readTimeout      = 10 * time.Second
	// writeTimeout limits the time for a whole response, so that no client holds a connection by reading slowly.
	writeTimeout   = 30 * time.Second
	maxHeaderBytes = 16 << 10
)

// Address parses [address]:port. The address defaults to 127.0.0.1.
func Address(s string) (netip.AddrPort, error) {
	if !strings.Contains(s, ":") {
		s = ":" + s
	}
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		return netip.AddrPort{}, errors.New("not an address and a port; write :9793, or ADDRESS:9793")
	}
	if port == "" {
		return netip.AddrPort{}, errors.New("no port; write 1 to 65535 after the colon")
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return netip.AddrPort{}, errors.New("invalid port; write 1 to 65535 after the colon")
	}
	if host == "" || host == "localhost" {
		host = "127.0.0.1"
	}
	a, err := netip.ParseAddr(host)
	if err != nil || a.IsMulticast() {
		return netip.AddrPort{}, errors.New("not an address of this host; write :9793 for this host alone, or 0.0.0.0:9793 for everybody")
	}
	return netip.AddrPortFrom(a.Unmap(), uint16(n)), nil
}

// Server serves GET and HEAD requests.
type Server struct {
	addr     netip.AddrPort
	name     string // this host's name
	mux      *http.ServeMux
	throttle chan struct{} // a semaphore of capacity 1, held for responseInterval after each request
}

// New returns a server without handlers. name is this host's name, which the Host header may contain.
func New(addr netip.AddrPort, name string) *Server {
	return &Server{addr, name, http.NewServeMux(), make(chan struct{}, 1)}
}

// Handle registers a handler, as [http.ServeMux.Handle] does. Call it before Run.
func (s *Server) Handle(path string, h http.Handler) { s.mux.Handle(path, h) }

// Run serves until ctx ends. If it cannot listen, it returns an error, and may be called again.
func (s *Server) Run(ctx context.Context) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", s.addr.String())
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%s: another program uses this port; stop it, or choose another port", s.addr)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%s: this host does not have the address; choose one that `ip address` lists", s.addr)
	case err != nil:
		return fmt.Errorf("%s: %w", s.addr, err)
	}
	return s.serve(ctx, l)
}

// serve serves HTTP on l until ctx ends, and closes l.
func (s *Server) serve(ctx context.Context, l net.Listener) error {
	srv := &http.Server{
		Handler:     s.guard(s.mux),
		BaseContext: func(net.Listener) context.Context { return ctx },
		ReadTimeout: readTimeout, WriteTimeout: writeTimeout, MaxHeaderBytes: maxHeaderBytes,
	}
	srv.SetKeepAlivesEnabled(false) // without keep-alive, the connection limit also limits requests
	// The server stops with Close instead of Shutdown, because an interrupted client retries.
	defer context.AfterFunc(ctx, func() { _ = srv.Close() })()
	if err := srv.Serve(&listener{Listener: l}); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("%s: %w", s.addr, err)
	}
	return nil
}
