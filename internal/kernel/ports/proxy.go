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
// them: from [::1], for which replies to a translated connection are lost, and from IPv6 to an
// IPv4-only container. All others are translated before they get here.
//
// The firewall sees all proxied connections as coming from this host. So the proxy itself checks remote clients
// against the policy, and marks their connections to the container.
type proxy struct {
	Config
	log        logrus.FieldLogger
	changes    atomic.Uint64 // of policies; see Sockets.Recheck
	buffers    sync.Pool     // of *[maxDatagram]byte; used only when data has arrived
	files      *files
	clients    clients // of TCP
	watcher    watcher
	logLimiter logLimiter // limits log lines that clients can cause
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
	if !own {
		d.Control = func(_, _ string, c syscall.RawConn) (err error) {
			cerr := c.Control(func(fd uintptr) {
				err = os.NewSyscallError("setsockopt", unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, datapath.AcceptMark))
			})
			return errors.Join(cerr, err)
		}
	}
	return p.Dial(ctx, d, proto.String(), to.String())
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
	stopAccepting func() // stops accepting; called before the socket is closed
	end           func() // ends all connections and waits for them; called after
}

// start serves sock, or returns nil if there is nothing to serve. ctx must not be a call's, because
// the service outlives the call. IPv4 connections to a socket for both families go to to4.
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
	n    int // since last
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

// tcpProxy forwards TCP connections.
type tcpProxy struct {
	*proxy
	raw    syscall.RawConn // of the listening socket
	to     netip.AddrPort
	to4    netip.AddrPort
	ctx    context.Context // of all connections
	cancel context.CancelFunc
	conns  sync.WaitGroup
	open   int // files; see files.take
}

func (t *tcpProxy) end() {
	t.cancel()
	t.conns.Wait()
}

// ready accepts a few of the waiting connections, so that other ports get their turn.
func (t *tcpProxy) ready() (pause time.Duration) {
	for range 16 {
		client, err := t.accept()
		if err != nil && !errors.Is(err, unix.EAGAIN) {
			t.logLimiter.warn(t.log.WithError(err).WithField("container", t.to.String()), "published port: accept failed")
			return acceptPause
		}
		if err != nil {
			return 0
		}
		to := t.to
		if client.LocalAddr().(*net.TCPAddr).IP.To4() != nil {
			to = t.to4
		}
		from := client.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
		change := t.changes.Load()
		own, ok := t.Admits(from, datapath.TCP, to)
		if !ok {
			reset(client)
			continue
		}
		ctx, end := context.WithCancel(t.ctx)
		x := &proxyConn{client: clientOf(client), port: &t.open, end: end, admitted: func() bool {
			_, ok := t.Admits(from, datapath.TCP, to)
			return ok
		}}
		if !t.clients.admit(x) {
			end()
			t.logLimiter.warn(t.log.WithField("container", t.to.String()), "published port: too many connections at once, refused")
			reset(client)
			continue
		}
		if t.changes.Load() != change && !x.admitted() { // Recheck may have missed it
			end()
		}
		t.conns.Go(func() {
			defer end()
			defer t.clients.release(x)
			t.passTCP(ctx, client, own, to)
		})
	}
	return 0
}

func (t *tcpProxy) accept() (client *net.TCPConn, err error) {
	fd := -1
	cerr := t.raw.Control(func(l uintptr) {
		fd, _, err = unix.Accept4(int(l), unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
	})
	if cerr != nil || errors.Is(err, unix.ECONNABORTED) || errors.Is(err, unix.EINTR) {
		return nil, unix.EAGAIN
	}
	if err != nil {
		return nil, os.NewSyscallError("accept4", err)
	}
	f := os.NewFile(uintptr(fd), "tcp")
	defer func() { _ = f.Close() }() // c has a duplicate
	c, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	client, ok := c.(*net.TCPConn)
	if !ok {
		return nil, errors.Join(fmt.Errorf("accepted a %T", c), c.Close())
	}
	if client.RemoteAddr() == nil { // the client has reset the connection already
		_ = client.Close()
		return nil, unix.EAGAIN
	}
	_ = client.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true}) // a client that is gone ends within minutes
	return client, nil
}

// passTCP connects a client to the container and copies both ways until both directions have ended.
func (p *proxy) passTCP(ctx context.Context, client *net.TCPConn, own bool, to netip.AddrPort) {
	server, err := p.dialTCP(ctx, own, to)
	if err != nil {
		p.log.WithError(err).WithField("container", to.String()).Debug("published port: container does not answer")
		reset(client) // like a closed port
		return
	}
	Splice(ctx, client, server)
}

// Splice copies both ways until both directions have ended, or ctx has, and closes the connections.
func Splice(ctx context.Context, client, server *net.TCPConn) {
	abort := func() {
		reset(client)
		reset(server)
	}
	stop := context.AfterFunc(ctx, abort)
	var wg sync.WaitGroup
	wg.Go(func() { copyHalf(server, client, abort) })
	copyHalf(client, server, abort)
	wg.Wait()
	stop()
	_ = client.Close()
	_ = server.Close()
}

func (p *proxy) dialTCP(ctx context.Context, own bool, to netip.AddrPort) (*net.TCPConn, error) {
	c, err := p.connect(ctx, own, datapath.TCP, to)
	if err != nil {
		return nil, err
	}
	t, ok := c.(*net.TCPConn)
	if !ok {
		_ = c.Close()
		return nil, fmt.Errorf("dial %s: got a %T", to, c)
	}
	return t, nil
}

// copyHalf copies one direction. It forwards the end of the stream, so that protocols work that
// close one direction and then read the reply. After an error, it resets both connections, so that
// neither side takes a truncated stream as complete.
func copyHalf(dst, src *net.TCPConn, abort func()) {
	_, err := io.Copy(dst, src) // splice(2): the data stays in the kernel
	if err == nil {
		err = dst.CloseWrite()
	}
	if err != nil {
		abort()
	}
}

// reset closes a connection with RST. It has no effect on a closed one.
func reset(c *net.TCPConn) {
	_ = c.SetLinger(0)
	_ = c.Close()
}
