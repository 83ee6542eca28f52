package web

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// guard checks a request's method, body, Host header and origin, and applies the rate limit.
func (s *Server) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		switch {
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "only GET and HEAD", http.StatusMethodNotAllowed)
		case r.ContentLength != 0: // with an unread body, the server would not notice a disconnect
			http.Error(w, "only requests without a body", http.StatusRequestEntityTooLarge)
		case !s.isOwnName(r.Host):
			http.Error(w, "host "+strconv.Quote(r.Host)+": not a name of this host; ask for its address instead", http.StatusForbidden)
		case s.addr.Addr().IsLoopback() && (!isLoopback(r.RemoteAddr) || !isLoopback(r.Host)):
			http.Error(w, "only this host is answered, at localhost or "+s.addr.String(), http.StatusForbidden)
		case s.wait(r.Context()):
			next.ServeHTTP(w, r)
		}
	})
}

// wait limits the rate of responses. It returns false if the client disconnects.
func (s *Server) wait(ctx context.Context) bool {
	select {
	case s.throttle <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	time.AfterFunc(responseInterval, func() { <-s.throttle })
	return true
}

// isOwnName reports whether a Host header is safe from DNS rebinding.
func (s *Server) isOwnName(host string) bool {
	name, a := parse(host)
	return a.IsValid() || strings.EqualFold(name, "localhost") || s.name != "" && strings.EqualFold(name, s.name)
}

// isLoopback reports whether a host is the loopback interface.
func isLoopback(host string) bool {
	name, a := parse(host)
	return strings.EqualFold(name, "localhost") || a.Unmap().IsLoopback()
}

// parse strips the port from host, and also returns the result as an address if it is an IP address.
func parse(host string) (name string, a netip.Addr) {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	a, _ = netip.ParseAddr(strings.Trim(host, "[]"))
	return host, a
}
