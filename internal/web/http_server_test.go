package web

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestAddress(t *testing.T) {
	for s, want := range map[string]string{
		":9793": "127.0.0.1:9793", "9793": "127.0.0.1:9793", "localhost:9793": "127.0.0.1:9793", "[::1]:9793": "[::1]:9793",
		"0.0.0.0:9793": "0.0.0.0:9793", "[::]:1": "[::]:1", "192.0.2.1:65535": "192.0.2.1:65535",
	} {
		if got, err := Address(s); err != nil || got.String() != want {
			t.Errorf("%s: %v, %v, want %s", s, got, err, want)
		}
	}
	for _, s := range []string{":", ":0", ":65536", ":http", "eth0:9793", "192.0.2.1", "::1", "224.0.0.1:9793", "host.example:9793", "1:2:3"} {
		if got, err := Address(s); err == nil || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v, %v, want an error of one line", s, got, err)
		}
	}
}

// TestGuard: the server refuses a web page whose name resolves to it (DNS rebinding). On the loopback interface, it
// also refuses a container that reaches the address by a route.
func TestGuard(t *testing.T) {
	const far, near = "192.0.2.9:4000", "127.0.0.1:4000"
	for _, c := range []struct {
		listen, method, host, from string
		want                       int
	}{
		{"127.0.0.1:9793", "GET", "localhost:9793", near, 200},
		{"127.0.0.1:9793", "HEAD", "127.0.0.1:9793", near, 200},
		{"[::1]:9793", "GET", "[::1]", "[::1]:4000", 200},
		{"127.0.0.1:9793", "GET", "evil.example:9793", near, 403},
		{"127.0.0.1:9793", "GET", "localhost.evil.example", near, 403},
		{"127.0.0.1:9793", "GET", "", near, 403},
		{"127.0.0.1:9793", "GET", "localhost:9793", far, 403},
		{"127.0.0.1:9793", "POST", "localhost:9793", near, 405},
		{"127.0.0.1:9793", "GET", "nas:9793", near, 403},
		{"0.0.0.0:9793", "GET", "NAS:9793", far, 200},
		{"0.0.0.0:9793", "GET", "192.168.1.11:9793", far, 200},
		{"0.0.0.0:9793", "GET", "[2001:db8::1]:9793", far, 200},
		{"0.0.0.0:9793", "GET", "localhost", near, 200},
		{"192.168.1.11:9793", "GET", "evil.example:9793", far, 403},
		{"0.0.0.0:9793", "GET", "nas.evil.example", far, 403},
		{"0.0.0.0:9793", "GET", "192.168.1.11.evil.example", far, 403},
		{"0.0.0.0:9793", "GET", "", far, 403},
		{"0.0.0.0:9793", "DELETE", "nas:9793", far, 405},
	} {
		s := New(netip.MustParseAddrPort(c.listen), "nas")
		s.Handle("/", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		r := httptest.NewRequestWithContext(t.Context(), c.method, "/", nil)
		r.Host, r.RemoteAddr = c.host, c.from
		w := httptest.NewRecorder()
		s.guard(s.mux).ServeHTTP(w, r)
		if w.Code != c.want {
			t.Errorf("%+v: %d", c, w.Code)
		}
	}
}

// TestRun: a taken port is an error, and the server ends with its context although a client is
// silent.
func TestRun(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := New(other.Addr().(*net.TCPAddr).AddrPort(), "nas")
	s.Handle("/x", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "here") }))
	if err := s.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "another program uses this port") {
		t.Errorf("on a taken port: %v", err)
	}
	_ = other.Close()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	var body []byte
	for end := time.Now().Add(10 * time.Second); string(body) != "here"; time.Sleep(10 * time.Millisecond) {
		resp, err := http.Get("http://" + s.addr.String() + "/x")
		if err == nil {
			body, _ = io.ReadAll(resp.Body)
			_ = resp.Body.Close()
		}
		if time.Now().After(end) {
			t.Fatalf("no answer: %q, %v", body, err)
		}
	}
	silent, err := net.Dial("tcp", s.addr.String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = silent.Close() }()
	cancel()
	select {
	case err := <-ended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Error("it does not end")
	}
}

// start runs a server with a handler at a free port of the loopback interface, and returns its address.
func start(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := New(l.Addr().(*net.TCPAddr).AddrPort(), "nas")
	s.Handle("/", h)
	_ = l.Close()
	ended := make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	go func() { ended <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
		c, err := net.Dial("tcp", s.addr.String())
		if err == nil {
			_ = c.Close()
			return s.addr.String()
		}
		if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

// dial connects from an address of the loopback interface, and sends a text.
func dial(t *testing.T, from, to, text string) net.Conn {
	t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	c, err := d.DialContext(t.Context(), "tcp", to)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	_, _ = io.WriteString(c, text) // the server may have closed it
	return c
}

// TestFlood: the rate of answers stays limited while clients flood the server.
func TestFlood(t *testing.T) {
	var answers atomic.Int64
	addr := start(t, func(http.ResponseWriter, *http.Request) { answers.Add(1) })
	begin := time.Now()
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for time.Since(begin) < 300*time.Millisecond {
				c := dial(t, "127.0.0.1", addr, strings.Repeat("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", 100))
				_, _ = io.Copy(io.Discard, c)
			}
		})
	}
	all.Wait()
	if n, most := answers.Load(), int64(time.Since(begin)/responseInterval)+1; n == 0 || n > most {
		t.Errorf("%d answers, want 1 to %d", n, most)
	}
}

// TestHoarder: a client that holds connections open does not lock out others, whatever it sent on them.
func TestHoarder(t *testing.T) {
	addr := start(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "here") })
	const request = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
	slow := dial(t, "127.0.0.2", addr, request[:9])
	for _, text := range []string{"", "GET", request, "GET / HTTP/1.1\r\nHost: evil.example\r\n\r\n", "GET / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n"} {
		for range maxConns {
			dial(t, "127.0.0.1", addr, text)
		}
	}
	begin := time.Now()
	for _, c := range []net.Conn{dial(t, "127.0.0.1", addr, request), slow} {
		if c == slow {
			_, _ = io.WriteString(c, request[9:])
		}
		if answer, err := io.ReadAll(c); !strings.HasSuffix(string(answer), "here") {
			t.Errorf("%q, %v", answer, err)
		}
	}
	if took := time.Since(begin); took > 2*time.Second {
		t.Errorf("it took %v", took)
	}
}
