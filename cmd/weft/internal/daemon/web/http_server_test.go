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
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/testutil/pipetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestAddressParsesAndDefaultsToLoopback(t *testing.T) {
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

// The server refuses a web page whose name resolves to the server (DNS rebinding). On the loopback interface, the
// server also refuses a container that reaches the address by a route.
func TestGuardRejectsForeignHostsAndWriteMethods(t *testing.T) {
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

func sayHere(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "here") }

// Run fails while the port is in use, and succeeds once the port is free.
func TestRunFailsOnBusyPortAndCanBeRetried(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	// While this connection exists, the kernel does not assign the port to another socket as an ephemeral port.
	keeper, err := net.Dial("tcp", other.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = keeper.Close() }()
	accepted, err := other.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = accepted.Close() }()

	s := New(other.Addr().(*net.TCPAddr).AddrPort(), "nas")
	s.Handle("/x", http.HandlerFunc(sayHere))
	if err := s.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "another program uses this port") {
		t.Errorf("on a taken port: %v", err)
	}
	_ = other.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	waittest.For(t, "an answer", func() error {
		resp, err := http.Get("http://" + s.addr.String() + "/x")
		if err != nil {
			return err
		}
		defer func() { _ = resp.Body.Close() }()
		if body, err := io.ReadAll(resp.Body); string(body) != "here" {
			t.Errorf("answer %q, %v", body, err)
		}
		return nil
	})
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// start runs a server with a handler in memory, for a test under synctest. stop returns when the server has ended.
func start(t *testing.T, h http.HandlerFunc) (l *pipetest.Listener, stop func()) {
	t.Helper()
	l = pipetest.Listen()
	s := New(netip.MustParseAddrPort("127.0.0.1:9793"), "nas")
	s.Handle("/", h)
	ended := make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	go func() { ended <- s.serve(ctx, l) }()
	return l, func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

// dial connects from an address, and sends a text.
func dial(t *testing.T, from string, to *pipetest.Listener, text string) net.Conn {
	t.Helper()
	c, err := to.DialFrom(netip.MustParseAddr(from))
	if err != nil {
		t.Fatal(err)
	}
	go func() { _, _ = io.WriteString(c, text) }() // the server may close the connection before it has read everything
	return c
}

const request = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"

func TestSilentClientDoesNotDelayStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, stop := start(t, sayHere)
		silent := dial(t, "127.0.0.1", l, "")
		synctest.Wait()
		begin := time.Now()
		stop()
		_, _ = io.Copy(io.Discard, silent)
		if took := time.Since(begin); took != 0 {
			t.Errorf("the server and its connection ended after %v", took)
		}
	})
}

func TestResponseRateIsLimitedUnderFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answers atomic.Int64
		l, stop := start(t, func(http.ResponseWriter, *http.Request) { answers.Add(1) })
		defer stop()
		begin := time.Now()
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() {
				for range 5 {
					c := dial(t, "127.0.0.1", l, strings.Repeat(request, 100))
					_, _ = io.Copy(io.Discard, c)
				}
			})
		}
		all.Wait()
		if n, took := answers.Load(), time.Since(begin); n != 40 || took != 39*responseInterval {
			t.Errorf("%d answers in %v, want one for each of 40 connections, %v apart", n, took, responseInterval)
		}
	})
}

// A client that holds connections open does not lock out other clients, whatever it sent on those connections.
func TestIdleConnectionsDoNotLockOutOtherClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, stop := start(t, sayHere)
		slow := dial(t, "127.0.0.2", l, request[:9])
		for _, text := range []string{
			"", "GET", request, "GET / HTTP/1.1\r\nHost: evil.example\r\n\r\n", "GET / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n",
		} {
			for range maxConns {
				dial(t, "127.0.0.1", l, text)
				synctest.Wait()
			}
		}
		begin := time.Now()
		for _, c := range []net.Conn{dial(t, "127.0.0.1", l, request), slow} {
			if c == slow {
				_, _ = io.WriteString(c, request[9:])
			}
			if answer, err := io.ReadAll(c); !strings.HasSuffix(string(answer), "here") {
				t.Errorf("%q, %v", answer, err)
			}
		}
		if took := time.Since(begin); took > 2*responseInterval {
			t.Errorf("two answers took %v", took)
		}
		stop()
		time.Sleep(time.Second) // net/http lingers on a connection whose body it has not read
	})
}

func TestAddressTellsMissingPortFromInvalidPort(t *testing.T) {
	for s, want := range map[string]string{":": "no port;", ":99999": "invalid port;", ":0": "invalid port;", ":http": "invalid port;"} {
		if _, err := Address(s); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("Address(%q) = %v, want %q", s, err, want)
		}
	}
}
