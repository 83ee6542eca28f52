package ports

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

const (
	// dialTimeout limits connecting to the container.
	dialTimeout = 10 * time.Second
	// acceptPause is the wait after accept fails on an open socket, because file descriptors or
	// memory have run out.
	acceptPause = 100 * time.Millisecond
)

// proxy forwards connections that reach the held socket itself, because the kernel cannot translate
// them: from [::1], for which replies to a translated connection are lost, from IPv6 to an
// IPv4-only container, and UDP broadcasts. All others are translated before they get here.
//
// The firewall sees all proxied connections as coming from this host. So the proxy itself checks remote clients
// against the policy, and marks their connections to the container.
//
// Upstream: Linux 6.1.195, 7.2.13: net/ipv6/ip6_input.c, ip6_rcv_core.
type proxy struct {
	Config
	log        logrus.FieldLogger
	changes    atomic.Uint64 // the number of policy changes so far; see Sockets.Recheck
	buffers    sync.Pool     // a pool of *[maxDatagram]byte buffers, which are taken only when data has arrived
	files      *files
	clients    clients // the TCP connections of all proxies, by client
	watcher    watcher
	logLimiter logLimiter // logLimiter limits the log lines that clients can cause
}

func newProxy(c Config, f *files) *proxy {
	return &proxy{
		Config:  c,
		log:     c.Log,
		buffers: sync.Pool{New: func() any { return new([maxDatagram]byte) }},
		files:   f,
		clients: clients{files: f},
	}
}

// connect opens a client's connection to a container. own is true if the client is this host.
func (p *proxy) connect(ctx context.Context, own bool, proto datapath.Proto, to netip.AddrPort) (net.Conn, error) {
	d := &net.Dialer{Timeout: dialTimeout}
	mark := 0
	if !own {
		mark |= datapath.AcceptMark
	}
	if p.NeedsPortTag != nil && p.NeedsPortTag(to.Addr()) {
		mark |= datapath.PortTag
	}
	if mark != 0 {
		d.Control = func(_, _ string, c syscall.RawConn) (err error) {
			cerr := c.Control(func(fd uintptr) {
				err = os.NewSyscallError("setsockopt", unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, mark))
			})
			return errors.Join(cerr, err)
		}
	}
	return p.Dial(ctx, d, proto.String(), to.String())
}

// admitsNew is Admits for a new connection, which it counts.
func (p *proxy) admitsNew(client netip.Addr, proto datapath.Proto, to netip.AddrPort) (own, ok bool) {
	own, ok = p.Admits(client, proto, to)
	if !own && p.Count != nil {
		p.Count(client, proto, to)
	}
	return own, ok
}

// Recheck checks all clients of the proxies against the policy again, and ends the connections that it denies.
func (s *Sockets) Recheck() {
	s.proxy.changes.Add(1)
	for _, x := range s.proxy.clients.list() {
		if x.admitted != nil && !x.admitted() {
			x.end()
		}
	}
}

// service is a running proxy for one socket.
type service struct {
	stopAccepting func() // stopAccepting stops accepting connections; it is called before the socket is closed
	end           func() // end ends all connections and waits for them; it is called after the socket is closed
}

// start starts the proxy for sock, or returns nil if there is nothing to serve. ctx must not be that of a request,
// because the proxy outlives the request. IPv4 connections to a dual-stack socket go to to4.
func (p *proxy) start(ctx context.Context, sock io.Closer, to, to4 netip.AddrPort) (*service, error) {
	var raw syscall.RawConn
	var ready func() time.Duration
	s := &service{}
	var err error
	switch sock := sock.(type) {
	case *net.TCPListener:
		if raw, err = sock.SyscallConn(); err != nil {
			return nil, fmt.Errorf("proxy TCP: %w", err)
		}
		t := &tcpProxy{proxy: p, raw: raw, to: to, to4: to4}
		t.ctx, t.cancel = context.WithCancel(ctx)
		ready, s.end = t.ready, t.end
	case *net.UDPConn:
		u, err := newUDPProxy(ctx, p, sock, to, to4)
		if err != nil {
			return nil, err
		}
		raw, s.end = u.raw, u.end
		ready = func() time.Duration {
			u.ready()
			return 0
		}
	default:
		return nil, nil
	}
	if s.stopAccepting, err = p.watcher.add(raw, ready); err != nil {
		s.end()
		return nil, err
	}
	return s, nil
}

// logLimiter logs a warning at most once a minute, with the number of occurrences.
type logLimiter struct {
	mu   sync.Mutex
	last time.Time
	n    int // occurrences since the last warning
}

func (s *logLimiter) warn(log logrus.FieldLogger, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.n++
	if now := time.Now(); now.Sub(s.last) >= time.Minute {
		log.WithField("times", s.n).Warn(text)
		s.last, s.n = now, 0
	}
}
